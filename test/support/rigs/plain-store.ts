import { expect } from 'chai';
import { KeyRun, keyStates } from '../../../src/store/key-run.ts';
import type { RecordView, Store, StoredValue, StoreSize } from '../../../src/store/store.ts';

export interface RecordMeta {
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
  readonly expiresAtMs?: number | undefined;
  readonly contentType?: string | undefined;
  readonly hasHeaders?: boolean;
}

/**
 * A store with keys and values in buffers of their own, for tests. Each record is laid at another place in one buffer,
 * which the next record overwrites: a store that keeps a reference to it is found out.
 */
export class PlainStore {
  readonly #store: Store;
  /** The first read creates this run, because it costs more than many writes. */
  #run: KeyRun | undefined;
  #buffer = Buffer.alloc(4096);
  #start = 0;

  constructor(store: Store) {
    this.#store = store;
  }

  put(key: Buffer, value: Buffer, meta: RecordMeta): boolean {
    return this.#store.put(this.#lay(key, value, meta));
  }

  delete(key: Buffer, partition: number, offset: number, nowMs: number, timestampMs = 0): boolean {
    return this.#store.delete(this.#lay(key, Buffer.alloc(0), { partition, offset, timestampMs }), nowMs);
  }

  /** Also checks that the store gives the same value without a copy of its own. */
  get(key: Buffer, nowMs: number): StoredValue | undefined {
    this.#run ??= new KeyRun();
    const run = this.#run;
    run.beginWith([Buffer.from('another key'), key]);
    this.#store.find(run, () => nowMs);
    const isFound = run.states[1] === keyStates.found;
    const bytes = Buffer.alloc(isFound ? run.valueLengths[1]! : 0);
    if (isFound) run.copyValue(1, { bytes, view: new DataView(bytes.buffer, bytes.byteOffset, bytes.length) }, 0);
    const found = this.#store.get(key, nowMs);
    expect(isFound ? bytes.toString('latin1') : undefined).to.equal(found?.latin1);
    expect(this.#store.view(key, () => nowMs)?.copy().latin1).to.equal(found?.latin1);
    return found;
  }

  look(key: Buffer, nowMs: number): StoredValue | 'absent' | undefined {
    const found = this.#store.look(key, nowMs);
    return typeof found === 'number' ? 'absent' : found;
  }

  /** Partition and offset of each copy, the one that wins first. */
  copies(key: Buffer): string[] {
    return this.#store.copies(key, 0).map(({ partition, offset }) => `${partition}:${offset}`);
  }

  sweep(nowMs: number, entriesMax: number): boolean {
    return this.#store.sweep(nowMs, entriesMax);
  }

  clear(): void {
    this.#store.clear();
  }

  entries(nowMs: number): IterableIterator<[key: Buffer, value: StoredValue]> {
    return this.#store.entries(nowMs);
  }

  get size(): StoreSize {
    return this.#store.size;
  }

  set tombstoneRetentionMs(retentionMs: number) {
    this.#store.tombstoneRetentionMs = retentionMs;
  }

  #lay(key: Buffer, value: Buffer, meta: RecordMeta): RecordView {
    const bytes = key.length + value.length + 128;
    if (bytes > 4096 || this.#buffer.length > 4096) this.#buffer = Buffer.alloc(Math.max(4096, bytes));
    this.#buffer.fill(0xee);
    this.#start = (this.#start + 7) % 64;
    const keyStart = this.#start;
    const keyEnd = keyStart + key.copy(this.#buffer, keyStart);
    const valueStart = keyEnd + 3;
    const valueEnd = valueStart + value.copy(this.#buffer, valueStart);
    const { partition, offset, timestampMs, expiresAtMs, contentType, hasHeaders } = meta;
    // A spread would make this object many times slower to create and to read.
    return {
      buffer: this.#buffer,
      keyStart,
      keyEnd,
      valueStart,
      valueEnd,
      partition,
      offset,
      timestampMs,
      expiresAtMs,
      contentType,
      hasHeaders,
    };
  }
}
