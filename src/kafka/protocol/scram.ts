import { createHash, createHmac, pbkdf2, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';

/**
 * The hashes for SCRAM (RFC 5802; RFC 7677 for SHA-256). This file has the computations that client and server share.
 * As in Kafka, names and passwords are used as UTF-8 without SASLprep.
 */
export type ScramHash = 'sha256' | 'sha512';

/** The minimum of RFC 7677, and Kafka's default. */
export const scramIterationsMin = 4096;
export const scramNonceBytes = 24;
/**
 * The prefix of a client's first SCRAM message. It declares that there is no channel binding and no authorization
 * identity.
 */
export const gs2Header = 'n,,';

const hashBytes = { sha256: 32, sha512: 64 } as const;
const derived = promisify(pbkdf2);

export interface ScramKeys {
  readonly clientKey: Buffer;
  readonly storedKey: Buffer;
  readonly serverKey: Buffer;
}

export async function scramKeys(
  hash: ScramHash,
  { password, salt, iterations }: { readonly password: string; readonly salt: Buffer; readonly iterations: number },
): Promise<ScramKeys> {
  const salted = await derived(password, salt, iterations, hashBytes[hash], hash);
  const clientKey = scramMac(hash, salted, 'Client Key');
  return { clientKey, storedKey: scramDigest(hash, clientKey), serverKey: scramMac(hash, salted, 'Server Key') };
}

export function scramMac(hash: ScramHash, key: Buffer, text: string): Buffer {
  return createHmac(hash, key).update(text).digest();
}

export function scramDigest(hash: ScramHash, bytes: Buffer): Buffer {
  return createHash(hash).update(bytes).digest();
}

/** XOR of two buffers of the same length. */
export function scramXor(a: Buffer, b: Buffer): Buffer {
  return Buffer.from(a.map((byte, index) => byte ^ b[index]!));
}

/** Compares in constant time. */
export function isSameSecret(a: Buffer, b: Buffer): boolean {
  return a.length === b.length && timingSafeEqual(a, b);
}

/** Escapes a name for a message, where commas and equals signs have a meaning. */
export function escapedName(name: string): string {
  return name.replaceAll('=', '=3D').replaceAll(',', '=2C');
}

/** Reverses `escapedName`. Returns undefined if the name has an invalid escape. */
export function unescapedName(name: string): string | undefined {
  return /=(?!2C|3D)/.test(name) ? undefined : name.replaceAll('=2C', ',').replaceAll('=3D', '=');
}
