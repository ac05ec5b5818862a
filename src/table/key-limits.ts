import type { TableFormat } from '../formats/format.ts';
import { BitacoraError } from '../runtime/errors.ts';

/** Longer keys are neither written nor served. */
export const keyBytesMax = 65_536;

/**
 * The bytes that a record batch needs besides the value: for the batch header, the longest key, and the record's other
 * fields.
 */
const batchOverheadBytes = keyBytesMax + 4096;

/** Returns the `max.message.bytes` that a topic needs for values of this size. */
export function maxMessageBytesFor(valueBytesMax: number): number {
  return valueBytesMax + batchOverheadBytes;
}

export type KeyRules = Pick<TableFormat, 'names'> | undefined;

/**
 * Whether a key may have no bytes. Protobuf writes none for a key whose fields all have their defaults, such as the id
 * 0. With `registry`, that happens if a header names the schema. Other tables skip such records, and refuse such keys.
 */
export function takesEmptyKey(format: KeyRules): boolean {
  const name = format?.names.key ?? '';
  return name.startsWith('protobuf') || name === 'registry';
}

/** Whether a table of this format can have a key of this length. */
export function isKeyLength(length: number, format: KeyRules): boolean {
  return length === 0 ? takesEmptyKey(format) : length <= keyBytesMax;
}

/** Throws if the key is too long, or if it is empty and the table's format has no such key. */
export function checkKey({ length }: Buffer, format: KeyRules): void {
  if (isKeyLength(length, format)) return;
  if (length === 0) throw new BitacoraError('key_empty', 'A key must have at least one byte.');
  throw new BitacoraError('key_too_long', `The key has ${length} bytes; up to ${keyBytesMax} are allowed.`);
}
