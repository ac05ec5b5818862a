import { type BitacoraError, orThrow } from '../../runtime/errors.ts';
import { nextQueryTurn } from '../../runtime/turns.ts';
import type { Timed } from '../consistency.ts';
import type { QueryEntry, QueryResult } from '../execute/result.ts';
import { comparingText, type HolderAnswer, type HolderPage, sharedPagesMax } from '../peers.ts';
import type { Table } from '../table.ts';
import type { ViewedQuery } from '../view.ts';
import { firstEntries } from './sharded-query.ts';
import type { ShardParts } from './sharded-reads.ts';
import { rowsOf, sortOf } from './share-questions.ts';

interface Share<Answer = HolderAnswer> {
  readonly partitions: readonly number[];
  readonly answer: Answer;
}

/** The pages that go to the holders at the end of this turn of the event loop. */
interface Round {
  readonly pages: HolderPage[];
  readonly shares: Promise<readonly Share<HolderAnswer | BitacoraError>[]>;
}

/** A query joins a round only within these limits, so that the round's request and its answers stay small. */
const limitMax = 200;
const filterLengthMax = 4_096;
const prefixesMax = 4;

/**
 * Answers the queries whose page an index finds with little work. It runs a query on this node's own rows first, which
 * shows whether the query is that cheap, and where its page ends at the latest. All such queries of one turn of the
 * event loop share a request to each holder.
 */
export class SharedPages {
  readonly #parts: ShardParts;
  readonly #table: Table;
  #open: Round | undefined;

  constructor(parts: ShardParts, table: Table) {
    this.#parts = parts;
    this.#table = table;
  }

  /** Returns the query's page, or undefined if the query cannot share a request and must ask the holders by itself. */
  async page(query: ViewedQuery, { level, age }: Timed): Promise<QueryResult | undefined> {
    const table = this.#table;
    const { filter, order, limit, view } = query;
    const paths = [...filter.fields, ...order.fields].map(({ path }) => path);
    const isSmall = limit <= limitMax && filter.json.length <= filterLengthMax && view.prefixes.length <= prefixesMax;
    if (level !== 'local' || query.grouping !== undefined || query.isCount || !isSmall) return undefined;
    if (!this.#isExact || table.staleMs !== undefined) return undefined;
    const unpinned = query.pinned === undefined ? query : { ...query, pinned: undefined };
    // Try once more in the next turn, because other queries may have used up the time of this one.
    const own = table.queryHereAtOnce(unpinned) ?? (await nextQueryTurn().then(() => table.queryHereAtOnce(unpinned)));
    if (own === undefined) return undefined;
    const round = this.#round();
    const at = round.pages.length;
    round.pages.push({
      ...rowsOf(query),
      sort: sortOf(query),
      limit,
      after: query.after && order.format(query.after),
      until: own.after && order.format(own.after),
      types: comparingText(table.format, paths),
    });
    const shares = (await round.shares).map(({ partitions, answer }) => ({ partitions, answer: orThrow(answer) }));
    for (const { answer } of shares) age?.note(answer.ageMs);
    return this.#isExact ? joined(query, own, shares, at) : undefined;
  }

  /** Whether each row lies in one partition, so that what a node says of its own rows is final. */
  get #isExact(): boolean {
    return this.#parts.holders.strayKeys?.size === 0 && !this.#table.keys.haveSpellings;
  }

  #round(): Round {
    if (this.#open !== undefined && this.#open.pages.length < sharedPagesMax) return this.#open;
    const { holders } = this.#parts;
    const pages: HolderPage[] = [];
    const shares = new Promise((resolve) => setImmediate(resolve)).then(() => {
      if (this.#open?.pages === pages) this.#open = undefined;
      const others = holders.all.filter((partition) => !holders.holds(partition));
      const how = { consistency: { level: 'local' }, needsIndexes: true } as const;
      return holders.ask<HolderAnswer>(others, how, (send) => send({ kind: 'pages', pages }));
    });
    this.#open = { pages, shares };
    return this.#open;
  }
}

/** Joins this node's page with the holders' pages at the index `at`. Returns undefined if that gives no whole page. */
function joined(query: ViewedQuery, own: QueryResult, shares: readonly Share[], at: number): QueryResult | undefined {
  const { order, limit } = query;
  const all: QueryEntry[] = [...own.entries];
  const positions = [...own.positions];
  const indexes = new Set([own.index]);
  let { after: end, examined, notJson } = own;
  for (const { partitions, answer } of shares) {
    const { pages, keys, copies, positions: reached } = answer;
    const page = pages?.[at];
    if (!page) return undefined;
    let from = 0;
    for (let i = 0; i < at; i += 1) from += pages[i]?.places.length ?? 0;
    for (const [i, place] of page.places.entries()) {
      all.push([keys[from + i]!, copies[from + i]![0]!.found!, order.parse(place)]);
    }
    const its = page.after === undefined ? undefined : order.parse(page.after);
    if (its !== undefined && (end === undefined || its.text < end.text)) end = its;
    for (const [i, partition] of partitions.entries()) positions[partition] = reached[i]!;
    indexes.add(page.index);
    examined += page.examined;
    notJson += page.notJson;
  }
  // Keep only the entries up to the earliest end of any node's page, because that node may have more matches beyond it.
  const complete = all.filter(([, , { text }]) => end === undefined || text <= end.text);
  const entries = firstEntries(complete, limit);
  const after = entries.length < complete.length ? entries.at(-1)![2] : end;
  if (after !== undefined && entries.length < limit) return undefined;
  const index = [...indexes].filter((each) => each !== undefined).join(' or ') || undefined;
  return { entries, after, count: undefined, index, examined, notJson, positions };
}
