import type { Metrics } from '../../runtime/metrics.ts';

const methods = new Set(['GET', 'HEAD', 'POST', 'PUT', 'DELETE', 'PATCH']);

interface Count {
  readonly labels: { readonly route: string; readonly method: string; readonly status: string };
  readonly durations: Durations;
}

/** The upper bounds of the histogram's buckets. Reads from memory fall into the first bucket. */
const bucketsSeconds = [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5];

/**
 * A histogram of response times. Item 0 is the number of responses, and item 1 their total seconds. The other items
 * count the responses in each bucket of `bucketsSeconds`, not cumulatively. Another thread may read the numbers.
 */
export type Durations = Float64Array;

export const durationsLength = 2 + bucketsSeconds.length;

export function addDuration(durations: Durations, seconds: number): void {
  durations[0]! += 1;
  durations[1]! += seconds;
  const bucket = bucketsSeconds.findIndex((bound) => seconds <= bound);
  if (bucket >= 0) durations[2 + bucket]! += 1;
}

/**
 * Counts HTTP responses and their durations. This runs for every request, so the counts are plain numbers, which are
 * converted to metrics only on a scrape.
 */
export class RequestMetrics {
  /** The number of requests that node:http has parsed. */
  parsed = 0;
  readonly #counts = new Map<string, Count>();
  readonly #others: Durations[] = [];
  /**
   * Caches the counter of the previous response. Most responses have the same labels, so this saves a look-up in the
   * map.
   */
  #last: { route: string; method: string | undefined; status: number; count: Count } | undefined;

  constructor(metrics: Metrics) {
    metrics.counter(
      'bitacora_http_requests_total',
      'HTTP requests that the node has responded to.',
      () => this.#read(),
      'route',
      'method',
      'status',
    );
    metrics.counter(
      'bitacora_http_parsed_requests_total',
      'HTTP requests that have not taken the short way.',
      () => this.parsed,
    );
    metrics.histogram({
      name: 'bitacora_http_request_duration_seconds',
      help: 'Time from the request line to the response, for reads and writes of data.',
      bounds: bucketsSeconds,
      // Streams are left out, because they last as long as their clients want.
      read: () => this.#read().filter(({ labels: { route } }) => /^\/rpc(?!\/watch|\/live)/.test(route)),
    });
  }

  /**
   * Adds a reader thread's histogram of response times to the metrics. A reader thread answers only successful reads of
   * one key, so all of its responses count as `GET /rpc` with status 200.
   */
  include(durations: Durations): void {
    this.#others.push(durations);
  }

  #read() {
    if (this.#others.length > 0) this.#countOf('/rpc', 'GET', '200');
    return [...this.#counts.values()].map(({ labels, durations }) => {
      const isPlain = labels.route === '/rpc' && labels.method === 'GET' && labels.status === '200';
      const all = [durations, ...(isPlain ? this.#others : [])];
      const [value, seconds, ...buckets] = Array.from(durations, (_, i) =>
        all.reduce((sum, each) => sum + each[i]!, 0),
      );
      return { labels, value: value!, seconds: seconds!, buckets };
    });
  }

  /**
   * Counts one response and its duration. `route` must come from a fixed set, and unknown methods count as "other", so
   * that clients cannot add labels without limit.
   */
  count(route: string, method: string | undefined, status: number, durationMs: number): void {
    const last = this.#last;
    let count: Count;
    if (last !== undefined && last.route === route && last.method === method && last.status === status) {
      count = last.count;
    } else {
      count = this.#countOf(route, methods.has(method ?? '') ? method! : 'other', String(status));
      this.#last = { route, method, status, count };
    }
    addDuration(count.durations, durationMs / 1_000);
  }

  #countOf(route: string, method: string, status: string): Count {
    const name = `${route} ${method} ${status}`;
    let count = this.#counts.get(name);
    if (count === undefined) {
      count = { labels: { route, method, status }, durations: new Float64Array(durationsLength) };
      this.#counts.set(name, count);
    }
    return count;
  }
}
