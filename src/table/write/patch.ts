import { patched } from '../../formats/edit.ts';
import type { TableFormat } from '../../formats/format.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Condition, Operation } from './operation.ts';
import { isCondition, isTime, presentValue } from './operations.ts';
import { checkHash } from './write-checks.ts';

export interface Patch {
  readonly key: Buffer;
  /** A JSON merge patch (RFC 7396). */
  readonly patch: Buffer;
  /** The VALUE_FORMAT of the node that took the request. */
  readonly format: string;
  /** undefined: the value keeps its expiry. */
  readonly expiresAtMs: number | undefined;
  readonly onlyIf: Condition | undefined;
}

/** Changes some fields of a value. */
export function patchOperation({ value: format, names }: TableFormat): Operation<Patch, undefined> {
  return {
    name: 'patch',
    // The error for a value that does not fit its schema may show a part of it.
    keys: ({ key }) => ({ reads: [key], writes: [key] }),
    keepsHeaders: () => true,
    accepts: (args) => {
      const { key, patch, format, expiresAtMs, onlyIf } = (args ?? {}) as Patch;
      const hasBytes = Buffer.isBuffer(key) && Buffer.isBuffer(patch);
      return (
        hasBytes && isTime(expiresAtMs) && typeof format === 'string' && (onlyIf === undefined || isCondition(onlyIf))
      );
    },
    ...(format.prepare && { prepare: ({ latin1, contentType }) => format.prepare!(latin1, contentType) }),
    run(transaction, { key, patch, format: expected, expiresAtMs, onlyIf }) {
      // The patch would change other fields than those that the client has seen.
      if (expected !== names.value) throw formatsDiffer(names.value);
      const found = presentValue(transaction, key, onlyIf);
      const { contentType } = found;
      const write = { key, value: patched(format, found, patch), contentType, keepsHeaders: true };
      checkHash(write);
      transaction.write({ ...write, expiresAtMs: expiresAtMs ?? found.expiresAtMs });
      return undefined;
    },
  };
}

function formatsDiffer(own: string): BitacoraError {
  const detail = `The node that writes to this partition has VALUE_FORMAT=${own}, and this one has another. Nothing was written. Give all nodes the same format, or use PUT.`;
  return new BitacoraError('value_mismatch', detail);
}
