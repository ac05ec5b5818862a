import {
  type AppendedBatch,
  type Batch,
  type BatchRoom,
  type Exceptions,
  recordBytesMax,
  wholeBatch,
} from '../../kafka/log.ts';
import { BitacoraError, ownerChanged } from '../../runtime/errors.ts';
import { asLongWork, isResting } from '../../runtime/long-work.ts';
import type { WrittenRecord } from '../protocol/operation.ts';
import type { HomeRecord } from '../protocol/records.ts';
import { KeyWatch } from '../replica/first-records.ts';
import type { QueuedCall } from './call.ts';
import { PendingState } from './pending-state.ts';
import type { Claim } from './size-limit.ts';
import type { PartitionParts, Tenure } from './tenure.ts';
import { bytesOfHeaders } from './write-checks.ts';

/**
 * Before an operation reads a key, the owner must have applied the partition up to its own last write. It waits at most
 * this long for that, because the partition's other operations are held up meanwhile.
 */
export const readBackMsMax = 1_000;

/**
 * Runs operations one after the other, and collects their records into one batch for Kafka. An operation's result is
 * returned only when it is certain that no other producer wrote its keys in the meantime. If Kafka appends the batch at
 * the position up to which this node had read, nobody wrote in between. Otherwise the node reads the records in
 * between, and checks their keys.
 */
export class OperationBatch implements Batch<QueuedCall> {
  readonly records: HomeRecord[] = [];
  readonly sender: Tenure;
  readonly #options: PartitionParts;
  readonly #room: BatchRoom;
  readonly #state: PendingState;
  readonly #claim: Claim | undefined;
  readonly #canRead: boolean;
  /** Whether the node knows all spellings of the rows that it has applied. */
  readonly #knowsRows: boolean;
  /**
   * Detects writes by other producers to the keys that this batch's operations have read. It is undefined until an
   * operation of the batch has read a key.
   */
  #watch: KeyWatch | undefined;
  /** The keys of the operations that must wait. Later operations on these keys wait too. */
  readonly #blocked = new Set<string>();
  #bytes = 0;
  #headerBytes = 0;

  constructor(options: PartitionParts, tenure: Tenure, room: BatchRoom) {
    this.#options = options;
    this.sender = tenure;
    this.#room = room;
    this.#canRead = tenure.isRead;
    this.#knowsRows = options.keyIndex()?.isSettled ?? true;
    this.#state = new PendingState(options, tenure);
    this.#claim = options.sizeLimit?.claim(options.partition);
  }

  add(job: QueuedCall): 'added' | 'later' | 'full' {
    const state = this.#state;
    if (job.terms !== this.sender.terms) {
      job.refusal = ownerChanged();
      job.count = 0;
      return 'added';
    }
    const isBlocked = this.#blocked.size > 0 && job.call.names.some((name) => this.#blocked.has(name));
    const lacksSpellings = !this.#knowsRows && job.needsSpellings;
    if (isBlocked || lacksSpellings || (!job.isBlind && !(this.#canRead && state.hasHeadersFor(job)))) {
      for (const name of job.call.names) this.#blocked.add(name);
      return 'later';
    }
    if (job.isBlind) state.run(job);
    // Operations that read keys, such as scripts, may take much CPU time. While the node is pausing such work
    // (`isResting`), leave this operation to the next batch. The batch's first operation that reads (`#watch` is still
    // undefined) is exempt, because it has already waited in `OwnedPartition.prepare`.
    else if (this.#watch !== undefined && isResting()) return 'full';
    else asLongWork(() => state.run(job));
    if (!this.#fits(job)) {
      state.undo(job);
      return 'full';
    }
    const isOver = job.count > 1 && this.#headerBytes > wholeBatch.headerBytesMax;
    if (isOver && (job.call.author !== undefined || job.call.operation.keepsHeaders?.(job.call.args))) {
      const detail =
        'The headers of these writes are too large for one atomic batch. Nothing was written. Write fewer keys at once.';
      this.#refuse(job, new BitacoraError('parameter_invalid', detail));
    }
    const noRoom = this.#claim?.add(state.writes.slice(job.first).map(({ write }) => write));
    if (noRoom !== undefined) this.#refuse(job, noRoom);
    if (!job.isBlind) this.#watchKeys(job);
    for (let i = job.first; i < state.writes.length; i += 1) this.records.push(state.writes[i]!.record);
    return 'added';
  }

  finish(
    jobs: readonly QueuedCall[],
    appended: AppendedBatch | undefined,
  ): Exceptions<QueuedCall> | Promise<Exceptions<QueuedCall>> {
    if (appended !== undefined) this.#noteRecords(jobs, appended);
    const isSure = appended?.baseOffset === this.#state.from && this.#options.replica.topic === this.sender.topic;
    if (this.#watch !== undefined && !isSure) return this.#check(jobs, appended).finally(() => this.discard());
    this.discard();
    return refusalsOf(jobs);
  }

  discard(): void {
    const { replica, partition } = this.#options;
    if (this.#watch !== undefined) replica.firstRecords.watch(partition, undefined);
    this.sender.headers.trim();
    this.#claim?.release();
  }

  #refuse(job: QueuedCall, refusal: BitacoraError): void {
    this.#state.undo(job);
    job.count = 0;
    job.refusal = refusal;
  }

  /**
   * Adds the job's records to the batch's size, and returns whether they fit. A batch must be small enough for nodes to
   * apply it in one step, so that no reader sees part of an operation.
   */
  #fits({ first }: QueuedCall): boolean {
    const { writes } = this.#state;
    for (let i = first; i < writes.length; i += 1) {
      const { record } = writes[i]!;
      this.#bytes += recordBytesMax(record);
      this.#headerBytes += bytesOfHeaders(record.headers);
    }
    const isOver =
      this.#bytes > this.#room.bytesMax ||
      this.#headerBytes > wholeBatch.headerBytesMax ||
      writes.length > Math.min(this.#room.recordsMax, wholeBatch.recordsMax);
    return first === 0 || !isOver;
  }

  #watchKeys(job: QueuedCall): void {
    const { replica, partition, keyIndex } = this.#options;
    if (this.#watch === undefined) {
      this.#watch = new KeyWatch((key) => keyIndex()?.rowNameOf(key));
      replica.firstRecords.watch(partition, this.#watch);
    }
    for (const [at, name] of job.call.names.entries()) this.#watch.add(name, watchedRowOf(job, at));
  }

  #noteRecords(jobs: readonly QueuedCall[], { baseOffset, logAppendTimeMs }: AppendedBatch): void {
    const { partition } = this.#options;
    const tenure = this.sender;
    tenure.end = baseOffset + this.records.length;
    this.#claim?.release([{ partition, offset: tenure.end - 1 }]);
    for (const job of jobs) {
      const records = new Array<WrittenRecord>(job.count);
      for (let i = job.first; i < job.first + job.count; i += 1) {
        const { write, record } = this.#state.writes[i]!;
        const timestampMs = record.asOfMs ?? logAppendTimeMs ?? record.timestampMs;
        const offset = baseOffset + i;
        records[i - job.first] = { partition, offset, timestampMs, key: record.key, isDeletion: record.value === null };
        // Cache the new record's headers. The key's next change may have to copy them, and would otherwise fetch them
        // from Kafka. A key such as a counter is likely to change again soon.
        if (write.keepsHeaders && write.headers !== undefined) tenure.headers.set({ partition, offset }, write.headers);
      }
      job.records = records;
    }
  }

  /**
   * Checks whether other producers wrote the jobs' keys before the batch landed. If the jobs wrote nothing, it checks
   * up to the end of the partition.
   */
  async #check(jobs: readonly QueuedCall[], appended: AppendedBatch | undefined): Promise<Exceptions<QueuedCall>> {
    const { partition, replica, clock } = this.#options;
    let to = appended?.baseOffset;
    try {
      to ??= await this.#provenEnd();
    } catch (error) {
      return new Map(jobs.map((job) => [job, error as BitacoraError]));
    }
    const leftMs = Math.max(...jobs.map(({ deadlineMs }) => deadlineMs)) - clock.monotonicMs();
    // The operations read their keys as of the offset `#state.from`, and their batch landed at `to`. If the batch wrote
    // nothing, `to` is the partition's end. Wait until this node has applied the records in between, to see whether
    // another producer wrote one of the keys there. If `to` is below `#state.from`, the topic was recreated, and that
    // cannot be determined.
    const isRead =
      to >= this.#state.from &&
      (await replica.reaches(partition, to, appended === undefined ? readBackMsMax : Math.max(0, leftMs))) &&
      replica.topic === this.sender.topic;
    return this.#judge(jobs, isRead ? to : undefined);
  }

  /**
   * Asks Kafka for the partition's end, for a batch of operations that wrote nothing. Their results are valid only if
   * no other producer has written their keys up to that end. Throws `owner_changed` if the agreement has changed,
   * because the keys may then belong to another partition.
   */
  async #provenEnd(): Promise<number> {
    const { partition, log, replica, agreement } = this.#options;
    const tenure = this.sender;
    const end = await log.highWatermark(partition);
    if (end < this.#state.from) {
      replica.follower.look();
      const detail = 'The topic has fewer records than the node has read, so the node is checking it. Try again later.';
      throw new BitacoraError('log_unavailable', detail);
    }
    if (end === tenure.end) return end;
    // The partition has grown by something that this owner did not write. That may be the fence of `bitacora rehome`,
    // so read the agreement again.
    await agreement.refresh();
    if (!tenure.isValid) throw ownerChanged();
    tenure.end = end;
    return end;
  }

  /**
   * Decides what happens to the operations whose keys another producer may have written after the operations read them.
   * An operation that wrote nothing runs again. One that wrote fails with `condition_unconfirmed`. `gapEnd` is the
   * offset up to which the node has checked the partition for other producers' records. It is undefined if that check
   * failed, so that all reads are in doubt.
   */
  #judge(jobs: readonly QueuedCall[], gapEnd: number | undefined): Exceptions<QueuedCall> {
    const watch = this.#watch!;
    const { replica, partition } = this.#options;
    const transaction = gapEnd === undefined ? replica.follower.transactionAt(partition) : undefined;
    const exceptions = new Map<QueuedCall, BitacoraError | 'again'>(refusalsOf(jobs));
    for (const job of jobs) {
      if (job.isBlind || job.terms !== this.sender.terms) continue;
      const isDoubtful =
        gapEnd === undefined ||
        job.call.names.some((name, at) => watch.isWrittenBefore(name, watchedRowOf(job, at), gapEnd));
      // An operation (`job`) that wrote nothing can safely run again, and must do so if its result may be wrong. That
      // is so if another producer may have written its keys. It is also so if the operation read an earlier write of
      // this batch: the result may include that write's predicted offset, and the real one may differ.
      if (job.count === 0 && (isDoubtful || job.hasReadPending)) exceptions.set(job, 'again');
      if (job.count === 0 || !isDoubtful) continue;
      exceptions.set(job, unconfirmed(transaction));
      // Later operations of the batch have read these writes, so their results are in doubt too.
      for (const { write } of this.#state.writes.slice(job.first, job.first + job.count)) watch.written(write.key, -1);
    }
    return exceptions;
  }
}

/**
 * Returns the name of the row whose spellings the job depends on, or undefined if it depends only on the key's bytes.
 */
function watchedRowOf({ call, rowNames }: QueuedCall, at: number): string | undefined {
  return call.rows?.isBurial ? undefined : rowNames?.[at];
}

function refusalsOf(jobs: readonly QueuedCall[]): Map<QueuedCall, BitacoraError> | undefined {
  const refused = jobs.filter(({ refusal }) => refusal !== undefined);
  return refused.length === 0 ? undefined : new Map(refused.map((job) => [job, job.refusal!]));
}

/** Explains a write that has landed behind an open transaction. `transaction` comes from `Replica.transactionAt`. */
export function uncheckedText(transaction: string): string {
  return `The value was written, but its condition could not be checked, because ${transaction}. Then read the key.`;
}

function unconfirmed(transaction: string | undefined): BitacoraError {
  const detail =
    'The value was written, but the condition may have been false: another producer may have written the key at the same moment. Read the key.';
  return new BitacoraError('condition_unconfirmed', transaction === undefined ? detail : uncheckedText(transaction));
}
