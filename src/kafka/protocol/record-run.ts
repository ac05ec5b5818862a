/**
 * A list of records without headers, whose keys and values all lie in one buffer, such as the input of a socket. It
 * needs no object for each record. The buffer must not change until the records are written.
 */
export class RecordRun {
  readonly bytes: Buffer;
  /** Has four numbers for each record: the start and the end of its key, and the start and the end of its value. */
  readonly bounds: number[] = [];
  /** The size of all keys and values. */
  contentBytes = 0;
  /** The size of the longest key, and of the longest value. */
  keyBytesMax = 0;
  valueBytesMax = 0;
  partition = 0;
  timestampMs = 0;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  get length(): number {
    return this.bounds.length / 4;
  }

  add(keyStart: number, keyEnd: number, valueStart: number, valueEnd: number): void {
    this.bounds.push(keyStart, keyEnd, valueStart, valueEnd);
    this.contentBytes += keyEnd - keyStart + valueEnd - valueStart;
    this.keyBytesMax = Math.max(this.keyBytesMax, keyEnd - keyStart);
    this.valueBytesMax = Math.max(this.valueBytesMax, valueEnd - valueStart);
  }

  keyAt(i: number): Buffer {
    return this.bytes.subarray(this.bounds[4 * i], this.bounds[4 * i + 1]);
  }

  valueAt(i: number): Buffer {
    return this.bytes.subarray(this.bounds[4 * i + 2], this.bounds[4 * i + 3]);
  }

  /** Returns a run of the records at these indexes, for the same partition and time. */
  pick(indexes: readonly number[]): RecordRun {
    const { bounds, partition, timestampMs } = this;
    const run = Object.assign(new RecordRun(this.bytes), { partition, timestampMs });
    for (const i of indexes) run.add(bounds[4 * i]!, bounds[4 * i + 1]!, bounds[4 * i + 2]!, bounds[4 * i + 3]!);
    return run;
  }

  /** Returns an object for each record, for the code that needs one. */
  toList(): { readonly key: Buffer; readonly value: Buffer }[] {
    return Array.from({ length: this.length }, (_, i) => ({ key: this.keyAt(i), value: this.valueAt(i) }));
  }
}
