// Every draw that can affect the result of a test starts from a seed of this file.
import { createHash } from 'node:crypto';

/** Returns the seed in `TEST_SEED`, or `usual` if that is not set. */
export function seedOr(usual: number): number {
  const text = process.env.TEST_SEED || String(usual);
  if (!/^-?\d{1,15}$/.test(text)) throw new Error(`TEST_SEED is "${text}". Set it to a whole number.`);
  return Number(text);
}

export const testSeed = seedOr(1);

/** Bytes that cannot be compressed. Equal seeds give equal bytes. */
export function seededBytes(length: number): Buffer {
  return createHash('shake256', { outputLength: length }).update(String(testSeed)).digest();
}
