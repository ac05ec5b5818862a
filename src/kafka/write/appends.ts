import type { BitacoraError } from '../../runtime/errors.ts';
import { recordBytesMax } from '../protocol/batch-encoder.ts';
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
 * not throw.
 */
export type OnAppended = (outcome: Appended | BitacoraError) => void;

const composer: Composer<Append> = { begin: (room) => new AppendBatch(room) };

/** An unconditional write of one record. */
export class Append implements QueuedWrite {
  readonly composer = composer;
  readonly record: AppendRecord;
  readonly bytes: number;
  readonly deadlineMs: number;
  state: QueuedWrite['state'] = 'queued';
  appended: Appended | undefined;
  readonly #onSettled: OnAppended;

  constructor(record: AppendRecord, deadlineMs: number, onSettled: OnAppended) {
    this.record = record;
    this.bytes = recordBytesMax(record);
    this.deadlineMs = deadlineMs;
    this.#onSettled = onSettled;
  }

  settle(error?: BitacoraError): void {
    this.#onSettled(error ?? this.appended!);
  }
}

class AppendBatch implements Batch<Append> {
  readonly records: AppendRecord[] = [];
  readonly #room: BatchRoom;
  #bytes = 0;

  constructor(room: BatchRoom) {
    this.#room = room;
  }

  add({ record, bytes }: Append): 'added' | 'full' {
    const { length } = this.records;
    this.#bytes += bytes;
    if (length > 0 && (this.#bytes > this.#room.bytesMax || length >= this.#room.recordsMax)) return 'full';
    this.records.push(record);
    return 'added';
  }

  finish(writes: readonly Append[], batch: AppendedBatch | undefined): undefined {
    const { baseOffset, logAppendTimeMs } = batch!;
    for (let i = 0; i < writes.length; i += 1) {
      const { partition, timestampMs } = writes[i]!.record;
      writes[i]!.appended = { partition, offset: baseOffset + i, timestampMs: logAppendTimeMs ?? timestampMs };
    }
  }
}
