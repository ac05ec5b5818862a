import { absentName } from '../copy/shape.ts';
import { pathKey } from '../paths/path.ts';
import { tooLarge } from '../routing/size.ts';
import { SqlError, unsupported } from '../sql-error.ts';
import { cast } from './calls.ts';
import { expression, filterSql, functionRows, within } from './expressions.ts';
import { selectThroughLayers } from './frames.ts';
import { group } from './groups.ts';
import { equalityKey, requiredKey, unified } from './keys.ts';
import { levelsUp, orderBy, type Scope, type Sort, type Source, sortOf, targetIndex } from './scope.ts';
import { spelled } from './texts.ts';
import type { Translation } from './translation.ts';
import type { Node } from './tree.ts';
import { at, duckType, elementAt, freshName, hasVolatile, integerTypes, typeName, type Value } from './value.ts';

/**
 * The fields of PostgreSQL's tree that cannot be translated, each with its name for the error message. Ignoring one
 * would change the result.
 */
const refusedFields: Readonly<Record<string, string>> = {
  utilityStmt: 'A statement other than SELECT',
  resultRelation: 'A statement other than SELECT',
  rowMarks: 'Locking rows',
  tablesample: 'TABLESAMPLE',
  tablefunc: 'JSON_TABLE or XMLTABLE',
  search_clause: 'SEARCH in a recursive query',
  cycle_clause: 'CYCLE in a recursive query',
};
/** The values of `rtekind`, `jointype` and a set operation's `op`, from parsenodes.h and nodes.h. */
const entryKinds = ['table', 'subquery', 'join', 'function', 'table function', 'values', 'common table'] as const;
const joinKinds = ['inner', 'left', 'full', 'right'];
const correlatedMax = 64;
/**
 * The most correlated subqueries in one SELECT. DuckDB plans this many in a second or two, and the time doubles with
 * every few more.
 */
const correlatedInQueryMax = 40;
const setOperators = ['', 'union', 'intersect', 'except'];
/**
 * Used to emulate UNION, INTERSECT and EXCEPT where DuckDB's own would be wrong, because equal values can have
 * different texts, such as 1.5 and 1.50. The rows of both sides are combined and grouped by equality. For each
 * operation, this is the condition for the rows to keep. `place` numbers the rows within a group, left side first.
 * `rights` is the number of the group's rows that come from the right side.
 */
const keptRows: Readonly<Record<string, string>> = {
  union: 'place = 1',
  intersect: 'side = 0 and place = 1 and rights > 0',
  'intersect all': 'side = 0 and place <= rights',
  except: 'place = 1 and rights = 0',
  'except all': 'side = 0 and place > rights',
};

function check(node: Node): Node {
  const field = Object.keys(refusedFields).find((name) => node.has(name));
  if (field) throw unsupported(refusedFields[field]!, 'Write the statement without it.');
  return node;
}

/**
 * A query that has been translated to DuckDB's SQL, but cannot be used in a FROM clause yet. The function `aliased`
 * makes it usable: it adds an alias, and prefixes the column names with that alias.
 */
interface Relation extends Source {
  /** Whether the query has exactly one column in DuckDB. */
  readonly isScalar?: boolean;
}

/** Whether the value is a `json` column that DuckDB lacks. A subquery can still pass on the columns of its paths. */
function isAbsent({ sql, paths }: Value): boolean {
  return paths !== undefined && sql.startsWith(absentName);
}

/** Returns the value with each of its expressions replaced by the column that `nameOf` returns. */
function renamed(value: Value, nameOf: (sql: string) => string): Value {
  return {
    ...at(value, isAbsent(value) ? value.sql : nameOf(value.sql)),
    spelling: value.spelling && nameOf(value.spelling),
    paths: value.paths && new Map([...value.paths].map(([key, sql]) => [key, nameOf(sql)])),
  };
}

function aliased({ sql, columns, order, presence, isScalar }: Relation): Source {
  const alias = freshName('t');
  const qualified = (value: Value) => renamed(value, (name) => `${alias}.${name}`);
  return {
    sql: `${sql} ${alias}`,
    columns: columns.map(qualified),
    order: order.map((sort) => ({ ...sort, value: qualified(sort.value) })),
    presence: presence && `${alias}.${presence}`,
    bare: isScalar ? sql : undefined,
  };
}

/**
 * Builds a query with a column for each value and each sort key. `wrap` gets the select list, and returns the SQL of
 * the whole query. Columns that turn out to be unused cost nothing, because DuckDB drops them.
 */
function select(
  { translation }: Scope,
  values: readonly Value[],
  order: readonly Sort[],
  wrap: (list: string) => string,
): Relation {
  const items: string[] = [];
  const named = (sql: string) => {
    const name = freshName('c');
    items.push(`${sql} as ${name}`);
    return name;
  };
  const columns = values.map((value) => renamed(value, named));
  const sorts = order.map(({ value, direction }) => ({
    value: columns[values.indexOf(value)] ?? at(value, named(value.sql)),
    direction,
  }));
  const presence = translation.hasWholeRow || items.length === 0 ? named('true') : undefined;
  const sql = `(${wrap(items.join(', '))})`;
  return { sql, columns, order: sorts, presence, isScalar: items.length === 1 && !values.some(isAbsent) };
}

/** Converts the values in each column of the rows to a common type in DuckDB. */
function unifiedRows(rows: readonly (readonly Value[])[]): Value[][] {
  const columns = rows[0]!.map((_, index) => unified(rows.map((row) => row[index]!)));
  return rows.map((_, index) => columns.map((column) => column[index]!));
}

function numbered(values: readonly Value[]): Value[] {
  return values.map((value, index) => at(value, `c${index + 1}`));
}

/**
 * Says whether a query refers to an outer one. DuckDB turns such a query into a join, which loses the order of its
 * rows.
 */
function isCorrelated(node: Node, depth = -1): boolean {
  if (node.kind === 'VAR') return node.number('varlevelsup') > depth;
  return node.children().some((child) => isCorrelated(child, depth + Number(node.kind === 'QUERY')));
}

/** Throws if DuckDB could not plan the statement's correlated subqueries in time. */
export function checkSubqueries(tree: Node): void {
  const what = 'subqueries that use a column of an outer query';
  const hint = 'Combine them into one, or use a join without LATERAL.';
  let total = 0;
  const countIn = (node: Node): number => {
    const isSubquery = node.kind === 'SUBLINK' || node.has('lateral');
    const own = Number(isSubquery && isCorrelated(node.kind === 'SUBLINK' ? node.child('subselect') : node));
    total += own;
    let below = 0;
    // In a set operation, only the operand with the most subqueries counts, because DuckDB plans each by itself.
    const areApart = node.has('setOperations');
    for (const child of node.children()) below = areApart ? Math.max(below, countIn(child)) : below + countIn(child);
    return own + below;
  };
  if (countIn(tree) > correlatedInQueryMax) throw tooLarge(`${what} in one SELECT`, correlatedInQueryMax, hint);
  if (total > correlatedMax) throw tooLarge(what, correlatedMax, hint);
}

/** Lists the queries that a set operation combines. A chain of equal unions is one list, which DuckDB plans faster. */
function operandsOf(node: Node): Node[] {
  const formOf = (each: Node): string => `${each.number('op')} ${each.has('all')} ${each.numbers('colTypes')}`;
  const isUnion = setOperators[node.number('op')] === 'union';
  const operands: Node[] = [];
  let left = node;
  do {
    operands.push(left.child('rarg'));
    left = left.child('larg');
  } while (isUnion && formOf(left) === formOf(node));
  return [left, ...operands.reverse()];
}

function setOperation(scope: Scope, node: Node, isRecursive = false): Relation {
  if (node.kind === 'RANGETBLREF') {
    return relation(
      scope.translation,
      scope.query.list('rtable')[node.number('rtindex') - 1]!.child('subquery'),
      scope,
    );
  }
  const { session, definitions } = scope.translation;
  const types = node.numbers('colTypes').map((oid) => definitions.type(oid));
  const operands = isRecursive ? [node.child('larg'), node.child('rarg')] : operandsOf(node);
  const sides = operands.map((side) => aliased(setOperation(scope, side)));
  const converted = (value: Value, index: number) =>
    (isRecursive ? spelled : (same: Value) => same)(cast(session, value, types[index]!));
  const rows = unifiedRows(sides.map(({ columns }) => columns.map(converted)));
  const operator = `${setOperators[node.number('op')]}${node.has('all') ? ' all' : ''}`;
  const columns = numbered(rows[0]!);
  const keys = columns.map((column) => (operator === 'union all' ? column.sql : requiredKey(column, equalityKey)));
  const selectOf = (side: number, form: (value: Value) => string, ...more: string[]) => {
    const items = [...rows[side]!.map((value, index) => `${form(value)} as c${index + 1}`), ...more];
    return `select ${items.join(', ') || '1'} from ${sides[side]!.sql}`;
  };
  const plain = (value: Value) => value.sql;
  if (operator === 'union all' && !isRecursive && isCorrelated(scope.query)) {
    const selects = sides.map(({ order }, side) =>
      selectOf(side, plain, `${side} as side`, `row_number() over (${orderBy(order)}) as place`),
    );
    const order = ['side', 'place'].map((sql) => ({ value: { type: 'int8', sql }, direction: 'asc' }));
    return { sql: `(${selects.join(' union all ')})`, columns, order };
  }
  const areKeys = keys.every((key, index) => key === columns[index]!.sql);
  if (areKeys || isRecursive) {
    if (!areKeys && types.includes('bpchar')) {
      throw unsupported('A recursive UNION of the type character', 'Cast the column to text.');
    }
    const form = areKeys ? plain : (value: Value) => requiredKey(value, equalityKey);
    return { sql: `(${sides.map((_, side) => selectOf(side, form)).join(` ${operator} `)})`, columns, order: [] };
  }
  const both = sides.map((_, side) => selectOf(side, plain, `${side} as side`)).join(' union all ');
  const equals = `partition by ${keys.join(', ')}`;
  const counts = `row_number() over (${equals} order by side) as place, sum(side) over (${equals}) as rights`;
  return { sql: `(from (select *, ${counts} from (${both})) where ${keptRows[operator]})`, columns, order: [] };
}

function functionScan(scope: Scope, entry: Node): Relation {
  const { definitions } = scope.translation;
  const lists = entry.list('functions').map((call) => {
    const oids = call.numbers('funccoltypes');
    const modifiers = call.numbers('funccoltypmods');
    const declared = call.names('funccolnames').map((name, index) => {
      const type = definitions.type(oids[index]!);
      return {
        name,
        type,
        sql: modifiers[index]! < 0 ? typeName(type) : scope.translation.declaredType(oids[index]!, modifiers[index]!),
      };
    });
    return { ...functionRows(scope, call.child('funcexpr'), declared), name: freshName('l') };
  });
  if (lists.some(({ fields }) => fields?.length === 0)) {
    throw unsupported("A function that returns a table's row", 'Use json_to_record, and list the columns after AS.');
  }
  const count = `greatest(${lists.map(({ name }) => `len(${name})`).join(', ')})`;
  const elements = [
    ...lists.map((list) => elementAt(list, `unnest(${list.name})`)),
    { type: 'int8', sql: `unnest(generate_series(1, ${count}))` },
  ];
  const from = `(select ${lists.map(({ sql, name }) => `${sql} as ${name}`).join(', ')})`;
  const { sql, columns } = aliased(select(scope, elements, [], (list) => `select ${list} from ${from}`));
  const number = columns.at(-1)!;
  const values = columns.slice(0, -1).flatMap((value) => (value.type === 'record' && value.fields) || value);
  return select(
    scope,
    [...values, number],
    [{ value: number, direction: 'asc' }],
    (list) => `select ${list} from ${sql}`,
  );
}

/**
 * Translates `generate_series` over integers with constant bounds into DuckDB's table function. DuckDB can stream that,
 * and estimate its size. Returns undefined for any other call.
 */
function seriesScan(scope: Scope, entry: Node): Relation | undefined {
  const { translation } = scope;
  const [call, ...others] = entry.list('functions').map((item) => item.child('funcexpr')) as [Node, ...Node[]];
  if (others.length > 0 || entry.has('funcordinality') || !call.has('funcretset')) return undefined;
  const type = translation.typeOf(call);
  const isSeries = translation.callable(call.number('funcid')).name === 'generate_series';
  const args = call.list('args').map((arg) => translation.fold(arg)?.constant);
  if (!isSeries || !integerTypes.includes(type) || !args.every(Boolean) || args[2] === '0') return undefined;
  const value = { type, sql: `generate_series::${duckType(type)}` };
  const direction = args[2]?.startsWith('-') ? 'desc' : 'asc';
  return select(scope, [value], [{ value, direction }], (list) => `select ${list} from generate_series(${args})`);
}

function entrySource(scope: Scope, entry: Node): Source {
  const { translation } = scope;
  switch (entryKinds[check(entry).number('rtekind')]) {
    case 'table': {
      const table = translation.table(entry.number('relid'));
      const columns = table.columns.map(({ name, type }, index): Value => {
        const value = columnOf(type, table.storedNames[index]!);
        if (type !== 'json') return value;
        const paths = table.paths?.filter(({ column }) => column === name);
        return { ...value, paths: new Map(paths?.map((path) => [pathKey(path), path.storedName])) };
      });
      const presence = translation.hasWholeRow ? 'present' : undefined;
      const sql = presence ? `(select *, true as ${presence} from ${table.relation})` : table.relation;
      return aliased({ sql, columns, order: [], presence });
    }
    case 'subquery':
      return scope.subquery(entry.child('subquery'));
    case 'function':
      return aliased(seriesScan(scope, entry) ?? functionScan(scope, entry));
    case 'common table':
      return levelsUp(scope, entry.number('ctelevelsup')).commonTables.get(entry.name('ctename'))!();
    case 'values': {
      const rows = unifiedRows(
        entry.list<Node[]>('values_lists').map((row) => row.map((node) => expression(scope, node))),
      );
      const columns = numbered(rows[0]!);
      const items = rows.map((row, index) => `(${row.map((value) => value.sql).join(', ')}, ${index})`);
      const sql = `(from (values ${items.join(', ')}) items(${columns.map((column) => column.sql).join(', ')}, place))`;
      return aliased({
        sql,
        columns,
        order: [{ value: { type: 'int4', sql: 'place' }, direction: 'asc' }],
        presence: 'place',
      });
    }
    default:
      throw unsupported('This kind of item in FROM', 'Use a table, a subquery or a function.');
  }
}

const columnTypes: Readonly<Record<string, string>> = {
  boolean: 'bool',
  integer: 'int4',
  bigint: 'int8',
  'double precision': 'float8',
};

export function columnOf(type: string, sql: string): Value {
  const [, precision, scale] = /^numeric\((\d+),(\d+)\)$/.exec(type) ?? [];
  if (precision) return { type: 'numeric', sql, digits: { precision: Number(precision), scale: Number(scale) } };
  return { type: columnTypes[type] ?? type, sql };
}

function fromItem(scope: Scope, node: Node): string {
  if (node.kind === 'RANGETBLREF') {
    const source = entrySource(scope, scope.query.list('rtable')[node.number('rtindex') - 1]!);
    scope.sources.set(node.number('rtindex'), source);
    scope.order = [...scope.order, ...source.order];
    return source.sql;
  }
  const left = fromItem(scope, node.child('larg'));
  const right = fromItem(scope, node.child('rarg'));
  const on = node.has('quals') ? filterSql(scope, node.child('quals')) : 'true';
  return `(${left} ${joinKinds[node.number('jointype')]} join ${right} on ${on})`;
}

/** Translates the query's WITH clause. */
function commonTables(scope: Scope): string {
  const { translation, query } = scope;
  const items = query.list('cteList').map((table) => {
    const name = freshName('w');
    const register = (result: Relation) =>
      scope.commonTables.set(table.name('ctename'), () => aliased({ ...result, sql: name }));
    const body = check(table).child('ctequery');
    if (!table.has('cterecursive')) {
      const result = relation(translation, body, scope);
      register(result);
      return `${name} as ${table.number('ctematerialized') === 1 ? 'materialized ' : ''}${result.sql}`;
    }
    const types = table.numbers('ctecoltypes').map((oid) => translation.definitions.type(oid));
    if (body.has('cteList') || types.some((type) => type.endsWith('record'))) {
      throw unsupported(
        'A recursive query with its own WITH, or with rows as values,',
        'Move the WITH outside, and use plain columns.',
      );
    }
    register({ sql: name, columns: numbered(types.map((type) => ({ type, sql: '' }))), order: [] });
    return `${name} as ${setOperation(scopeOf(translation, body, scope), body.child('setOperations'), true).sql}`;
  });
  return items.length === 0 ? '' : `with ${query.has('hasRecursive') ? 'recursive ' : ''}${items.join(', ')} `;
}

function scopeOf(translation: Translation, query: Node, parent: Scope | undefined): Scope {
  const subquery = (node: Node, isExists?: boolean) => aliased(relation(translation, node, scope, isExists));
  const scope: Scope = {
    translation,
    query: check(query),
    parent,
    sources: new Map(),
    commonTables: new Map(),
    subquery,
    layers: [],
    order: [],
  };
  return scope;
}

function countOf(scope: Scope, field: string, word: string, state: string): string | undefined {
  const value = scope.query.has(field) ? expression(scope, scope.query.child(field)) : undefined;
  if (value?.constant?.startsWith('-')) throw new SqlError({ state, message: `${word} must not be negative` });
  return value?.constant === null ? undefined : (value?.constant ?? value?.sql);
}

/**
 * Applies DISTINCT, ORDER BY, LIMIT and OFFSET. `rows` must have a column for each entry of the query's target list,
 * including the hidden ones.
 */
function arranged(scope: Scope, rows: Relation): Relation {
  const { query } = scope;
  const targets = query.list('targetList');
  const { sql: from, columns, order: inputOrder } = aliased(rows);
  const targetOf = (clause: Node) => columns[targetIndex(targets, clause)]!;
  const order = query.list('sortClause').map((clause) => sortOf(scope, clause, targetOf(clause)));
  const keys = query.list('distinctClause').map((clause) => requiredKey(targetOf(clause), equalityKey));
  const shown = columns.filter((_, index) => !targets[index]!.has('resjunk'));
  const isWhole = shown.length === keys.length && shown.every((value) => keys.includes(value.sql) && !value.spelling);
  const distinct =
    keys.length === 0 ? '' : isWhole && !query.has('hasDistinctOn') ? 'distinct ' : `distinct on (${keys.join(', ')}) `;
  const limit = countOf(scope, 'limitCount', 'LIMIT', '2201W');
  const offset = countOf(scope, 'limitOffset', 'OFFSET', '2201X');
  const hasTies = query.number('limitOption') === 1 && limit !== undefined;
  if (hasTies && distinct) throw unsupported('WITH TIES together with DISTINCT', 'Put the DISTINCT into a subquery.');
  const ties = hasTies ? ` qualify ${limit} > 0 and rank() over (${orderBy(order)}) <= ${limit} + ${offset ?? 0}` : '';
  // Also sort by the order in which the rows arrive (`inputOrder`) in two cases:
  // - ORDER BY with a set-returning function. PostgreSQL sorts before it calls the function, so one call's rows stay in
  //   order. DuckDB sorts afterwards.
  // - A correlated subquery without ORDER BY. DuckDB runs it as a join, which loses the order of its rows.
  const keepsInputOrder = order.length > 0 ? query.has('hasTargetSRFs') : isCorrelated(query);
  const sorts = keepsInputOrder && !distinct ? [...order, ...inputOrder] : order;
  const rest = `${ties}${orderBy(sorts)}${limit && !hasTies ? ` limit ${limit}` : ''}${offset ? ` offset ${offset}` : ''}`;
  return select(
    scope,
    shown,
    order.length > 0 || distinct ? sorts : inputOrder,
    (list) => `select ${distinct}${list} from ${from}${rest}`,
  );
}

/**
 * Translates the target list. The returned `order` has extra sort keys that keep the output of set-returning functions
 * in order when the rows are sorted.
 */
function targetValues(scope: Scope, targets: readonly Node[]): { values: Value[]; order: Sort[] } {
  const { query } = scope;
  const keyTargets = query.list('distinctClause').map((clause) => targets[targetIndex(targets, clause)]);
  const lengths: string[] = [];
  const values = targets.map((target) => {
    const unnest = (list: string) => {
      if (query.has('hasDistinctOn') && !keyTargets.includes(target)) {
        throw unsupported('DISTINCT ON beside a function that returns a set', 'Call the function in FROM.');
      }
      lengths.push(`len(${list})`);
      return `unnest(${list})`;
    };
    return within(scope, { unnest }, () => expression(scope, target.child('expr')));
  });
  const numbers = ['row_number() over ()', `unnest(generate_series(1, greatest(${lengths.join(', ')})))`];
  const order = numbers.map((sql) => ({ value: { type: 'int8', sql }, direction: 'asc' }));
  const isSorted = query.has('sortClause') || scope.order.length > 0 || isCorrelated(query);
  return {
    values,
    order: isSorted && lengths.length > 0 && !order.some(({ value }) => hasVolatile(value)) ? order : [],
  };
}

function relation(translation: Translation, query: Node, parent?: Scope, isExists = false): Relation {
  const scope = scopeOf(translation, query, parent);
  const prefix = commonTables(scope);
  const targets = query.list('targetList');
  const joins = query.child('jointree');
  const items = joins.list('fromlist').map((node) => fromItem(scope, node));
  if (query.has('setOperations')) {
    const source = aliased(setOperation(scope, query.child('setOperations')));
    // In PostgreSQL's tree, the output columns of a UNION, INTERSECT or EXCEPT refer to its first query. Make them
    // refer to the combined result instead.
    scope.sources.set(targets[0]?.child('expr').number('varno') ?? 0, source);
    scope.order = source.order;
    items.push(source.sql);
  }
  const from = items.join(', ') || '(select 1)';
  const whereOf = (node: Node, field: string) =>
    node.has(field) ? ` where ${filterSql(scope, node.child(field))}` : '';
  const where = whereOf(joins, 'quals');
  const grouped =
    ['hasAggs', 'groupClause', 'groupingSets', 'havingQual'].some((field) => query.has(field)) &&
    group(scope, () => isCorrelated(query));
  const isArranged = ['sortClause', 'distinctClause', 'limitCount', 'limitOffset'].some((field) => query.has(field));
  const needsValues = !isExists || isArranged || query.has('hasTargetSRFs');
  const { values, order } = targetValues(scope, needsValues ? targets : []);
  const having = whereOf(query, 'havingQual');
  const rows = select(scope, values, [...(grouped ? [] : scope.order), ...order], (list) =>
    selectThroughLayers(scope, list, grouped ? grouped(from, where) + having : from + where),
  );
  const result = isArranged
    ? arranged(scope, rows)
    : { ...rows, columns: rows.columns.filter((_, index) => !targets[index]!.has('resjunk')) };
  return { ...result, sql: `(${prefix}${result.sql.slice(1)}` };
}

/** Translates a statement into an item of FROM. */
export function translate(translation: Translation, query: Node): Source {
  return aliased(relation(translation, query));
}
