import { batchBytesMax } from './models.ts';

/** The most values in one job of the packing thread. With the gaps between them, they must fit `inputBytesMax`. */
export const valuesMax = 4_096;
export const inputBytesMax = batchBytesMax;

/**
 * The indexes of `AheadMemory.words`. Those that are written during a job lie in cache lines of their own.
 * - `state` is one of `states`.
 * - `model` is the number of the job's model in the packing thread, and `count` that of its values.
 * - `done` says how many values have their `ends`.
 * - `wanted` is the first value that is still worth packing.
 */
export const wordAt = { state: 0, model: 1, count: 2, done: 16, wanted: 32 } as const;

/** The main thread may write a job only while the packing thread is `idle`. */
export const states = { starting: 0, idle: 1, busy: 2 } as const;

/** A message that gives a number to a model in the packing thread. It is sent before the first job with that model. */
export interface AheadModel {
  readonly number: number;
  readonly tokens: readonly string[];
}

const wordCount = 48;

/** The memory that the main thread shares with the packing thread. */
export class AheadMemory {
  readonly shared: SharedArrayBuffer;
  readonly words: Int32Array;
  /** Value i has `lengths[i]` bytes from `starts[i]` on in `input`. */
  readonly starts: Int32Array;
  readonly lengths: Int32Array;
  /** Packed value i is `output[ends[i], ends[i + 1])`. That range is empty if the thread has skipped the value. */
  readonly ends: Int32Array;
  readonly input: Buffer;
  readonly output: Buffer;

  constructor(shared = new SharedArrayBuffer(4 * (wordCount + 3 * valuesMax + 2) + 2 * inputBytesMax)) {
    this.shared = shared;
    const after = ({ byteOffset, byteLength }: ArrayBufferView): number => byteOffset + byteLength;
    this.words = new Int32Array(shared, 0, wordCount);
    this.starts = new Int32Array(shared, after(this.words), valuesMax);
    this.lengths = new Int32Array(shared, after(this.starts), valuesMax);
    this.ends = new Int32Array(shared, after(this.lengths), valuesMax + 2);
    this.input = Buffer.from(shared, after(this.ends), inputBytesMax);
    this.output = Buffer.from(shared, after(this.input), inputBytesMax);
  }
}
