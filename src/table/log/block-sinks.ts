import type { QueryGroups } from '../../query/groups/groups.ts';
import { vectorPlanOf } from '../columns/fillers.ts';
import { BlockQuery, blockPathsOf, type Pacer } from './block-query.ts';
import type { PageBound } from './page-bound.ts';
import type { LogBlock, SinkTopic, Taken, VectorSink } from './vector-sink.ts';

/** Sets the memory of a query's columns, and returns false if there is not that much. */
export type Reserve = (bytes: number) => boolean;

/** Returns a maker of reserves whose sum is set in `reserve`. */
export function sharesOf(reserve: Reserve): () => Reserve {
  let allBytes = 0;
  return () => {
    let ownBytes = 0;
    return (bytes) => {
      if (!reserve(allBytes + bytes - ownBytes)) return false;
      allBytes += bytes - ownBytes;
      ownBytes = bytes;
      return true;
    };
  };
}

/** A column needs about this much for its page and its smallest dictionary. */
const columnBytes = 200 * 1024;

/** Makes the sinks of vectors for the topics of one query. The query must give them one block at a time. */
export class BlockSinks {
  /** The number of matches that the sinks have taken. */
  matches = 0;
  readonly #pacer: Pacer;
  readonly #groups: QueryGroups | undefined;
  readonly #reserve: Reserve;
  /** A query may have thousands of topics, so only the one that is being read has columns. */
  #current: BlockQuery | undefined;

  constructor(pacer: Pacer, groups: QueryGroups | undefined, reserve: Reserve) {
    this.#reserve = reserve;
    this.#pacer = pacer;
    this.#groups = groups;
  }

  get bytes(): number {
    return this.#current?.bytes ?? 0;
  }

  sinkFor({ query, source }: SinkTopic, page?: PageBound): VectorSink | undefined {
    const format = source.format.value;
    const withSort = page && blockPathsOf(query, format, [page.field.path]);
    const bound = withSort && vectorPlanOf(withSort, format) && page;
    const paths = bound ? withSort : blockPathsOf(query, format);
    const wantsEntries = !query.isCount && query.grouping === undefined;
    if (paths === undefined || (wantsEntries && paths.length === 0)) return undefined;
    const take = async (block: LogBlock): Promise<Taken> => {
      if (this.#current?.query !== query && this.#reserve(paths.length * columnBytes)) {
        this.#current = new BlockQuery(query, paths, format, this.#groups, bound);
      }
      if (this.#current?.query !== query || this.#current.needsRows(block)) {
        sink.plan = undefined;
        return { matches: 0, left: [...block.rows] };
      }
      const taken = await this.#current.take(block, this.#pacer);
      this.matches += taken.matches;
      return taken;
    };
    const sink = { plan: vectorPlanOf(paths, format), take };
    return sink;
  }
}
