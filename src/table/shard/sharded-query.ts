import type { Format } from '../../formats/format.ts';
import type { Document } from '../../formats/json/bytes.ts';
import { DocumentReader } from '../../formats/query/documents.ts';
import { Order, type Place } from '../../formats/query/order.ts';
import { queryLimitMax } from '../../formats/query/query.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { raisePosition } from '../../runtime/positions.ts';
import { paced } from '../../runtime/turns.ts';
import type { StoredValue } from '../../store/store.ts';
import type { Deadline } from '../deadline.ts';
import type { KeyFinder } from '../keys/key-finder.ts';
import type { Consistency, HolderQuery, Reading, Timed } from '../peers.ts';
import type { Allowance } from '../query/allowance.ts';
import { missingSchema, pageBytesMax, type QueryFacts, type QueryResult } from '../query/result.ts';
import { GroupSink } from '../query/sinks/groups.ts';
import { PageSink } from '../query/sinks/page.ts';
import type { ViewedQuery } from '../view.ts';
import { firstPartitions, type Holders } from './holders.ts';

export interface ShardedQueryParts {
  readonly holders: Holders;
  /** How many the topic has. */
  readonly partitions: number;
  readonly format: Format;
  /** undefined: a key has one spelling. */
  readonly finder: KeyFinder | undefined;
  read(keys: readonly Buffer[], consistency: Consistency, valueBytesMax: number): Promise<(Reading | BitacoraError)[]>;
}

/** A key that matches in the partitions of one node. It may have a newer record in others. */
interface Candidate {
  readonly key: Buffer;
  readonly place: Place;
  readonly partitions: readonly number[];
}

/** Groups fetch the values of so many matches at a time. */
const valuesPerRead = 500;
const byKey = new Order([]);

/** Answers a query with the help of nodes that together keep all partitions. */
export function queryShards(
  parts: ShardedQueryParts,
  query: ViewedQuery,
  consistency: Timed,
  allowance: Allowance,
): Promise<QueryResult> {
  const { deadline } = consistency;
  const attempt = (): ShardedQuery => new ShardedQuery(parts, query, deadline);
  if (query.grouping !== undefined) return allowance.run(deadline, (fits) => attempt().groups(consistency, fits));
  return query.isCount ? attempt().count(consistency) : attempt().page(consistency);
}

class ShardedQuery {
  readonly #parts: ShardedQueryParts;
  readonly #query: ViewedQuery;
  readonly #deadline: Deadline;
  readonly #positions = new Map<number, number>();
  readonly #indexes = new Set<string>();
  #examined = 0;
  #notJson = 0;

  constructor(parts: ShardedQueryParts, query: ViewedQuery, deadline: Deadline) {
    this.#parts = parts;
    this.#query = query;
    this.#deadline = deadline;
  }

  get #facts(): QueryFacts {
    const positions = firstPartitions(this.#parts.partitions).map((partition) => this.#positions.get(partition) ?? 0);
    const index = this.#indexes.size === 0 ? undefined : [...this.#indexes].join(' or ');
    return { index, examined: this.#examined, notJson: this.#notJson, positions };
  }

  /** Whether each row is at one node only, so that their results add up. */
  get #areApart(): boolean {
    const { holders, partitions, finder } = this.#parts;
    return finder === undefined && holders.areHomesKept(partitions);
  }

  /** A candidate may turn out to have a newer record at another node, so it asks for further ones until the page is full. */
  async page(first: Consistency): Promise<QueryResult> {
    const { order, limit, texts } = this.#query;
    const matches: [key: Buffer, value: StoredValue][] = [];
    const ids = new Map<string, number>();
    const sink = new PageSink(this.#query, (id) => ({
      copyKey: () => matches[id]![0],
      copy: () => matches[id]![1],
      bytes: 0,
    }));
    let [{ after }, consistency, asked, bytes] = [this.#query, first, limit, 0];
    do {
      const question = { sort: texts.sort, limit: asked, after: after && order.format(after) };
      const answer = await this.#ask(consistency, question).catch((error: unknown) => {
        // The rounds so far make a short page, from which the client can go on.
        if (after === this.#query.after || (error as BitacoraError).code !== 'query_too_slow') throw error;
      });
      if (answer === undefined) break;
      const { candidates, end } = answer;
      for await (const [{ key }, value, document] of this.#matching(candidates)) {
        const keyText = key.toString('latin1');
        // Beyond the end, other rows may be missing.
        if (ids.has(keyText) || (end !== undefined && order.placeOf(document, keyText).text > end.text)) continue;
        ids.set(keyText, matches.length);
        sink.add(matches.push([key, value]) - 1, document, { keyText });
        bytes += value.latin1.length;
      }
      [after, consistency, asked] = [end, this.#session, Math.min(4 * asked, queryLimitMax)];
    } while (
      after !== undefined &&
      sink.best.size < limit &&
      bytes < pageBytesMax / 2 &&
      this.#deadline.leftMs > this.#deadline.timeoutMs / 2
    );
    const page = sink.result(this.#facts);
    return { ...page, after: page.after ?? after, horizon: undefined };
  }

  async count(consistency: Consistency): Promise<QueryResult> {
    let count = 0;
    if (this.#areApart) ({ count } = await this.#ask(consistency, { count: true }));
    else {
      for await (const candidates of this.#allCandidates(consistency, queryLimitMax)) {
        const values = await this.#values(candidates, 0);
        count += values.filter(([candidate, { partition }]) => candidate.partitions.includes(partition)).length;
      }
    }
    return { entries: [], after: undefined, count, ...this.#facts };
  }

  /** See `Allowance.run`. */
  async groups(consistency: Consistency, fits: (bytes: number) => boolean): Promise<QueryResult | undefined> {
    const sink = new GroupSink(this.#query);
    if (this.#areApart) {
      const pace = paced();
      for (const state of (await this.#ask(consistency, { count: true, group: sink.groups.grouping.json })).states) {
        sink.groups.merge(state);
        if (!fits(sink.bytes)) return undefined;
        await pace();
      }
    } else {
      for await (const candidates of this.#allCandidates(consistency, valuesPerRead)) {
        for await (const [candidate, { partition }, document] of this.#matching(candidates))
          if (candidate.partitions.includes(partition)) sink.add(-1, document);
        if (!fits(sink.bytes)) return undefined;
      }
    }
    return sink.result(this.#facts);
  }

  /** In the order of their keys, and up to `count` at a time. A key comes once for each node at which it matches. */
  async *#allCandidates(first: Consistency, count: number): AsyncGenerator<readonly Candidate[], void> {
    const { timeoutMs } = this.#deadline;
    let [after, consistency]: [string | undefined, Consistency] = [undefined, first];
    do {
      const { candidates, end } = await this.#ask(consistency, { limit: queryLimitMax, after });
      for (let from = 0; from < candidates.length; from += count) {
        if (from > 0 && this.#deadline.leftMs < 0) throw tooSlow(timeoutMs);
        yield candidates.slice(from, from + count);
      }
      [after, consistency] = [end && byKey.format(end), this.#session];
      if (after !== undefined && this.#deadline.leftMs < 0) throw tooSlow(timeoutMs);
    } while (after !== undefined);
  }

  /** The candidates whose value, as it counts in all partitions, matches. */
  async *#matching(candidates: readonly Candidate[]): AsyncGenerator<[Candidate, StoredValue, Document], void> {
    const { format } = this.#parts;
    const reader = new DocumentReader(format);
    const pace = paced();
    for (const [candidate, value] of await this.#values(candidates, Number.POSITIVE_INFINITY)) {
      await (format.prepare?.(value.latin1, value.contentType) ?? pace());
      const document = reader.of(value);
      if (document === 'lacking') throw missingSchema();
      if (document !== 'not JSON' && (await this.#query.filter.matchesInTurns(document)))
        yield [candidate, value, document];
    }
  }

  /** Merges the pages of the nodes. `end`: where the merged page ends, if more follows. */
  async #ask(consistency: Consistency, page: Omit<HolderQuery, 'where' | 'prefixes'>) {
    const { holders, partitions: total } = this.#parts;
    const { filter, view } = this.#query;
    const order = page.sort === undefined ? byKey : this.#query.order;
    const query = { ...page, where: filter.json, prefixes: view.prefixes };
    const timeoutMs = Math.max(1, this.#deadline.leftMs);
    const shares = await holders.ask(firstPartitions(total), { consistency, timeoutMs }, async (send) => {
      const answer = await send({ query });
      // Every node would refuse these groups, so it counts as a response, and is not tried again.
      return answer instanceof BitacoraError && answer.code === 'too_many_groups' ? { refusal: answer } : answer;
    });
    let all: Candidate[] = [];
    const ends: Place[] = [];
    let count = 0;
    let states: readonly string[] = [];
    for (const { partitions, answer } of shares) {
      if (answer instanceof BitacoraError) throw answer;
      if ('refusal' in answer) throw answer.refusal;
      const { keys, positions, matches } = answer;
      if (matches === undefined || (page.group !== undefined && matches.groups1 === undefined)) {
        throw new BitacoraError(
          'partition_unavailable',
          `The node with partition ${partitions[0]} is too old for this query. Upgrade it.`,
        );
      }
      for (const [i, position] of positions.entries()) raisePosition(this.#positions, partitions[i]!, position);
      all = all.concat(keys.map((key, i) => ({ key, place: order.parse(matches.places[i]!), partitions })));
      if (matches.after !== undefined) ends.push(order.parse(matches.after));
      if (matches.index !== undefined) this.#indexes.add(matches.index);
      count += matches.count ?? 0;
      states = states.concat(matches.groups1 ?? []);
      this.#examined += matches.examined;
      this.#notJson += matches.notJson;
    }
    const byText = (a: Place, b: Place): number => (a.text < b.text ? -1 : a.text > b.text ? 1 : 0);
    all.sort((a, b) => byText(a.place, b.place));
    if (all.length > (page.limit ?? 0)) ends.push(all[page.limit! - 1]!.place);
    // Beyond the first end of a node's page, its keys would be missing.
    const [end] = ends.sort(byText);
    return { candidates: all.filter(({ place }) => end === undefined || place.text <= end.text), end, count, states };
  }

  /** What counts for each candidate in all partitions. Those without a value, and older spellings, are left out. */
  async #values(candidates: readonly Candidate[], valueBytesMax: number): Promise<[Candidate, StoredValue][]> {
    const { finder, read } = this.#parts;
    const keysOf = (some: readonly Candidate[]): Buffer[] => some.map(({ key }) => key);
    const spellings = await finder?.spellingsEverywhere(keysOf(candidates), this.#session);
    const counting = candidates.filter(({ key }, i) => spellings?.[i]?.[0]?.key.equals(key) ?? true);
    const readings = await read(keysOf(counting), this.#session, valueBytesMax);
    return readings.flatMap((reading, i): [Candidate, StoredValue][] => {
      if (reading instanceof BitacoraError) throw reading;
      raisePosition(this.#positions, reading.partition, reading.position);
      return reading.found === undefined ? [] : [[counting[i]!, reading.found]];
    });
  }

  get #session(): Consistency {
    return { level: 'session', positions: this.#positions, deadline: this.#deadline };
  }
}

function tooSlow(timeoutMs: number): BitacoraError {
  const detail =
    `The query did not end within ${timeoutMs} ms. With SHARD, each match of a count or of groups is looked up in all partitions, unless PARTITIONER is set and ` +
    'keys have one spelling. Narrow the query, or raise READ_TIMEOUT_MS.';
  return new BitacoraError('query_too_slow', detail);
}
