import type { Clock } from '../../runtime/clock.ts';
import type { WatchFilter } from './watch-filter.ts';

const filtersKeptMax = 1_000;

interface KeptFilter {
  readonly query: WatchFilter;
  readonly ending: AbortController;
  calls: number;
  cancelEnd?: () => void;
}

/**
 * Keeps the filters of watchers that ask again and again, for `keptMs` after each call. Meanwhile, the node goes on
 * tracking which changes match.
 */
export class KeptFilters {
  readonly #clock: Clock;
  readonly #keptMs: number;
  readonly #filters = new Map<string, KeptFilter>();

  constructor(clock: Clock, keptMs: number) {
    this.#clock = clock;
    this.#keptMs = keptMs;
  }

  /** Calls `work` with the filter of this name, which `make` creates if there is none. */
  async use<T>(
    name: string,
    make: (signal: AbortSignal) => WatchFilter,
    work: (query: WatchFilter) => Promise<T>,
  ): Promise<T> {
    const kept = this.#filters.get(name) ?? this.#keep(name, make);
    kept.cancelEnd?.();
    kept.calls += 1;
    try {
      return await work(kept.query);
    } finally {
      kept.calls -= 1;
      if (kept.calls === 0 && this.#filters.size > filtersKeptMax) kept.ending.abort();
      else if (kept.calls === 0) kept.cancelEnd = this.#clock.after(this.#keptMs, () => kept.ending.abort());
    }
  }

  clear(): void {
    for (const { cancelEnd, ending } of this.#filters.values()) {
      cancelEnd?.();
      ending.abort();
    }
  }

  #keep(name: string, make: (signal: AbortSignal) => WatchFilter): KeptFilter {
    const ending = new AbortController();
    const kept = { query: make(ending.signal), ending, calls: 0 };
    this.#filters.set(name, kept);
    ending.signal.addEventListener('abort', () => this.#filters.delete(name));
    return kept;
  }
}
