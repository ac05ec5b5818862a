import type { OffsetRange } from '../../kafka/read/partition-reader.ts';
import { type Flaw, liesIn } from './flaws.ts';
import type { LogMatch } from './match.ts';

/** A batch may unpack to much more than this. If its matches need more memory, it is read in several parts. */
const bytesMax = 16 * 1024 * 1024;

/** Keeps the matches of one batch that are sent first: the last ones backwards, and the first ones forwards. */
export class BatchMatches {
  /** The offsets of which no match has been dropped. */
  range: OffsetRange;
  bytes = 0;
  /** The timestamp of the dropped match that lies before the kept ones, if there is one. */
  droppedMs = Number.NEGATIVE_INFINITY;
  readonly #isBackward: boolean;
  readonly #countMax: number;
  /** The matches from the index `#first` on are kept. */
  #matches: LogMatch[] = [];
  #first = 0;
  #flaws: Flaw[] = [];

  constructor(range: OffsetRange, isBackward: boolean, countMax: number) {
    this.range = range;
    this.#isBackward = isBackward;
    this.#countMax = countMax;
  }

  /** The matches in the order of their offsets. */
  get kept(): readonly LogMatch[] {
    return this.#matches.slice(this.#first);
  }

  /** The flaws within `range`, in the order of their offsets. */
  get flaws(): Flaw[] {
    return this.#flaws.filter((flaw) => liesIn(flaw, this.range));
  }

  /** Joins the flaws between two matches, because a batch may have millions. A flawed match must be added first. */
  addFlaw(flaw: Flaw): void {
    if (flaw.offset >= this.range.to) return;
    const last = this.#flaws.at(-1);
    const matchOffset = this.#matches.at(-1)?.stored.offset ?? -1;
    if (last?.kind === flaw.kind && last.offset > matchOffset) last.count += flaw.count;
    else this.#flaws.push(flaw);
  }

  add(match: LogMatch): void {
    if (match.stored.offset >= this.range.to) return;
    this.#matches.push(match);
    this.bytes += match.bytes;
    while (this.#hasTooMany) this.#drop();
  }

  get #hasTooMany(): boolean {
    const count = this.#matches.length - this.#first;
    return count > 1 && (count > this.#countMax || this.bytes > bytesMax);
  }

  #drop(): void {
    const { bytes, stored } = this.#isBackward ? this.#matches[this.#first++]! : this.#matches.pop()!;
    const { from, to } = this.range;
    this.bytes -= bytes;
    if (this.#isBackward) this.droppedMs = stored.timestampMs;
    this.range = this.#isBackward ? { from: stored.offset + 1, to } : { from, to: stored.offset };
    if (4 * this.#first > this.#matches.length) {
      this.#matches = this.#matches.slice(this.#first);
      this.#first = 0;
      this.#flaws = this.flaws;
    }
  }
}
