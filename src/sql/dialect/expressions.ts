import { throwIfCanceled } from '../cancellation.ts';
import { SqlError, unsupported } from '../sql-error.ts';
import { aggregate } from './aggregates.ts';
import { asciiCollations, callFunction, cast, comparisonKeys, operate, relabelled } from './calls.ts';
import { remote } from './fallback.ts';
import { overFrames } from './frames.ts';
import { conditionSql } from './junctions.ts';
import { oneOf, sortKey } from './keys.ts';
import { levelsUp, orderBy, type Scope, sortOf, targetIndex } from './scope.ts';
import { constant, elementTexts, spelled } from './texts.ts';
import type { Node } from './tree.ts';
import {
  at,
  bind,
  elementAt,
  elementType,
  type Field,
  freshName,
  hasVolatile,
  isSimple,
  mapList,
  quantified,
  struct,
  textTypes,
  typeName,
  type Value,
} from './value.ts';
import { windowFunction, windowOf } from './windows.ts';

type Translator = (scope: Scope, node: Node, type: string) => Value;

const defaultCollation = 100;
/**
 * The longest list of ANY or ALL that is expanded into a chain of OR or AND. A longer chain would nest too deeply for
 * DuckDB.
 */
const alternativesMax = 100;

const condition = (sql: string): Value => ({ type: 'bool', sql: `(${sql})` });

/** Translates an expression. The `position` of an error that it throws counts bytes, not code points. */
export function expression(scope: Scope, node: Node): Value {
  throwIfCanceled();
  try {
    const value = scope.translation.fold(node);
    if (value) return value;
    const translator = translators[node.kind];
    if (!translator) {
      throw unsupported(`An expression of the kind ${node.kind}`, 'Write it with functions and operators.');
    }
    const result = translator(scope, node, scope.translation.typeOf(node));
    // A numeric may be translated to two SQL expressions: a DECIMAL for computing, and a text for printing
    // (`spelling`). DuckDB evaluates them separately, so they would disagree if they call a volatile function such as
    // `random()`. In that case, keep only the text.
    return result.spelling && hasVolatile(result) ? spelled(result) : result;
  } catch (error) {
    if (!(error instanceof SqlError) || error.fault.position || !(node.number('location') >= 0)) throw error;
    throw new SqlError({ ...error.fault, position: node.number('location') + 1 });
  }
}

/** Translates a condition that chooses rows or a branch. The SQL may give false where the condition is NULL. */
export function filterSql(scope: Scope, node: Node): string {
  return junction(scope, node, true);
}

function junction(scope: Scope, node: Node, isFilter: boolean): string {
  return conditionSql(node, { translation: scope.translation, isFilter, translate: (part) => expression(scope, part) });
}

function expressions(scope: Scope, node: Node, field = 'args'): Value[] {
  return node.list(field).map((arg) => expression(scope, arg.kind === 'NAMEDARGEXPR' ? arg.child('arg') : arg));
}

/** Applies `changes` to the scope, runs `work`, and then restores the old values. */
export function within<T>(scope: Scope, changes: Partial<Scope>, work: () => T): T {
  const before = Object.fromEntries(Object.keys(changes).map((key) => [key, scope[key as keyof Scope]]));
  Object.assign(scope, changes);
  const result = work();
  Object.assign(scope, before);
  return result;
}

function row(values: readonly Value[], names: readonly string[]): Value {
  const fields = values.map((value, index): Field => ({ ...spelled(value), name: names[index]! }));
  return { type: 'record', sql: struct(fields.map((field) => field.sql)), fields };
}

const variable: Translator = (scope, node) => {
  const level = levelsUp(scope, node.number('varlevelsup'));
  const entry = level.query.list('rtable')[node.number('varno') - 1]!;
  const source = level.sources.get(node.number('varno'));
  const number = node.number('varattno');
  if (number < 0) throw unsupported('A system column of PostgreSQL', 'Use _key or _version.');
  const column = (index: number) => source?.columns[index] ?? expression(level, entry.list('joinaliasvars')[index]!);
  const value = within(level, { groups: undefined }, () => {
    if (number > 0) return column(number - 1);
    const names = entry.child('eref').names('colnames');
    const whole = row(
      names.map((_, index) => column(index)),
      names,
    );
    if (node.numbers('varnullingrels').length === 0) return whole;
    if (!source?.presence) throw unsupported('This whole row in an outer join', 'Name its columns.');
    return { ...whole, sql: `(case when ${source.presence} is not null then ${whole.sql} end)` };
  });
  // If the query has GROUP BY but does not group by this column, add the column to GROUP BY. PostgreSQL allows such a
  // column after GROUP BY `_key`, because it takes `_key` for a unique primary key. But two different Kafka keys can
  // have the same text in `_key`, so the column may differ within a group.
  return level.groups && !entry.has('groupexprs') ? at(value, level.groups.addKey(value.sql)) : value;
};

/**
 * Translates a function call to an array of all the rows that it returns. `declared` lists the columns that the
 * statement declares for those rows.
 */
export function functionRows(scope: Scope, node: Node, declared: readonly Field[] = []): Value {
  const type = scope.translation.typeOf(node);
  if (node.has('funcretset') || (node.kind === 'FUNCEXPR' && type === 'record')) {
    return callFunction(scope.translation, node.number('funcid'), {
      type,
      args: expressions(scope, node),
      node,
      set: { declared },
    });
  }
  const value = spelled(expression(scope, node));
  return { type: `_${type}`, sql: `[${value.sql}]`, fields: value.fields };
}

const functionCall: Translator = (scope, node, type) => {
  if (!node.has('funcretset')) {
    return callFunction(scope.translation, node.number('funcid'), { type, args: expressions(scope, node), node });
  }
  const list = functionRows(scope, node);
  return elementAt(list, scope.unnest?.(list.sql) ?? `unnest(${list.sql})`);
};

/**
 * Returns a translator that lets PostgreSQL compute a node. `fields` names the node's fields that hold its operands.
 */
function remoteNode(...fields: string[]): Translator {
  return (scope, node, type) => {
    const operands = new Set(fields.flatMap((field) => (node.has(field) ? node.list(field) : [])));
    const replace = (child: Node) =>
      operands.has(child) && child.kind !== 'CONST' ? expression(scope, child) : undefined;
    return remote(scope.translation.session, type, scope.translation.deparse(node, replace));
  };
}

/** Translates the constructors and query functions of SQL/JSON. */
const sqlJson: Translator = (scope, node, type) => {
  if (node.has('func')) throw unsupported('This aggregate of SQL/JSON', 'Use json_agg or json_object_agg.');
  const operands = ['args', 'formatted_expr', 'path_spec', 'passing_values', 'expr'].filter((field) => node.has(field));
  const roots = operands.flatMap((field) => node.list(field));
  const inner = (child: Node): Node[] => (child.kind === 'JSONVALUEEXPR' ? [child.child('raw_expr')] : [child]);
  const values = new Set(roots.flatMap(inner));
  const copies = new Set(
    roots.flatMap((root) => (root.kind === 'JSONVALUEEXPR' ? [root.child('formatted_expr')] : [])),
  );
  const parts = scope.translation.deparse(node, (child) => {
    if (values.has(child) && child.kind !== 'CONST') return expression(scope, child);
    if (child.kind === 'VAR' || child.kind === 'PARAM') return expression(scope, child);
    return copies.has(child) ? 'null' : undefined;
  });
  return remote(scope.translation.session, type, parts);
};

const arrayComparison: Translator = (scope, node) => {
  const { translation } = scope;
  const [left, right] = node.list('args') as [Node, Node];
  const operator = node.number('opno');
  const isAny = node.has('useOr');
  const value = expression(scope, left);
  const array = expression(scope, right);
  const test = (a: Value, b: Value) => operate(translation, operator, [a, b], node).sql;
  const items = array.constant
    ? elementTexts(array.constant).map((text) => constant(elementType(array.type)!, text))
    : [];
  const { name } = translation.definitions.operator(operator);
  const keys =
    items.length > 0 && name === (isAny ? '=' : '<>') && comparisonKeys(translation, operator, [value, ...items]);
  if (keys) return condition(`${keys[0]} ${isAny ? 'in' : 'not in'} (${keys.slice(1).join(', ')})`);
  if (items.length > 0 && items.length <= alternativesMax) {
    return condition(bind([value], (a) => items.map((item) => test(a, item)).join(isAny ? ' or ' : ' and ')));
  }
  return condition(
    bind([value, array], (a, list) =>
      quantified(
        mapList(list.sql, (item) => test(a, elementAt(list, item))),
        isAny,
      ),
    ),
  );
};

const rowComparison: Translator = (scope, node) => {
  const left = expressions(scope, node, 'largs');
  const right = expressions(scope, node, 'rargs');
  const tests = node.numbers('opnos').map((operator, index) => {
    const pair = [left[index]!, right[index]!];
    const keys = comparisonKeys(scope.translation, operator, pair);
    if (!keys) throw unsupported(`Comparing rows with the type ${pair[0]!.type}`, 'Compare their fields one by one.');
    return { differs: `(${keys.join(' = ')}) is not true`, result: operate(scope.translation, operator, pair).sql };
  });
  return condition(
    `case ${tests.map(({ differs, result }) => `when ${differs} then ${result}`).join(' ')} else ${tests.at(-1)!.result} end`,
  );
};

const coalesce: Translator = (scope, node) => {
  const args = expressions(scope, node);
  // Wrap the later arguments of COALESCE in a CASE, unless they are only columns or constants. If a subexpression
  // occurs twice in a query, DuckDB computes it in advance for all rows, and may fail on a row that does not need it.
  // DuckDB does not do that inside a CASE. The CASE repeats the first argument, so it cannot be used if that argument
  // is volatile.
  const needsCase = !args.slice(1).every(isSimple) && !hasVolatile(args[0]!);
  return oneOf(args, ([first, ...rest]) =>
    needsCase
      ? `(case when ${first} is null then coalesce(${rest.join(', ')}) else ${first} end)`
      : `coalesce(${[first, ...rest].join(', ')})`,
  );
};

const caseExpression: Translator = (scope, node) => {
  const subject = node.has('arg') ? expression(scope, node.child('arg')) : undefined;
  const isVolatile = subject && hasVolatile(subject);
  const testValue = isVolatile ? at(subject, freshName('v')) : subject;
  const branches = node.list('args');
  const tests = within(scope, { testValue }, () => branches.map((branch) => filterSql(scope, branch.child('expr'))));
  const results = [...branches.map((branch) => branch.child('result')), node.child('defresult')];
  return oneOf(
    results.map((result) => expression(scope, result)),
    (sqls) => {
      const sql = `(case ${tests.map((test, index) => `when ${test} then ${sqls[index]}`).join(' ')} else ${sqls.at(-1)} end)`;
      return isVolatile ? `invoke(lambda ${testValue!.sql}: ${sql}, ${subject.sql})` : sql;
    },
  );
};

const extreme: Translator = (scope, node, type) => {
  const args = expressions(scope, node);
  const slow = () => remoteNode('args')(scope, node, type);
  if (args.some((arg) => sortKey(arg) !== arg.sql)) return slow();
  const result = oneOf(args, (sqls) => `${node.has('op') ? 'least' : 'greatest'}(${sqls.join(', ')})`);
  return result.spelling ? { ...result, spelling: slow().sql } : result;
};

const nullTest: Translator = (scope, node) => {
  const value = expression(scope, node.child('arg'));
  const test = node.has('nulltesttype') ? 'is not null' : 'is null';
  if (!node.has('argisrow')) return condition(`${value.sql} ${test}`);
  if (!value.fields) return remoteNode('arg')(scope, node, 'bool');
  return condition(
    bind([at(value, value.sql)], ({ fields }) => fields!.map((field) => `${field.sql} ${test}`).join(' and ')),
  );
};

const subscript: Translator = (scope, node, type) => {
  const array = expression(scope, node.child('refexpr'));
  const isSingleIndex =
    elementType(array.type) && !node.has('reflowerindexpr') && node.list('refupperindexpr').length === 1;
  if (!isSingleIndex || array.remote || array.constant) {
    return remoteNode('refexpr', 'refupperindexpr', 'reflowerindexpr')(scope, node, type);
  }
  return elementAt(
    array,
    `list_extract(${array.sql}, greatest(${expressions(scope, node, 'refupperindexpr')[0]!.sql}, 0))`,
  );
};

/** The values of `subLinkType`, from primnodes.h. */
const subLinkKinds = ['exists', 'all', 'any', 'row', 'scalar', 'several', 'array'] as const;

const subLink: Translator = (scope, node) => {
  const { translation } = scope;
  const kind = subLinkKinds[node.number('subLinkType')];
  const { sql: from, columns, order, bare } = scope.subquery(node.child('subselect'), kind === 'exists');
  const select = (sql: string) => (sql === columns[0]?.sql && bare) || `(select ${sql} from ${from})`;
  if (kind === 'exists') return condition(`exists ${bare ?? select('1')}`);
  const first = columns[0]!;
  if (kind === 'scalar') return oneOf([first], ([sql]) => select(sql!));
  if (kind === 'array') {
    if (elementType(first.type)) throw unsupported('An array of arrays', 'Use json_agg instead.');
    const sql = `(select coalesce(list(${spelled(first).sql}${orderBy(order)}), []) from ${from})`;
    return { type: `_${first.type}`, sql, fields: first.fields };
  }
  return within(scope, { testColumns: columns }, () => {
    const test = node.child('testexpr');
    const keys =
      kind !== 'row' &&
      test.kind === 'OPEXPR' &&
      comparisonKeys(translation, test.number('opno'), expressions(scope, test));
    if (keys) {
      return condition(
        `${keys[0]} ${translation.definitions.operator(test.number('opno')).name} ${kind} ${select(keys[1]!)}`,
      );
    }
    const { sql } = expression(scope, test);
    if (kind === 'row') return condition(`select ${sql} from ${from}`);
    const exists = (outcome: string) => `exists (select 1 from ${from} where ${outcome})`;
    const isAny = kind === 'any';
    return condition(
      `case when ${exists(isAny ? sql : `not ${sql}`)} then ${isAny} when not ${exists(`${sql} is null`)} then ${!isAny} end`,
    );
  });
};

/**
 * Translates the arguments and the FILTER of an aggregate. The arguments are wrapped in a CASE on the filter. Otherwise
 * DuckDB would also evaluate them for rows that FILTER excludes, and might fail on those rows.
 */
function filtered(
  scope: Scope,
  node: Node,
  args: readonly Node[],
): { values: Value[]; suffix(extra?: string): string } {
  // The filter is wrapped in a CASE, because DuckDB short-circuits AND and OR only inside a CASE.
  const filter = node.has('aggfilter')
    ? `(case when ${filterSql(scope, node.child('aggfilter'))} then true end)`
    : undefined;
  const values = args.map((arg) => {
    const value = expression(scope, arg);
    return filter && !isSimple(value) ? oneOf([value], ([sql]) => `(case when ${filter} then ${sql} end)`) : value;
  });
  const suffix = (extra?: string) =>
    filter || extra ? ` filter (where ${[filter, extra].filter(Boolean).join(' and ')})` : '';
  return { values, suffix };
}

const groupAggregate: Translator = (scope, node, type) => {
  const level = levelsUp(scope, node.number('agglevelsup'));
  const targets = node.list('args');
  const { values, suffix } = within(level, { groups: undefined }, () =>
    filtered(
      scope,
      node,
      targets.map((target) => target.child('expr')),
    ),
  );
  const apply = (sql: string, filter?: string) => level.groups!.aggregate(sql + suffix(filter));
  return aggregate({
    session: scope.translation.session,
    name: scope.translation.definitions.function(node.number('aggfnoid')).name,
    type,
    args: values.filter((_, index) => !targets[index]!.has('resjunk')),
    direct: node.name('aggkind') === 'n' ? undefined : expressions(scope, node, 'aggdirectargs'),
    isDistinct: node.has('aggdistinct'),
    order: node.list('aggorder').map((clause) => sortOf(scope, clause, values[targetIndex(targets, clause)]!)),
    inputOrder: level.order,
    apply,
    delegate: ({ collection, compute }) => compute(apply(collection)),
  });
};

const windowCall: Translator = (scope, node, type) => {
  if (node.number('ignore_nulls') === 1) throw unsupported('IGNORE NULLS', 'Leave the nulls out in a subquery.');
  const { session, definitions } = scope.translation;
  const { name } = definitions.function(node.number('winfnoid'));
  const window = windowOf(scope, node.number('winref'), (child) => expression(scope, child));
  const { values: args, suffix } = filtered(scope, node, node.list('args'));
  if (!node.has('winagg')) return windowFunction(name, type, args, window);
  const apply = (sql: string, filter?: string) => `(${sql}${suffix(filter)} over (${window.rows} ${window.frame}))`;
  return aggregate({
    session,
    name,
    type,
    args,
    direct: undefined,
    isDistinct: false,
    order: [],
    inputOrder: [],
    apply,
    delegate: (delegation) => overFrames(scope, window, suffix, delegation),
  });
};

const booleanTests = ['true', 'not true', 'false', 'not false', 'null', 'not null'];

const translators: Readonly<Record<string, Translator>> = {
  VAR: variable,
  FUNCEXPR: functionCall,
  SCALARARRAYOPEXPR: arrayComparison,
  ROWCOMPAREEXPR: rowComparison,
  CASEEXPR: caseExpression,
  MINMAXEXPR: extreme,
  NULLTEST: nullTest,
  SUBSCRIPTINGREF: subscript,
  SUBLINK: subLink,
  AGGREF: groupAggregate,
  WINDOWFUNC: windowCall,
  JSONCONSTRUCTOREXPR: sqlJson,
  JSONEXPR: sqlJson,
  JSONISPREDICATE: sqlJson,
  ARRAYCOERCEEXPR: remoteNode('arg'),
  CASETESTEXPR: (scope) => scope.testValue!,
  PARAM: (scope, node) => scope.testColumns![node.number('paramid') - 1]!,
  OPEXPR: (scope, node) => operate(scope.translation, node.number('opno'), expressions(scope, node), node),
  COERCEVIAIO: (scope, node, type) => cast(scope.translation.session, expression(scope, node.child('arg')), type, true),
  COALESCEEXPR: coalesce,
  ROWEXPR: (scope, node) => row(expressions(scope, node), node.names('colnames')),
  BOOLEANTEST: (scope, node) =>
    condition(`${expression(scope, node.child('arg')).sql} is ${booleanTests[node.number('booltesttype')]}`),
  BOOLEXPR(scope, node) {
    if (node.name('boolop') === 'not') return condition(`not ${expressions(scope, node)[0]!.sql}`);
    return { type: 'bool', sql: junction(scope, node, false) };
  },
  RELABELTYPE(scope, node, type) {
    const value = expression(scope, node.child('arg'));
    const isAlike =
      value.type === type || [value.type, type].every((name) => name === 'bpchar' || textTypes.includes(name));
    return isAlike ? relabelled(value, type) : remote(scope.translation.session, type, [value, `::${typeName(type)}`]);
  },
  COLLATEEXPR(scope, node) {
    if ([defaultCollation, ...asciiCollations].includes(node.number('collOid'))) {
      return expression(scope, node.child('arg'));
    }
    throw unsupported('A collation other than "C"', 'Texts are sorted by their code points.');
  },
  DISTINCTEXPR(scope, node) {
    const args = expressions(scope, node);
    const keys = comparisonKeys(scope.translation, node.number('opno'), args);
    return keys ? condition(keys.join(' is distinct from ')) : remoteNode('args')(scope, node, 'bool');
  },
  NULLIFEXPR(scope, node) {
    const [value, other] = expressions(scope, node) as [Value, Value];
    const isEqual = (a: Value, b: Value) => operate(scope.translation, node.number('opno'), [a, b]).sql;
    const form = (first: Value) =>
      bind([first, other], (a, b) => `case when ${isEqual(a, b)} then null else ${a.sql} end`);
    return { ...at(value, form(value)), spelling: value.spelling && form(spelled(value)) };
  },
  ARRAYEXPR(scope, node, type) {
    if (node.has('multidims')) return remoteNode('elements')(scope, node, type);
    const list = oneOf(expressions(scope, node, 'elements').map(spelled), (sqls) => `[${sqls.join(', ')}]`);
    return { type, sql: list.sql, fields: list.fields };
  },
  FIELDSELECT(scope, node) {
    const arg = node.child('arg');
    const isCall = arg.kind === 'FUNCEXPR' && !arg.has('funcretset');
    const value = isCall ? functionRows(scope, arg) : expression(scope, arg);
    const field = (isCall ? elementAt(value, `${value.sql}[1]`) : at(value, value.sql)).fields?.[
      node.number('fieldnum') - 1
    ];
    if (!field) throw unsupported('Selecting a field of this value', 'Call the function in FROM.');
    return field;
  },
  GROUPINGFUNC(scope, node) {
    const { groups } = levelsUp(scope, node.number('agglevelsup'));
    return {
      type: 'int4',
      sql: groups!.aggregate(`grouping(${node.numbers('refs').map(groups!.keyName).join(', ')})::integer`),
    };
  },
};
