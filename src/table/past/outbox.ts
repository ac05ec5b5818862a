import type { PastProgress } from '../../query/past.ts';
import type { Clock } from '../../runtime/clock.ts';
import type { ReadListener } from './reader.ts';

export interface OutputClient extends ReadListener {
  /** Whether output is waiting for the client to take it. */
  readonly isAwaited?: (() => boolean) | undefined;
}

/**
 * A client is slow once its result has waited for it this long in all. Until then its request keeps the turn, so that
 * two large diffs with fast clients run one after the other, and neither has to give way.
 */
const patienceMs = 1_000;
const lookEveryMs = 100;

/** Sends the output of one diff or undo in its order, so that reading the log and writing never wait for the client. */
export class PastOutbox {
  /** The memory of the output that waits. */
  bytes = 0;
  readonly #client: OutputClient;
  readonly #clock: Clock;
  readonly #onSlow: () => void;
  #sent: Promise<void> = Promise.resolve();
  #hasProgress = false;

  constructor(client: OutputClient, clock: Clock, onSlow: () => void) {
    this.#client = client;
    this.#clock = clock;
    this.#onSlow = onSlow;
  }

  /**
   * Calls `send` when the client has taken all earlier output. An abort drops a backlog, and all output after it. A
   * client without a backlog still learns of the writes that were under way. `bytes` is the memory that `send` keeps.
   */
  post(send: () => Promise<void> | undefined, bytes = 0): void {
    const { signal } = this.#client;
    const followsAbort = signal.aborted;
    this.bytes += bytes;
    this.#sent = this.#sent.then(() => {
      this.bytes -= bytes;
      if (!followsAbort) signal.throwIfAborted();
      return send();
    });
    // The rejection reaches the caller of `finish`.
    this.#sent.catch(() => {});
  }

  /** Posts the progress, unless an earlier one still waits. */
  readonly postProgress = async (progress: PastProgress): Promise<void> => {
    if (this.#hasProgress) return;
    this.#hasProgress = true;
    this.post(() => {
      this.#hasProgress = false;
      return this.#client.onProgress?.(progress);
    });
  };

  /** Waits until all output is sent, and calls `onSlow` if the client is slow. The request must not grow after this. */
  async finish(): Promise<void> {
    let waitedMs = 0;
    const look = (): void => {
      if (this.#client.isAwaited?.()) waitedMs += lookEveryMs;
      if (waitedMs < patienceMs) stop = this.#clock.after(lookEveryMs, look);
      else this.#onSlow();
    };
    let stop = this.#clock.after(lookEveryMs, look);
    await this.#sent.finally(() => stop());
  }
}
