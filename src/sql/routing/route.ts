import { type Node, type RangeVar, type SelectStmt, scanSync, type WithClause } from 'libpg-query';
import { addToCount } from '../../runtime/maps.ts';
import type { Part } from '../copy/shape.ts';
import { SqlError } from '../sql-error.ts';
import type { Statement } from '../statement.ts';
import { lastName, NamedPaths } from './named-paths.ts';
import { codePointsIn, nameLengthMax, quoted, shortName } from './names.ts';
import { checkSize } from './size.ts';
import { constantOf, readOnly, refusalOf, tooDeep, treesOf } from './split.ts';

/** A table or view that a statement names. */
export interface Relation {
  /** The schema's name. If the statement names a database other than `bitacora`, that name and a dot come first. */
  readonly schema: string | undefined;
  readonly name: string;
  /** The offset of the name in the statement, in bytes. */
  readonly location: number;
}

/**
 * The facts that the parser finds in a read-only statement, without the catalogue. They decide whether PGlite or DuckDB
 * runs the statement.
 */
export interface Route {
  /**
   * The statement's text, with table names that are too long for PostgreSQL replaced by their `shortName`. Each
   * replacement is padded with spaces, so that errors still point at the right character.
   */
  readonly text: string;
  readonly relations: readonly Relation[];
  /** Holds the names of all relations, columns, functions and types, and `*` if all columns are selected. */
  readonly words: ReadonlySet<string>;
  readonly part: Pick<Part, 'columns' | 'paths'>;
  readonly constants: readonly string[];
  /**
   * Whether an alias in the statement contains a line break. PostgreSQL's analysed tree would show it as a space, and
   * so give the wrong name.
   */
  readonly hasBrokenName: boolean;
  /**
   * Set if the statement reads only the rows with one key, as with `WHERE _key = 'a'` or `WHERE _key = $1`. It is the
   * key as a string in the first case, and the parameter's number in the second.
   */
  readonly key: string | number | undefined;
  /** Set if the statement does nothing but show this many rows of a table, as `SELECT * FROM t LIMIT 5` does. */
  readonly rowCount: number | undefined;
}

/** The OIDs of an unspecified type, text, unknown and varchar. */
const textTypes = [0, 25, 705, 1043];
const namingMembers = new Set(['name', 'ctename', 'colname', 'alias', 'aliascolnames']);
const writingNodes = new Set(['InsertStmt', 'UpdateStmt', 'DeleteStmt', 'MergeStmt']);

/**
 * Parses a statement and returns its `Route`. Throws a `SqlError` unless the text is exactly one read-only SELECT,
 * VALUES, TABLE or SHOW.
 */
export function routeOf(text: string): Route {
  const [tree, second] = treesOf(text);
  if (tree === undefined || second !== undefined) {
    const message = `Send one statement at a time. This text has ${tree === undefined ? 'none' : 'several'}.`;
    throw new SqlError({ state: '42601', message, position: second && second.offset + 1 });
  }
  const { node } = tree;
  if (!('SelectStmt' in node || 'VariableShowStmt' in node)) throw refusalOf(tree);
  const survey = new Survey();
  const namedPaths = new NamedPaths();
  try {
    survey.visit(node, new Set());
    if (survey.relations.length > 0) checkSize(node, survey.relations.length);
    namedPaths.visit(node);
  } catch (error) {
    throw error instanceof RangeError ? tooDeep() : error;
  }
  const { relations, words, constants, parameters, hasBrokenName } = survey;
  const shortened = withShortNames(text, relations);
  if (shortened !== text) return routeOf(shortened);
  const key = 'SelectStmt' in node && relations.length === 1 ? keyIn(node.SelectStmt) : undefined;
  // The returned `key` lets the caller fetch only the row with that key. Omit it if the key is a parameter that the
  // statement uses twice, because the other use could give it another type than text. If `$1` in `_key = $1::text` were
  // an integer, `007` would fetch the key `007`, while the condition wants `7`.
  return {
    text,
    relations,
    words,
    part: namedPaths.partOf(words),
    constants,
    hasBrokenName,
    key: typeof key === 'number' && parameters.get(key)! > 1 ? undefined : key,
    rowCount: 'SelectStmt' in node && relations.length === 1 ? rowCountIn(node.SelectStmt) : undefined,
  };
}

export function partOf(route: Route, statement: Statement): Part {
  return { ...route.part, key: keyOf(route, statement), rowCount: route.rowCount };
}

/** Returns the only `_key` that the statement reads with these parameters, if there is one. */
export function keyOf({ key }: Route, { parameters = [], parameterTypes = [] }: Statement): string | undefined {
  if (typeof key !== 'number') return key;
  if (!textTypes.includes(parameterTypes[key - 1] ?? 0)) return undefined;
  // For a NULL parameter, look up the empty key. It does not matter which row that finds, because `_key = NULL` matches
  // no row.
  return Buffer.from(parameters[key - 1] ?? '').toString();
}

export function positionOf({ text }: Route, { location }: Relation): number {
  return codePointsIn(Buffer.from(text).subarray(0, location)) + 1;
}

/**
 * Walks a parse tree and collects its relations, names, constants and parameters. It throws if the statement writes or
 * locks rows.
 */
class Survey {
  readonly relations: Relation[] = [];
  readonly words = new Set<string>();
  readonly constants: string[] = [];
  /** Counts the uses of each parameter. */
  readonly parameters = new Map<number, number>();
  hasBrokenName = false;

  /** Visits a part of the tree. `outer` has the names that enclosing WITH clauses have defined. */
  visit(part: unknown, outer: ReadonlySet<string>): void {
    if (typeof part !== 'object' || part === null) return;
    const queries = 'withClause' in part ? this.#visitWith(part.withClause as WithClause, outer) : outer;
    for (const [name, member] of Object.entries(part)) {
      if (writingNodes.has(name)) throw readOnly(name.replace('Stmt', '').toUpperCase());
      if (name === 'intoClause') throw readOnly('SELECT INTO');
      if (name === 'lockingClause') throw readOnly('Locking rows with FOR UPDATE or FOR SHARE');
      if (namingMembers.has(name) && hasLineBreak(member)) this.hasBrokenName = true;
      if (name === 'RangeVar') this.#addRelation(member, queries);
      else if (name === 'String') this.words.add(member.sval);
      else if (name === 'A_Star') this.words.add('*');
      else if (name === 'A_Const') this.constants.push(constantOf(part as Node) ?? '');
      else if (name === 'ParamRef') addToCount(this.parameters, member.number, 1);
      else if (name !== 'withClause') this.visit(member, queries);
    }
  }

  /**
   * Visits a WITH clause, and returns the names of the WITH queries that the rest of the statement can use. Without
   * RECURSIVE, a WITH query can use only earlier ones.
   */
  #visitWith({ ctes = [], recursive }: WithClause, outer: ReadonlySet<string>): ReadonlySet<string> {
    const queries = ctes.flatMap((each) => ('CommonTableExpr' in each ? [each.CommonTableExpr] : []));
    const names = new Set([...outer, ...(recursive ? queries.map(({ ctename }) => ctename!) : [])]);
    for (const query of queries) {
      this.visit(query, names);
      names.add(query.ctename!);
    }
    return names;
  }

  #addRelation(
    { catalogname, schemaname, relname, alias, location = 0 }: RangeVar,
    queries: ReadonlySet<string>,
  ): void {
    this.hasBrokenName ||= hasLineBreak(alias);
    if (schemaname === undefined && queries.has(relname!)) return;
    const schema = (catalogname ?? 'bitacora') === 'bitacora' ? schemaname : `${catalogname}.${schemaname}`;
    this.relations.push({ schema, name: relname!, location });
    this.words.add(relname!);
  }
}

function hasLineBreak(part: unknown): boolean {
  return typeof part === 'string' ? part.includes('\n') : Object.values(part ?? {}).some(hasLineBreak);
}

/**
 * Replaces long table names in the statement with their `shortName`. The parser would truncate them, and so confuse
 * topics that begin alike. Each replacement is padded with spaces, so that errors keep their positions.
 */
function withShortNames(text: string, relations: readonly Relation[]): string {
  const cut = new Set(relations.map(({ name }) => name).filter(({ length }) => length === nameLengthMax));
  if (cut.size === 0) return text;
  const bytes = Buffer.from(text);
  for (const { start, end } of scanSync(text).tokens) {
    const [, inQuotes, bare] = /^(?:"([\w.-]+)"|(\w+))$/.exec(bytes.toString('latin1', start, end)) ?? [];
    const name = inQuotes ?? bare?.toLowerCase() ?? '';
    if (name.length > nameLengthMax && cut.has(name.slice(0, nameLengthMax))) {
      bytes.write(quoted(shortName(name)).padEnd(end - start), start);
    }
  }
  return bytes.toString();
}

function rowCountIn(select: SelectStmt): Route['rowCount'] {
  const { targetList = [], fromClause = [], limitCount, limitOffset } = select;
  // A qualified name may be a call: `t.count` means `count(t)`.
  const isColumn = (target: Node): boolean => {
    const value = 'ResTarget' in target ? target.ResTarget.val! : target;
    return 'ColumnRef' in value && (value.ColumnRef.fields!.length === 1 || !lastName(value.ColumnRef.fields));
  };
  const isPlain =
    Object.keys(select).every((clause) => /^(targetList|fromClause|limit(Count|Offset|Option)|op)$/.test(clause)) &&
    fromClause.length === 1 &&
    'RangeVar' in fromClause[0]! &&
    targetList.every(isColumn);
  const numberIn = (node: Node | undefined): number =>
    node !== undefined && 'A_Const' in node && node.A_Const.ival ? (node.A_Const.ival.ival ?? 0) : Number.NaN;
  const count = numberIn(limitCount) + (limitOffset === undefined ? 0 : numberIn(limitOffset));
  return isPlain && count >= 0 ? count : undefined;
}

function keyIn({ fromClause = [], whereClause, withClause }: SelectStmt): Route['key'] {
  const [from, other] = fromClause;
  const isTableWithOwnColumnNames =
    from !== undefined && 'RangeVar' in from && from.RangeVar.alias?.colnames === undefined;
  return isTableWithOwnColumnNames && other === undefined && withClause === undefined
    ? keyInCondition(whereClause)
    : undefined;
}

function keyInCondition(node: Node | undefined): Route['key'] {
  if (node !== undefined && 'BoolExpr' in node && node.BoolExpr.boolop === 'AND_EXPR') {
    return node.BoolExpr.args!.map(keyInCondition).find((key) => key !== undefined);
  }
  if (node === undefined || !('A_Expr' in node)) return undefined;
  const { kind, name, lexpr, rexpr } = node.A_Expr;
  if (kind !== 'AEXPR_OP' || lastName(name) !== '=' || lexpr === undefined || rexpr === undefined) return undefined;
  const isKey = (side: Node): boolean => 'ColumnRef' in side && lastName(side.ColumnRef.fields) === '_key';
  return isKey(lexpr) ? textIn(rexpr) : isKey(rexpr) ? textIn(lexpr) : undefined;
}

function textIn(node: Node): Route['key'] {
  if ('ParamRef' in node) return node.ParamRef.number;
  if ('A_Const' in node) return node.A_Const.sval && constantOf(node);
  if (!('TypeCast' in node)) return undefined;
  const { names, typmods, arrayBounds } = node.TypeCast.typeName!;
  const keepsText = /^(text|varchar)$/.test(lastName(names) ?? '') && (typmods ?? arrayBounds) === undefined;
  return keepsText ? textIn(node.TypeCast.arg!) : undefined;
}
