import { isJson } from '../../formats/documents/documents.ts';
import type { Document } from '../../formats/json/bytes.ts';
import type { Groups } from '../../query/groups/groups.ts';
import type { Place } from '../../query/order.ts';
import { hasCode } from '../../runtime/errors.ts';
import { paced } from '../../runtime/turns.ts';
import type { StoredValue } from '../../store/store.ts';
import type { Consistency } from '../consistency.ts';
import type { PinnedRows } from '../execute/pinned-rows.ts';
import { pageBytesMax, type QueryEntry, type QueryResult } from '../execute/result.ts';
import { RowMatcher } from '../execute/row-matcher.ts';
import { type GroupsEnd, groupPage } from '../execute/sinks/groups.ts';
import type { Table } from '../table.ts';
import type { ViewedQuery } from '../view.ts';

/** A value that is about to leave the table, or has just entered it. */
export interface RowEvent {
  readonly keyText: string;
  readonly value: StoredValue;
  readonly isLeaving: boolean;
}

/** Takes this many bytes more, or fewer. Returns false, and takes nothing, if there is no room. */
export type TakeRoom = (moreBytes: number) => boolean;

/** A page is kept with this many further rows, which take the places of rows that leave it. */
const spareRows = 8;
/** More waiting events, or more groups, would make an update slow. The query then runs again. */
const eventsMax = 1_000;
const eventBytesMax = 512 * 1024;
const groupsMax = 1_000;
/** A kept page stays well below the size at which a page ends early. */
const entryBytesMax = pageBytesMax / 2;
/** The estimated memory of a kept result without its rows and groups, and of a row without its texts. */
const ownBytes = 2_000;
const rowBytes = 300;

/**
 * Keeps the count, the groups or the page of one live query from the rows that leave and enter the table. Whenever it
 * is not sure of the outcome, it drops its state, and the query runs again. See docs/adr/0032-live-results.md.
 */
export class KeptResult {
  /** Whether the query's result has been too large to keep. */
  isUnfit = false;
  /** The JSON of the kept values. */
  readonly jsons = new WeakMap<StoredValue, string>();
  readonly #table: Table;
  readonly #query: ViewedQuery;
  readonly #takeRoom: TakeRoom;
  /** The events since the state's moment. They are undefined while nothing is kept or being built. */
  #events: RowEvent[] | undefined;
  #eventBytes = 0;
  /** The result of the last run, from which later results take the members that they do not keep. */
  #base: QueryResult | undefined;
  #count = 0;
  #groups: Groups | undefined;
  /** All matches up to `#bound`, in their order. Without a bound, there are no others. */
  #entries: QueryEntry[] = [];
  #bound: Place | undefined;
  #bytes = 0;

  /** The query must have no `$now`, and the table no shard. */
  constructor(table: Table, query: ViewedQuery, takeRoom: TakeRoom) {
    this.#table = table;
    this.#query = query;
    this.#takeRoom = takeRoom;
  }

  get isPage(): boolean {
    return !this.#query.isCount && this.#query.grouping === undefined;
  }

  get isListening(): boolean {
    return this.#events !== undefined;
  }

  /** Takes an event, which needs `isListening`. Returns false if the query has to run again instead. */
  note(event: RowEvent): boolean {
    this.#eventBytes += event.keyText.length + event.value.latin1.length;
    return this.#events!.push(event) <= eventsMax && this.#eventBytes <= eventBytesMax;
  }

  drop(): void {
    this.#events = undefined;
    this.#base = undefined;
    this.#groups = undefined;
    this.#entries = [];
    this.#resize(0);
  }

  /**
   * Runs the query, and keeps its state if it can. `query` is this object's query with `pinned`. If the run finds a
   * page unfit, its result may have too many rows, and must not be used. Rejects as `Table.query` does.
   */
  async build(query: ViewedQuery, consistency: Consistency, pinned: PinnedRows | undefined): Promise<QueryResult> {
    const { isPage } = this;
    let groups: Groups | undefined;
    const end: GroupsEnd = (asked, all, facts, clock) => {
      groups = all;
      return groupPage(asked, all, facts, clock);
    };
    this.drop();
    this.#events = [];
    const atMoment = (): void => void this.#takeEvents();
    const limit = isPage ? query.limit + spareRows : query.limit;
    const result = await this.#table.query({ ...query, limit, atMoment }, consistency, end);
    const { entries, after } = result;
    this.isUnfit = !!pinned?.size || bytesOf(entries) > entryBytesMax || (groups?.counts.length ?? 0) > groupsMax;
    // Rows that have changed during the run may have left the page short.
    const isShort = isPage && after !== undefined && entries.length <= query.limit;
    const isPlain = result.notJson === 0 && result.undecodedField === undefined;
    this.#base = { ...result, entries: [], groups: undefined };
    this.#count = result.count ?? 0;
    this.#groups = groups;
    this.#entries = [...entries];
    this.#bound = after;
    const own = isPage && !isShort ? this.#page(result) : result;
    if (this.#events === undefined || this.isUnfit || isShort || !isPlain || !this.#fit()) this.drop();
    return own;
  }

  /** Applies the events so far, and returns the new result. Returns undefined if the query has to run again. */
  async update(): Promise<QueryResult | undefined> {
    const query = this.#query;
    if (this.#base === undefined) return undefined;
    const events = this.#takeEvents();
    // Groups get the new values first, so that a row that only changes does not empty its group.
    const ordered = this.#groups ? events.toSorted((a, b) => Number(a.isLeaving) - Number(b.isLeaving)) : events;
    const base = { ...this.#base, positions: [...this.#table.replica.positions] };
    const apply = this.#applier();
    const pace = paced(this.#table.clock);
    for (const event of ordered) {
      if (!apply(event)) return undefined;
      const turn = pace();
      if (turn !== undefined) await turn;
      if (!this.isListening) return undefined;
    }
    const groups = this.#groups;
    const { isPage } = this;
    const isShort = isPage && this.#bound !== undefined && this.#entries.length <= query.limit;
    const isLarge = bytesOf(this.#entries) > entryBytesMax || (groups?.counts.length ?? 0) > groupsMax;
    if (isShort || isLarge || !this.#fit()) return undefined;
    if (groups !== undefined) return groupPage(query, groups, base, this.#table.clock);
    return isPage ? this.#page(base) : { ...base, count: this.#count };
  }

  #takeEvents(): readonly RowEvent[] {
    this.#eventBytes = 0;
    return this.#events?.splice(0) ?? [];
  }

  #page(base: QueryResult): QueryResult {
    const { limit } = this.#query;
    const after = this.#entries.length > limit ? this.#entries[limit - 1]![2] : undefined;
    return { ...base, entries: this.#entries.slice(0, limit), after, horizon: this.#bound };
  }

  /** Returns a function that applies an event, and says whether the state is still sure. */
  #applier(): (event: RowEvent) => boolean {
    const { format } = this.#table;
    const { grouping, order } = this.#query;
    const paths = grouping?.paths ?? order.fields.map(({ path }) => path);
    let present: RowEvent;
    // The matcher counts a row as not JSON if `add` returns false.
    const add = (_id: number, document: Document): boolean => isJson(document) && this.#take(present, document);
    const matcher = new RowMatcher(this.#query, format, format.value, { paths, add });
    return (event) => {
      present = event;
      try {
        const isLacking = matcher.matchCopy(-1, event.keyText, event.value) !== undefined;
        return !isLacking && !matcher.hasLargeRow && matcher.notJson + matcher.undecoded === 0;
      } catch (error) {
        if (hasCode(error, 'too_many_groups')) return false;
        throw error;
      }
    };
  }

  /** Adds or subtracts a value that has matched. Returns false if the state is no longer sure. */
  #take({ keyText, value, isLeaving }: RowEvent, document: Document): boolean {
    const { isCount, order, after, limit } = this.#query;
    if (this.#groups !== undefined) {
      if (isLeaving) return this.#groups.remove(document);
      this.#groups.add(document);
    } else if (isCount) this.#count += isLeaving ? -1 : 1;
    else {
      const place = order.placeOf(document, keyText);
      if ((after && place.text <= after.text) || (this.#bound && place.text > this.#bound.text)) return true;
      const entries = this.#entries;
      const at = entries.findLastIndex((entry) => entry[2].text < place.text) + 1;
      if (isLeaving !== (entries[at]?.[2].text === place.text)) return false;
      if (isLeaving) entries.splice(at, 1);
      else entries.splice(at, 0, [Buffer.from(keyText, 'latin1'), value, place]);
      if (entries.length > limit + spareRows) {
        entries.pop();
        this.#bound = entries.at(-1)![2];
      }
    }
    return true;
  }

  /** Returns whether there is room for the state. The JSON of a row takes about as much as its value. */
  #fit(): boolean {
    return this.#resize(ownBytes + 2 * bytesOf(this.#entries) + (this.#groups?.bytes ?? 0));
  }

  #resize(bytes: number): boolean {
    const fits = this.#takeRoom(bytes - this.#bytes);
    if (fits) this.#bytes = bytes;
    return fits;
  }
}

function bytesOf(entries: readonly QueryEntry[]): number {
  let bytes = 0;
  for (const { 0: key, 1: value, 2: place } of entries) {
    bytes += rowBytes + key.length + value.latin1.length + (value.contentType?.length ?? 0) + place.text.length;
  }
  return bytes;
}
