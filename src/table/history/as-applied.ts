import { BitacoraError } from '../../runtime/errors.ts';
import type { TableKind } from '../kind.ts';
import type { KeyRecord } from '../protocol/records.ts';

type Content = Pick<KeyRecord, 'value' | 'contentType'>;

/** Returns a record's value as a table of this kind would store it. Rejects with `schema_unavailable`. */
export async function asApplied(
  { decoding, kept }: TableKind,
  { value, contentType }: Content,
): Promise<Content & { readonly isDeletion: boolean }> {
  if (value === null || decoding === undefined) return { value, contentType, isDeletion: value === null };
  const latin1 = value.toString('latin1');
  await decoding.format.prepare?.(latin1, contentType);
  if (kept !== undefined && decoding.format.lacksSchema?.(latin1, contentType)) {
    const detail = 'The registry has not returned the schema of a version. Try again later.';
    throw new BitacoraError('schema_unavailable', detail);
  }
  const row = decoding.rowOf(value, contentType);
  if (kept === undefined) return { value, contentType, isDeletion: row !== 'row' };
  if (typeof row === 'string') return { value: null, contentType: undefined, isDeletion: true };
  return { value: Buffer.from(row.value), contentType: row.note, isDeletion: false };
}
