import type { Cell } from '../statement.ts';
import type { Answered, HandedOver } from './direct.ts';
import type { Explained } from './plan.ts';

/** Whether the statement begins with EXPLAIN, after any spaces and comments. */
export function isExplain(text: string): boolean {
  const blank = /\s+|--.*|\/\*[^]*?\*\//y;
  let start = 0;
  while (blank.test(text)) start = blank.lastIndex;
  return /^explain\b/i.test(text.slice(start, start + 8));
}

/** Returns the rows of an EXPLAIN, given the way that its query has taken. */
export function explanationOf(way: Answered | HandedOver, { needs }: Explained): Cell[][] {
  const [name, why] = wayOf(way, needs.length > 0);
  return [`Way: ${name}`, `Why: ${why}`, ...needs].map((line) => [line]);
}

function wayOf(way: Answered | HandedOver, hasTables: boolean): [name: string, why: string] {
  if ('why' in way) return [hasTables ? 'DuckDB, on a copy' : 'PostgreSQL, in the SQL process', way.why];
  if (!hasTables) return ['the node', 'The result is constant.'];
  const by = way.index === '_key' ? 'by _key' : way.index ? `by the index on ${way.index}` : 'without an index';
  return [`the node, ${by}`, 'The statement selects columns of a few rows of one table.'];
}
