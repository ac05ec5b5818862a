import { type Clock, pause } from '../../runtime/clock.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { PartitionLog } from '../storage/partition-log.ts';
import type { Topics } from './topics.ts';

export interface MaintenanceOptions {
  readonly topics: Topics;
  readonly compactionIntervalMs: number;
  readonly retentionIntervalMs: number;
  /** Frees disk space. If undefined, the disk may fill up. */
  readonly makeRoom: (() => Promise<void>) | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Periodically deletes old segments, compacts logs and frees disk space. Retention and compaction each work on one log
 * at a time.
 */
export class Maintenance {
  readonly #options: MaintenanceOptions;
  readonly #stopped = new AbortController();
  #loops: readonly Promise<void>[] = [];
  #failures = 0;

  constructor(options: MaintenanceOptions) {
    this.#options = options;
  }

  /** The number of failed cleanups. The next round retries each one. */
  get failures(): number {
    return this.#failures;
  }

  start(): void {
    const { compactionIntervalMs, retentionIntervalMs, makeRoom, clock } = this.#options;
    const compaction = this.#every(compactionIntervalMs, () =>
      this.#eachLog('Compacting', async (log) => {
        if (log.config.cleanupPolicy.compact && log.isDirtyEnough(clock.nowMs())) await log.compact(clock.nowMs());
      }),
    );
    const retention = this.#every(retentionIntervalMs, async () => {
      // This runs for all topics, whatever their cleanup policy, because `retain` also forgets idle producers.
      await this.#eachLog('Deleting old segments of', (log) => log.retain(clock.nowMs()));
    });
    const room = this.#every(compactionIntervalMs, async () => {
      if (makeRoom !== undefined) await this.#attempt('Freeing disk space', makeRoom);
    });
    this.#loops = [compaction, retention, room];
  }

  /** Stops starting new work. A running compaction ends when its log is closed, and `ended` waits for that. */
  stop(): void {
    this.#stopped.abort();
  }

  async ended(): Promise<void> {
    await Promise.all(this.#loops);
  }

  async #every(intervalMs: number, act: () => Promise<void>): Promise<void> {
    const { signal } = this.#stopped;
    for (;;) {
      await pause(this.#options.clock, intervalMs, signal);
      if (signal.aborted) return;
      await act();
    }
  }

  async #eachLog(doing: string, act: (log: PartitionLog) => Promise<unknown>): Promise<void> {
    const { topics } = this.#options;
    for (const { name, logs } of [...topics.all()]) {
      for (const [partition, log] of logs.entries()) {
        if (this.#stopped.signal.aborted) return;
        // The topic may have been deleted meanwhile.
        if (topics.log(name, partition) === log) await this.#attempt(`${doing} ${name}-${partition}`, () => act(log));
      }
    }
  }

  async #attempt(what: string, act: () => Promise<unknown>): Promise<void> {
    try {
      await act();
    } catch (error) {
      this.#failures += 1;
      this.#options.logger.error({ err: error }, `${what} failed; retrying later`);
    }
  }
}
