import { contentBytes } from '../../formats/formats.ts';
import type { KeyValues } from '../../formats/key-values.ts';
import type { PartitionEnds, RecordSlices } from '../../kafka/log.ts';
import { Patience } from '../../kafka/read/patience.ts';
import { ReadAhead } from '../../kafka/read/read-ahead.ts';
import { workMs } from '../../runtime/clock.ts';
import { BitacoraError, orThrow } from '../../runtime/errors.ts';
import { bestOf, rankMs } from '../../store/copies.ts';
import type { KeyCopy } from '../../store/store.ts';
import type { Consistency } from '../consistency.ts';
import type { KeyIndex } from '../index/key-index.ts';
import type { Spelled } from '../index/spelled.ts';
import type { KeyRules } from '../key-limits.ts';
import type { Row } from '../keys/row.ts';
import type { Version } from '../protocol/operation.ts';
import { type Authorship, isOwnHeader } from '../protocol/records.ts';
import type { ReadParts } from '../read/consistent-reads.ts';
import { notCaughtUp } from '../read/lookup.ts';
import { inSlices } from '../slices.ts';
import { View } from '../view.ts';
import { bytesOfHeaders } from '../write/write-checks.ts';
import { checkWrittenKey } from '../write/written-key.ts';
import { asApplied } from './as-applied.ts';
import { badCursor, type Cursor, formatCursor, parseCursor, searchName } from './cursor.ts';
import { type FoundRecord, matchesOf, PartitionSearch } from './partition-search.ts';
import { type Contest, type Verdict, verdictOn } from './verdicts.ts';

export type HistoryParts = Omit<ReadParts, 'format'> &
  Authorship & {
    readonly format?: KeyRules;
    readonly keyValues: KeyValues | undefined;
    keyIndex(): KeyIndex | undefined;
    /** The name of the values' format, if they may be compressed. */
    readonly inflatedBy: string | undefined;
  };

export interface HistoryRequest {
  /** The key as the client has named it. */
  readonly text: Buffer;
  readonly limit: number;
  /** The cursor that the previous page of the history returned, or undefined for the first page. */
  readonly after: string | undefined;
  /**
   * The request's deadline and consistency level. The level must be `linearizable`, because the history relies on
   * memory to tell which record is current.
   */
  readonly consistency: Consistency;
}

export interface KeyVersion extends FoundRecord, Verdict {
  /** Whether the record is a tombstone, or a change event that deletes the row. */
  readonly isDeletion: boolean;
}

export interface HistoryPage {
  /** The key's bytes, in the spelling that the table uses now. */
  readonly key: Buffer;
  /**
   * The key's versions on this page, the newest first. An empty list does not mean that the history has ended: it ends
   * only when a page has no `after` cursor.
   */
  readonly versions: readonly KeyVersion[];
  readonly after: string | undefined;
  /** How many offsets this page has searched, and how many are left. Both are sums over all partitions. */
  readonly searched: { readonly offsets: number; readonly offsetsLeft: number };
  /** Whether Kafka has removed records from the offsets that this page and earlier ones have searched. */
  readonly mayBeCompacted: boolean;
}

const searchesMax = 4;
const searchBytesMax = 64 * 1024 * 1024;
const aheadBytesMax = 16 * 1024 * 1024;
const searchMsMax = 2_000;
/**
 * The time limit for reading one page of a key's history, counted from the start of the search in Kafka. It applies
 * only once a record of the key has been found. Until then, the longer `searchMsMax` applies.
 */
const patienceMs = 500;
const pageBytesMax = 2 * 1024 * 1024;
/** The bytes that the JSON of a header takes besides its name and value. */
const headerJsonBytes = 24;
/**
 * The partition with the latest timestamp is searched first. This time is later than any timestamp that counts as
 * valid, so it gives a partition priority.
 */
const searchedFirstMs = 2 ** 42;

/** Reads the records of a key from Kafka, on demand. It writes nothing there, and keeps nothing between requests. */
export class History {
  readonly #parts: HistoryParts;
  #searches = 0;

  constructor(parts: HistoryParts) {
    this.#parts = parts;
  }

  /**
   * Returns a page of a key's history. `find` must read the row linearizably. Only records within `view` exist for the
   * client.
   */
  async page(request: HistoryRequest, find: () => Promise<Row>, view: View): Promise<HistoryPage> {
    if (this.#searches >= searchesMax) {
      const detail = `The node searches this table for ${searchesMax} histories already. Try again in a moment.`;
      throw new BitacoraError('too_many_histories', detail);
    }
    this.#searches += 1;
    const working = this.#parts.memory?.working;
    const held = working?.account.open('log');
    const bytesMax = Math.min(aheadBytesMax, (working?.log.poolBytes ?? aheadBytesMax) / searchesMax);
    const ahead = new ReadAhead({ bytesMax: () => bytesMax, onChange: (bytes) => held?.add(bytes) });
    try {
      return await this.#page(request, find, view, ahead);
    } finally {
      ahead.close();
      this.#searches -= 1;
    }
  }

  /**
   * Returns the row's latest record with a value, given its `last` record, which this node need not have read. Returns
   * undefined if Kafka has removed that value, or if it lies too far back.
   */
  async lastValue(row: Row, last: Version): Promise<FoundRecord | undefined> {
    const { log, keyValues, homes } = this.#parts;
    const ends = await log.ends();
    if (last.offset >= (ends[last.partition]?.end ?? 0)) throw notCaughtUp("It cannot read the key's last record yet.");
    const ofRow = matchesOf(row, keyValues, View.all);
    const matches = async (slices: RecordSlices) => (await ofRow(slices)).filter((i) => slices.valueLengths[i]! >= 0);
    // Another producer may have put its tombstone outside the key's home.
    for (const partition of new Set([last.partition, homes.of(row.key, ends.length)])) {
      const { earliest, end } = ends[partition]!;
      const place = { below: partition === last.partition ? last.offset + 1 : end, latestMs: 0 };
      const search = new PartitionSearch(
        { log, ahead: new ReadAhead(), matches, recordsMax: 1 },
        partition,
        earliest,
        place,
      );
      while (search.offsetsLeft > 0 && search.bytes < searchBytesMax) {
        await search.readWindow();
        const record = search.take();
        if (record !== undefined) return record;
      }
    }
    return undefined;
  }

  async #page(request: HistoryRequest, find: () => Promise<Row>, view: View, ahead: ReadAhead): Promise<HistoryPage> {
    const { replica, keyValues, clock } = this.#parts;
    const log = new Patience({ clock, signal: request.consistency.deadline?.signal }).with(this.#parts.log);
    if (!replica.hasCaughtUp) throw notCaughtUp('It cannot tell yet which version of a key counts.');
    const row = await find();
    checkWrittenKey(row.key, this.#parts.format);
    const contest = await this.#contestOf(row, view, request.consistency);
    // The ends are fetched after memory was read, so that they include every record that was found in memory.
    const ends = await log.ends();
    const { topic } = replica;
    if (topic === undefined) throw notCaughtUp('It is opening the topic again.');
    const name = searchName(topic, request.text);
    const { after, limit } = request;
    const start = after === undefined ? this.#start(row, contest, ends) : parseCursor(name, after, ends.length);
    if (start.places.some(({ below }, partition) => below > ends[partition]!.end)) throw badCursor();
    const parts = { log, ahead, matches: matchesOf(row, keyValues, view), recordsMax: limit };
    const searches = start.places.map((place, i) => new PartitionSearch(parts, i, ends[i]!.earliest, place));
    const left = (): number => searches.reduce((sum, { offsetsLeft }) => sum + offsetsLeft, 0);
    const leftBefore = left();
    const records = await this.#merge(searches, limit, ahead, searches[contest.winner?.copy.partition ?? -1]);
    const hasHoles = start.hasHoles || searches.some((search) => search.hasHoles);
    const places = searches.map(({ place }) => place);
    return {
      key: row.key,
      versions: await inSlices(records, async (record) => ({
        ...record,
        headers: record.headers.filter(([header]) => !isOwnHeader(header, this.#parts)),
        ...verdictOn(record, contest),
        ...(await asApplied(replica.kind, record)),
      })),
      after: left() === 0 ? undefined : formatCursor(name, { places, hasHoles }),
      searched: { offsets: leftBefore - left(), offsetsLeft: left() },
      mayBeCompacted: hasHoles || places.some(({ below }, i) => below === 0 && ends[i]!.earliest > 0),
    };
  }

  /**
   * Merges the partitions' records, newest first, until a limit is reached. `favoured` is the partition with the
   * current record, and wins if times are equal.
   */
  async #merge(
    searches: readonly PartitionSearch[],
    limit: number,
    ahead: ReadAhead,
    favoured?: PartitionSearch,
  ): Promise<FoundRecord[]> {
    const { clock, inflatedBy } = this.#parts;
    const startedMs = workMs(clock);
    const records: FoundRecord[] = [];
    let open = searches
      .filter(({ offsetsLeft }) => offsetsLeft > 0)
      .sort((a, b) => Number(a === favoured) - Number(b === favoured));
    let pageBytes = 0;
    let readBytes = 0;
    let windows = 0;
    while (open.length > 0 && records.length < limit && pageBytes < pageBytesMax) {
      const latest = open.reduce((a, b) => (b.place.latestMs >= a.place.latestMs ? b : a));
      // The partitions in which memory has no record of the key come last, and are searched side by side.
      const isRest = latest.place.latestMs === 0 && latest !== favoured;
      for (const each of isRest ? open : []) each.order();
      const search = isRest && latest.next ? open.find(({ next }) => next?.state === 'arrived') : latest;
      const isLate = workMs(clock) - startedMs >= (records.length > 0 ? patienceMs : searchMsMax);
      const isOver = windows > 0 && (isLate || readBytes >= searchBytesMax);
      if (search === undefined) {
        if (isOver) break;
        await ahead.change;
        continue;
      }
      const record = search.take();
      if (record !== undefined) {
        records.push(record);
        const valueBytes =
          inflatedBy && record.value ? contentBytes(record.value, inflatedBy) : (record.value?.length ?? 0);
        pageBytes += record.key.length + valueBytes + (record.contentType?.length ?? 0);
        pageBytes += bytesOfHeaders(record.headers) + headerJsonBytes * record.headers.length;
      } else {
        if (isOver) break;
        const before = search.bytes;
        await search.readWindow();
        readBytes += search.bytes - before;
        windows += 1;
      }
      if (search.offsetsLeft === 0) open = open.filter((each) => each !== search);
    }
    return records;
  }

  async #contestOf({ key, spellings }: Row, view: View, consistency: Consistency): Promise<Contest> {
    const keys = (spellings.length === 0 ? [key] : spellings.map((each) => each.key)).filter((each) =>
      view.hasKey(each),
    );
    const copies = await this.#copiesOf(keys, consistency);
    const lasts = keys.flatMap((each, i) => copies[i]!.map((copy): Spelled => ({ key: each, copy })));
    const counting = spellings[0]?.key ?? key;
    const best = bestOf(lasts.filter((each) => each.key.equals(counting)).map(({ copy }) => copy));
    return { lasts, winner: lasts.find(({ copy }) => copy === best) };
  }

  async #copiesOf(keys: readonly Buffer[], consistency: Consistency): Promise<(readonly KeyCopy[])[]> {
    const { store, holders, reads, clock } = this.#parts;
    if (holders === undefined) {
      await reads.reach(consistency);
      return keys.map((key) => store.copies(key, clock.nowMs()));
    }
    return (await holders.copies(keys, { partitions: holders.all, consistency })).copies.map(orThrow);
  }

  /**
   * Returns the cursor for the first page of a key's history. It ranks first the partitions in which this node's memory
   * has the key. The cursor covers all other partitions too. Kafka may still have records of the key there, because a
   * node may forget a deleted key before Kafka removes its records.
   */
  #start(row: Row, { lasts, winner }: Contest, ends: readonly PartitionEnds[]): Cursor {
    const { replica, homes, holders, keyIndex } = this.#parts;
    const home = homes.of(row.key, replica.partitions ?? 1);
    const knowsAll = holders === undefined && replica.status().skipped === undefined && !keyIndex()?.working;
    // A shortcut for a key that has exactly one record in memory, if that record holds a value. A later record in the
    // same partition would have replaced it in memory. So the backward search of that partition can start at this
    // record, instead of at the partition's end.
    const only = knowsAll && lasts.length === 1 && winner?.copy.isLive ? winner.copy : undefined;
    const places = ends.map(({ partition, end }) => {
      const times = lasts.flatMap(({ copy }) => (copy.partition === partition ? [rankMs(copy.timestampMs)] : []));
      const latestMs = partition === (winner?.copy.partition ?? home) ? searchedFirstMs : Math.max(0, ...times);
      return { below: partition === only?.partition ? Math.min(end, only.offset + 1) : end, latestMs };
    });
    return { places, hasHoles: false };
  }
}
