import type { Format } from '../../formats/format.ts';
import { DocumentReader } from '../../formats/query/documents.ts';
import type { Place } from '../../formats/query/order.ts';
import { type Query, queryLimitMax } from '../../formats/query/query.ts';
import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { paced } from '../../runtime/turns.ts';
import type { StoredValue } from '../../store/store.ts';
import type { Consistency, HolderQuery, Reading } from '../peers.ts';
import { missingSchema, type QueryResult } from '../query/query-run.ts';
import type { KeyFinder } from '../rows/key-finder.ts';
import { firstPartitions, type Holders } from './holders.ts';

export interface ShardedQueryParts {
  readonly holders: Holders;
  /** How many the topic has. */
  readonly partitions: number;
  readonly format: Format;
  /** undefined: a key has one spelling. */
  readonly finder: KeyFinder | undefined;
  read(keys: readonly Buffer[], consistency: Consistency, valueBytesMax: number): Promise<(Reading | BitacoraError)[]>;
  readonly timeoutMs: number;
  readonly clock: Clock;
}

/** A key that matches in the partitions of one node. It may have a newer record in others. */
interface Candidate {
  readonly key: Buffer;
  readonly place: Place;
  readonly partitions: readonly number[];
}

/** Answers one query with the help of nodes that together keep all partitions. */
export class ShardedQuery {
  readonly #parts: ShardedQueryParts;
  readonly #query: Query;
  readonly #positions = new Map<number, number>();
  readonly #indexes = new Set<string>();
  #examined = 0;
  #notJson = 0;

  constructor(parts: ShardedQueryParts, query: Query) {
    this.#parts = parts;
    this.#query = query;
  }

  async result(consistency: Consistency): Promise<QueryResult> {
    const found = this.#query.isCount ? await this.#count(consistency) : await this.#page(consistency);
    const positions = firstPartitions(this.#parts.partitions).map((partition) => this.#positions.get(partition) ?? 0);
    const index = this.#indexes.size === 0 ? undefined : [...this.#indexes].join(' or ');
    return { ...found, index, examined: this.#examined, notJson: this.#notJson, positions };
  }

  async #page(consistency: Consistency): Promise<Pick<QueryResult, 'entries' | 'after' | 'count'>> {
    const { filter, order, limit, after } = this.#query;
    const { format } = this.#parts;
    const { candidates, end } = await this.#ask(consistency, { limit, after: after && order.format(after) });
    const reader = new DocumentReader(format);
    const entries = new Map<string, QueryResult['entries'][number]>();
    const pace = paced();
    for (const [{ key }, value] of await this.#values(candidates, Number.POSITIVE_INFINITY)) {
      await (format.prepare?.(value.latin1, value.contentType) ?? pace());
      const document = reader.of(value);
      if (document === 'lacking') throw missingSchema();
      if (document === 'not JSON' || !(await filter.matchesInTurns(document))) continue;
      const place = order.placeOf(document, key.toString('latin1'));
      const isOnPage =
        (after === undefined || place.text > after.text) && (end === undefined || place.text <= end.text);
      if (isOnPage) entries.set(place.text, [key, value, place]);
    }
    return { entries: [...entries.keys()].sort().map((text) => entries.get(text)!), after: end, count: undefined };
  }

  async #count(first: Consistency): Promise<Pick<QueryResult, 'entries' | 'after' | 'count'>> {
    const { holders, partitions, finder, timeoutMs, clock } = this.#parts;
    if (finder === undefined && holders.areHomesKept(partitions)) {
      return { entries: [], after: undefined, count: (await this.#ask(first, { count: true })).count };
    }
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    let [count, after, consistency]: [number, string | undefined, Consistency] = [0, undefined, first];
    do {
      if (clock.monotonicMs() > deadlineMs) throw tooSlow(timeoutMs);
      const { candidates, end } = await this.#ask(consistency, { limit: queryLimitMax, after });
      const values = await this.#values(candidates, 0);
      count += values.filter(([candidate, { partition }]) => candidate.partitions.includes(partition)).length;
      [after, consistency] = [end && this.#query.order.format(end), this.#session];
    } while (after !== undefined);
    return { entries: [], after: undefined, count };
  }

  /** Merges the pages of the nodes. `end`: where the merged page ends, if more follows. */
  async #ask(consistency: Consistency, page: Pick<HolderQuery, 'limit' | 'after' | 'count'>) {
    const { holders, partitions: total } = this.#parts;
    const { filter, order, texts, prefixes } = this.#query;
    const query = { ...page, where: filter.json, sort: texts.sort, prefixes };
    const shares = await holders.ask(firstPartitions(total), { consistency }, (send) => send({ query }));
    let all: Candidate[] = [];
    const ends: Place[] = [];
    let count = 0;
    for (const { partitions, answer } of shares) {
      if (answer instanceof BitacoraError) throw answer;
      const { keys, positions, matches } = answer;
      if (matches === undefined) {
        throw new BitacoraError(
          'partition_unavailable',
          `The node with partition ${partitions[0]} is too old for queries. Upgrade it.`,
        );
      }
      for (const [i, position] of positions.entries()) this.#saw(partitions[i]!, position);
      all = all.concat(keys.map((key, i) => ({ key, place: order.parse(matches.places[i]!), partitions })));
      if (matches.after !== undefined) ends.push(order.parse(matches.after));
      if (matches.index !== undefined) this.#indexes.add(matches.index);
      count += matches.count ?? 0;
      this.#examined += matches.examined;
      this.#notJson += matches.notJson;
    }
    const byText = (a: Place, b: Place): number => (a.text < b.text ? -1 : a.text > b.text ? 1 : 0);
    all.sort((a, b) => byText(a.place, b.place));
    if (all.length > (page.limit ?? 0)) ends.push(all[page.limit! - 1]!.place);
    // Beyond the first end of a node's page, its keys would be missing.
    const [end] = ends.sort(byText);
    return { candidates: all.filter(({ place }) => end === undefined || place.text <= end.text), end, count };
  }

  /** What counts for each candidate in all partitions. Those without a value, and older spellings, are left out. */
  async #values(candidates: readonly Candidate[], valueBytesMax: number): Promise<[Candidate, StoredValue][]> {
    const { finder, read } = this.#parts;
    const keysOf = (some: readonly Candidate[]): Buffer[] => some.map(({ key }) => key);
    const lookup = finder && (await finder.gather!([], keysOf(candidates), this.#session));
    const counting = candidates.filter(
      ({ key }) => lookup?.spellings(finder!.index.placeOf(key))[0]?.key.equals(key) ?? true,
    );
    const readings = await read(keysOf(counting), this.#session, valueBytesMax);
    return readings.flatMap((reading, i): [Candidate, StoredValue][] => {
      if (reading instanceof BitacoraError) throw reading;
      this.#saw(reading.partition, reading.position);
      return reading.found === undefined ? [] : [[counting[i]!, reading.found]];
    });
  }

  get #session(): Consistency {
    return { level: 'session', positions: this.#positions };
  }

  #saw(partition: number, position: number): void {
    this.#positions.set(partition, Math.max(position, this.#positions.get(partition) ?? 0));
  }
}

function tooSlow(timeoutMs: number): BitacoraError {
  const detail =
    `The count did not end within ${timeoutMs} ms. With SHARD, each match is looked up in all partitions, unless PARTITIONER is set and ` +
    'keys have one spelling. Narrow the query, or raise READ_TIMEOUT_MS.';
  return new BitacoraError('query_too_slow', detail);
}
