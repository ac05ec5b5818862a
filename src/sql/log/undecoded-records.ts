import { undecodedNotice } from '../copy/undecoded.ts';
import type { Notice } from '../notice.ts';
import type { TimeRange } from './coverage.ts';

const listedMax = 1_000;

/** Counts the records that a read of the log could not decode, and lists the first ones. */
export class UndecodedRecords {
  count = 0;
  #listed: { readonly timeMs: number; readonly about: string }[] = [];

  get areAllListed(): boolean {
    return this.count === this.#listed.length;
  }

  add(timeMs: number, about: () => string): void {
    this.count += 1;
    if (this.count <= listedMax) this.#listed.push({ timeMs, about: about() });
  }

  /** Returns a copy without the listed records that lie outside the range. */
  within({ sinceMs, untilMs }: TimeRange): UndecodedRecords {
    const copy = new UndecodedRecords();
    copy.#listed = this.#listed.filter(({ timeMs }) => sinceMs <= timeMs && timeMs < untilMs);
    copy.count = this.count - this.#listed.length + copy.#listed.length;
    return copy;
  }

  noticesFor(table: string): Notice[] {
    return this.count > 0 ? [undecodedNotice(table, true, this.count, this.#listed[0]?.about)] : [];
  }
}
