// Every draw that can affect the result of a test starts from a seed of this file.
import { createHash } from 'node:crypto';

/** The seed in `variable`, otherwise the one in `TEST_SEED`, otherwise `usual`. */
export function seedOf(variable: string, usual = 1): number {
  const name = process.env[variable] ? variable : 'TEST_SEED';
  const text = process.env[name] || String(usual);
  if (!/^-?\d{1,15}$/.test(text)) throw new Error(`${name} is "${text}". Set it to a whole number.`);
  return Number(text);
}

/** The seed of the tests that have no variable of their own. */
export const testSeed = seedOf('TEST_SEED');

/** Bytes that cannot be compressed. Equal seeds give equal bytes. */
export function seededBytes(length: number): Buffer {
  return createHash('shake256', { outputLength: length }).update(String(testSeed)).digest();
}
