import type { MatchesParameters, WatchParameters } from '../../client/wire/database-data.ts';
import { parseQuery } from '../../query/query.ts';
import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { NextChanges, TableApi, WatchFilter } from '../../table/api/table-api.ts';
import { type ChangePage, parseWatchPosition } from '../../table/table.ts';
import { namedTopic } from '../topic-in-positions.ts';
import type { WithTopic } from './encoders.ts';
import { LongPoll } from './protocols.ts';

const waitMsMax = 60_000;
/**
 * How long the node keeps a watch's filter after a call has ended. Meanwhile, it goes on tracking which changes match,
 * for the client's next call.
 */
const filterKeptMs = 5_000;
const filtersKeptMax = 1_000;

/**
 * The error for a watch that would cover only this node's shard. Such a watch is refused, because Avro clients assume
 * that they get all changes.
 */
const partialWatch = new BitacoraError(
  'watch_partial',
  'This node has a SHARD, so it would send only a part of the changes. Use GET /rpc/watch, which says what it covers.',
);

interface KeptFilter {
  readonly query: WatchFilter;
  readonly ending: AbortController;
  calls: number;
  cancelEnd?: () => void;
}

/** Answers the messages `watch` and `watchMatches`. */
export class Watches {
  readonly #clock: Clock;
  readonly #filters = new Map<string, KeptFilter>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  async next(
    parameters: WatchParameters | MatchesParameters,
    table: TableApi,
  ): Promise<WithTopic<ChangePage> | LongPoll> {
    const { prefix, key, initial, position, limit, waitMs } = parameters;
    if (waitMs < 0 || waitMs > waitMsMax) throw invalid(`waitMs must be from 0 to ${waitMsMax}.`);
    if (key !== null && prefix.length > 0) throw invalid('Watch a key or a prefix, not both.');
    const after = position === null ? (initial ? 'start' : 'now') : parseWatchPosition(position);
    if (!table.facts.placement.isWhole && (key === null || !table.facts.isPartitionerFollowed)) throw partialWatch;
    const keys = key === null ? { prefix } : { key };
    // A filtered watch treats all spellings of a key as one row, as a query does. A watch of one key follows only the
    // spelling that the client sent.
    const changes =
      'where' in parameters && key === null ? await table.watches.rows({ prefix }, true) : table.watches.bytes(keys);
    const next = 'where' in parameters ? this.#filtered(changes, parameters.where, table) : changes;
    const topic = namedTopic(table);
    const page = await next({ after, limit, waitMs: 0 });
    if (page.changes.length > 0 || !page.isCurrent || after === 'now' || waitMs === 0) return { ...page, topic };
    return new LongPoll(async (signal) => {
      const release = table.watches.hold();
      return { ...(await next({ after: page.position, limit, waitMs, signal }).finally(release)), topic };
    });
  }

  #filtered(changes: NextChanges, where: string, table: TableApi): NextChanges {
    const name = `${table.topic} ${where}`;
    return async (request) => {
      const kept = this.#filters.get(name) ?? this.#keep(name, where, table);
      kept.cancelEnd?.();
      kept.calls += 1;
      try {
        return await changes({ ...request, query: kept.query });
      } finally {
        kept.calls -= 1;
        if (kept.calls === 0 && this.#filters.size > filtersKeptMax) kept.ending.abort();
        else if (kept.calls === 0) kept.cancelEnd = this.#clock.after(filterKeptMs, () => kept.ending.abort());
      }
    };
  }

  #keep(name: string, where: string, table: TableApi): KeptFilter {
    const ending = new AbortController();
    const kept = { query: table.watches.filter(parseQuery({ where }).filter, ending.signal), ending, calls: 0 };
    this.#filters.set(name, kept);
    ending.signal.addEventListener('abort', () => this.#filters.delete(name));
    return kept;
  }
}

function invalid(detail: string): BitacoraError {
  return new BitacoraError('parameter_invalid', detail);
}
