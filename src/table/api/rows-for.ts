import type { Right } from '../../runtime/access.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { raisePosition } from '../../runtime/positions.ts';
import { type Key, type Row, rowOfBytes } from '../keys/row.ts';
import { sees } from '../keys/scope.ts';
import type { Consistency, Reading } from '../peers.ts';
import { inSlicesOfBytes } from '../slices.ts';
import type { Table } from '../table.ts';
import { View } from '../view.ts';
import type { Rights } from './rights.ts';

/** A table, and who uses it. */
export interface Use {
  readonly table: Table;
  /** undefined: all. */
  readonly rights: Rights | undefined;
  /** The name that the client's records get. undefined: none. */
  readonly author: string | undefined;
}

/** The rows to read, and what is left to wait for. */
export interface RowsToRead {
  readonly rows: readonly Row[];
  readonly consistency: Consistency;
}

export const local: Consistency = { level: 'local' };

/** The rows that the client may read. In a table of records, its prefixes judge the record's own key, and not that of the row. */
export function viewOf({ table, rights }: Use): View {
  if (rights === undefined || rights.allow('read')) return View.all;
  return table.format.hasRecords ? View.ofRecords(rights.prefixes('read')) : View.ofKeys(rights.prefixes('read'));
}

/** The bytes of a key in a table whose keys have no values. Such formats need nothing that takes time. */
export function bytesOf({ format }: Table, key: Key): Buffer {
  return Buffer.isBuffer(key) ? key : (format.key.bytesOf(key.text, 'text') as Buffer);
}

export function lengthOf(key: Key): number {
  return (Buffer.isBuffer(key) ? key : key.text).length;
}

/** Finds the rows among those that exist for a request with this right. Bytes are read as they are. */
export async function rowsToRead(
  { table, rights }: Use,
  keys: readonly Key[],
  consistency: Consistency,
  right: Exclude<Right, 'admin'> = 'read',
): Promise<RowsToRead> {
  const texts = keys.filter((key) => !Buffer.isBuffer(key));
  if (table.keys === undefined || texts.length === 0) {
    return { rows: keys.map((key) => rowOfBytes(bytesOf(table, key))), consistency };
  }
  const search = { purpose: 'read', consistency, scope: rights?.scope(right) } as const;
  const found = (await inSlicesOfBytes(texts, lengthOf, (slice) => table.keys!.find(slice, search))).values();
  const rows = keys.map((key) => (Buffer.isBuffer(key) ? rowOfBytes(key) : found.next().value!));
  if (consistency.level !== 'linearizable' || rows.some(({ spellings }) => spellings.length === 0)) {
    return { rows, consistency };
  }
  // The search has asked Kafka already.
  const positions = new Map<number, number>();
  for (const { spellings } of rows) {
    const { partition, offset } = spellings[0]!.copy;
    raisePosition(positions, partition, offset + 1);
  }
  return { rows, consistency: { level: 'session', positions } };
}

export function isAllowed(rights: Rights | undefined, right: Right, { key, isRefused }: Row): boolean {
  return rights === undefined || (!isRefused && rights.allow(right, key));
}

/** The bytes that tell the state of a row for a reader. undefined: the row is another client's, and so it has no value for this one. */
export function countingKey(rights: Rights | undefined, { key, spellings: [first] }: Row): Buffer | undefined {
  if (first === undefined) return key;
  return sees(rights?.scope('read'), first.key) ? first.key : undefined;
}

export function withoutValue(reading: Reading | BitacoraError): Reading | BitacoraError {
  return reading instanceof BitacoraError ? reading : { ...reading, found: undefined };
}
