import { BitacoraError } from '../../../runtime/errors.ts';
import type { Metrics } from '../../../runtime/metrics.ts';

/** The open streams of changes and of live results. */
export class Watchers {
  readonly #open = new Set<AbortController>();
  #isEnding = false;
  /** The number of changes that have been sent to watchers, for the metrics. */
  events = 0;

  constructor(metrics: Metrics) {
    metrics.gauge('bitacora_watchers', 'Open watches and streams of live results.', () => this.#open.size);
    metrics.counter('bitacora_watch_events_total', 'Changes sent to watchers.', () => this.events);
  }

  /**
   * Registers a stream, so that it is aborted when the node stops. Throws if the node is already stopping. Call
   * `remove` when the stream ends.
   */
  add(watcher: AbortController): void {
    if (this.#isEnding) throw new BitacoraError('shutting_down', 'This node is shutting down. Watch another node.');
    this.#open.add(watcher);
  }

  remove(watcher: AbortController): void {
    this.#open.delete(watcher);
  }

  /** Ends all streams, so that their clients reconnect to other nodes. */
  end(): void {
    this.#isEnding = true;
    for (const watcher of this.#open) watcher.abort();
  }
}
