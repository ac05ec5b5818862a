import type { Document } from '../../formats/json/bytes.ts';
import type { QueryGroups } from '../../query/groups/groups.ts';
import type { Place } from '../../query/order.ts';
import type { Query } from '../../query/query.ts';
import type { Clock } from '../../runtime/clock.ts';
import { firstWhere } from '../../runtime/first-where.ts';
import { paced } from '../../runtime/turns.ts';
import type { StoredValue } from '../../store/store.ts';
import { pageBytesMax, type QueryEntry, type QueryFacts, type QueryResult } from '../execute/result.ts';
import { groupPlaces, type PlacedGroup, resultOfGroups } from '../execute/sinks/groups.ts';

/** A value that is about to leave the table, or has just entered it. */
export interface RowEvent {
  readonly keyText: string;
  readonly value: StoredValue;
  readonly isLeaving: boolean;
}

/** A count, a page or groups, to which matches can be added, and from which they can be taken. */
export interface KeptForm {
  /** An estimate of the state's memory. */
  readonly bytes: number;
  /** Whether the state is so large that updating it would be slow. */
  readonly isLarge: boolean;
  /** Adds or subtracts a value that has matched. Returns false if the state no longer tells the result. */
  take(event: RowEvent, document: Document): boolean;
  /** Returns undefined if the state does not tell the result. */
  result(facts: QueryFacts): QueryResult | Promise<QueryResult> | undefined;
}

/** A page is kept with this many further rows, which take the places of rows that leave it. */
export const spareRows = 8;
const groupsMax = 10_000;
/** A kept page stays well below the size at which a page ends early. */
const rowsBytesMax = pageBytesMax / 2;
/** The estimated memory of a row and of a group, without their texts. */
const rowBytes = 600;
const groupBytes = 200;

export class KeptCount implements KeptForm {
  readonly bytes = 0;
  readonly isLarge = false;
  #count: number;

  constructor(count: number) {
    this.#count = count;
  }

  take({ isLeaving }: RowEvent): boolean {
    this.#count += isLeaving ? -1 : 1;
    return true;
  }

  result(facts: QueryFacts): QueryResult {
    return resultOf(facts, [], this.#count);
  }
}

export class KeptPage implements KeptForm {
  readonly #query: Query;
  /** All matches up to `#bound`, in their order. Without a bound, there are no others. */
  readonly #entries: QueryEntry[];
  #bound: Place | undefined;
  #rowsBytes = 0;

  /** `result` is that of the query with `spareRows` more rows. */
  constructor(query: Query, { entries, after }: QueryResult) {
    this.#query = query;
    this.#entries = [...entries];
    this.#bound = after;
    for (const entry of entries) this.#rowsBytes += bytesOf(entry);
  }

  /** The JSON of a row takes about as much as its value. */
  get bytes(): number {
    return rowBytes * this.#entries.length + 2 * this.#rowsBytes;
  }

  get isLarge(): boolean {
    return this.#rowsBytes > rowsBytesMax;
  }

  take({ keyText, value, isLeaving }: RowEvent, document: Document): boolean {
    const { order, after, limit } = this.#query;
    const place = order.placeOf(document, keyText);
    if ((after && place.text <= after.text) || (this.#bound && place.text > this.#bound.text)) return true;
    const entries = this.#entries;
    const at = firstWhere(entries, (each) => each[2].text >= place.text);
    if (isLeaving !== (entries[at]?.[2].text === place.text)) return false;
    if (isLeaving) {
      this.#rowsBytes -= bytesOf(entries.splice(at, 1)[0]!);
      return true;
    }
    // `Buffer.from` would take the key from Node's pool, and each kept row would hold on to 8 KiB of that.
    const key = Buffer.alloc(keyText.length);
    for (let i = 0; i < keyText.length; i += 1) key[i] = keyText.charCodeAt(i);
    entries.splice(at, 0, [key, value, place]);
    this.#rowsBytes += bytesOf(entries[at]!);
    if (entries.length > limit + spareRows) {
      this.#rowsBytes -= bytesOf(entries.pop()!);
      this.#bound = entries.at(-1)![2];
    }
    return true;
  }

  result(facts: QueryFacts): QueryResult | undefined {
    const { limit } = this.#query;
    const entries = this.#entries;
    if (entries.length > limit) {
      return resultOf(facts, entries.slice(0, limit), undefined, entries[limit - 1]![2], this.#bound);
    }
    return this.#bound === undefined ? resultOf(facts, [...entries]) : undefined;
  }
}

export class KeptGroups implements KeptForm {
  readonly #query: Query;
  readonly #groups: QueryGroups;
  readonly #clock: Clock;
  readonly #placeOf: (group: number) => Place;
  /** The groups that a result may show, in their order. */
  readonly #sorted: PlacedGroup[] = [];
  /** The items of `#sorted`, by their groups. */
  readonly #placed = new Map<number, PlacedGroup>();
  /** The groups that have changed since they were placed. */
  readonly #changed: Set<number>;

  constructor(query: Query, groups: QueryGroups, clock: Clock) {
    this.#query = query;
    this.#groups = groups;
    this.#clock = clock;
    this.#placeOf = groupPlaces(query.order, groups);
    this.#changed = new Set(this.isLarge ? [] : groups.counts.keys());
  }

  /** The places and the JSON of the groups take about as much as their totals. */
  get bytes(): number {
    return 2 * this.#groups.bytes + groupBytes * this.#groups.counts.length;
  }

  /** Groups that have become empty count too, so that a new run frees them. */
  get isLarge(): boolean {
    return this.#groups.counts.length > groupsMax;
  }

  take({ isLeaving }: RowEvent, document: Document): boolean {
    const changed = isLeaving ? this.#groups.remove(document) : this.#groups.add(document);
    for (const group of changed ?? []) this.#changed.add(group);
    return changed !== undefined;
  }

  async result(facts: QueryFacts): Promise<QueryResult> {
    const pace = paced(this.#clock);
    for (const group of this.#changed) {
      this.#place(group);
      const turn = pace();
      if (turn !== undefined) await turn;
    }
    this.#changed.clear();
    const { limit } = this.#query;
    return resultOfGroups(this.#groups, this.#sorted.slice(0, limit), this.#sorted.length > limit, facts, this.#clock);
  }

  #place(group: number): void {
    const { counts, grouping } = this.#groups;
    const { after } = this.#query;
    const sorted = this.#sorted;
    const indexOf = ({ text }: Place): number => firstWhere(sorted, (each) => each[1].text >= text);
    const before = this.#placed.get(group);
    if (before !== undefined) sorted.splice(indexOf(before[1]), 1);
    // Without `by`, the one group is shown even if it has no rows.
    const place = counts[group]! > 0 || grouping.by.length === 0 ? this.#placeOf(group) : undefined;
    if (place === undefined || (after !== undefined && place.text <= after.text)) {
      this.#placed.delete(group);
      return;
    }
    const placed: PlacedGroup = [group, place];
    sorted.splice(indexOf(place), 0, placed);
    this.#placed.set(group, placed);
  }
}

function resultOf(
  facts: QueryFacts,
  entries: QueryEntry[],
  count?: number,
  after?: Place,
  horizon?: Place,
): QueryResult {
  const { index, examined, notJson, undecodedField, positions } = facts;
  return { entries, after, horizon, count, index, examined, notJson, undecodedField, positions };
}

function bytesOf({ 0: key, 1: value, 2: place }: QueryEntry): number {
  return key.length + value.latin1.length + (value.contentType?.length ?? 0) + place.text.length;
}
