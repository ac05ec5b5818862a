import { getOrAdd } from '../../runtime/maps.ts';
import { unsupported } from '../sql-error.ts';
import { expression, within } from './expressions.ts';
import { equalityKey, requiredKey } from './keys.ts';
import type { Groups, Scope } from './scope.ts';
import type { Node } from './tree.ts';
import { at, freshName, hasVolatile } from './value.ts';

type Sets = number[][];

function product(factors: readonly Sets[]): Sets {
  return factors.reduce((sets, factor) => sets.flatMap((set) => factor.map((more) => [...set, ...more])), [[]]);
}

/**
 * Expands an item of GROUP BY, such as `rollup(a, b)`, into its grouping sets. Each set lists the reference numbers of
 * its keys.
 */
function setsOf(node: Node): Sets {
  const kind = ['empty', 'simple', 'rollup', 'cube', 'sets'][node.number('kind')];
  if (kind === 'empty' || kind === 'simple') return [node.numbers('content')];
  const items = node.list('content').flatMap(setsOf);
  if (kind === 'rollup') return [[], ...items.map((_, index) => items.slice(0, index + 1).flat())];
  return kind === 'cube' ? product(items.map((item) => [item, []])) : items;
}

/**
 * Translates GROUP BY. Expressions that are translated in this scope afterwards refer to the groups. Returns a function
 * that wraps the FROM and WHERE clauses in the subquery that computes the groups. Call that function only after all
 * aggregates are translated.
 */
export function group(scope: Scope, isCorrelated: () => boolean): (from: string, where: string) => string {
  const { query } = scope;
  const alias = freshName('t');
  const aggregates = new Map<string, string>();
  const addedKeys = new Map<string, string>();
  const references = query.list('groupClause').map((clause) => clause.number('tleSortGroupRef'));
  const names = references.map(() => freshName('g'));
  const groups: Groups = {
    aggregate: (sql) => `${alias}.${getOrAdd(aggregates, sql, () => freshName('a'))}`,
    addKey: (sql) => `${alias}.${getOrAdd(addedKeys, sql, () => freshName('g'))}`,
    keyName: (reference) => names[references.indexOf(reference)]!,
  };
  const lists = new Map<string, string>();
  const unnest = (list: string) => getOrAdd(lists, list, () => freshName('u'));
  const index = query.list('rtable').findIndex((entry) => entry.has('groupexprs'));
  const nodes = query.list('rtable')[index]?.list('groupexprs') ?? [];
  const values = within(scope, { unnest }, () => nodes.map((node) => expression(scope, node)));
  const keys = values.map((value) => requiredKey(value, equalityKey));
  const columns = values.map((value, place) => {
    const sample = (sql: string) => groups.aggregate(`case when grouping(${names[place]}) = 0 then first(${sql}) end`);
    const isKey = keys[place] === value.sql || hasVolatile(value);
    const column = at(value, isKey ? `${alias}.${names[place]}` : sample(value.sql));
    return { ...column, spelling: value.spelling && sample(value.spelling) };
  });
  scope.sources.set(index + 1, { sql: alias, columns, order: [] });
  scope.groups = groups;
  let clause = names.join(', ');
  if (query.has('groupingSets')) {
    const sets = product(query.list('groupingSets').map(setsOf)).map(
      (set) => `(${[...new Set(set)].sort().map(groups.keyName).join(', ')})`,
    );
    // Refuse a repeated `()` in a correlated subquery. If the input has no rows, PostgreSQL returns a row for each
    // `()`, but DuckDB only one in all.
    if (!query.has('groupDistinct') && sets.indexOf('()') !== sets.lastIndexOf('()') && isCorrelated()) {
      throw unsupported(
        'A repeated empty grouping set in a correlated subquery',
        'Write GROUP BY DISTINCT, or UNION ALL.',
      );
    }
    clause = `grouping sets (${(query.has('groupDistinct') ? [...new Set(sets)] : sets).join(', ')})`;
  }
  return (from, where) => {
    if (aggregates.size === 0 && keys.length === 0) groups.aggregate('count(*)');
    const items = [
      ...keys.map((key, place) => `${key} as ${names[place]}`),
      ...[...addedKeys, ...aggregates].map(([sql, name]) => `${sql} as ${name}`),
    ];
    const unnested = [...lists].map(([list, name]) => `unnest(${list}) as ${name}`).join(', ');
    const rows = `${from}${unnested && `, (select ${unnested})`}${where}`;
    return `(select ${items.join(', ')} from ${rows}${clause && ` group by ${[clause, ...addedKeys.values()].join(', ')}`}) ${alias}`;
  };
}
