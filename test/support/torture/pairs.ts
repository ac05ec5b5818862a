import type { RecordView } from '../../../src/store/store.ts';

/*
 * Keys come in pairs. Both keys of a pair always get the same version together. A value has its key's number, its
 * version, filler that follows from both, and their sum, so a reader can tell whether it is whole.
 */

export const keyBytes = 12;
export const valueBytesMax = 8 + 4 * 40 + 4;

/** What the threads have in common besides the store. By pair, versions whose write has begun, and has ended. */
export interface PairState {
  readonly begun: Int32Array;
  readonly ended: Int32Array;
  /** How many pairs there are; odd while the store is emptied and filled again. */
  readonly shared: Int32Array;
}

export const pairsAt = 0;
export const phaseAt = 32;
export const stopAt = 48;

export function writeKey(key: Buffer, number: number): void {
  for (let at = keyBytes - 1, rest = number; at >= 0; at -= 1, rest = Math.floor(rest / 10)) {
    key[at] = 0x30 + (rest % 10);
  }
}

export function writeValue(value: DataView, number: number, version: number): number {
  const words = 1 + ((number * 7 + version) % 40);
  value.setInt32(0, number, true);
  value.setInt32(4, version, true);
  let sum = number ^ version;
  let at = 8;
  for (let i = 0; i < words; i += 1, at += 4) {
    const word = Math.imul(sum, 0x9e3779b1) + i;
    value.setInt32(at, word, true);
    sum = (Math.imul(sum, 31) + word) | 0;
  }
  value.setInt32(at, sum, true);
  return at + 4;
}

/** The version; undefined: the value is not whole. */
export function versionOf(value: DataView, length: number, number: number): number | undefined {
  const version = value.getInt32(4, true);
  const words = 1 + ((number * 7 + version) % 40);
  if (value.getInt32(0, true) !== number || length !== 12 + 4 * words) return undefined;
  let sum = number ^ version;
  for (let i = 0, at = 8; i < words; i += 1, at += 4) {
    const word = (Math.imul(sum, 0x9e3779b1) + i) | 0;
    if (value.getInt32(at, true) !== word) return undefined;
    sum = (Math.imul(sum, 31) + word) | 0;
  }
  return value.getInt32(length - 4, true) === sum ? version : undefined;
}

/** Small and quick, the same for each seed. */
export function randomNumbers(seed: number): () => number {
  let x = seed | 1;
  return () => {
    x ^= x << 13;
    x ^= x >>> 17;
    x ^= x << 5;
    return x >>> 0;
  };
}

/** A record that reuses one buffer. */
export class PairRecord {
  readonly key = Buffer.alloc(keyBytes);
  readonly record: RecordView;
  readonly #value: DataView;

  constructor() {
    const buffer = Buffer.alloc(keyBytes + valueBytesMax);
    this.#value = new DataView(buffer.buffer, buffer.byteOffset + keyBytes);
    this.record = {
      buffer,
      keyStart: 0,
      keyEnd: keyBytes,
      valueStart: keyBytes,
      valueEnd: keyBytes,
      partition: 0,
      offset: 0,
      timestampMs: 1,
      expiresAtMs: undefined,
      contentType: undefined,
    };
  }

  fill(number: number, version: number): RecordView {
    const { record } = this;
    writeKey(record.buffer, number);
    record.valueEnd = keyBytes + writeValue(this.#value, number, version);
    record.offset += 1;
    return record;
  }
}
