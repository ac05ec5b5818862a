import { awaitKeySchema, awaitRowSchemas } from '../../formats/documents/documents.ts';
import { Order, type Place } from '../../query/order.ts';
import { queryLimitMax } from '../../query/query.ts';
import { BitacoraError, hasCode } from '../../runtime/errors.ts';
import { paced } from '../../runtime/turns.ts';
import type { StoredValue } from '../../store/store.ts';
import type { Deadline, Timed } from '../consistency.ts';
import { pageBytesMax, type QueryEntry, type QueryResult } from '../execute/result.ts';
import { RowMatcher } from '../execute/row-matcher.ts';
import { GroupSink } from '../execute/sinks/groups.ts';
import { Ranking } from '../execute/sinks/ranking.ts';
import type { Sink } from '../execute/sinks/sink.ts';
import type { KeyFinder } from '../keys/key-finder.ts';
import type { Fits } from '../memory/allowance.ts';
import type { HeldMatches } from '../peers.ts';
import type { Table } from '../table.ts';
import type { ViewedQuery } from '../view.ts';
import { mergePages, type ShardParts } from './sharded-reads.ts';
import { type Question, type Share, ShareQuestions, sortOf } from './share-questions.ts';

/** A key whose row may match. The key may have a newer record that does not match, outside `partitions`. */
interface Candidate {
  readonly key: Buffer;
  /** The partitions that were searched by the node that reported the key. It is undefined for a stray key. */
  readonly partitions?: readonly number[];
}

/** A candidate that a node has reported, with its value if the node has sent that. */
type Reported = Candidate & Place & { readonly value: StoredValue | undefined };
type Strays = ReadonlySet<string> | undefined;

/** A grouped query fetches the values of this many matches at a time. */
const valuesPerRead = 500;
/**
 * How many times a query is tried with the current list of stray keys. After that, it assumes that any key may lie
 * outside its home.
 */
const listsMax = 3;
const byKey = new Order([]);

/** Thrown to restart a query when an answer reveals stray keys that the query did not know of. */
const otherStrays = Symbol('other stray keys');

/** Answers a query with the help of nodes that together keep all partitions. */
export async function queryShards(
  parts: ShardParts,
  table: Table,
  query: ViewedQuery,
  first: Timed,
): Promise<QueryResult> {
  for (let lists = table.keys.haveSpellings ? listsMax : 0; ; lists += 1) {
    const strays = lists < listsMax ? await parts.holders.listedStrayKeys() : undefined;
    const attempt = (): ShardedQuery => new ShardedQuery(parts, table, query, first, strays);
    try {
      if (query.grouping === undefined) return await (query.isCount ? attempt().count() : attempt().page());
      return await table.working.merging.run(first.deadline, (fits) => attempt().groups(fits), query.user);
    } catch (error) {
      if (error !== otherStrays) throw error;
    }
  }
}

class ShardedQuery {
  readonly #parts: ShardParts;
  readonly #table: Table;
  /** This is undefined if each key has only one spelling. */
  readonly #finder: KeyFinder | undefined;
  readonly #query: ViewedQuery;
  readonly #deadline: Deadline;
  readonly #questions: ShareQuestions;
  /**
   * The only keys that may be in several partitions, or undefined if any key may. For all other keys, a node's answer
   * needs no check against other nodes.
   */
  readonly #strays: Strays;

  constructor(parts: ShardParts, table: Table, query: ViewedQuery, first: Timed, strays: Strays) {
    this.#parts = parts;
    this.#table = table;
    this.#finder = table.keys.haveSpellings ? table.keys.finder : undefined;
    this.#query = query;
    this.#deadline = first.deadline;
    this.#questions = new ShareQuestions(parts, table.format, query, first);
    this.#strays = strays;
  }

  /**
   * Returns one page of matches. Each node reports candidates: the keys that match in its own partitions. A split key
   * may have a newer copy at another node, and is dropped if that copy does not match. The page may then be short, so
   * more candidates are requested.
   */
  async page(): Promise<QueryResult> {
    const { order, limit, pinned } = this.#query;
    const sort = sortOf(this.#query);
    const entries: QueryEntry[] = [];
    const rowOf = (key: Buffer): string => this.#finder?.index.placeOf(key) ?? key.toString('latin1');
    let rows = new Set<string>();
    let version = this.#finder?.placesVersion;
    let { after } = this.#query;
    // If there may be stray keys, look for one match more than the limit, to learn whether there is a next page. A
    // further candidate does not show that, because it may turn out not to match.
    const wanted = this.#strays?.size === 0 ? limit : limit + 1;
    let asked = Math.min(wanted, queryLimitMax);
    let bytes = 0;
    do {
      const cursor = after && order.format(after);
      const question = { sort, limit: asked, after: cursor };
      const answer = await this.#candidates(question, this.#strays !== undefined).catch((error: unknown) => {
        // Each pass of this loop asks the nodes for more candidate keys. If the first pass times out, `after` is still
        // the query's own cursor, and the query fails. If a later pass times out, return the rows found so far as a
        // short page, from which the client can continue.
        if (after === this.#query.after || !hasCode(error, 'query_too_slow')) throw error;
      });
      if (answer === undefined) break;
      const { items: candidates, end } = answer;
      for (const entry of await this.#entriesOf(candidates)) {
        // `rows` has the rows that are already on the page. It identifies each by a string that is the same for all
        // spellings of the key, because a row may get another spelling between two requests. These strings change when
        // the node learns of a new order of key fields (`placesVersion`), and the set must then be rebuilt.
        let row = rowOf(entry[0]);
        while (version !== this.#finder?.placesVersion) {
          version = this.#finder?.placesVersion;
          rows = new Set(entries.map(([each]) => rowOf(each)));
          row = rowOf(entry[0]);
        }
        // Skip a row that is already on the page. Also skip a row whose current value sorts after `end`. The nodes have
        // reported their matches only up to `end`, so other matches may lie between `end` and this row.
        if (rows.has(row) || (end !== undefined && entry[2].text > end.text)) continue;
        rows.add(row);
        entries.push(entry);
        bytes += entry[1].latin1.length;
      }
      after = end && { text: end.text, first: end.first };
      asked = Math.min(4 * asked, queryLimitMax);
    } while (
      after !== undefined &&
      entries.length < wanted &&
      bytes < pageBytesMax / 2 &&
      this.#deadline.leftMs > this.#deadline.timeoutMs / 2
    );
    const page = firstEntries(entries, limit);
    if (page.length < entries.length) after = page.at(-1)![2];
    const rest = { ...this.#query, after, limit: limit - page.length };
    const hasRest = pinned !== undefined && after !== undefined && rest.limit > 0;
    const more = hasRest ? () => this.#table.query(rest, this.#questions.consistency) : undefined;
    return { entries: page, after, more, count: undefined, ...this.#questions.facts };
  }

  async count(): Promise<QueryResult> {
    let count = 0;
    if (this.#strays === undefined) {
      for await (const candidates of this.#allCandidates(queryLimitMax)) {
        count += (await this.#values(candidates, 0)).filter(isWhereFound).length;
      }
    } else {
      for (const each of await this.#ask({ count: true, except: this.#strayKeys })) count += each.count ?? 0;
      const counter = new Ranking({ ...this.#query, order: byKey, limit: 1, after: undefined }, true);
      const add: Sink<unknown>['add'] = (...match) => counter.add(...match) && ++count > 0;
      for (const candidates of this.#strayCandidates()) {
        await this.#match(await this.#values(candidates), { paths: [], add });
      }
    }
    return { entries: [], after: undefined, count, ...this.#questions.facts };
  }

  /**
   * Runs a grouped query across the nodes. Returns undefined if `fits` reports that the groups take too much memory.
   */
  async groups(fits: Fits): Promise<QueryResult | undefined> {
    const sink = new GroupSink(this.#query, this.#deadline.clock);
    if (this.#strays !== undefined && !(await this.#mergeGroups(sink, fits))) return undefined;
    const unjudged = this.#strays === undefined ? this.#allCandidates(valuesPerRead) : this.#strayCandidates();
    const add: Sink<unknown>['add'] = (_, document) => sink.add(-1, document);
    for await (const candidates of unjudged) {
      await this.#match((await this.#values(candidates)).filter(isWhereFound), { paths: sink.paths, add });
      if (!fits(sink.bytes)) return undefined;
    }
    return sink.result(this.#questions.facts);
  }

  /**
   * Asks each node to group its rows, except those of stray keys, and merges the groups into `sink`. Returns false if
   * they do not fit into memory.
   */
  async #mergeGroups(sink: GroupSink, fits: Fits): Promise<boolean> {
    let heldBytes = 0;
    let isHolding = true;
    const holds = ({ groups = [] }: HeldMatches): boolean => {
      for (const { length } of groups) heldBytes += length;
      isHolding &&= fits(heldBytes);
      return isHolding;
    };
    let shares: readonly HeldMatches[];
    try {
      shares = await this.#ask({ group: sink.groups.grouping.json, except: this.#strayKeys }, holds);
      if (!isHolding) return false;
    } finally {
      // The request is over, so make the callback `holds` above discard the groups of any further answer. A slow node
      // may still answer after another node has answered in its place, and its groups would only take memory.
      isHolding = false;
    }
    for (const [member, kinds] of sink.groups.passedOver.entries()) {
      for (const kind of shares.flatMap(({ passedOver }) => passedOver?.[member] ?? [])) kinds.add(kind);
    }
    const pace = paced();
    for (const state of shares.flatMap(({ groups }) => groups!)) {
      sink.groups.merge(state);
      if (!fits(heldBytes + sink.bytes)) return false;
      await pace();
    }
    return true;
  }

  /** The stray keys that the client may see, or undefined if there are none. */
  get #strayKeys(): Buffer[] | undefined {
    const all = [...this.#strays!].map((key) => Buffer.from(key, 'latin1'));
    const keys = all.filter((key) => this.#query.view.hasKey(key));
    return keys.length === 0 ? undefined : keys;
  }

  *#strayCandidates(): Generator<readonly Candidate[], void> {
    const all = this.#strayKeys?.map((key) => ({ key })) ?? [];
    for (let from = 0; from < all.length; from += valuesPerRead) yield all.slice(from, from + valuesPerRead);
  }

  /**
   * Yields all candidates (keys that match in the partitions of some node) in key order, up to `count` at a time. A key
   * comes once for each node at which it matches.
   */
  async *#allCandidates(count: number): AsyncGenerator<readonly Candidate[], void> {
    const { timeoutMs } = this.#deadline;
    let after: string | undefined;
    do {
      const { items: candidates, end } = await this.#candidates({ limit: queryLimitMax, after }, false);
      for (let from = 0; from < candidates.length; from += count) {
        if (from > 0 && this.#deadline.leftMs < 0) throw tooSlow(timeoutMs);
        yield candidates.slice(from, from + count);
      }
      after = end && byKey.format(end);
      if (after !== undefined && this.#deadline.leftMs < 0) throw tooSlow(timeoutMs);
    } while (after !== undefined);
  }

  /** Returns the candidates whose latest values match, and lie after the query's cursor. */
  async #entriesOf(candidates: readonly Reported[]): Promise<QueryEntry[]> {
    const strays = this.#strays;
    const entries: QueryEntry[] = [];
    const doubtful: Candidate[] = [];
    for (const each of candidates) {
      const { key, value, text, first } = each;
      if (value === undefined || (strays!.size > 0 && strays!.has(key.toString('latin1')))) doubtful.push(each);
      else entries.push([key, value, { text, first }]);
    }
    if (doubtful.length === 0) return entries;
    const values = await this.#values(doubtful);
    const ranking = new Ranking({ ...this.#query, limit: doubtful.length }, false);
    await this.#match(values, ranking);
    for (const [i, place] of ranking.best.sorted()) entries.push([values[i]![0].key, values[i]![1], place]);
    return entries;
  }

  /** Tests the rows against the filter, and adds the matches to the sink. A row's id is its index in `values`. */
  async #match(values: readonly [Candidate, StoredValue][], sink: Pick<Sink<unknown>, 'add' | 'paths'>): Promise<void> {
    const { format } = this.#table;
    const { filter } = this.#query;
    const matcher = new RowMatcher(this.#query, format, format.value, sink);
    const readsKey = [...filter.fields.map(({ path }) => path), ...sink.paths].some((path) => path.readsKey);
    const pace = paced();
    for (const [i, [{ key }, value]] of values.entries()) {
      await pace();
      const keyText = key.toString('latin1');
      if (readsKey) await awaitKeySchema(format.value, key);
      if (filter.hasSearch) await format.key.prepare?.(keyText);
      while (matcher.matchCopy(i, keyText, value) !== undefined) await awaitRowSchemas(format.value, key, value);
      if (matcher.hasLargeRow) await matcher.matchLarge(async () => pace());
    }
  }

  /** Fetches one page of candidates: the keys that match at one or more nodes. */
  async #candidates(page: Question & { readonly limit: number }, withValues: boolean) {
    const order = page.sort === undefined ? byKey : this.#query.order;
    const shares = await this.#ask({ ...page, withValues });
    const all = shares.flatMap(({ keys, copies, places, partitions }) =>
      keys.map((key, i): Reported => {
        const { text, first } = order.parse(places[i]!);
        return { text, first, key, partitions, value: withValues ? copies[i]?.[0]?.found : undefined };
      }),
    );
    const ends = shares.flatMap(({ after }) => (after === undefined ? [] : order.parse(after)));
    return mergePages(all, ends, page.limit);
  }

  /** Asks the nodes. Throws `otherStrays` if their answers reveal stray keys that the query has not allowed for. */
  async #ask(...asked: Parameters<ShareQuestions['ask']>): Promise<Share[]> {
    const shares = await this.#questions.ask(...asked);
    const assumed = this.#strays;
    const present = this.#parts.holders.strayKeys;
    if (assumed === undefined || assumed === present) return shares;
    if (present === undefined || [...present].some((key) => !assumed.has(key))) throw otherStrays;
    return shares;
  }

  /**
   * Returns each candidate with its latest value across all partitions. It leaves out a key that has no value any more,
   * or whose row has a later record under another spelling.
   */
  async #values(
    candidates: readonly Candidate[],
    valueBytesMax = Number.POSITIVE_INFINITY,
  ): Promise<[Candidate, StoredValue][]> {
    const { session, consistency } = this.#questions;
    const keysOf = (some: readonly Candidate[]): Buffer[] => some.map(({ key }) => key);
    const spellings = await this.#finder?.spellingsEverywhere(keysOf(candidates), consistency);
    const counting = candidates.filter(({ key }, i) => spellings?.[i]?.[0]?.key.equals(key) ?? true);
    const values = await session.values(keysOf(counting), valueBytesMax);
    return values.flatMap((value, i): [Candidate, StoredValue][] => (value ? [[counting[i]!, value]] : []));
  }
}

/**
 * Whether the key's latest value lies in the partitions of the node that reported the candidate. This makes a key count
 * only once if several nodes report it.
 */
function isWhereFound([{ partitions }, { partition }]: [Candidate, StoredValue]): boolean {
  return partitions?.includes(partition) ?? true;
}

/** Sorts the entries, and returns the first ones that fit a page. */
export function firstEntries(entries: QueryEntry[], limit: number): QueryEntry[] {
  entries.sort((a, b) => (a[2].text < b[2].text ? -1 : 1));
  let count = 0;
  for (let bytes = 0; count < Math.min(limit, entries.length) && bytes < pageBytesMax; count += 1) {
    bytes += entries[count]![0].length + entries[count]![1].latin1.length;
  }
  return entries.slice(0, count);
}

function tooSlow(timeoutMs: number): BitacoraError {
  const detail =
    `The query did not end within ${timeoutMs} ms. With SHARD, each match of a count or of groups is looked up in all partitions, unless PARTITIONER is set and ` +
    'keys have one spelling. Narrow the query, or raise READ_TIMEOUT_MS.';
  return new BitacoraError('query_too_slow', detail);
}
