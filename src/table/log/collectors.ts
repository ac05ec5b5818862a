import type { Path } from '../../formats/documents/path.ts';
import type { Document } from '../../formats/json/bytes.ts';
import type { Query } from '../../query/query.ts';
import type { Clock } from '../../runtime/clock.ts';
import type { QueryFacts, QueryResult } from '../execute/result.ts';
import { GroupSink } from '../execute/sinks/groups.ts';
import { Ranking } from '../execute/sinks/ranking.ts';
import type { Keyed } from '../execute/sinks/sink.ts';
import { BlockSinks, type Reserve } from './block-sinks.ts';
import type { LogMatch } from './match.ts';
import { PageBound } from './page-bound.ts';
import type { LogRequest } from './request.ts';
import type { Examined } from './topic-matcher.ts';
import type { SinkTopic, VectorSink } from './vector-sink.ts';

export interface Collected
  extends Partial<Pick<QueryResult, 'count' | 'groups' | 'groupedRows' | 'idleFields' | 'passedOver' | 'after'>> {
  /** The matches of a page with `sort`, in its order. */
  readonly sorted?: readonly LogMatch[];
}

/**
 * Takes the matches of all topics. It stands between the matchers and a sink, because a sink expects rows that have ids
 * and stay in a store, and a record of the log is gone after its batch.
 */
export interface Collector {
  readonly paths: readonly Path[];
  /** Estimates the memory that grows with the result. */
  readonly bytes: number;
  add(document: Document, row: Keyed): void;
  result(): Collected | Promise<Collected>;
  /** Whether `result` is cheap enough to be asked for again and again while the query runs. */
  readonly hasInterim: boolean;
  /** Returns the sink for the blocks of one topic, or undefined if its records have to be examined one by one. */
  vectorsFor(topic: SinkTopic): VectorSink | undefined;
}

/** Records are read once each, and are valid JSON as rows. So the sinks need no facts that tables collect. */
const noFacts: QueryFacts = { index: undefined, examined: 0, notJson: 0, positions: [] };
const interimGroupsMax = 5_000;
/** A sorted page ends at this size. It does not shrink with the pool, because each page reads all records again. */
const pageBytesMax = 8 * 2 ** 20;

/** `onMatch` gets the matches of a stream. */
export function collectorOf(
  { query, isStream }: LogRequest,
  row: Examined,
  options: {
    readonly clock: Clock;
    readonly reserve: Reserve;
    onMatch(match: LogMatch): void;
  },
): Collector {
  const sink = query.grouping && new GroupSink(query, options.clock);
  const blocks = new BlockSinks(row, sink?.groups, options.reserve);
  const vectorsFor = blocks.sinkFor.bind(blocks);
  if (isStream) {
    const add = (): void => options.onMatch(row.toMatch());
    return { paths: [], bytes: 0, hasInterim: false, vectorsFor, add, result: () => ({}) };
  }
  if (query.isCount) {
    let count = 0;
    const add = (): void => {
      count += 1;
    };
    return {
      paths: [],
      bytes: 0,
      hasInterim: true,
      vectorsFor,
      add,
      result: () => ({ count: count + blocks.matches }),
    };
  }
  if (sink === undefined) return new SortedPage(query, row, blocks);
  return {
    paths: sink.paths,
    vectorsFor,
    get bytes() {
      return sink.bytes + blocks.bytes;
    },
    get hasInterim() {
      return sink.groups.counts.length <= interimGroupsMax;
    },
    add: (document) => void sink.add(0, document),
    result: () => sink.result(noFacts),
  };
}

/** Keeps a copy of each match that may still get onto the page. */
class SortedPage implements Collector {
  readonly paths: readonly Path[];
  readonly hasInterim = false;
  readonly vectorsFor: Collector['vectorsFor'];
  readonly #sink: Ranking;
  readonly #row: Examined;
  readonly #limit: number;
  #kept = new Map<number, LogMatch>();
  #keptBytes = 0;
  #lastId = 0;

  constructor(query: Query, row: Examined, blocks: BlockSinks) {
    this.#sink = new Ranking(query, false);
    const bound = new PageBound(query.order.fields[0]!, this.#sink.best);
    this.vectorsFor = (topic) => blocks.sinkFor(topic, bound);
    this.paths = this.#sink.paths;
    this.#row = row;
    this.#limit = query.limit;
  }

  get bytes(): number {
    return this.#sink.bytes + this.#keptBytes;
  }

  add(document: Document, row: Keyed): void {
    this.#lastId += 1;
    this.#sink.add(this.#lastId, document, row);
    if (!this.#sink.best.has(this.#lastId)) return;
    const match = this.#row.toMatch();
    this.#kept.set(this.#lastId, match);
    this.#keptBytes += match.bytes;
    if (this.#kept.size > 2 * this.#limit || this.#keptBytes - match.bytes > 2 * pageBytesMax) this.#cut();
  }

  result(): Collected {
    this.#cut();
    return { sorted: [...this.#kept.values()], after: this.#sink.best.bound };
  }

  /** Keeps only the first matches in the page's order that fit into it. The others can never get back onto it. */
  #cut(): void {
    const { best } = this.#sink;
    const kept = new Map<number, LogMatch>();
    this.#keptBytes = 0;
    for (const [id] of best.sorted()) {
      if (this.#keptBytes >= pageBytesMax) break;
      const match = this.#kept.get(id)!;
      kept.set(id, match);
      this.#keptBytes += match.bytes;
    }
    best.keepFirst(kept.size);
    this.#kept = kept;
  }
}
