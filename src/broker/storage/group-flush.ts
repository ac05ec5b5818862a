import { KafkaError } from '../../kafka/protocol/errors.ts';

interface Waiter {
  readonly offset: number;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Forces a log to the disk, with one flush for all waiting callers. A failed flush is never retried, because the system
 * may have discarded the unwritten data and would then report success. A failure to open a file loses no data, so it
 * fails only the current callers.
 */
export class GroupFlush {
  /** Forces the log to the disk and returns the offset up to which the log is durable. */
  readonly #sync: () => Promise<number>;
  #flushedOffset: number;
  #waiters: Waiter[] = [];
  #running: Promise<void> | undefined;
  #failure: unknown;

  constructor(flushedOffset: number, sync: () => Promise<number>) {
    this.#flushedOffset = flushedOffset;
    this.#sync = sync;
  }

  get hasFailed(): boolean {
    return this.#failure !== undefined;
  }

  /** Resolves when everything before `offset` is on the disk. Rejects with a `KafkaError` KAFKA_STORAGE_ERROR. */
  upTo(offset: number): Promise<void> {
    if (offset <= this.#flushedOffset) return Promise.resolve();
    return new Promise((resolve, reject) => {
      this.#waiters.push({ offset, resolve, reject });
      this.#running ??= this.#run();
    });
  }

  /** Resolves when no flush is running. */
  async settled(): Promise<void> {
    await this.#running;
  }

  async #run(): Promise<void> {
    // Wait a moment, so that the flush includes the other appends of this turn of the event loop.
    await Promise.resolve();
    while (this.#waiters.length > 0 && this.#failure === undefined) {
      const waiterCount = this.#waiters.length;
      try {
        this.#flushedOffset = await this.#sync();
      } catch (error) {
        if (isOpening(error)) rejectAll(this.#waiters.splice(0, waiterCount), error);
        else this.#failure = error;
      }
      const waiting = this.#waiters;
      this.#waiters = waiting.filter(({ offset }) => offset > this.#flushedOffset);
      for (const { offset, resolve } of waiting) if (offset <= this.#flushedOffset) resolve();
    }
    this.#running = undefined;
    if (this.#failure !== undefined) rejectAll(this.#waiters.splice(0), this.#failure);
  }
}

function isOpening(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).syscall === 'open';
}

function rejectAll(waiters: readonly Waiter[], cause: unknown): void {
  const error = new KafkaError('KAFKA_STORAGE_ERROR', 'The log could not be forced to the disk.', { cause });
  for (const { reject } of waiters) reject(error);
}
