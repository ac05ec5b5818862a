import { awaitKeySchema, awaitSchema, DocumentReader } from '../../formats/documents/documents.ts';
import { type Path, rootOf } from '../../formats/documents/path.ts';
import type { TableFormat } from '../../formats/format.ts';
import { type Document, documentOf, openBrace } from '../../formats/json/bytes.ts';
import { Order, type Place } from '../../query/order.ts';
import { queryLimitMax } from '../../query/query.ts';
import { BitacoraError, hasCode } from '../../runtime/errors.ts';
import { paced } from '../../runtime/turns.ts';
import type { StoredValue } from '../../store/store.ts';
import type { Consistency, Deadline, Timed } from '../consistency.ts';
import { pageBytesMax, type QueryFacts, type QueryResult } from '../execute/result.ts';
import { GroupSink } from '../execute/sinks/groups.ts';
import { PageSink } from '../execute/sinks/page.ts';
import type { KeyFinder } from '../keys/key-finder.ts';
import type { Fits } from '../memory/allowance.ts';
import { comparingText, type HeldMatches, type HolderQuery, outerMark } from '../peers.ts';
import type { ViewedQuery } from '../view.ts';
import { partialSum } from './answers.ts';
import { mergePages, type ShardParts, ShardSession } from './sharded-reads.ts';

/**
 * A key that one node has reported as matching the query's filter. That node has checked only the listed `partitions`.
 * The key may have a newer record in another partition, and so may not match after all.
 */
interface Candidate extends Place {
  readonly key: Buffer;
  readonly partitions: readonly number[];
}

type Question = Omit<HolderQuery, 'where' | 'prefixes'>;

/** A grouped query fetches the values of this many matches at a time. */
const valuesPerRead = 500;
const byKey = new Order([]);

/** A node has answered, but has ignored a part of the question that its release does not know. */
class OlderNodeError extends BitacoraError {}

/** Answers a query with the help of nodes that together keep all partitions. */
export class ShardedQuery {
  readonly #format: TableFormat;
  /** This is undefined if each key has only one spelling. */
  readonly #finder: KeyFinder | undefined;
  readonly #query: ViewedQuery;
  readonly #deadline: Deadline;
  readonly #session: ShardSession;
  /** Whether each row is in only one partition, so that the nodes' counts and groups can simply be added up. */
  readonly #areDisjoint: boolean;
  readonly #indexes = new Set<string>();
  /**
   * The consistency for the next request to other nodes. At first it is the client's. Afterwards it is a session with
   * the positions of the answers so far, so that no later answer is older.
   */
  #consistency: Consistency;
  /** Whether nodes before 0.5.0 may answer for `$record.key` and `$record.value`. */
  #acceptsOlderNodes = false;
  #examined = 0;
  #notJson = 0;

  constructor(parts: ShardParts, format: TableFormat, finder: KeyFinder | undefined, query: ViewedQuery, first: Timed) {
    this.#format = format;
    this.#finder = finder;
    this.#query = query;
    this.#deadline = first.deadline;
    this.#session = new ShardSession(parts, first);
    this.#areDisjoint = finder === undefined && parts.holders.areHomesKept(parts.replica.partitions ?? 0);
    this.#consistency = first;
  }

  get #facts(): QueryFacts {
    const index = this.#indexes.size === 0 ? undefined : [...this.#indexes].join(' or ');
    return { index, examined: this.#examined, notJson: this.#notJson, positions: this.#session.positions };
  }

  /**
   * Returns one page of matches. Each node reports candidates: the keys that match in its own partitions. A split key
   * may have a newer copy at another node, and is dropped if that copy does not match. The page may then be short, so
   * more candidates are requested.
   */
  async page(): Promise<QueryResult> {
    const { order, limit, texts } = this.#query;
    const matches: [key: Buffer, value: StoredValue][] = [];
    const rowOf = (key: Buffer): string => this.#finder?.index.placeOf(key) ?? key.toString('latin1');
    let rows = new Set<string>();
    let version = this.#finder?.placesVersion;
    const sink = new PageSink(this.#query, (id) => ({
      copyKey: () => matches[id]![0],
      copy: () => matches[id]![1],
      bytes: 0,
    }));
    let { after } = this.#query;
    let asked = limit;
    let bytes = 0;
    do {
      const question = { sort: texts.sort, limit: asked, after: after && order.format(after) };
      const answer = await this.#candidates(question).catch((error: unknown) => {
        // Each pass of this loop asks the nodes for more candidate keys. If the first pass times out, `after` is still
        // the query's own cursor, and the query fails. If a later pass times out, return the rows found so far as a
        // short page, from which the client can continue.
        if (after === this.#query.after || !hasCode(error, 'query_too_slow')) throw error;
      });
      if (answer === undefined) break;
      const { items: candidates, end } = answer;
      for await (const [{ key }, value, document] of this.#matching(candidates)) {
        const keyText = key.toString('latin1');
        // `rows` has the rows that are already on the page. It identifies each by a string that is the same for all
        // spellings of the key, because a row may get another spelling between two requests. These strings change when
        // the node learns of a new order of key fields (`placesVersion`), and the set must then be rebuilt.
        let row = rowOf(key);
        while (version !== this.#finder?.placesVersion) {
          version = this.#finder?.placesVersion;
          rows = new Set(matches.map(([each]) => rowOf(each)));
          row = rowOf(key);
        }
        // Skip a row that is already on the page. Also skip a row whose current value sorts after `end`. The nodes have
        // reported their matches only up to `end`, so other matches may lie between `end` and this row.
        if (rows.has(row) || (end !== undefined && order.placeOf(document, keyText).text > end.text)) continue;
        rows.add(row);
        sink.add(matches.push([key, value]) - 1, document, { keyText });
        bytes += value.latin1.length;
      }
      after = end && { text: end.text, first: end.first };
      asked = Math.min(4 * asked, queryLimitMax);
    } while (
      after !== undefined &&
      sink.best.size < limit &&
      bytes < pageBytesMax / 2 &&
      this.#deadline.leftMs > this.#deadline.timeoutMs / 2
    );
    const page = sink.result(this.#facts);
    return { ...page, after: page.after ?? after, horizon: undefined };
  }

  async count(): Promise<QueryResult> {
    let count = 0;
    if (this.#areDisjoint) for (const each of await this.#ask({ count: true })) count += each.count ?? 0;
    else {
      for await (const candidates of this.#allCandidates(queryLimitMax)) {
        const values = await this.#values(candidates, 0);
        count += values.filter(([candidate, { partition }]) => candidate.partitions.includes(partition)).length;
      }
    }
    return { entries: [], after: undefined, count, ...this.#facts };
  }

  /**
   * Runs a grouped query across the nodes. Returns undefined if `fits` reports that the groups take too much memory.
   */
  async groups(fits: Fits): Promise<QueryResult | undefined> {
    const sink = new GroupSink(this.#query, this.#deadline.clock);
    if (this.#areDisjoint) {
      let heldBytes = 0;
      let isHolding = true;
      const holds = ({ groups1 = [] }: HeldMatches): boolean => {
        for (const { length } of groups1) heldBytes += length;
        isHolding &&= fits(heldBytes);
        return isHolding;
      };
      let shares: readonly HeldMatches[];
      try {
        const { json, hasRanges } = sink.groups.grouping;
        shares = await this.#ask({ count: true, addsItems: true, [hasRanges ? 'rangeGroup' : 'group']: json }, holds);
        if (!isHolding) return undefined;
      } finally {
        // The request is over, so make the callback `holds` above discard the groups of any further answer. A slow node
        // may still answer after another node has answered in its place, and its groups would only take memory.
        isHolding = false;
      }
      const hasSkippedItems = ({ addsItems, passedOver }: HeldMatches): boolean =>
        !addsItems &&
        sink.groups.grouping.values.some(
          ({ path }, i) => path?.name.includes('.') && passedOver?.[i]?.includes('arrays'),
        );
      if (shares.some(hasSkippedItems)) throw partialSum();
      for (const [member, kinds] of sink.groups.passedOver.entries()) {
        for (const kind of shares.flatMap(({ passedOver }) => passedOver?.[member] ?? [])) kinds.add(kind);
      }
      const pace = paced();
      for (const state of shares.flatMap(({ groups1 }) => groups1!)) {
        sink.groups.merge(state);
        if (!fits(heldBytes + sink.bytes)) return undefined;
        await pace();
      }
    } else {
      for await (const candidates of this.#allCandidates(valuesPerRead)) {
        for await (const [candidate, { partition }, document] of this.#matching(candidates)) {
          if (candidate.partitions.includes(partition)) sink.add(-1, document);
        }
        if (!fits(sink.bytes)) return undefined;
      }
    }
    return sink.result(this.#facts);
  }

  /**
   * Yields all candidates (keys that match in the partitions of some node) in key order, up to `count` at a time. A key
   * comes once for each node at which it matches.
   */
  async *#allCandidates(count: number): AsyncGenerator<readonly Candidate[], void> {
    const { timeoutMs } = this.#deadline;
    let after: string | undefined;
    do {
      const { items: candidates, end } = await this.#candidates({ limit: queryLimitMax, after });
      for (let from = 0; from < candidates.length; from += count) {
        if (from > 0 && this.#deadline.leftMs < 0) throw tooSlow(timeoutMs);
        yield candidates.slice(from, from + count);
      }
      after = end && byKey.format(end);
      if (after !== undefined && this.#deadline.leftMs < 0) throw tooSlow(timeoutMs);
    } while (after !== undefined);
  }

  /**
   * Takes keys that matched in the partitions of some node, and yields those whose latest value across all partitions
   * matches the filter.
   */
  async *#matching(candidates: readonly Candidate[]): AsyncGenerator<[Candidate, StoredValue, Document], void> {
    const { filter, order, grouping } = this.#query;
    const paths = [...filter.fields, ...order.fields].map(({ path }) => path).concat(grouping?.paths ?? []);
    const { key: keyFormat, value: format } = this.#format;
    const reader = new DocumentReader(format);
    const pace = paced();
    for (const [candidate, value] of await this.#values(candidates, Number.POSITIVE_INFINITY)) {
      await pace();
      let document = reader.of(value);
      for (; document === 'lacking'; document = reader.of(value)) await awaitSchema(format, value);
      if (paths.some(({ readsKey }) => readsKey)) await awaitKeySchema(format, candidate.key);
      if (!this.#acceptsOlderNodes) reader.withKey(document, candidate.key);
      else if (document !== 'not JSON') document = onlyFields(document);
      if (filter.hasSearch) await keyFormat.prepare?.(candidate.key.toString('latin1'));
      const row = filter.rowOf(this.#format, candidate.key, value);
      if (document !== 'not JSON' && (await filter.matchesInTurns(document, row))) yield [candidate, value, document];
    }
  }

  /** Fetches one page of candidates: the keys that match at one or more nodes. */
  async #candidates(page: Question & { readonly limit: number }) {
    const order = page.sort === undefined ? byKey : this.#query.order;
    const shares = await this.#ask(page);
    const all = shares.flatMap(({ keys, places, partitions }) =>
      keys.map((key, i): Candidate => ({ ...order.parse(places[i]!), key, partitions })),
    );
    const ends = shares.flatMap(({ after }) => (after === undefined ? [] : order.parse(after)));
    return mergePages(all, ends, page.limit);
  }

  /**
   * Sends the query to nodes that together keep all partitions, and returns each node's matches. For a grouped query,
   * `holds` is called with each answer as it arrives. If it returns false, that answer's groups are discarded to save
   * memory.
   */
  async #ask(question: Question, holds?: (matches: HeldMatches) => boolean) {
    const { filter, order, grouping } = this.#query;
    const compared = [...filter.fields, ...(question.sort === undefined ? [] : order.fields)].map(({ path }) => path);
    if ((question.group ?? question.rangeGroup) !== undefined) compared.push(...grouping!.paths);
    const outer = compared.filter(({ readsKeyOrValue }) => readsKeyOrValue);
    if (outer.length > 0 && !this.#acceptsOlderNodes) {
      try {
        return await this.#askWith(comparingText(this.#format, compared, true), question, holds);
      } catch (error) {
        // Earlier releases refuse to read keys, but can answer for rows that have their own `$record`. Their
        // refusal has no code of its own, and only quotes the mark.
        const isRefusal =
          error instanceof OlderNodeError || (error instanceof BitacoraError && error.detail.includes(outerMark));
        if (!isRefusal || this.#deadline.leftMs <= 0 || !(await this.#anyValueHas(outer))) throw error;
        this.#acceptsOlderNodes = true;
      }
    }
    return this.#askWith(comparingText(this.#format, compared, false), question, holds);
  }

  /** Whether a value within the client's prefixes has its own `$record`, or its own field at one of these paths. */
  async #anyValueHas(paths: readonly Path[]): Promise<boolean> {
    const names = new Set(['$record', ...paths.map(({ name }) => name)]);
    const where = JSON.stringify({ $or: [...names].map((name) => ({ [name]: { $exists: true } })) });
    const types = comparingText(this.#format, paths, false);
    const query = { where, limit: 1, types, prefixes: this.#query.view.prefixes };
    const how = { consistency: this.#consistency, timeoutMs: Math.max(1, this.#deadline.leftMs) };
    const shares = await this.#session.ask(how, (send) => send({ query }));
    return shares.some(({ answer }) => answer.keys.length > 0);
  }

  /** Does the work of `#ask`. Each node must confirm `types`, which is a result of `comparingText`. */
  async #askWith(types: string | undefined, question: Question, holds?: (matches: HeldMatches) => boolean) {
    const { filter, view } = this.#query;
    const nowMs = filter.isRelative ? filter.nowMs : undefined;
    const query = { ...question, types, where: filter.json, nowMs, prefixes: view.prefixes };
    const how = { consistency: this.#consistency, timeoutMs: Math.max(1, this.#deadline.leftMs) };
    const shares = await this.#session.ask(how, async (send) => {
      const answer = await send({ query });
      if (answer instanceof BitacoraError || !answer?.matches?.groups1 || holds?.(answer.matches)) return answer;
      return { ...answer, matches: { ...answer.matches, groups1: [] } };
    });
    this.#consistency = this.#session.consistency;
    return shares.map(({ partitions, answer: { keys, matches } }) => {
      const lacksGroups = (question.group ?? question.rangeGroup) !== undefined && matches?.groups1 === undefined;
      if (matches === undefined || lacksGroups || matches.nowMs !== nowMs || matches.types !== types) {
        const detail = `The node with partition ${partitions[0]} is too old for this query. Upgrade it.`;
        throw new OlderNodeError('partition_unavailable', detail);
      }
      if (matches.index !== undefined) this.#indexes.add(matches.index);
      this.#examined += matches.examined;
      this.#notJson += matches.notJson;
      return { ...matches, keys, partitions };
    });
  }

  /**
   * Takes keys that matched in the partitions of some node, and returns each with its latest value across all
   * partitions. It leaves out a key that has no value any more, or whose row has a later record under another spelling.
   */
  async #values(candidates: readonly Candidate[], valueBytesMax: number): Promise<[Candidate, StoredValue][]> {
    const keysOf = (some: readonly Candidate[]): Buffer[] => some.map(({ key }) => key);
    const spellings = await this.#finder?.spellingsEverywhere(keysOf(candidates), this.#consistency);
    const counting = candidates.filter(({ key }, i) => spellings?.[i]?.[0]?.key.equals(key) ?? true);
    const values = await this.#session.values(keysOf(counting), valueBytesMax);
    return values.flatMap((value, i): [Candidate, StoredValue][] => (value ? [[counting[i]!, value]] : []));
  }
}

/** Replaces a bare value by an empty object, which is how queries read it before release 0.5.0. */
function onlyFields(document: Document): Document {
  const { bytes, start } = rootOf(document);
  return bytes[start] === openBrace ? document : documentOf('{}');
}

function tooSlow(timeoutMs: number): BitacoraError {
  const detail =
    `The query did not end within ${timeoutMs} ms. With SHARD, each match of a count or of groups is looked up in all partitions, unless PARTITIONER is set and ` +
    'keys have one spelling. Narrow the query, or raise READ_TIMEOUT_MS.';
  return new BitacoraError('query_too_slow', detail);
}
