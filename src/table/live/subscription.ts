import type { LiveOutcome, SharedQuery } from './shared-query.ts';

export interface SubscriptionParts {
  readonly shared: SharedQuery;
  /** See `SharedQuery.join`. */
  readonly needsRun: boolean;
  readonly onNews: () => void;
  /** Whether the table or the client's rights are no longer those of the beginning. */
  isOver(): boolean;
  /** The client has left. */
  left(): void;
}

/** One client of a live query. It has no queue: a client that is slow takes only the latest outcome. */
export class Subscription {
  readonly #parts: SubscriptionParts;
  readonly #listener: () => void;
  readonly #version: number;
  #takenDigest: string | undefined;

  constructor(parts: SubscriptionParts) {
    this.#parts = parts;
    this.#listener = () => parts.onNews();
    this.#version = parts.shared.join(this.#listener, parts.needsRun);
  }

  /**
   * Returns the latest outcome, if it differs from the one taken before. `over`: the table was closed or swapped, or the client's rights have
   * changed, so the client has to ask again.
   */
  take(): LiveOutcome | 'over' | undefined {
    if (!this.#parts.shared.listeners.has(this.#listener) || this.#parts.isOver()) return 'over';
    const outcome = this.#parts.shared.outcomeFrom(this.#version);
    if (outcome === undefined || outcome.digest === this.#takenDigest) return undefined;
    this.#takenDigest = outcome.digest;
    return outcome;
  }

  close(): void {
    if (this.#parts.shared.listeners.delete(this.#listener)) this.#parts.left();
  }
}
