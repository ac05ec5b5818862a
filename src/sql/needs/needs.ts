// Derives from PostgreSQL's analysed tree what a statement needs of each table. See
// docs/adr/0055-what-a-statement-needs.md.

import { getOrAdd } from '../../runtime/maps.ts';
import type { Definitions } from '../dialect/definitions.ts';
import { targetIndex } from '../dialect/scope.ts';
import type { Node } from '../dialect/tree.ts';
import { integerTypes } from '../dialect/value.ts';
import { pathOperators } from '../paths/path.ts';

export type Sign = '=' | '<>' | '<' | '<=' | '>' | '>=';

/** Names the value that a condition tests: a column, or the part of its JSON to which the operators of `path` lead. */
export interface Subject {
  readonly column: number;
  readonly path: readonly { readonly operator: string; readonly operand: Node }[];
}

/**
 * A condition on the columns of one table, which it names by their places, with SQL's meaning: a comparison with NULL
 * holds for no row. An `operand` is an expression without columns, such as a constant, a parameter or
 * `now() - interval '1 day'`. Its type may differ from the column's. For `any`, it is an array, and the column must
 * equal one of its items. For `none`, the column must differ from all items.
 */
export type Condition =
  | { readonly kind: 'and' | 'or'; readonly parts: readonly Condition[] }
  | (Subject & { readonly kind: Sign | 'any' | 'none'; readonly operand: Node })
  | (Subject & { readonly kind: 'null' | 'notNull' | 'true' | 'false' });

export interface Ordering {
  readonly column: number;
  readonly isDescending: boolean;
  readonly hasNullsFirst: boolean;
}

/** Describes the columns and rows that a statement needs of a table. A table that is named twice has two needs. */
export interface Need {
  readonly tableOid: number;
  /** The places of the columns that the statement reads, counted from 0. */
  readonly columns: readonly number[];
  /** The statement has the same result without the rows for which this does not hold. */
  readonly condition: Condition;
  /** Whether the conditions of the table's own query are all understood, and no other query adds to them. */
  readonly isExact: boolean;
  /**
   * Set if the table's query has no other source, and does nothing but filter by exactly `condition`, sort by columns,
   * skip and limit. The first rows in `order` are then enough.
   */
  readonly page?: {
    readonly query: Node;
    readonly order: readonly Ordering[];
    readonly limit: Node | undefined;
    readonly offset: Node | undefined;
  };
}

/** A column of a table at one place in the statement. `mayBeAdded` says that an outer join may add NULLs to it. */
interface Place {
  readonly entry: Node;
  readonly column: number;
  readonly mayBeAdded: boolean;
}

/** The values of `rtekind` and `jointype`, from parsenodes.h and nodes.h. */
export const entryKinds = { table: 0, subquery: 1, join: 2, function: 3, commonTable: 6, group: 9 } as const;
const joinKinds = { inner: 0, left: 1, right: 3 } as const;
/** In a set of columns, PostgreSQL adds this to each column's number, to make room for its system columns. */
const columnShift = 7;
const defaultCollation = 100;
const mirrored: Readonly<Record<Sign, Sign>> = { '=': '=', '<>': '<>', '<': '>', '<=': '>=', '>': '<', '>=': '<=' };
const negated: Readonly<Record<Sign, Sign>> = { '=': '<>', '<>': '=', '<': '>=', '<=': '>', '>': '<=', '>=': '<' };
const integerOid = 23;
/** A query with any of these fields does not give one row for each row that passes its filter. */
const reshaping = `hasAggs hasWindowFuncs hasTargetSRFs groupClause groupingSets havingQual distinctClause
  setOperations`.split(/\s+/);

/** Returns one `Need` for each place at which the statement names a table. */
export function needsOf(tree: Node, definitions: Definitions): Need[] {
  const finder = new NeedFinder(definitions);
  finder.visit(tree, []);
  return finder.needs;
}

/** In the methods, `queries` lists the queries around a node, the outermost first. */
class NeedFinder {
  readonly needs: Need[] = [];
  readonly #definitions: Definitions;
  /** Holds the conditions that have been found so far for each table's entry in a range table. */
  readonly #conditions = new Map<Node, Condition[]>();
  /** The entries that have a condition from an enclosing query. */
  readonly #hasOuterConditions = new Set<Node>();

  constructor(definitions: Definitions) {
    this.#definitions = definitions;
  }

  visit(node: Node, outer: readonly Node[]): void {
    const queries = node.kind === 'QUERY' ? [...outer, node] : outer;
    // The conditions of a query come first, because they may apply to the tables of its subqueries.
    if (node.kind === 'QUERY') this.#addNeeds(queries, this.#addConditions(node.child('jointree'), queries));
    for (const child of node.children()) this.visit(child, queries);
  }

  #addNeeds(queries: readonly Node[], isUnderstood: boolean): void {
    const query = queries.at(-1)!;
    for (const entry of query.list('rtable').filter((each) => each.number('rtekind') === entryKinds.table)) {
      const names = entry.child('eref').names('colnames');
      const selected = query.list('rteperminfos')[entry.number('perminfoindex') - 1]!.numbers('selectedCols');
      const isRead = (i: number): boolean => selected.includes(columnShift) || selected.includes(columnShift + 1 + i);
      const isExact = isUnderstood && !this.#hasOuterConditions.has(entry);
      const page = isExact ? this.#pageOf(queries, entry) : undefined;
      this.needs.push({
        tableOid: entry.number('relid'),
        columns: [...names.keys()].filter(isRead),
        condition: { kind: 'and', parts: this.#conditions.get(entry) ?? [] },
        isExact,
        ...(page && { page }),
      });
    }
  }

  /**
   * Adds the conditions of WHERE or of a join, and of the joins below. Returns whether it has understood all of them.
   */
  #addConditions(node: Node, queries: readonly Node[]): boolean {
    if (node.kind === 'RANGETBLREF') return true;
    const items = node.kind === 'JOINEXPR' ? [node.child('larg'), node.child('rarg')] : node.list('fromlist');
    let isExact = items.map((item) => this.#addConditions(item, queries)).every(Boolean);
    // The condition of an outer join removes no row from a side that the join keeps.
    const joinKind = node.kind === 'JOINEXPR' ? node.number('jointype') : joinKinds.inner;
    const filtered = { [joinKinds.inner]: items, [joinKinds.left]: [items[1]!], [joinKinds.right]: [items[0]!] }[
      joinKind
    ];
    const sources = new Set(filtered?.flatMap(sourcesIn));
    for (const part of node.list('quals').flatMap(conjunctsOf)) {
      const entries = new Set<Node>();
      const placeOf = (variable: Node): Place | undefined => {
        const place = sources.has(variable.number('varno')) ? this.#placeOf(variable, queries) : undefined;
        if (place !== undefined) entries.add(place.entry);
        return place;
      };
      const condition = this.#conditionOf(part, placeOf, false);
      if (condition === true) continue;
      const [entry, other] = entries;
      if (!condition || entry === undefined || other !== undefined) {
        isExact = false;
        continue;
      }
      getOrAdd(this.#conditions, entry, () => []).push(condition);
      if (!queries.at(-1)!.list('rtable').includes(entry)) this.#hasOuterConditions.add(entry);
    }
    return isExact;
  }

  /**
   * Returns a condition that holds for exactly the rows for which the node is true, or with `isNegated` false. Returns
   * a boolean if that is the same for all rows, and undefined if the node is not understood.
   */
  #conditionOf(
    node: Node,
    placeOf: (variable: Node) => Place | undefined,
    isNegated: boolean,
  ): Condition | boolean | undefined {
    const truth = this.#truthOf(node);
    if (truth !== undefined) return truth !== isNegated;
    const find = (side: Node): (Place & Subject) | undefined => {
      const { whole, path } = this.#pathIn(side);
      const variable = this.#variableIn(whole);
      const place = variable && placeOf(variable);
      return place && { ...place, path };
    };
    const tested = (kind: 'null' | 'notNull' | 'true' | 'false', side: Node): Condition | undefined => {
      const place = find(side);
      // Without a row, an outer join would add one with NULL, which passes this test.
      if (place === undefined || (kind === 'null' && place.mayBeAdded)) return undefined;
      return { kind, column: place.column, path: place.path };
    };
    if (node.kind === 'VAR') return tested(isNegated ? 'false' : 'true', node);
    if (node.kind === 'NULLTEST') {
      return tested(node.has('nulltesttype') !== isNegated ? 'notNull' : 'null', node.child('arg'));
    }
    const args = node.list('args');
    if (node.kind === 'BOOLEXPR') {
      if (node.name('boolop') === 'not') return this.#conditionOf(args[0]!, placeOf, !isNegated);
      const isOr = (node.name('boolop') === 'or') !== isNegated;
      const all = args.map((arg) => this.#conditionOf(arg, placeOf, isNegated));
      if (all.includes(undefined)) return undefined;
      if (all.includes(isOr)) return isOr;
      const parts = all.filter((part) => typeof part === 'object');
      return parts.length > 1 ? { kind: isOr ? 'or' : 'and', parts } : (parts[0] ?? !isOr);
    }
    const isList = node.kind === 'SCALARARRAYOPEXPR';
    if ((node.kind !== 'OPEXPR' && !isList) || args.length !== 2) return undefined;
    const written = this.#definitions.operator(node.number('opno')).name as Sign;
    if (!Object.hasOwn(mirrored, written) || (isList && written !== (node.has('useOr') ? '=' : '<>'))) return undefined;
    const sign = isNegated ? negated[written] : written;
    if (node.has('inputcollid') && node.number('inputcollid') !== defaultCollation) return undefined;
    const isMirrored = !isList && this.#isOperand(args[0]!);
    const [side, operand] = (isMirrored ? args.toReversed() : args) as [Node, Node];
    const place = this.#isOperand(operand) ? find(side) : undefined;
    const kind = isList ? (sign === '=' ? 'any' : 'none') : isMirrored ? mirrored[sign] : sign;
    return place && { kind, column: place.column, path: place.path, operand };
  }

  /** Returns the value of a condition that ORMs write for an empty filter or list, such as `true` or `1 = 0`. */
  #truthOf(node: Node): boolean | undefined {
    const isValue = (each: Node): boolean => each.kind === 'CONST' && !each.has('constisnull');
    if (isValue(node)) return node.name('constvalue').startsWith('1 [ 1 ');
    const args = node.kind === 'OPEXPR' ? node.list('args') : [];
    if (args.length !== 2 || !args.every((arg) => isValue(arg) && arg.number('consttype') === integerOid)) {
      return undefined;
    }
    const { name } = this.#definitions.operator(node.number('opno'));
    const areEqual = args[0]!.name('constvalue') === args[1]!.name('constvalue');
    return name === '=' ? areEqual : name === '<>' ? !areEqual : undefined;
  }

  /** Splits an expression into a value and the operators, such as `->`, that are applied to it with operands. */
  #pathIn(node: Node): { whole: Node; path: Subject['path'] } {
    const operator = node.kind === 'OPEXPR' ? this.#definitions.operator(node.number('opno')).name : '';
    const [json, operand] = node.list('args') as [Node, Node];
    if (!pathOperators.includes(operator) || !this.#isOperand(operand)) return { whole: node, path: [] };
    const { whole, path } = this.#pathIn(json);
    return { whole, path: [...path, { operator, operand }] };
  }

  /** Returns the variable that the node is, apart from casts that change no value. */
  #variableIn(node: Node): Node | undefined {
    if (node.kind === 'VAR') return node;
    if (node.kind !== 'FUNCEXPR' || node.list('args').length !== 1) return undefined;
    const { name, argumentTypes } = this.#definitions.function(node.number('funcid'));
    const isWidening = (name === 'numeric' || name === 'int8') && integerTypes.includes(argumentTypes[0]!);
    return isWidening ? this.#variableIn(node.list('args')[0]!) : undefined;
  }

  /** Whether the expression has the same value for all rows of one run. */
  #isOperand(node: Node): boolean {
    if (/^(VAR|SUBLINK|AGGREF|WINDOWFUNC|GROUPINGFUNC|CASETESTEXPR|COLLATEEXPR)$/.test(node.kind)) return false;
    if (node.has('paramkind') || node.has('funcretset')) return false;
    if (node.kind === 'FUNCEXPR' && this.#definitions.function(node.number('funcid')).volatility === 'v') return false;
    return node.children().every((child) => this.#isOperand(child));
  }

  /** Follows a variable to a table's column, through subqueries whose rows are rows of that table. */
  #placeOf(variable: Node, queries: readonly Node[]): Place | undefined {
    if (variable.has('varlevelsup') || variable.number('varattno') < 1) return undefined;
    const entry = queries.at(-1)!.list('rtable')[variable.number('varno') - 1]!;
    const index = variable.number('varattno') - 1;
    const mayBeAdded = variable.numbers('varnullingrels').length > 0;
    if (entry.number('rtekind') === entryKinds.table) {
      return { entry, column: index, mayBeAdded };
    }
    const inner = subqueryOf(entry, queries);
    const query = inner?.at(-1);
    if (query === undefined || [...reshaping, 'limitCount', 'limitOffset'].some((field) => query.has(field))) {
      return undefined;
    }
    const target = query.list('targetList')[index]!.child('expr');
    const place = target.kind === 'VAR' ? this.#placeOf(target, inner!) : undefined;
    return place && { ...place, mayBeAdded: mayBeAdded || place.mayBeAdded };
  }

  #pageOf(queries: readonly Node[], entry: Node): Need['page'] {
    const query = queries.at(-1)!;
    const [source, other] = query.child('jointree').list('fromlist');
    const hasTies = query.has('limitCount') && query.number('limitOption') === 1;
    if (source?.kind !== 'RANGETBLREF' || other !== undefined || hasTies) return undefined;
    if (reshaping.some((field) => query.has(field)) || entry.has('tablesample')) return undefined;
    const [limit, offset] = ['limitCount', 'limitOffset'].map((field) => query.list(field)[0]);
    if (![limit, offset].every((count) => count === undefined || this.#isOperand(count))) return undefined;
    const targets = query.list('targetList');
    const order: Ordering[] = [];
    for (const clause of query.list('sortClause')) {
      const sorted = targets[targetIndex(targets, clause)]!.child('expr');
      const place = sorted.kind === 'VAR' ? this.#placeOf(sorted, queries) : undefined;
      const { name } = this.#definitions.operator(clause.number('sortop'));
      if (place === undefined || (name !== '<' && name !== '>')) return undefined;
      order.push({ column: place.column, isDescending: name === '>', hasNullsFirst: clause.has('nulls_first') });
    }
    return { query, order, limit, offset };
  }
}

/** Returns the query of a subquery's entry, or of a WITH query that only this entry reads, after those around it. */
function subqueryOf(entry: Node, queries: readonly Node[]): Node[] | undefined {
  if (entry.number('rtekind') === entryKinds.subquery) return [...queries, entry.child('subquery')];
  if (entry.number('rtekind') !== entryKinds.commonTable || entry.has('ctelevelsup')) return undefined;
  const common = queries
    .at(-1)!
    .list('cteList')
    .find((each) => each.name('ctename') === entry.name('ctename'))!;
  return common.number('cterefcount') === 1 ? [...queries, common.child('ctequery')] : undefined;
}

function conjunctsOf(node: Node): Node[] {
  return node.kind === 'BOOLEXPR' && node.name('boolop') === 'and' ? node.list('args').flatMap(conjunctsOf) : [node];
}

/** Returns the places in the range table of the sources that an item of FROM joins. */
function sourcesIn(item: Node): number[] {
  return item.kind === 'JOINEXPR'
    ? [item.child('larg'), item.child('rarg')].flatMap(sourcesIn)
    : [item.number('rtindex')];
}
