import type { OwnedWrite, Table, Wait, Written } from '../../../src/table/table.ts';

export type WriteOptions = Omit<OwnedWrite, 'key' | 'value'> & { readonly wait: Wait };

/** Writes one record below `TableApi`, and rejects where `Writes.write` would throw. */
export async function putIn(table: Table, key: Buffer, value: Buffer | null, options: WriteOptions): Promise<Written> {
  return table.writes.write({ ...options, key, value }, options.wait);
}

export function deleteIn(table: Table, key: Buffer, options: WriteOptions): Promise<Written> {
  return putIn(table, key, null, options);
}
