import type { Logger } from '../../runtime/logger.ts';

/**
 * Logs one line when reading a topic is interrupted and one when it continues, however many partitions and retries
 * there are.
 */
export class OutageLog {
  readonly #logger: Logger;
  readonly #topic: string;
  readonly #interrupted = new Set<number>();

  constructor(topic: string, logger: Logger) {
    this.#topic = topic;
    this.#logger = logger;
  }

  get isInterrupted(): boolean {
    return this.#interrupted.size > 0;
  }

  interrupted(partitions: readonly number[], reason: string): void {
    if (partitions.length === 0) return;
    const line = `reading topic "${this.#topic}" is interrupted: ${reason}; retrying`;
    if (this.#interrupted.size === 0) this.#logger.warn(line);
    else this.#logger.debug(line);
    for (const partition of partitions) this.#interrupted.add(partition);
  }

  resumed(partition: number): void {
    if (!this.#interrupted.delete(partition) || this.#interrupted.size > 0) return;
    this.#logger.info(`reading topic "${this.#topic}" continues`);
  }
}
