import { type Bytes, type TableFormat, valueReading } from '../../formats/format.ts';
import { depthMax } from '../../formats/json/depth.ts';
import { isSameJson } from '../../formats/json/same-json.ts';
import { isJson } from '../../formats/json/text.ts';
import { type FieldSetting, ObjectFields, shownObject, withFields } from '../../formats/set-fields.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { type Copy, rankMs } from '../../store/copies.ts';
import type { Operation, Streak } from '../protocol/operation.ts';
import { writtenSince } from './revive.ts';
import { checkHash } from './write-checks.ts';

/** The most fields that a diff or an undo may name. */
export const namedFieldsMax = 100;

export interface FieldReversion extends FieldSetting {
  /** The JSON that the field must have now. Without it, the field must be missing. */
  readonly expected?: string | undefined;
}

export interface Reversion {
  readonly key: Buffer;
  readonly fields: readonly FieldReversion[];
  /** The row's latest record that the sender has read. The owner must have that one, or a later one. */
  readonly seen: Omit<Copy, 'isTombstone'>;
  /** The sender's `valueReading`. */
  readonly format: string;
  readonly beatsMs?: number | undefined;
}

/**
 * Returns the operation that sets fields on the condition of their values. It serves a row whose other fields change
 * so often that a condition on its version never holds. A field may have been changed and changed back since the sender
 * has read the row. So the first try only begins a streak, and a later one succeeds if the sender has read up to that.
 */
export function revertOperation(table: TableFormat): Operation<Reversion, undefined> {
  const { value: format } = table;
  return {
    name: 'revert',
    keys: ({ key }) => ({ reads: [key], writes: [key] }),
    keepsHeaders: () => true,
    accepts: isReversion,
    ...(format.prepare && { prepare: ({ latin1, contentType }) => format.prepare!(latin1, contentType) }),
    run(transaction, { key, fields, seen, format: reading }) {
      if (reading !== valueReading(table)) {
        const detail = "The partition's owner has another VALUE_FORMAT or schema file. Give all nodes the same.";
        throw new BitacoraError('value_mismatch', detail);
      }
      const found = transaction.get(key);
      if (found === undefined || isBefore(found, seen)) throw writtenSince();
      if (!hasExpected(format, fields, found)) throw writtenSince();
      const fresh = streakOf(format, fields, found);
      if (isBefore(seen, (transaction.joinStreak?.(key, fresh) ?? fresh).since)) throw writtenSince();
      const { contentType, expiresAtMs } = found;
      const write = { key, value: withFields(format, found, fields), contentType, expiresAtMs, keepsHeaders: true };
      checkHash(write);
      transaction.write(write);
    },
  };
}

function hasExpected(format: TableFormat['value'], fields: readonly FieldReversion[], value: Bytes): boolean {
  const shown = shownObject(format, value);
  const present = new ObjectFields(shown);
  return (
    shown !== undefined &&
    fields.every(({ path, expected }) => isSameJson(present.find(path.join('.'))?.json, expected))
  );
}

function streakOf(
  format: TableFormat['value'],
  fields: readonly FieldReversion[],
  { partition, offset, timestampMs }: Streak['since'],
): Streak {
  return {
    since: { partition, offset, timestampMs },
    terms: JSON.stringify(fields),
    admits: ({ value, contentType }) =>
      value !== null && hasExpected(format, fields, { latin1: value.toString('latin1'), contentType }),
  };
}

/** Whether one record of a row comes before another: by offset in one partition, and otherwise by time. */
export function isBefore(a: Reversion['seen'], b: Reversion['seen']): boolean {
  if (a.partition === b.partition) return a.offset < b.offset;
  return (rankMs(a.timestampMs) - rankMs(b.timestampMs) || a.partition - b.partition) < 0;
}

function isReversion(args: unknown): boolean {
  const { key, fields, seen, format } = (args ?? {}) as Partial<Reversion>;
  const isValue = (json: unknown): boolean => json === undefined || (typeof json === 'string' && isJson(json));
  const isPath = (path: unknown): boolean =>
    Array.isArray(path) && path.length > 0 && path.length <= depthMax && path.every((name) => typeof name === 'string');
  return (
    Buffer.isBuffer(key) &&
    typeof format === 'string' &&
    [seen?.partition, seen?.offset, seen?.timestampMs].every(Number.isFinite) &&
    Array.isArray(fields) &&
    fields.length <= namedFieldsMax &&
    fields.every((field) => isPath(field?.path) && isValue(field.json) && isValue(field.expected))
  );
}
