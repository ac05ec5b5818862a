import { documentOf } from '../../formats/json/bytes.ts';
import type { Expr, Test } from '../../query/expr.ts';
import { withRoomFor } from '../../runtime/with-room.ts';
import { type Cells, type Column, noCodes, pageRows } from './column.ts';
import { codes, isShared } from './dictionary.ts';
import { verdicts } from './folded-texts.ts';
import { between, passing } from './loops.ts';

/**
 * Filters rows by their values in columns. `offsets` has the indexes of `count` rows within the page numbered `page`.
 * `select` moves the passing rows to the front of `offsets`, keeping their order, and returns their number.
 */
export interface Selector {
  select(page: number, offsets: Uint16Array, count: number): number;
}

/**
 * A filter caches its result for each distinct value of a column, and a fast loop looks those results up. When that
 * loop meets a value without a cached result, this many rows are tested one by one, because more such values are likely
 * to follow.
 */
const rowsOneByOne = 32;

/**
 * Returns the selector for an expression. `selectorOf` makes the selector of each test. No column can judge a
 * `$search`, so every row passes it.
 */
export function selectorFor(expr: Expr, selectorOf: (test: Test) => Selector): Selector {
  if (expr.op === 'test') return selectorOf(expr);
  if (expr.op === 'search') return allOf([]);
  const parts = expr.args.map((each) => selectorFor(each, selectorOf));
  if (expr.op === 'and') return allOf(parts);
  return oppositeOf(expr.op === 'not' ? parts[0]! : allOf(parts.map(oppositeOf)));
}

function allOf(parts: readonly Selector[]): Selector {
  const select: Selector['select'] = (page, offsets, count) => {
    let left = count;
    for (let i = 0; i < parts.length && left > 0; i += 1) {
      const part = parts[i]!;
      const next = parts[i + 1];
      // A lower and an upper bound on the same field are tested together, in one loop over the rows.
      const arePair = part instanceof ColumnTest && next instanceof ColumnTest;
      const both = arePair ? part.selectWith(next, page, offsets, left) : undefined;
      if (both !== undefined) i += 1;
      left = both ?? part.select(page, offsets, left);
    }
    return left;
  };
  return { select };
}

function oppositeOf(inner: Selector): Selector {
  /**
   * Scratch space for the rows that pass `inner`. It is allocated only at its first use. An `$or` is evaluated by
   * negating each of its branches with this function, and may have thousands of branches that never run.
   */
  let buffer: Uint16Array | undefined;
  const select: Selector['select'] = (page, offsets, count) => {
    buffer ??= new Uint16Array(pageRows + 1);
    const passing = buffer;
    for (let i = 0; i < count; i += 1) passing[i] = offsets[i]!;
    passing[inner.select(page, passing, count)] = pageRows;
    let kept = 0;
    for (let i = 0, next = 0; i < count; i += 1) {
      const isOut = +(offsets[i] === passing[next]);
      offsets[kept] = offsets[i]!;
      next += isOut;
      kept += 1 - isOut;
    }
    return kept;
  };
  return { select };
}

/**
 * Limits the work of `$contains` in one step of a scan. A column stores its distinct values in chunks of 64 KiB, and
 * one step searches at most this many new chunks. Normalizing and searching a chunk takes about a millisecond.
 */
const chunksAtOnce = 8;

/**
 * Applies one test of a filter to a column. It tests each distinct value once, and caches the result under the value's
 * dictionary code for later rows.
 */
export class ColumnTest implements Selector {
  readonly column: Column;
  readonly #test: Test;
  /**
   * Caches whether each distinct value of the column passes this filter condition, indexed by the value's dictionary
   * code: 0 is not tested yet, 1 fails and 2 passes.
   */
  #verdicts = new Uint8Array(0);
  /** The range of the doubles that pass. It is computed when first needed. */
  #range: { readonly low: number; readonly high: number } | undefined;
  /**
   * Set if the condition is an `$in` with several numbers. A row's number is looked up in this map, and fails if it is
   * not there. For each listed number, the map caches whether a row with that number passes: 1 if it does, 0 if not,
   * and -1 if that has not been tested yet.
   */
  readonly #points: Map<number, number> | undefined;
  /** Caches the last result by `Cells.identityOf`, because consecutive records often have the same time. */
  readonly #last = { identity: Number.NaN, verdict: 0 };
  #searchedChunks = 0;
  readonly #fullChunks: number;

  constructor(test: Test, column: Column) {
    this.column = column;
    this.#test = test;
    column.texts.isWanted ||= test.sought !== undefined;
    this.#points = test.numbers.length > 1 ? new Map(test.numbers.map((number) => [number, -1])) : undefined;
    this.#fullChunks = test.sought === undefined ? 0 : Math.max(0, column.dictionary.chunks.length - 1);
  }

  /**
   * Whether this filter condition cannot be evaluated on the column, so that the rows must be read. That is so for
   * `$prefix` and `$contains` on times, or on fields that the setting `types` converts. These operators match the text
   * that responses show, but the column holds only the converted form.
   */
  get needsRows(): boolean {
    return this.#test.isOfShownRow ?? (this.#test.onTimes !== undefined && this.column.dictionary.hasTimes);
  }

  get hasSearch(): boolean {
    return this.#fullChunks > 0;
  }

  /**
   * Prepares a `$contains` condition for a scan of all rows. Each call searches one more chunk of the column's distinct
   * values for the sought text, and caches which of them match. Returns false if no chunk was left.
   */
  searchSome(): boolean {
    return this.#searchNext(this.#fullChunks);
  }

  /**
   * Searches one more chunk of the column's distinct values for the text that `$contains` seeks, and caches which of
   * them match. Returns false if all chunks before the index `end` have been searched already.
   */
  #searchNext(end: number): boolean {
    if (this.#searchedChunks >= end) return false;
    const { dictionary, texts } = this.column;
    this.#verdicts = withRoomFor(dictionary.end - 1, this.#verdicts);
    texts.search(this.#searchedChunks++, this.#test.sought!, this.#verdicts);
    return true;
  }

  /**
   * Searches for the text that `$contains` seeks in the chunks of distinct values that have filled up during the scan,
   * at most `chunksAtOnce` of them. It skips the last chunk, which is still growing. It also caches the chunks'
   * normalized texts for later queries.
   */
  #searchNew(): void {
    const end = Math.min(this.column.dictionary.chunks.length - 1, this.#searchedChunks + chunksAtOnce);
    while (this.#searchNext(end));
  }

  select(page: number, offsets: Uint16Array, count: number): number {
    if (count > 1 && this.#test.sought !== undefined) this.#searchNew();
    const numbersOnly = this.selectWith(this, page, offsets, count);
    if (numbersOnly !== undefined) return numbersOnly;
    const { numbers, codes: byOffset } = this.column.pages[page]!;
    const moments = this.#momentsOf(this.column.pages[page]!);
    if (moments !== undefined) return this.#selectTimes(moments, page, offsets, count);
    const progress = { next: 0, kept: 0 };
    while (progress.next < count) {
      passing(byOffset, this.#verdicts, offsets, count, progress);
      let { next, kept } = progress;
      for (const end = Math.min(count, next + rowsOneByOne); next < end; next += 1) {
        const offset = offsets[next]!;
        const code = byOffset[offset]!;
        offsets[kept] = offset;
        kept += code === codes.number ? this.#passes(numbers[offset]!) : this.#verdictOn(page, offset) - verdicts.fails;
      }
      progress.next = next;
      progress.kept = kept;
    }
    return progress.kept;
  }

  /**
   * A fast path that applies this test and `other` in one loop, and returns the number of passing rows. Both must be
   * ranges on the same column, and the page must have only doubles or only times. Otherwise it returns undefined.
   */
  selectWith(other: ColumnTest, page: number, offsets: Uint16Array, count: number): number | undefined {
    const cells = this.column.pages[page]!;
    if (other.column !== this.column) return undefined;
    const moments = cells.hasOnlyMoments && other.#momentsOf(cells) ? this.#momentsOf(cells) : undefined;
    if (moments === undefined && (cells.codes !== noCodes || this.#points || other.#points)) return undefined;
    const own = moments ? this.#test.times! : (this.#range ?? this.#findRange());
    const others = moments ? other.#test.times! : (other.#range ?? other.#findRange());
    const low = Math.max(own.low, others.low);
    const high = Math.min(own.high, others.high);
    return between(moments ?? cells.numbers, low, high, offsets, count);
  }

  /**
   * Returns the times of one page of the column, in milliseconds since 1970, so that a condition on a time range can
   * simply compare numbers. Returns undefined if this filter condition cannot use them. For example, the column may
   * have strings that look like times but must be compared as text.
   */
  #momentsOf({ moments }: Cells): Float64Array | undefined {
    const { times } = this.#test;
    return times !== undefined && (times.readsText || !this.column.hasTimeTexts) ? moments : undefined;
  }

  /**
   * Filters rows by a time range, in a part of the column that holds other values besides times. `moments` has each
   * row's time as a number, or NaN if the row's value must be tested the general way.
   */
  #selectTimes(moments: Float64Array, page: number, offsets: Uint16Array, count: number): number {
    const { numbers, codes: byOffset } = this.column.pages[page]!;
    const { low, high } = this.#test.times!;
    let kept = 0;
    for (let i = 0; i < count; i += 1) {
      const offset = offsets[i]!;
      const moment = moments[offset]!;
      offsets[kept] = offset;
      if (!Number.isNaN(moment)) kept += +(moment >= low) & +(moment <= high);
      else if (byOffset[offset] === codes.number) kept += this.#passes(numbers[offset]!);
      else kept += this.#verdictOn(page, offset) - verdicts.fails;
    }
    return kept;
  }

  #passes(number: number): number {
    const points = this.#points;
    if (points === undefined) {
      const { low, high } = this.#range ?? this.#findRange();
      return +(number >= low) & +(number <= high);
    }
    if (points.get(number) === -1) points.set(number, this.#judgeNumber(number));
    return points.get(number) ?? 0;
  }

  /**
   * Computes the range of numbers that satisfy this filter condition, which has at most one numeric constant. For
   * `$gt: 5`, the range is everything above 5.
   *
   * All numbers below the constant give the same result, and so do all above it. So it is enough to evaluate the
   * condition on three numbers: a lower one, the constant (0 if there is none), and a higher one. The results are never
   * pass, fail, pass, which would need two ranges, because `$ne` is evaluated as a negated `$eq`.
   */
  #findRange(): { readonly low: number; readonly high: number } {
    const [point = 0] = this.#test.numbers;
    const [below, at, above] = [-Number.MAX_VALUE, point, Number.MAX_VALUE].map((each) => this.#judgeNumber(each));
    const low = below ? Number.NEGATIVE_INFINITY : at ? point : nextAbove(point);
    const high = above ? Number.POSITIVE_INFINITY : at ? point : -nextAbove(-point);
    this.#range = { low, high };
    return this.#range;
  }

  #judgeNumber(number: number): number {
    return +this.#test.visit(documentOf(String(number), this.column.areNumbersTyped), 0, false);
  }

  #verdictOn(page: number, offset: number): number {
    const cells = this.column.pages[page]!;
    const code = cells.codes[offset]!;
    if (code < this.#verdicts.length && this.#verdicts[code] !== verdicts.unknown) return this.#verdicts[code]!;
    const identity = cells.identityOf(offset);
    if (identity === this.#last.identity) return this.#last.verdict;
    const { path, visit } = this.#test;
    const verdict = path.someFrom(this.column.read(cells, offset), visit) ? verdicts.passes : verdicts.fails;
    this.#last.identity = identity;
    this.#last.verdict = verdict;
    if (!isShared(code)) return verdict;
    this.#verdicts = withRoomFor(code, this.#verdicts);
    this.#verdicts[code] = verdict;
    return verdict;
  }
}

function nextAbove(number: number): number {
  if (number === 0) return Number.MIN_VALUE;
  const doubles = Float64Array.of(number);
  new BigInt64Array(doubles.buffer)[0]! += number > 0 ? 1n : -1n;
  return doubles[0]!;
}
