import { type Clock, DeadlineTimer } from '../../runtime/clock.ts';
import { BitacoraError, type ErrorCode } from '../../runtime/errors.ts';
import { invariant } from '../../runtime/invariant.ts';
import type { Batch, BatchSender, QueuedWrite, SendOutcome } from './batch.ts';

/** Limits the bytes of writes that wait or are in flight, for all partitions that share it. */
export interface QueueBudget {
  readonly bytesMax: number;
  bytes: number;
}

export interface PendingWritesOptions {
  readonly clock: Clock;
  readonly budget: QueueBudget;
  /** Returns the error of a write whose deadline has passed. */
  readonly whyLate: (write: QueuedWrite) => BitacoraError;
}

/**
 * The count of failed writes leaves out these errors. They mean that the write goes on to another node, or are normal
 * answers, such as a condition that does not hold.
 */
const uncounted: ReadonlySet<ErrorCode> = new Set([
  'owner_changed',
  'condition_failed',
  'condition_unconfirmed',
  'key_not_found',
]);

/** The writes to one partition that wait or are in flight. Each settles once, by its deadline at the latest. */
export class PendingWrites {
  /** The writes that wait for a batch, in order. Some may have settled. */
  queue: QueuedWrite[] = [];
  /** The writes of the current batch. */
  taken: readonly QueuedWrite[] = [];
  /** Whether all further writes are refused. */
  isClosed = false;
  readonly failed = { unknown: 0, refused: 0 };
  readonly #options: PendingWritesOptions;
  readonly #deadlines: DeadlineTimer;
  #isSending = false;

  constructor(options: PendingWritesOptions) {
    this.#options = options;
    this.#deadlines = new DeadlineTimer(options.clock, (nowMs) => this.#expire(nowMs));
  }

  /**
   * Queues the write, or refuses it with `refusal`, with `overloaded` if too much is waiting, or with `shutting_down`.
   */
  add(write: QueuedWrite, refusal?: BitacoraError): void {
    const { budget } = this.#options;
    budget.bytes += write.bytes;
    if (this.isClosed) {
      this.settle(write, new BitacoraError('shutting_down', 'The node is shutting down and accepts no more writes.'));
    } else if (refusal !== undefined) this.settle(write, refusal);
    else if (budget.bytes > budget.bytesMax) {
      const detail = `More than ${budget.bytesMax} bytes of writes are waiting for Kafka. Try again later.`;
      this.settle(write, new BitacoraError('overloaded', detail));
    } else {
      this.queue.push(write);
      this.#deadlines.watch(write.deadlineMs);
    }
  }

  settle(write: QueuedWrite, error?: BitacoraError): void {
    if (write.state === 'settled') return;
    write.state = 'settled';
    this.#options.budget.bytes -= write.bytes;
    if (error !== undefined && !uncounted.has(error.code)) {
      this.failed[error.code === 'write_outcome_unknown' ? 'unknown' : 'refused'] += write.count ?? 1;
    }
    write.settle(error);
  }

  /**
   * Puts unsettled writes back at the head of the queue, to be sent again. Call it only if it is certain that Kafka has
   * not appended their records.
   */
  putBack(writes: readonly QueuedWrite[]): void {
    const open = writes.filter(({ state }) => state !== 'settled');
    for (const write of open) write.state = 'queued';
    this.queue = [...open, ...this.queue];
  }

  /** Notes that the records of these writes are about to be sent. */
  markSent(writes: readonly QueuedWrite[]): void {
    for (const write of writes) {
      // Sending a settled write would settle it twice, and sending a write again would append it twice.
      invariant(write.state === 'queued', 'a write is sent only while it waits');
      write.state = 'sent';
    }
  }

  /** Sends a batch. No other may be in flight, because it could overtake this one. */
  async send(batch: Pick<Batch, 'records'>, sender: BatchSender): Promise<SendOutcome> {
    invariant(!this.#isSending, 'one batch of a partition is in flight');
    this.#isSending = true;
    try {
      return await sender.send(batch.records);
    } finally {
      this.#isSending = false;
    }
  }

  /** Fails the waiting writes that `concerns` selects, and by default all of them. */
  rejectQueued(error: BitacoraError, concerns: (write: QueuedWrite) => boolean = () => true): void {
    const rejected = this.queue.filter(concerns);
    this.queue = this.queue.filter((write) => !concerns(write));
    for (const write of rejected) this.settle(write, error);
  }

  /** Clears the current batch and stops the deadline timer. Call this when no write is left. */
  rest(): void {
    this.taken = [];
    this.#deadlines.stop();
  }

  #expire(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY;
    for (const write of [...this.taken, ...this.queue]) {
      if (write.state === 'settled') continue;
      if (write.deadlineMs > nowMs) nextMs = Math.min(nextMs, write.deadlineMs);
      else this.settle(write, this.#options.whyLate(write));
    }
    return nextMs;
  }
}
