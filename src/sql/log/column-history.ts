import type { LogBatch } from '../../table/api/table-api.ts';
import { contains, hullOf, noTime, type TimeRange } from './coverage.ts';

/**
 * Remembers how a read of the log has widened its columns. All records in a statement's range decide its types, so a
 * statement with a shorter range may take the read's columns only if its own records would have led to them. A `digest`
 * is that of a `RowReader`.
 */
export class ColumnHistory {
  /** For each digest that the columns have had, holds the times of the batches that have changed them since. */
  readonly #laterChanges = new Map<string, TimeRange>();
  #last: string;

  constructor(digest: string) {
    this.#last = digest;
    this.#laterChanges.set(digest, noTime);
  }

  get last(): string {
    return this.#last;
  }

  /** Notes the digest after a batch, and returns whether it has changed. The batch's vectors must have their times. */
  add(digest: string, { rows, vectors }: LogBatch): boolean {
    if (digest === this.#last) return false;
    const times = { ...noTime };
    for (const timeMs of [...rows.timestampsMs, ...(vectors?.timestampsMs ?? [])]) {
      times.sinceMs = Math.min(times.sinceMs, timeMs);
      times.untilMs = Math.max(times.untilMs, timeMs + 1);
    }
    for (const [earlier, range] of this.#laterChanges) this.#laterChanges.set(earlier, hullOf(range, times));
    this.#laterChanges.set(digest, noTime);
    this.#last = digest;
    return true;
  }

  /** Whether the read's records within the range turn columns with this digest into the last ones. */
  leadsToLast(digest: string, range: TimeRange): boolean {
    const changes = this.#laterChanges.get(digest);
    return changes !== undefined && contains(range, changes);
  }
}
