import type { Format } from '../../formats/format.ts';
import { DocumentReader } from '../../formats/query/documents.ts';
import type { Filter } from '../../formats/query/filter.ts';
import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { nextTurn, paced } from '../../runtime/turns.ts';
import type { Change, ChangePage, WatchRequest } from './changes.ts';
import { Decoded } from './decoded.ts';

/** One change may wake hundreds of watchers at once. With values of this size, each waits for a turn of its own. */
const largeValueBytes = 64 * 1024;

/** The filter of one watcher, for all of its requests. */
export class WatchFilter {
  readonly filter: Filter;
  readonly format: Format;
  readonly reader: DocumentReader;
  /** Must abort when the watcher leaves. Until then, the node keeps former values and notes which changes concern the filter. */
  readonly signal: AbortSignal;

  /** `format` is that of the table's values. */
  constructor(filter: Filter, format: Format, signal: AbortSignal) {
    this.filter = filter;
    this.format = format;
    this.reader = new DocumentReader(format);
    this.signal = signal;
  }
}

/** Returns the next changes to the result of the request's query. `watch` returns the changes that may concern it. */
export async function watchMatches(
  watch: (request: WatchRequest) => Promise<ChangePage>,
  request: WatchRequest,
  clock: Clock,
): Promise<ChangePage> {
  const query = request.query!;
  const untilMs = clock.monotonicMs() + request.waitMs;
  for (let next = request; ; ) {
    const page = await watch(next);
    if (page.changes.length === 0) return page;
    const changes: Change[] = [];
    const pace = paced();
    for (const change of page.changes) {
      const { key, record, gone, position, transition } = change;
      const bytes = record.latin1.length + (transition?.former?.stored.latin1.length ?? 0);
      const turn = bytes >= largeValueBytes ? nextTurn() : pace();
      if (turn !== undefined) await turn;
      const value = gone === undefined ? (transition?.value ?? new Decoded(record)) : undefined;
      const isMatch = value !== undefined && matches(query, value);
      if (isMatch === true || (isMatch !== false && (await isMatch))) {
        changes.push({ key, record, gone, position, match: value });
        continue;
      }
      if (transition !== undefined) {
        const { former } = transition;
        const wasMatch = former !== undefined && matches(query, former);
        if (wasMatch === false || (wasMatch !== true && !(await wasMatch))) continue;
      }
      changes.push({ key, record, gone: gone ?? 'deleted', position, isUnmatched: gone === undefined });
    }
    const { position, isCurrent } = page;
    const waitMs = untilMs - clock.monotonicMs();
    if (changes.length > 0 || waitMs <= 0 || request.signal?.aborted) return { changes, position, isCurrent };
    next = { ...request, after: position, waitMs };
  }
}

/** Most values need no promise. */
function matches(query: WatchFilter, value: Decoded): boolean | Promise<boolean> {
  const document = value.document(query.reader);
  if (document === 'lacking') return matchesWithSchema(query, value);
  return document !== 'not JSON' && query.filter.matchesInTurns(document);
}

async function matchesWithSchema(query: WatchFilter, value: Decoded): Promise<boolean> {
  await query.format.prepare?.(value.stored.latin1, value.stored.contentType);
  if (value.document(query.reader) !== 'lacking') return matches(query, value);
  throw new BitacoraError('schema_unavailable', 'The registry has not returned the schema of a value that may match.');
}
