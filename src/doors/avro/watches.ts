import type { MatchesParameters, WatchParameters } from '../../client/wire/database-data.ts';
import { parseQuery } from '../../query/query.ts';
import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { KeptFilters, type NextChanges, type TableApi } from '../../table/api/table-api.ts';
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

/** Answers the messages `watch` and `watchMatches`. */
export class AvroWatches {
  readonly #filters: KeptFilters;

  constructor(clock: Clock) {
    this.#filters = new KeptFilters(clock, filterKeptMs);
  }

  async next(
    parameters: WatchParameters | MatchesParameters,
    table: TableApi,
  ): Promise<WithTopic<ChangePage> | LongPoll> {
    const { prefix, key, initial, position, limit, waitMs } = parameters;
    if (waitMs < 0 || waitMs > waitMsMax) throw invalid(`waitMs must be from 0 to ${waitMsMax}.`);
    if (key !== null && prefix.length > 0) throw invalid('Watch a key or a prefix, not both.');
    const after = position === null ? (initial ? 'start' : 'now') : parseWatchPosition(position);
    const keys = key === null ? { prefix } : { key };
    // A filtered watch treats all spellings of a key as one row, as a query does. A watch of one key follows only the
    // spelling that the client sent.
    const changes =
      'where' in parameters && key === null ? await table.watches.rows({ prefix }, true) : table.watches.bytes(keys);
    const next = 'where' in parameters ? this.#filtered(changes, parameters.where, table) : changes;
    const topic = namedTopic(table);
    const page = await next({ after, hasAllParts: true, limit, waitMs: 0 });
    if (page.changes.length > 0 || !page.isCurrent || after === 'now' || waitMs === 0) return { ...page, topic };
    return new LongPoll(async (signal) => {
      const release = table.watches.hold();
      return {
        ...(await next({ after: page.position, hasAllParts: true, limit, waitMs, signal }).finally(release)),
        topic,
      };
    });
  }

  #filtered(changes: NextChanges, where: string, table: TableApi): NextChanges {
    const make = (signal: AbortSignal) => table.watches.filter(parseQuery({ where }).filter, signal);
    return (request) => this.#filters.use(`${table.topic} ${where}`, make, (query) => changes({ ...request, query }));
  }
}

function invalid(detail: string): BitacoraError {
  return new BitacoraError('parameter_invalid', detail);
}
