import type { OffsetRange } from '../../kafka/read/partition-reader.ts';

export type FlawCounts = Record<'undecoded' | 'damaged' | 'lost', number>;

/** Records from an offset on that a query could not judge. No match lies between them, so one page covers them all. */
export interface Flaw {
  readonly kind: keyof FlawCounts;
  readonly offset: number;
  count: number;
}

export function liesIn({ offset }: Flaw, { from, to }: OffsetRange): boolean {
  return offset >= from && offset < to;
}

/** The flaws that a query has met in one partition. A page reports only those in the offsets that it covers. */
export class Flaws {
  readonly #settled: FlawCounts = { undecoded: 0, damaged: 0, lost: 0 };
  /** The flaws that may yet be left to a later page, in the order of reading. */
  readonly #open: Flaw[] = [];

  add(flaw: Flaw): void {
    this.#open.push(flaw);
  }

  /** Forgets the flaws in offsets that count as unexamined again. */
  takeBack(unexamined: OffsetRange): void {
    while (this.#open.length > 0 && liesIn(this.#open.at(-1)!, unexamined)) this.#open.pop();
  }

  /** Counts the flaws before the offsets that are left. They cannot be taken back afterwards. */
  settle(left: OffsetRange): FlawCounts {
    const firstLeft = this.#open.findIndex((flaw) => liesIn(flaw, left));
    for (const { kind, count } of this.#open.splice(0, firstLeft < 0 ? this.#open.length : firstLeft)) {
      this.#settled[kind] += count;
    }
    return this.#settled;
  }
}
