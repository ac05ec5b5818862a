import { type Bytes, type TableFormat, valueReading } from '../../formats/format.ts';
import { depthMax } from '../../formats/json/depth.ts';
import { isSameJson } from '../../formats/json/same-json.ts';
import { isJson } from '../../formats/json/text.ts';
import { type FieldSetting, ObjectFields, shownObject, withFields } from '../../formats/set-fields.ts';
import type { HeaderList } from '../../kafka/log.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { type Copy, rankMs } from '../../store/copies.ts';
import { type Operation, type Streak, versionOf } from '../protocol/operation.ts';
import { writtenSince } from './revive.ts';
import { checkHash, checkWrite, isHeaderList, type WriteRules } from './write-checks.ts';

/** The most fields that a diff or an undo may name. */
export const namedFieldsMax = 100;
/** A request to an owner has a limit on its JSON values too. To stay below it, each text counts this much more. */
const partBytes = 48;

export interface FieldReversion extends FieldSetting {
  /** The JSON that the field must have now. Without it, the field must be missing. */
  readonly expected?: string | undefined;
}

export interface Reversion {
  readonly key: Buffer;
  readonly fields: readonly FieldReversion[];
  /** The row's latest record that the sender has read. The owner must have that one, or a later one. */
  readonly seen: Omit<Copy, 'isTombstone'>;
  /** The sender's own edit of that record, in place of `fields`. The owner must then have just that record. */
  readonly edited?: { readonly value: Buffer; readonly headers: HeaderList } | undefined;
  /** The sender's `valueReading`. */
  readonly format: string;
  readonly beatsMs?: number | undefined;
}

/**
 * Returns the operation that sets fields on the condition of their values. A field may have been changed and changed
 * back since the sender has read the row. So if the row has a newer record, the first try only begins a streak, and a
 * later one succeeds if the sender has read up to that.
 */
export function revertOperation(rules: WriteRules, table: TableFormat): Operation<Reversion, undefined> {
  const { value: format } = table;
  return {
    name: 'revert',
    keys: ({ key }) => ({ reads: [key], writes: [key] }),
    keepsHeaders: ({ edited }) => edited === undefined,
    bytesOf,
    accepts: isReversion,
    ...(format.prepare && { prepare: ({ latin1, contentType }) => format.prepare!(latin1, contentType) }),
    run(transaction, { key, fields, seen, edited, format: reading }) {
      if (reading !== valueReading(table)) {
        const detail = "The partition's owner has another VALUE_FORMAT or schema file. Give all nodes the same.";
        throw new BitacoraError('value_mismatch', detail);
      }
      const found = transaction.get(key);
      if (found === undefined || isBefore(found, seen)) throw writtenSince();
      const keepsHeaders = edited === undefined;
      if (keepsHeaders) {
        if (!hasExpected(format, fields, found)) throw writtenSince();
        const fresh = streakOf(format, fields, found);
        if (isBefore(seen, (transaction.joinStreak?.(key, fresh) ?? fresh).since)) throw writtenSince();
      } else if (versionOf(found) !== versionOf(seen)) {
        throw writtenSince();
      }
      const { contentType, expiresAtMs } = found;
      const value = edited?.value ?? withFields(format, found, fields);
      const write = { key, value, contentType, expiresAtMs, headers: edited?.headers, keepsHeaders, amends: found };
      checkWrite(write, rules);
      checkHash(write);
      transaction.write(write);
    },
  };
}

function bytesOf({ key, fields, edited }: Reversion): number {
  const parts = [
    key,
    ...fields.flatMap(({ path, json, expected }) => [...path, json, expected]),
    ...(edited === undefined ? [] : [edited.value, ...edited.headers.flat()]),
  ];
  return parts.reduce((sum, part) => sum + partBytes + (part?.length ?? 0), 0);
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
  const { key, fields, seen, edited, format } = (args ?? {}) as Partial<Reversion>;
  const isValue = (json: unknown): boolean => json === undefined || (typeof json === 'string' && isJson(json));
  const isPath = (path: unknown): boolean =>
    Array.isArray(path) && path.length > 0 && path.length <= depthMax && path.every((name) => typeof name === 'string');
  return (
    Buffer.isBuffer(key) &&
    typeof format === 'string' &&
    (edited === undefined || (Buffer.isBuffer(edited?.value) && isHeaderList(edited.headers))) &&
    [seen?.partition, seen?.offset, seen?.timestampMs].every(Number.isFinite) &&
    Array.isArray(fields) &&
    fields.length <= namedFieldsMax &&
    fields.every((field) => isPath(field?.path) && isValue(field.json) && isValue(field.expected))
  );
}
