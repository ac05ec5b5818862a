import type { Format } from '../../formats/format.ts';
import type { Rows } from '../../store/rows.ts';
import { CellDecoder, rowBytesMax } from './cell-decoder.ts';
import { Cells, type Column, everyOffset, pageBits, pageRows } from './column.ts';
import { codes } from './dictionary.ts';
import { HiddenRows, hidden } from './hidden-rows.ts';
import { StoredBatch } from './stored-batch.ts';

/**
 * These four constants are the states of a row id. `stale` means that the row has not been decoded into the columns
 * since its last write.
 */
const stale = 0;
const noRow = 1;
/** The state of a row whose fields are cached in columns, so that queries need not read the row. */
const plain = 2;
/**
 * The state of a row that is not cached in columns, because it is large, expired or not JSON. Each query has to read
 * the row itself.
 */
const special = 3;

/** Limits the rows that a scan decodes without a chance to pause. */
const batchBytesMax = 256 * 1024;
/** All tables share this batch, which has rows only during a call of `RowPages.fill`. */
const batch = new StoredBatch();

class RowPage {
  readonly states = new Uint8Array(pageRows);
  /**
   * For each row, a bit mask of the columns that hold its current value. The mask is valid only while the row's state
   * is `plain`, which means decoded into columns and unchanged since.
   */
  readonly known = new Int32Array(pageRows);
  /**
   * A bit mask of the columns that have the current value of every row in this range of row ids. A scan that needs only
   * these columns can skip checking each row. A write to any of the rows resets it to undefined. A scan sets it again
   * once it has found all of the rows in its columns.
   */
  knownToAll: number | undefined;
  /**
   * Lists the rows that exist in this range of row ids, each as its id minus the range's first id. A scan computes the
   * list together with `knownToAll`. A write to any of the rows sets `knownToAll` to undefined, and the list is then
   * outdated.
   */
  offsets = everyOffset;
  /** A lower bound for the expiry times of this page's rows. Only rows that are cached in columns count. */
  expiresAtMs = Number.POSITIVE_INFINITY;
}

/**
 * A batch of rows that a scan of columns handles in one step. Their ids are a consecutive range within one page of
 * `pageRows` ids. All scans share one instance, so its contents are valid only until the next step of any scan.
 */
export class Block {
  page = 0;
  /**
   * The first `count` items list the rows for which the columns hold all values that the query needs. Each item is a
   * row's index within its page of ids.
   */
  readonly offsets = new Uint16Array(pageRows);
  count = 0;
  /** The ids of the rows for which the columns lack a needed value. The query has to read these rows one by one. */
  readonly others: number[] = [];
  /** The block covers the ids from `start` up to, but not including, `end`. */
  start = 0;
  end = 0;
}

export interface RowPagesOptions {
  readonly rows: Rows;
  readonly format: Format;
}

/**
 * Tracks for each row id whether a row exists, and which columns hold its current values. A write only marks the row as
 * stale. The row is decoded into the columns again when a query next needs it.
 */
export class RowPages {
  bytes = 0;
  /** Counts the rows that have been decoded. */
  decoded = 0;
  readonly hiddenRows: HiddenRows;
  readonly decoder: CellDecoder;
  readonly #options: RowPagesOptions;
  readonly #pages: (RowPage | undefined)[] = [];
  /** Follows how many rows the decoder gets through at once, so that few rows are looked up in vain. */
  #batchRowsMax = pageRows;

  constructor(options: RowPagesOptions) {
    this.#options = options;
    this.hiddenRows = new HiddenRows(options.rows);
    this.decoder = new CellDecoder(options.format);
  }

  mark(id: number): void {
    this.hiddenRows.mark(id);
    const page = id >>> pageBits < this.#pages.length ? this.#pages[id >>> pageBits] : undefined;
    if (page === undefined) return;
    page.states[id & (pageRows - 1)] = stale;
    page.knownToAll = undefined;
  }

  /**
   * Fills `block` with the rows whose ids are from `from` up to `to`, for one step of a scan. The ids must be in one
   * page. It may stop early; `block.end` says where. It skips the rows that `flags`, from `HiddenRows`, marks as
   * hidden.
   *
   * If one of the query's columns (`used`, a subset of `all`) lacks a row's value, it decodes the row. It then fills
   * the other columns of `all` too, to save decoding the row again.
   */
  fill(
    block: Block,
    from: number,
    to: number,
    used: readonly Column[],
    all: readonly Column[],
    nowMs: number,
    flags: Buffer | undefined,
  ): void {
    const number = from >>> pageBits;
    const base = number << pageBits;
    const page = this.#pageFor(number, used);
    if (page.expiresAtMs <= nowMs) this.#markExpired(page, base, nowMs);
    let needed = 0;
    for (const { bit } of used) needed |= bit;
    const { states, known } = page;
    const { offsets, others } = block;
    others.length = 0;
    const { ids } = batch.spans;
    let count = 0;
    let lackingCount = 0;
    let offset = from - base;
    let end = to - base;
    const isWhole = end - offset === pageRows && flags === undefined;
    const isKnown = flags === undefined && page.knownToAll !== undefined && (page.knownToAll & needed) === needed;
    if (isKnown && (isWhole || (page.offsets === everyOffset && end - offset > 1))) {
      const all = isWhole ? page.offsets : everyOffset.subarray(offset, end);
      offsets.set(all);
      count = all.length;
      offset = end;
    }
    for (; offset < end; offset += 1) {
      if (flags !== undefined && flags[offset] === hidden) continue;
      if (states[offset] === plain && (known[offset]! & needed) === needed) offsets[count++] = offset;
      else if (states[offset] !== noRow) {
        const isHopeless = states[offset] === special || (states[offset] === plain && hasUnfit(used, number, offset));
        if (isHopeless) others.push(base + offset);
        else {
          if (states[offset] === stale) known[offset] = 0;
          offsets[count++] = offset;
          ids[lackingCount++] = base + offset;
          if (lackingCount === this.#batchRowsMax) end = offset + 1;
        }
      }
    }
    block.start = from;
    block.page = number;
    block.count = count;
    block.end = base + offset;
    batch.spans.count = lackingCount;
    if (lackingCount > 0 && !this.#decodeBatch(block, page, all, needed, nowMs)) keepKnown(block, page, needed);
    if (!isKnown && isWhole && block.end === to && others.length === 0) {
      page.knownToAll = needed | (page.knownToAll ?? 0);
      page.offsets = block.count === pageRows ? everyOffset : offsets.slice(0, block.count);
    }
  }

  #pageFor(number: number, used: readonly Column[]): RowPage {
    let page = number < this.#pages.length ? this.#pages[number] : undefined;
    const isNew = page === undefined;
    if (page === undefined) {
      page = new RowPage();
      place(this.#pages, number, page);
      this.bytes += page.states.byteLength + page.known.byteLength + page.offsets.byteLength;
    }
    for (const { pages, bit } of used) {
      if (number < pages.length && pages[number] !== undefined) continue;
      place(pages, number, new Cells());
      if (isNew) continue;
      // Each row has a mask with one bit for every column that holds its current value, and `knownToAll` summarizes
      // those masks. This column has no values for these rows yet, but it may have inherited its bit from a dropped
      // column. So reset the summary, and clear the bit in each row's mask.
      page.knownToAll = undefined;
      for (let offset = 0; offset < pageRows; offset += 1) page.known[offset]! &= ~bit;
    }
    return page;
  }

  #markExpired(page: RowPage, base: number, nowMs: number): void {
    page.expiresAtMs = Number.POSITIVE_INFINITY;
    page.knownToAll = undefined;
    for (let offset = 0; offset < pageRows; offset += 1) {
      if (page.states[offset] !== plain) continue;
      const entry = this.#options.rows.valueOf(base + offset)!;
      if (entry.isLive(nowMs)) page.expiresAtMs = Math.min(page.expiresAtMs, entry.droppableAtMs);
      else page.states[offset] = special;
    }
  }

  /**
   * Decodes the batch into the columns `all`, and empties it. If that is too much work, it ends the block before the
   * first row that it leaves. Returns whether the columns `needed` now have all rows of the batch.
   */
  #decodeBatch(block: Block, page: RowPage, all: readonly Column[], needed: number, nowMs: number): boolean {
    const { decoder } = this;
    const { rows, format } = this.#options;
    const { states, known } = page;
    const { spans, offsets, declined } = batch;
    const { count, ids } = spans;
    try {
      page.knownToAll = undefined;
      rows.locate(spans, nowMs, batchBytesMax);
      page.expiresAtMs = Math.min(page.expiresAtMs, batch.prepare(known, format, rowBytesMax));
      let end = decoder.decode(batch, all, block.page, known);
      let hasAll = true;
      let decoded = 0;
      for (let row = 0; row < end; row += 1) {
        const offset = offsets[row]!;
        if (declined[row] === 0) {
          states[offset] = plain;
          decoded += 1;
        } else {
          states[offset] = this.#decodeRow(ids[row]!, known, all, nowMs);
          if (decoder.isSpent) end = row + 1;
        }
        hasAll &&= states[offset] === plain && (known[offset]! & needed) === needed;
      }
      this.decoded += decoded;
      if (end < count) block.end = ids[end]!;
      if (end < count || end === this.#batchRowsMax) this.#batchRowsMax = end + (end >> 4) + 1;
      return hasAll && end === count;
    } finally {
      batch.clear();
      decoder.release();
    }
  }

  /** Gives a declined row to the plain decoder, if it can be cached. Returns the row's new state. */
  #decodeRow(id: number, known: Int32Array, all: readonly Column[], nowMs: number): number {
    const entry = this.#options.rows.currentOf(id);
    if (entry === undefined) return noRow;
    if (!entry.isLive(nowMs) || entry.valueBytes > rowBytesMax) return special;
    this.decoded += 1;
    const problem = this.decoder.decodeRow(entry, id & (pageRows - 1), all, id >>> pageBits, known);
    return problem === undefined ? plain : problem === 'lacking' ? stale : special;
  }
}

/** Removes the rows beyond a block's end, and moves those that lack a needed value to `others`. */
function keepKnown(block: Block, { states, known }: RowPage, needed: number): void {
  const { offsets, others, count, end } = block;
  const base = block.page << pageBits;
  while (others.length > 0 && others.at(-1)! >= end) others.pop();
  block.count = 0;
  for (let i = 0; i < count && base + offsets[i]! < end; i += 1) {
    const offset = offsets[i]!;
    if (states[offset] === plain && (known[offset]! & needed) === needed) offsets[block.count++] = offset;
    else if (states[offset] !== noRow) others.push(base + offset);
  }
}

/** Sets `pages[number]`, and fills the gap before it with undefined, because an array with holes would be slower. */
function place<T>(pages: (T | undefined)[], number: number, page: T): void {
  while (pages.length <= number) pages.push(undefined);
  pages[number] = page;
}

function hasUnfit(columns: readonly Column[], page: number, offset: number): boolean {
  return columns.some(({ pages }) => pages[page]!.codes[offset] === codes.unfit);
}
