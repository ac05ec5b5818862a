import type { BitacoraError } from '../../runtime/errors.ts';
import { recordBytesMax } from '../protocol/batch-encoder.ts';
import { RecordRun } from '../protocol/record-run.ts';
import type { AppendedBatch, Batch, BatchRoom, Composer, KeyedRecord, QueuedWrite } from './batch.ts';

export interface AppendRecord extends KeyedRecord {
  readonly partition: number;
}

export interface Appended {
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
}

/**
 * A callback for the outcome of an append. It may be called before the call that began the append has returned. It must
 * not throw. A `RecordRun` usually gets one outcome, but may get several. Each covers `count` records from the index
 * `from` on, and has the offset of the last of them.
 */
export type OnAppended = (outcome: Appended | BitacoraError, from: number, count: number) => void;

const composer: Composer<Append> = { begin: (room) => new AppendBatch(room) };

/** An unconditional write of one record, or of several independent ones in a `RecordRun`. */
export class Append implements QueuedWrite {
  readonly composer = composer;
  readonly records: AppendRecord | RecordRun;
  readonly count: number;
  readonly bytes: number;
  readonly deadlineMs: number;
  state: QueuedWrite['state'] = 'queued';
  appended: Appended | undefined;
  readonly #onSettled: OnAppended;
  readonly #from: number;

  constructor(records: AppendRecord | RecordRun, deadlineMs: number, onSettled: OnAppended, from = 0) {
    this.records = records;
    this.count = records instanceof RecordRun ? records.length : 1;
    this.bytes = recordBytesMax(records);
    this.deadlineMs = deadlineMs;
    this.#onSettled = onSettled;
    this.#from = from;
  }

  settle(error?: BitacoraError): void {
    this.#onSettled(error ?? this.appended!, this.#from, this.count);
  }

  halves(): readonly [Append, Append] | undefined {
    const { records, count } = this;
    if (!(records instanceof RecordRun) || count < 2) return undefined;
    const part = (from: number, to: number): Append => {
      const run = records.pick(Array.from({ length: to - from }, (_, i) => from + i));
      return new Append(run, this.deadlineMs, this.#onSettled, this.#from + from);
    };
    return [part(0, count >> 1), part(count >> 1, count)];
  }
}

class AppendBatch implements Batch<Append> {
  readonly records: (AppendRecord | RecordRun)[] = [];
  readonly #room: BatchRoom;
  #bytes = 0;
  #count = 0;

  constructor(room: BatchRoom) {
    this.#room = room;
  }

  add({ records, bytes, count }: Append): 'added' | 'full' {
    this.#bytes += bytes;
    this.#count += count;
    const isFull = this.#bytes > this.#room.bytesMax || this.#count > this.#room.recordsMax;
    if (isFull && this.records.length > 0) return 'full';
    this.records.push(records);
    return 'added';
  }

  finish(writes: readonly Append[], batch: AppendedBatch | undefined): undefined {
    const { baseOffset, logAppendTimeMs } = batch!;
    let offset = baseOffset - 1;
    for (const write of writes) {
      const { partition, timestampMs } = write.records;
      offset += write.count;
      write.appended = { partition, offset, timestampMs: logAppendTimeMs ?? timestampMs };
    }
  }
}
