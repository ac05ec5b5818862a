import { patched } from '../../formats/edit.ts';
import { type TableFormat, valueReading } from '../../formats/format.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Operation } from '../protocol/operation.ts';
import { expireOperation, type NewExpiry, presentValue } from './operations.ts';
import { checkHash } from './write-checks.ts';

export interface Patch extends NewExpiry {
  /** A JSON merge patch (RFC 7396). */
  readonly patch: Buffer;
  /**
   * Identifies how the node that took the request decodes values (see `valueReading`). The owner refuses the patch if
   * it decodes them differently.
   */
  readonly format: string;
  /** The new time of expiry. If it is undefined, the value keeps its expiry. */
  readonly expiresAtMs: number | undefined;
}

/** Changes some fields of a value. */
export function patchOperation(table: TableFormat): Operation<Patch, undefined> {
  const { value: format, names } = table;
  const reading = valueReading(table);
  const orSchema = format.fingerprint === undefined ? '' : ' or other schema files';
  const formatsDiffer = `The node that writes to this partition has VALUE_FORMAT=${names.value}, and this one has another${orSchema}. Nothing was written. Give all nodes the same format, or use PUT.`;
  return {
    name: 'patch',
    // A patch counts as a read, because the error for a value that does not fit its schema may show a part of the
    // value.
    keys: ({ key }) => ({ reads: [key], writes: [key] }),
    keepsHeaders: () => true,
    accepts: (args) => {
      const { patch, format } = (args ?? {}) as Patch;
      return expireOperation.accepts(args) && Buffer.isBuffer(patch) && typeof format === 'string';
    },
    ...(format.prepare && { prepare: ({ latin1, contentType }) => format.prepare!(latin1, contentType) }),
    run(transaction, { key, patch, format: expected, expiresAtMs, onlyIf }) {
      // Refuse the patch if the node that took the request decodes values in another way (`expected`) than this owner
      // does (`reading`). The patch could then change other fields than the client meant.
      if (expected !== reading) throw new BitacoraError('value_mismatch', formatsDiffer);
      const found = presentValue(transaction, key, onlyIf);
      const { contentType } = found;
      const write = { key, value: patched(format, found, patch), contentType, keepsHeaders: true };
      checkHash(write);
      transaction.write({ ...write, expiresAtMs: expiresAtMs ?? found.expiresAtMs });
    },
  };
}
