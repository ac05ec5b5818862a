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

export type AppendOutcome = Appended | BitacoraError;

/** Puts each record into the queue of its partition, and resolves when all have their outcome. */
export function appendEach(
  records: readonly AppendRecord[],
  deadlineMs: number,
  queues: { submit(partition: number, write: QueuedWrite): void },
): Promise<AppendOutcome[]> {
  return new Promise((resolve) => {
    const outcomes = new Array<AppendOutcome>(records.length);
    let left = records.length;
    const settled = (outcome: AppendOutcome, place: number): void => {
      outcomes[place] = outcome;
      left -= 1;
      if (left === 0) resolve(outcomes);
    };
    if (left === 0) resolve(outcomes);
    for (let i = 0; i < records.length; i += 1)
      queues.submit(records[i]!.partition, new Append(records[i]!, deadlineMs, settled, settled, i));
  });
}

const composer: Composer<Append> = { begin: (room) => new AppendBatch(room) };

/** A write of one record that depends on nothing. */
export class Append implements QueuedWrite {
  readonly composer = composer;
  readonly record: AppendRecord;
  readonly bytes: number;
  readonly deadlineMs: number;
  state: QueuedWrite['state'] = 'queued';
  appended: Appended | undefined;
  readonly #resolve: (appended: Appended, place: number) => void;
  readonly #reject: (error: BitacoraError, place: number) => void;
  readonly #place: number;

  /** Several may share their callbacks, and differ by `place`. */
  constructor(
    record: AppendRecord,
    deadlineMs: number,
    resolve: (appended: Appended, place: number) => void,
    reject: (error: BitacoraError, place: number) => void,
    place = 0,
  ) {
    this.record = record;
    this.bytes = recordBytesMax(record);
    this.deadlineMs = deadlineMs;
    this.#resolve = resolve;
    this.#reject = reject;
    this.#place = place;
  }

  settle(error?: BitacoraError): void {
    if (error === undefined) this.#resolve(this.appended!, this.#place);
    else this.#reject(error, this.#place);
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
