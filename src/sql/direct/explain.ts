import { BitacoraError, orError } from '../../runtime/errors.ts';
import { coverageOf, whyLog } from '../log/coverage.ts';
import { SqlError } from '../sql-error.ts';
import type { Cell } from '../statement.ts';
import type { Answered, Asked, HandedOver } from './direct.ts';
import type { Explained } from './plan.ts';

type Way = readonly [name: string, why: string];

/** These match the next piece of a text outside and inside of comments, which may be nested. */
const outside = /\s+|--[^\n\r]*|(\/\*)/y;
const inside = /(\/\*)|(\*\/)/g;

/** Whether the statement begins with EXPLAIN, after any spaces and comments. */
export function isExplain(text: string): boolean {
  for (let start = 0, depth = 0; ; ) {
    const piece = depth === 0 ? outside : inside;
    piece.lastIndex = start;
    const found = piece.exec(text);
    if (found === null) return depth === 0 && /^explain\b/i.test(text.slice(start, start + 8));
    depth += found[1] ? 1 : found[2] ? -1 : 0;
    start = piece.lastIndex;
  }
}

/** Returns the rows of an EXPLAIN, given the way that its query has taken in the node. */
export async function explanationOf(
  asked: Asked,
  way: Answered | HandedOver,
  explained: Explained,
  nowMs: number,
): Promise<Cell[][]> {
  const { needs, misfit } = explained;
  const logWay = 'why' in way && (await logWayOf(asked, explained, nowMs));
  if (misfit !== undefined && !logWay) throw new SqlError(misfit);
  const [name, why] = logWay || wayOf(way, needs.length > 0);
  const rest = misfit ? [`With the columns of memory, ${misfit.message}. Older records are searched for more.`] : needs;
  return [`Way: ${name}`, `Why: ${why}`, ...rest].map((line) => [line]);
}

/**
 * Returns undefined if memory has all records that the query needs, or if the session has not chosen the log. Throws as
 * the query would if the client may not read the log.
 */
async function logWayOf(asked: Asked, { reaches, misfit }: Explained, nowMs: number): Promise<Way | undefined> {
  const { client, statement, signal } = asked;
  const reasons = new Map<string, string>();
  for (const { table, range, isNewestFirst } of reaches) {
    const api = await client.table(table, signal);
    const why = whyLog(statement.records, coverageOf(client, api, nowMs), range);
    // Without known bounds, and for the newest matches, memory may answer after all.
    const refusal = why === undefined ? undefined : orError(() => api.feeds.logSource());
    if (refusal instanceof BitacoraError && misfit !== undefined) continue;
    if (refusal instanceof BitacoraError && range !== undefined && !isNewestFirst) throw refusal;
    const refused = refusal instanceof BitacoraError ? ` Otherwise the statement fails. ${refusal.detail}` : '';
    const newest = isNewestFirst ? ' Memory may answer instead if it has enough of the newest matches.' : '';
    const bounded = range ? '' : ' Memory answers instead if the bounds on _timestamp lie within it.';
    if (why !== undefined) reasons.set(`"${table}"`, `"${table}": ${why}${newest}${bounded}${refused}`);
  }
  if (reasons.size === 0) return undefined;
  return [`DuckDB, on the log of ${[...reasons.keys()].join(' and ')}`, [...reasons.values()].join(' ')];
}

function wayOf(way: Answered | HandedOver, hasTables: boolean): Way {
  if ('why' in way) return [hasTables ? 'DuckDB, on a copy' : 'PostgreSQL, in the SQL process', way.why];
  if (!hasTables) return ['the node', 'The result is constant.'];
  const by = way.index === '_key' ? 'by _key' : way.index ? `by the index on ${way.index}` : 'without an index';
  return [`the node, ${by}`, 'The statement selects columns of a few rows of one table.'];
}
