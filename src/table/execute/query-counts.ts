import type { Basics } from '../parts.ts';

const outcomes = ['ok', 'slow', 'too_slow', 'failed'] as const;
export type QueryOutcome = (typeof outcomes)[number];

type Counts = Record<QueryOutcome, number>;

const recentMs = 5 * 60_000;
const periodMs = 10_000;

const none = (): Counts => ({ ok: 0, slow: 0, too_slow: 0, failed: 0 });

/** The metrics of one table's queries. */
export class QueryCounts {
  readonly #once = none();
  readonly #live = none();
  /** The recent periods that had queries, the latest last. */
  #periods: { readonly endMs: number; readonly counts: Counts }[] = [];
  #totalMs = 0;
  #examined = 0;

  constructor({ metrics: { gauge, counter }, clock }: Pick<Basics, 'metrics' | 'clock'>) {
    counter(
      'bitacora_queries_total',
      'Queries at all ports, and runs of live queries. The outcome is ok, slow (100 ms or more), too_slow (out of time) or failed.',
      () =>
        outcomes.flatMap((outcome) => [
          { labels: { outcome, live: 'false' }, value: this.#once[outcome] },
          { labels: { outcome, live: 'true' }, value: this.#live[outcome] },
        ]),
      'outcome',
      'live',
    );
    gauge(
      'bitacora_recent_queries',
      'Queries of the last five minutes by outcome, for readers that keep no history, such as the console.',
      () => {
        const sums = none();
        for (const { counts } of this.#recentAt(clock.monotonicMs())) {
          for (const outcome of outcomes) sums[outcome] += counts[outcome];
        }
        return sums;
      },
      'outcome',
    );
    counter(
      'bitacora_query_seconds_total',
      'Time from the start to the end of queries, with their waits.',
      () => this.#totalMs / 1_000,
    );
    counter('bitacora_query_examined_rows_total', 'Rows that successful queries have examined.', () => this.#examined);
  }

  /** Counts one query. `atMs` is the time of its end on the monotonic clock. */
  add(outcome: QueryOutcome, isLive: boolean, atMs: number, durationMs: number, examined: number): void {
    (isLive ? this.#live : this.#once)[outcome] += 1;
    this.#totalMs += durationMs;
    this.#examined += examined;
    let period = this.#periods.at(-1);
    if (period === undefined || period.endMs <= atMs) {
      period = { endMs: atMs + periodMs, counts: none() };
      this.#periods = [...this.#recentAt(atMs), period];
    }
    period.counts[outcome] += 1;
  }

  #recentAt(nowMs: number): readonly { readonly endMs: number; readonly counts: Counts }[] {
    return this.#periods.filter(({ endMs }) => endMs > nowMs - recentMs);
  }
}
