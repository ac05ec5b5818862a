import { DocumentReader, type NoDocument } from '../../formats/documents/documents.ts';
import { Path } from '../../formats/documents/path.ts';
import { type RowFormat, ShownRow } from '../../formats/documents/shown-row.ts';
import type { Sought } from '../../formats/documents/sought.ts';
import type { Format, TableFormat } from '../../formats/format.ts';
import type { Document } from '../../formats/json/bytes.ts';
import { holdsInSteps, neededBy } from '../../query/expr.ts';
import { type Filter, searchBytesPerTurn } from '../../query/filter.ts';
import { Sieve } from '../../query/sieve.ts';
import { isUndecoded, isValueField, mayBe } from '../../query/undecoded.ts';
import type { StoredValue } from '../../store/store.ts';
import type { ValueSpans } from '../../store/value-spans.ts';
import { documentIn, type PlacedRow, shownRowIn } from '../row-bytes.ts';
import type { ViewedQuery } from '../view.ts';
import type { Sink } from './sinks/sink.ts';
import { TextSieve } from './text-sieve.ts';

/**
 * A query estimates its work in bytes read, to know when to check the clock. In a grouped query, each row is charged
 * this many extra passes over its bytes. The factor is high because even a small row may belong to many groups.
 */
const groupPasses = 32;

interface Copyable {
  /** The row's key, with one character for each byte. */
  readonly keyText: string;
  copy(): StoredValue;
}

interface LargeRow {
  readonly id: number;
  readonly key: string;
  readonly document: Document;
  readonly copy?: StoredValue;
  /** Whether the row has been counted as one that could not be decoded. */
  readonly isCounted: boolean;
}

/** A row that may match. It has to stay valid only during the call that gets it. */
export interface Candidate extends PlacedRow, Copyable {
  /** The size of the row. */
  readonly bytes: number;
  /** Whether the row is a copy in a buffer that the next row reuses. Such a buffer holds no neighboring rows. */
  readonly isCopy?: boolean;
}

/**
 * Tests rows against a query's filter, and gives the matches to a sink. It works on the bytes of one row at a time, and
 * knows no store, index or clock. The caller has checked that the query's view has the row's key.
 */
export class RowMatcher {
  /** The cost of examining a row, as a number of passes over its bytes. */
  readonly passes: number;
  readonly textSieve: TextSieve | undefined;
  /** How many of the tested values were found not to be JSON. */
  notJson = 0;
  /**
   * How many records might have matched, but could not be decoded. For a table, it tells only whether there are any.
   */
  undecoded = 0;
  readonly #query: ViewedQuery;
  readonly #format: Format;
  readonly #sink: Pick<Sink<unknown>, 'add'>;
  readonly #reader: DocumentReader;
  readonly #rowFormat: RowFormat;
  /**
   * The filter that each row must pass. Usually it combines the client's filter with that of the named view.
   *
   * It is only the client's filter if the query has a path such as `a.b`, and the named view shows `a` (`query.inner`).
   * Such a path would also match a hidden field named "a.b", and so reveal its value. The view's filter is then applied
   * first, to the whole row. The client's filter follows, after such hidden fields are removed.
   */
  readonly #filter: Filter;
  /** The texts of the `$search` conditions that every match must pass. */
  readonly #sought: readonly Sought[];
  /**
   * The first field that the filter or the grouping reads from a record's value. The result names it if a record cannot
   * be decoded.
   */
  readonly #valueField: string | undefined;
  readonly #readsKey: boolean;
  #hasUndecoded = false;
  readonly #countsUndecoded: boolean;
  /**
   * A quick pre-filter for a query that requires a field to equal a string. It rejects rows whose bytes do not contain
   * that string. It is used only without an index, because most rows that an index finds match anyway.
   */
  #sieve: Sieve | undefined;
  /**
   * A row that is too large to filter without yielding to the event loop, and that waits for `matchLarge`. Its
   * value is copied, because the store may change while the filter pauses.
   */
  #large: LargeRow | undefined;

  constructor(
    query: ViewedQuery,
    { names, key }: Pick<TableFormat, 'names' | 'key'>,
    format: Format,
    sink: Pick<Sink<unknown>, 'add' | 'paths'>,
    of: 'table' | 'log' = 'table',
  ) {
    const { filter, grouping } = query;
    const shown = query.view.shownFields;
    const cutsDocument = query.inner.length > 0;
    this.#countsUndecoded = of === 'log';
    this.#query = query;
    this.#format = format;
    this.#sink = sink;
    this.#reader = new DocumentReader(format);
    this.#rowFormat = { names, key, value: format, view: shown && { shown, cutsDocument } };
    this.#filter = cutsDocument ? filter.second! : filter;
    // A search through a view, and a match of its log, cut a record to the shown fields. Those would seem to be absent
    // if their schema was missing, so the reader has to decode them first.
    const cutsRows = filter.hasSearch || (of === 'log' && !query.isCount && grouping === undefined);
    const shownPaths = cutsRows ? (shown?.names.map(Path.of) ?? []) : [];
    // A record that has been cut does not tell a search that it could not be decoded.
    const searched = of === 'log' && filter.hasSearch ? shownPaths.filter(isValueField) : [];
    const cut = format.schemas === undefined ? searched : shownPaths;
    this.#sought =
      filter.hasSearch && cut.length === 0
        ? neededBy(filter.expr).flatMap((each) => (each.op === 'search' ? each.sought : []))
        : [];
    this.textSieve = TextSieve.of(filter, this.#rowFormat, this.#reader, of === 'log');
    this.passes = filter.passes + (grouping === undefined ? 0 : groupPasses);
    const paths = [...filter.fields.map(({ path }) => path), ...sink.paths];
    this.#readsKey = paths.some(({ readsKey }) => readsKey);
    if (format.documents?.comparableAt === undefined) return;
    this.#reader.parts = [...paths, ...cut].reduce((parts, { rowParts }) => parts | rowParts, 0);
    // Find a field to name in the hint about records that cannot be decoded. Ignore the sort's fields, because a sort
    // never excludes a record.
    const deciding = grouping ? paths : paths.slice(0, filter.fields.length);
    this.#valueField = (deciding.find(isValueField) ?? searched[0])?.name;
  }

  /** Whether a row was too large to test at once. The caller must await `matchLarge` before it offers another. */
  get hasLargeRow(): boolean {
    return this.#large !== undefined;
  }

  /** Names a field that the query needed from a record that could not be decoded, or `$search`. */
  get undecodedField(): string | undefined {
    return this.#hasUndecoded ? this.#valueField : this.undecoded > 0 ? '$search' : undefined;
  }

  /** Says that rows will mostly come in the order in which they lie in their buffers, so one search can cover many. */
  expectNeighbors(): void {
    // The sieve searches only values.
    if (!this.#readsKey) this.#sieve = Sieve.of(this.#filter);
  }

  /** Forgets what searches have found out about buffers. Call it whenever their bytes may have changed. */
  forgetBuffers(): void {
    this.#sieve?.forget();
  }

  /**
   * Whether `sift` can rule rows out. It can if a row whose stored value lacks a certain text cannot affect the query.
   */
  get sifts(): boolean {
    const { filter, view, inner } = this.#query;
    const readsMore = this.#readsKey || filter.needsShownRow || inner.length > 0 || this.#valueField !== undefined;
    return !readsMore && view.hasAllRows && Sieve.of(filter) !== undefined;
  }

  /**
   * Rules out the rows whose values lack a text that the filter needs, and returns their number. It adds the ids of the
   * other rows to `left`. The values must lie side by side, as they do once they have been unpacked together.
   */
  sift({ count, ids, buffers, valueStarts, valueLengths, contentTypes }: ValueSpans, left: number[]): number {
    let ruledOut = 0;
    this.forgetBuffers();
    for (let row = 0; row < count; row += 1) {
      if (valueLengths[row]! < 0) continue;
      const bytes = buffers[row]!;
      const start = valueStarts[row]!;
      const isStored = this.#format.documents?.isAsStored(bytes[start]!, contentTypes[row]) !== false;
      const document = isStored && this.#reader.read(bytes, start, start + valueLengths[row]!, contentTypes[row]);
      if (typeof document === 'object' && this.#sieve?.mayMatch(document) === false) ruledOut += 1;
      else left.push(ids[row]!);
    }
    this.forgetBuffers();
    return ruledOut;
  }

  /**
   * Tests a row, and adds it to the sink if it matches. If a schema is missing, it returns a copy of the value.
   * The caller must then fetch the schemas of key and value, and offer the row again.
   */
  match(id: number, entry: Candidate): StoredValue | undefined {
    if (this.textSieve?.rulesOut(entry)) return undefined;
    if (entry.isCopy) this.#sieve?.forget();
    const row = this.#query.filter.needsShownRow ? shownRowIn(this.#rowFormat, this.#reader, entry) : undefined;
    if (this.#sought.length > 0 && this.#isRuledOut(row!, entry)) return undefined;
    return this.#applyFilter(id, documentIn(this.#reader, entry), entry, row);
  }

  /** Tests a row as `match` does, but takes a copy of it. */
  matchCopy(id: number, keyText: string, value: StoredValue): StoredValue | undefined {
    const bytes = value.value;
    const row = this.#query.filter.needsShownRow ? ShownRow.of(this.#rowFormat, keyText, value) : undefined;
    const document = this.#reader.read(bytes, 0, bytes.length, value.contentType);
    if (this.#readsKey) this.#reader.withKey(document, keyText);
    return this.#applyFilter(id, document, { keyText, copy: () => value }, row);
  }

  /**
   * Tests the row that was too large to test at once. Between the filter's conditions, it awaits `step` with the bytes
   * that it has searched, so that the caller can let other requests run.
   */
  async matchLarge(step: (bytes: number) => Promise<void>): Promise<void> {
    const { id, key, document, copy, isCounted } = this.#large!;
    this.#large = undefined;
    const row = copy && ShownRow.of(this.#rowFormat, key, copy);
    const matches = await holdsInSteps(this.#filter.expr, document, step, row);
    if (!matches) this.undecoded += Number(!isCounted && row?.hasUnread === true);
    else if (!this.#sink.add(id, document, { keyText: key })) this.notJson += 1;
    // Call `step` once more, so that this large value counts toward the time slice even if the filter has evaluated no
    // condition.
    await step(document.end);
  }

  /**
   * Whether a row can be skipped because it lacks a text that the query requires with `$search`. This check is cheaper
   * than decoding the row for the whole filter. It works only in a table of records.
   */
  #isRuledOut(row: ShownRow, entry: Candidate): boolean {
    // Only a table of records, whose format has `searchedParts`, may reject a row without decoding it. Other tables
    // must decode each value, because the result counts the values that are not JSON. A row that is too large to search
    // without yielding to the event loop is not searched here either.
    if (this.#format.searchedParts === undefined || entry.bytes * this.passes > searchBytesPerTurn) return false;
    const isSmall = row.bytes * this.passes <= searchBytesPerTurn;
    return isSmall && this.#sought.some((sought) => !row.has(sought)) && !row.hasUnread;
  }

  /**
   * Applies the filter to a decoded row, or sets the row aside if it is very large. Returns what `match` returns.
   */
  #applyFilter(id: number, whole: Document | NoDocument, entry: Copyable, row?: ShownRow): StoredValue | undefined {
    const { view, inner } = this.#query;
    const format = this.#format;
    const filter = this.#filter;
    if (this.#readsKey && typeof whole === 'object' && whole.key?.fault === 'lacking') return entry.copy();
    let read = whole;
    if (inner.length > 0 && typeof whole === 'object') {
      if (!view.filter!.matches(whole, row?.whole)) return undefined;
      read = view.withoutDotted(whole, inner);
    }
    const searchedBytes = filter.hasSearch && typeof read === 'object' ? row!.bytes : 0;
    // `hasUnread` says that `$search` could not decode a part of the row. `read` does not show that if no other
    // condition needs this part. So check the stored value for a missing schema. If one is missing, the query fetches
    // it and examines the row again.
    const unread = row?.hasUnread ? entry.copy() : undefined;
    const document = unread && format.lacksSchema?.(unread.latin1, unread.contentType) ? 'lacking' : read;
    if (document === 'lacking') return entry.copy();
    if (document === 'not JSON') {
      this.notJson += 1;
      return undefined;
    }
    const isCounted =
      this.#valueField !== undefined &&
      (this.#countsUndecoded || !this.#hasUndecoded) &&
      isUndecoded(format, document, entry) &&
      mayBe(true, filter.expr, document, row);
    if (isCounted) {
      this.#hasUndecoded = true;
      this.undecoded += 1;
    }
    if (this.#sieve?.mayMatch(document) === false) return undefined;
    const { bytes, start, end, isTyped, types } = document;
    if (Math.max(end - start, searchedBytes) * filter.passes > searchBytesPerTurn && filter.passes > 1) {
      const copy = { bytes: Buffer.from(bytes.subarray(start, end)), start: 0, end: end - start, isTyped, types };
      this.#reader.withKey(copy, entry.keyText);
      this.#large = { id, key: entry.keyText, document: copy, isCounted, ...(row && { copy: entry.copy() }) };
    } else if (!filter.matches(document, row)) this.undecoded += Number(!isCounted && row?.hasUnread === true);
    else if (!this.#sink.add(id, document, entry)) this.notJson += 1;
    return undefined;
  }
}
