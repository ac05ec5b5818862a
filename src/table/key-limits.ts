import { BitacoraError } from '../runtime/errors.ts';

/** Longer keys are neither written nor served. */
export const keyBytesMax = 65_536;

/** Throws if the key is empty or too long. */
export function checkKey({ length }: Buffer): void {
  if (length === 0) throw new BitacoraError('key_empty', 'A key must have at least one byte.');
  if (length > keyBytesMax)
    throw new BitacoraError('key_too_long', `The key has ${length} bytes; up to ${keyBytesMax} are allowed.`);
}
