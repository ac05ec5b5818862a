// Finds what a statement does with the columns of its tables, in PostgreSQL's analysed tree.

import type { Definitions } from '../dialect/definitions.ts';
import { targetIndex } from '../dialect/scope.ts';
import { elementTexts } from '../dialect/texts.ts';
import type { Remembered } from '../dialect/translation.ts';
import type { Node } from '../dialect/tree.ts';
import { integerTypes } from '../dialect/value.ts';
import { entryKinds } from '../needs/needs.ts';

/** The column that an expression stands for, or the member of a JSON column. */
export interface Origin {
  readonly tableOid: number;
  /** The column's place in its table, counted from 0. */
  readonly column: number;
  /** The names that lead to the member. They are undefined for the column itself. */
  readonly steps?: readonly string[] | undefined;
  /** Whether the member is read as text, as with `->>`. */
  readonly isMemberText?: boolean;
}

export interface Use extends Origin {
  readonly kind:
    | 'read'
    | 'member'
    | 'sorted'
    | 'sortedNullsFirst'
    | 'compared'
    | 'equated'
    | 'divided'
    | 'computed'
    | 'testedForNull';
  /** The other side of a comparison: a column, the text of a constant, or the number of a parameter. */
  readonly other?: Origin | string | number | undefined;
}

export interface Uses {
  readonly ofColumns: readonly Use[];
  /** The words of the statement that are functions although they have no parentheses, such as `user`. */
  readonly keywords: ReadonlySet<string>;
}

/** The words for the values of `SQLValueFunctionOp` in primnodes.h. Those with a precision have parentheses. */
const keywords = `current_date current_time - current_timestamp - localtime - localtimestamp - current_role current_user
  user session_user current_catalog current_schema`.split(/\s+/);
/** The value of `funcformat` for a cast that the statement has written. */
const explicitCast = 1;
/** The value of `funcformat` for a call of a function by its name. */
const plainCall = 0;
const computingAggregates = /^(sum|avg|stddev|var|covar|corr|regr|percentile_cont)/;
const choosingAggregates = /^(min|max|mode|percentile_disc|lag|lead|\w+_value)$/;

/** Call this after the tree has been translated, which evaluates its constants. */
export function usesIn(tree: Node, definitions: Definitions, { constants }: Remembered): Uses {
  const finder = new UseFinder(definitions, constants);
  finder.visit(tree, []);
  return finder;
}

/** In the methods, `queries` lists the queries around the node, the outermost first. */
class UseFinder implements Uses {
  readonly ofColumns: Use[] = [];
  readonly keywords = new Set<string>();
  readonly #definitions: Definitions;
  readonly #constants: Remembered['constants'];
  /** Caches the results of `#dividedIn`, because subqueries may refer to one expression many times. */
  readonly #divided = new Map<Node, readonly Origin[]>();
  readonly #operands = new Set<Node>();

  constructor(definitions: Definitions, constants: Remembered['constants']) {
    this.#definitions = definitions;
    this.#constants = constants;
  }

  visit(node: Node, outer: readonly Node[]): void {
    const queries = node.kind === 'QUERY' ? [...outer, node] : outer;
    const add = (kind: Use['kind'], used: Node, other?: Use['other']): void => {
      const origin = this.#originOf(used, queries);
      // A statement that calls NULLIF or COALESCE has dealt with missing values.
      if (/Null/.test(kind) && /^(NULLIF|COALESCE)EXPR$/.test(used.kind)) return;
      if (origin !== undefined) this.ofColumns.push({ ...origin, kind, other });
    };
    for (const sorted of sortedBy(node, this.#definitions)) add('sorted', sorted);
    const targets = node.list('targetList');
    for (const clause of node.list('sortClause').filter((each) => each.has('nulls_first'))) {
      add('sortedNullsFirst', targets[targetIndex(targets, clause)]!.child('expr'));
    }
    if (node.kind === 'VAR') add('read', node);
    if (node.kind === 'NULLTEST') add('testedForNull', node.child('arg'));
    if (node.kind === 'AGGREF' && aggregateOf(node, this.#definitions) === 'count') {
      for (const counted of argumentsOf(node)) add('testedForNull', counted);
    }
    if (node.kind === 'SQLVALUEFUNCTION') this.keywords.add(keywords[node.number('op')]!);
    const operator = this.#operatorOf(node);
    if (operator === '->' || operator === '->>') add('member', node);
    if (this.#computes(node)) {
      for (const operand of argumentsOf(node)) this.#addOperand(operand, queries);
    }
    const [left, right] = operator === undefined ? [] : node.list('args');
    if (right !== undefined && /^([<>]=?|=)$/.test(operator!)) {
      add(operator === '=' ? 'equated' : 'compared', left!, this.#sideOf(right, queries));
      add(operator === '=' ? 'equated' : 'compared', right, this.#sideOf(left!, queries));
    }
    for (const origin of operator === '/' ? this.#dividedIn(node, queries) : []) {
      this.ofColumns.push({ ...origin, kind: 'divided' });
    }
    // A join's entry lists all columns of both tables, whether the statement reads them or not.
    if (node.has('joinaliasvars')) return;
    for (const child of node.children()) this.visit(child, queries);
  }

  /** Whether the node calculates a number from its arguments. A cast does not. */
  #computes(node: Node): boolean {
    if (/^(AGGREF|WINDOWFUNC)$/.test(node.kind)) return computingAggregates.test(aggregateOf(node, this.#definitions));
    if (node.kind !== 'FUNCEXPR') return /^([-+*%^@]|\|*\/)$/.test(this.#operatorOf(node) ?? '');
    const type = this.#definitions.type(node.number('funcresulttype'));
    return node.number('funcformat') === plainCall && (type === 'float8' || type === 'numeric');
  }

  /** Notes the columns whose values the operand of a calculation can have. */
  #addOperand(node: Node, queries: readonly Node[]): void {
    if (this.#operands.has(node)) return;
    this.#operands.add(node);
    const found = node.kind === 'VAR' ? sourceOf(node, queries) : undefined;
    if (Array.isArray(found)) this.#addOperand(...found);
    else if (found !== undefined) this.ofColumns.push({ ...found, kind: 'computed' });
    for (const outcome of outcomesOf(node, this.#definitions)) this.#addOperand(outcome, queries);
  }

  #operatorOf(node: Node): string | undefined {
    return /^(SCALARARRAY)?OPEXPR$/.test(node.kind) ? this.#definitions.operator(node.number('opno')).name : undefined;
  }

  #sideOf(node: Node, queries: readonly Node[]): Use['other'] {
    if (node.kind === 'PARAM') return node.has('paramkind') ? undefined : node.number('paramid');
    if (/^(COERCEVIAIO|RELABELTYPE)$/.test(node.kind)) return this.#sideOf(node.child('arg'), queries);
    const text = this.#constants.get(node)?.constant ?? undefined;
    if (node.kind === 'ARRAYEXPR' && text !== undefined) return elementTexts(text)[0] ?? undefined;
    return text ?? this.#originOf(node, queries);
  }

  #originOf(node: Node, queries: readonly Node[]): Origin | undefined {
    if (node.kind === 'VAR') {
      const found = sourceOf(node, queries);
      return Array.isArray(found) ? this.#originOf(...found) : found;
    }
    const isJsonCast =
      node.kind === 'COERCEVIAIO' && /^jsonb?$/.test(this.#definitions.type(node.number('resulttype')));
    if (isJsonCast || node.kind === 'RELABELTYPE') return this.#originOf(node.child('arg'), queries);
    // The items of an array have the path of the array.
    const items = node.has('funcretset') ? this.#definitions.function(node.number('funcid')).name : '';
    if (/^(NULLIF|COALESCE)EXPR$/.test(node.kind) || /^jsonb?_array_elements$/.test(items)) {
      return this.#originOf(node.list('args')[0]!, queries);
    }
    const operator = this.#operatorOf(node) ?? '';
    if (!/^[-#]>>?$/.test(operator)) return undefined;
    const [json, name] = node.list('args') as [Node, Node];
    const outer = this.#originOf(json, queries);
    const { constant, type } = this.#constants.get(name) ?? {};
    if (outer === undefined || !constant) return undefined;
    // An index of an array is no part of a field's path.
    const steps = type === 'int4' ? [] : operator[0] === '#' ? elementTexts(constant).map(String) : [constant];
    return { ...outer, steps: [...(outer.steps ?? []), ...steps], isMemberText: operator.endsWith('>>') };
  }

  /** Returns the columns that make the expression an integer. If one of them had a fraction, it would be none. */
  #dividedIn(node: Node, queries: readonly Node[]): readonly Origin[] {
    const known = this.#divided.get(node);
    if (known !== undefined) return known;
    const origins = this.#integerParts(node, queries).map(
      (origin) => [`${origin.tableOid} ${origin.column}`, origin] as const,
    );
    const distinct = [...new Map(origins).values()];
    this.#divided.set(node, distinct);
    return distinct;
  }

  #integerParts(node: Node, queries: readonly Node[]): readonly Origin[] {
    const field = ['vartype', 'opresulttype', 'aggtype', 'wintype', 'coalescetype', 'funcresulttype'].find((each) =>
      node.has(each),
    );
    if (field === undefined || !integerTypes.includes(this.#definitions.type(node.number(field)))) return [];
    if (node.kind === 'VAR') {
      const found = sourceOf(node, queries);
      return Array.isArray(found) ? this.#dividedIn(...found) : found === undefined ? [] : [found];
    }
    const isAggregate = field === 'aggtype' || field === 'wintype';
    const isCount = isAggregate && aggregateOf(node, this.#definitions) === 'count';
    if (node.number('funcformat') === explicitCast || isCount) return [];
    return argumentsOf(node).flatMap((each) => this.#dividedIn(each, queries));
  }
}

/** Returns the expressions by which the node sorts, or of which it takes the lowest or highest. */
function sortedBy(node: Node, definitions: Definitions): Node[] {
  const listed = (clauses: readonly Node[], targets: readonly Node[]): Node[] =>
    clauses.map((clause) => targets[targetIndex(targets, clause)]!.child('expr'));
  if (node.kind === 'QUERY') {
    const ofWindows = node.list('windowClause').flatMap((window) => window.list('orderClause'));
    return listed([...node.list('sortClause'), ...ofWindows], node.list('targetList'));
  }
  if (node.kind === 'MINMAXEXPR') return node.list('args');
  if (node.kind !== 'AGGREF' && node.kind !== 'WINDOWFUNC') return [];
  if (/^(min|max)$/.test(aggregateOf(node, definitions))) return argumentsOf(node);
  return listed(node.list('aggorder'), node.list('args'));
}

function aggregateOf(node: Node, definitions: Definitions): string {
  return definitions.function(node.number(node.kind === 'AGGREF' ? 'aggfnoid' : 'winfnoid')).name;
}

/** Returns the expressions among whose values the node chooses, such as the branches of a CASE. */
function outcomesOf(node: Node, definitions: Definitions): Node[] {
  if (node.kind === 'CASEEXPR') {
    return [...node.list('args').map((when) => when.child('result')), node.child('defresult')];
  }
  const chooses = /^(AGGREF|WINDOWFUNC)$/.test(node.kind)
    ? choosingAggregates.test(aggregateOf(node, definitions))
    : /^(NULLIF|COALESCE|MINMAX)EXPR$/.test(node.kind);
  return chooses ? argumentsOf(node) : [];
}

function argumentsOf(node: Node): Node[] {
  return node.list('args').map((each) => (each.kind === 'TARGETENTRY' ? each.child('expr') : each));
}

/** Returns the table's column that a variable names, or else the expression that it stands for, with its queries. */
function sourceOf(variable: Node, around: readonly Node[]): Origin | [Node, readonly Node[]] | undefined {
  const queries = around.slice(0, around.length - variable.number('varlevelsup'));
  const entry = queries.at(-1)!.list('rtable')[variable.number('varno') - 1];
  const column = variable.number('varattno') - 1;
  if (entry === undefined || column < 0) return undefined;
  const inQuery = (query: Node, outer: readonly Node[]): [Node, Node[]] | undefined => {
    const target = query.list('targetList')[column];
    return target && [target.child('expr'), [...outer, query]];
  };
  switch (entry.number('rtekind')) {
    case entryKinds.table:
      return { tableOid: entry.number('relid'), column };
    case entryKinds.subquery:
      return inQuery(entry.child('subquery'), queries);
    case entryKinds.join:
      return [entry.list('joinaliasvars')[column]!, queries];
    case entryKinds.function:
      return column === 0 ? [entry.list('functions')[0]!.child('funcexpr'), queries] : undefined;
    case entryKinds.group:
      return [entry.list('groupexprs')[column]!, queries];
    case entryKinds.commonTable: {
      if (entry.has('self_reference')) return undefined;
      const outer = queries.slice(0, queries.length - entry.number('ctelevelsup'));
      const common = outer.at(-1)!.list('cteList');
      return inQuery(common.find((each) => each.name('ctename') === entry.name('ctename'))!.child('ctequery'), outer);
    }
    default:
      return undefined;
  }
}
