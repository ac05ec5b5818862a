/** A signed 32-bit hash of `bytes[start, end)`. */
export interface KeyHash {
  (bytes: Buffer, start: number, end: number): number;
  /** Another thread can pass this seed to `keyHash` to get the same function. */
  readonly seed?: HashSeed;
}

/** 64 random bits, secret to this process. */
export type HashSeed = readonly [number, number];

/**
 * HalfSipHash-1-3, a keyed hash function for hash tables (Aumasson and Bernstein; `hsiphash` in Linux). Clients choose
 * the keys: with an unkeyed hash, such as murmur, they could choose thousands that collide. The result is signed
 * because V8 may allocate an object for an unsigned 32-bit number.
 */
export function keyHash(seed: HashSeed): KeyHash {
  const [seed0, seed1] = seed;
  const start2 = 0x6c796765 ^ seed0;
  const start3 = 0x74656462 ^ seed1;
  const hash: KeyHash = (bytes, start, end) => {
    let v0 = seed0 | 0;
    let v1 = seed1 | 0;
    let v2 = start2;
    let v3 = start3;
    const length = end - start;
    const wordsEnd = end - (length & 3);
    for (let at = start; at <= wordsEnd; at += 4) {
      let word: number;
      if (at < wordsEnd) {
        word = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
      } else {
        // The last word has the remaining bytes and the length, so that trailing zero bytes make a difference.
        word = length << 24;
        if (at < end) word |= bytes[at]!;
        if (at + 1 < end) word |= bytes[at + 1]! << 8;
        if (at + 2 < end) word |= bytes[at + 2]! << 16;
      }
      v3 ^= word;
      v0 = (v0 + v1) | 0;
      v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
      v0 = (v0 << 16) | (v0 >>> 16);
      v2 = (v2 + v3) | 0;
      v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
      v0 = (v0 + v3) | 0;
      v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
      v2 = (v2 + v1) | 0;
      v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
      v2 = (v2 << 16) | (v2 >>> 16);
      v0 ^= word;
    }
    v2 ^= 0xff;
    for (let round = 0; round < 3; round += 1) {
      v0 = (v0 + v1) | 0;
      v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
      v0 = (v0 << 16) | (v0 >>> 16);
      v2 = (v2 + v3) | 0;
      v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
      v0 = (v0 + v3) | 0;
      v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
      v2 = (v2 + v1) | 0;
      v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
      v2 = (v2 << 16) | (v2 >>> 16);
    }
    return v1 ^ v3;
  };
  return Object.assign(hash, { seed });
}
