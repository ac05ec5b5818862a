import type { Clock } from '../../../runtime/clock.ts';
import type { PartitionLog } from '../../storage/partition-log.ts';

/**
 * The state of a log just before a fetch read it. By comparing with it, the fetch also notices records that were
 * appended during the read.
 */
interface Mark {
  readonly appendedBytes: number;
  readonly lastStableOffset: number;
  readonly isHeldBack: boolean;
}

/** Lets a fetch without a session wait for new records in the logs that it has read. */
export class AppendWait {
  readonly #marks = new Map<PartitionLog, Mark>();

  /** Adds a log to wait for. Call this before reading the log. */
  note(log: PartitionLog): void {
    if (this.#marks.has(log)) return;
    const { appendedBytes, lastStableOffset, endOffset } = log;
    this.#marks.set(log, { appendedBytes, lastStableOffset, isHeldBack: lastStableOffset < endOffset });
  }

  /**
   * Resolves when about `missingBytes` have been appended to the logs, a transaction has ended, a log is closed,
   * `timeoutMs` have passed, or the signal is aborted. There may still be too few records to read, so the caller must
   * check again.
   */
  until(
    missingBytes: number,
    { timeoutMs, clock, signal }: { timeoutMs: number; clock: Clock; signal: AbortSignal },
  ): Promise<void> {
    return new Promise((resolve) => {
      let leftBytes = missingBytes;
      let isOver = false;
      const stop: (() => void)[] = [];
      const finish = (): void => {
        isOver = true;
        for (const each of stop) each();
        signal.removeEventListener('abort', finish);
        resolve();
      };
      signal.addEventListener('abort', finish);
      stop.push(clock.after(timeoutMs, finish));
      for (const [log, { appendedBytes, lastStableOffset, isHeldBack }] of this.#marks) {
        let countedBytes = appendedBytes;
        const look = (): void => {
          leftBytes -= log.appendedBytes - countedBytes;
          countedBytes = log.appendedBytes;
          const isReleased = isHeldBack && log.lastStableOffset > lastStableOffset;
          if (log.isClosed || isReleased || leftBytes <= 0) finish();
        };
        look();
        if (isOver) return;
        stop.push(log.onAdvance(look));
      }
    });
  }
}
