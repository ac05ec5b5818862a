import type { Path, Visitor } from '../formats/documents/path.ts';
import type { ShownRow } from '../formats/documents/shown-row.ts';
import type { Sought } from '../formats/documents/sought.ts';
import type { Document } from '../formats/json/bytes.ts';

/** A filter as a tree. */
export type Expr = Test | RowSearch | { readonly op: 'and' | 'or' | 'not'; readonly args: readonly Expr[] };

/** A `$search` condition, which reads the whole row. It is never inside a `not`. */
export interface RowSearch {
  readonly op: 'search';
  readonly sought: Sought;
}

/**
 * One operator of a filter on one field, such as `{"price":{"$lt":5}}`. A row passes the test if the predicate `visit`
 * returns true for any value at `path`.
 */
export interface Test {
  readonly op: 'test';
  readonly path: Path;
  readonly visit: Visitor;
  /**
   * The numeric constants of this filter condition, rounded to doubles: `[5]` for `{"$lt":5}`. They let a column of
   * numbers be filtered without evaluating the condition for each row. With one constant, three evaluations suffice:
   * below it, at it and above it. Only `$in` has several constants, and a number that is not among them never matches.
   */
  readonly numbers: readonly number[];
  /**
   * The text that a `$contains` looks for, with case and accents normalized by `folded`. A string matches if and only
   * if it contains this text after the same normalization.
   */
  readonly sought?: string;
  /**
   * A second check for `$prefix` and `$contains`, which matches a time by the text that responses show for it. The
   * operator's main predicate, `visit`, ignores times. A row matches if either check returns true.
   */
  readonly onTimes?: (scope: Scope) => boolean;
  /** Set for a test of the whole row, such as `$isKey`. See `rowTest`. */
  readonly onRow?: (document: Document) => boolean;
  /** Set for `$elemMatch`. Its `visit` serves columns, which have only short arrays. */
  readonly items?: {
    readonly conditions: readonly Condition[];
    holds(scope: Scope): boolean;
    holdsInSteps(scope: Scope, pause: Pause): Promise<boolean>;
  };
  /**
   * For a comparison with a time, such as `$gte`, this is the range of the times that match. It applies to values that
   * a schema or the setting `types` declares to be times. With `readsText`, it also applies to ordinary strings that
   * parse as times.
   */
  readonly times?: (Moments & { readonly readsText?: boolean }) | undefined;
  /**
   * Set if the operator must read the field as responses show it. That is so for `$prefix` and `$contains` on a field
   * that the setting `types` declares a number or an epoch time. They search the digits that the user sees, which the
   * conversion for queries would change.
   */
  readonly isOfShownRow?: true;
  /** The index ranges in which all matching values lie. It is undefined if no index can serve this operator. */
  readonly condition?: Condition | undefined;
  /**
   * Whether every row that an index finds for this operator is a match, provided that the row has no array on the
   * field's path. Otherwise the index finds only candidates, which must be checked.
   */
  readonly isExact?: boolean;
}

/** Returns whether `visit` accepts any value to which the path leads. */
export type Walk = (path: Path, visit: Visitor) => boolean;

/** A row or one item of an array, both as queries compare it and as responses show it. */
export interface Scope {
  readonly compared: Walk;
  readonly shown: Walk;
  readonly bytes: number;
}

export type Pause = (bytes: number) => Promise<void>;

/**
 * A range of times that includes both `low` and `high`. The bounds are in ms since 1970. A time that lies between two
 * whole ms counts as the lower one plus 0.5.
 */
export interface Moments {
  readonly low: number;
  readonly high: number;
}

/**
 * Returns the range of times after `boundMs` if `isAbove` is set, and otherwise before it. With `includes`, the range
 * has the bound too. `boundMs` must be an integer.
 */
export function timesBeyond(boundMs: number, isAbove: boolean, includes: boolean): Moments {
  const gap = includes ? 0 : 0.5;
  return isAbove
    ? { low: boundMs + gap, high: Number.POSITIVE_INFINITY }
    : { low: Number.NEGATIVE_INFINITY, high: boundMs - gap };
}

/**
 * A range of an index that includes `from` and excludes `to`. Both bounds are *sort texts*: strings that encode values
 * so that string order is the order of the values.
 */
export type TextRange = readonly [from: string, to: string];

/**
 * A condition that an index can look up, and that every matching row meets: the field at `path` has a value in one of
 * the `ranges`. For an array, the condition applies to the items, never to the whole array.
 */
export interface Condition {
  readonly path: Path;
  readonly ranges: readonly TextRange[];
  /**
   * The narrower index ranges for a `$prefix`, for use if the field holds no times. For a prefix such as `2026-03`, the
   * usual `ranges` add a day on each side, because an index has times in UTC while responses may show another zone.
   */
  readonly rangesWithoutTimes?: readonly TextRange[];
  /**
   * For `$eq` and `$in`, the exact values to look up, encoded as in an index. It is undefined for operators that need
   * to scan a range.
   */
  readonly points?: readonly string[] | undefined;
  /**
   * Set if `$elemMatch` implies the condition for a field of its items. A matching row may fail it if the path leads
   * through a top-level member with a dot in its name, because "t.k" counts before the items in a text `t`.
   */
  readonly skipsDotted?: boolean;
}

/** The parts of an expression that indexes can use. */
export interface Clause {
  readonly conditions: readonly Condition[];
  /**
   * Whether the conditions that indexes can look up make up the whole filter, so that every row that meets them is a
   * match. This holds only for rows that have no array on the paths of the filtered fields.
   */
  readonly isExact: boolean;
  /** Has one list for each `$or`. A matching document meets at least one clause of each list. */
  readonly alternatives: readonly (readonly Clause[])[];
}

/** Joins expressions with `and` or `or`. It puts searches last, because they take the longest. */
export function joined(op: 'and' | 'or', args: readonly Expr[]): Expr {
  if (args.length === 1) return args[0]!;
  return { op, args: args.some(hasSearch) ? args.toSorted((a, b) => +hasSearch(a) - +hasSearch(b)) : args };
}

export function hasSearch(expr: Expr): boolean {
  return expr.op === 'search' || (expr.op !== 'test' && expr.args.some(hasSearch));
}

/** Whether `holds` may need its argument `row`, which is the row as responses show it. */
export function needsShownRow(expr: Expr): boolean {
  return (
    expr.op === 'search' ||
    (expr.op === 'test' ? (expr.isOfShownRow ?? expr.onTimes !== undefined) : expr.args.some(needsShownRow))
  );
}

/** Returns the searches and tests that every match must pass, which are those outside of any `or` and `not`. */
export function neededBy(expr: Expr): (Test | RowSearch)[] {
  return expr.op === 'search' || expr.op === 'test' ? [expr] : expr.op === 'and' ? expr.args.flatMap(neededBy) : [];
}

/** Returns the parts of the expression that must all hold. */
export function conjunctsOf(expr: Expr): Expr[] {
  return expr.op === 'and' ? expr.args.flatMap(conjunctsOf) : [expr];
}

export function not(expr: Expr): Expr {
  return { op: 'not', args: [expr] };
}

/** Returns a test of the whole row. It has `isOfShownRow`, so that no column decides it. */
export function rowTest(path: Path, onRow: (document: Document) => boolean): Test {
  return { op: 'test', path, visit: () => true, numbers: [], isOfShownRow: true, onRow };
}

export function clauseOf(expr: Expr): Clause {
  if (expr.op === 'test') {
    const conditions = expr.items?.conditions ?? (expr.condition ? [expr.condition] : []);
    return { conditions, isExact: expr.isExact ?? false, alternatives: [] };
  }
  if (expr.op !== 'and') {
    return { conditions: [], isExact: false, alternatives: expr.op === 'or' ? [expr.args.map(clauseOf)] : [] };
  }
  const clauses = expr.args.map(clauseOf);
  return {
    conditions: clauses.flatMap(({ conditions }) => conditions),
    isExact: clauses.every(({ isExact }) => isExact),
    alternatives: clauses.flatMap(({ alternatives }) => alternatives),
  };
}

/**
 * Whether the document matches. Invalid JSON is allowed, but gives a meaningless result. The caller must pass `row` if
 * `needsShownRow` says so.
 */
export function holds(expr: Expr, document: Document, row?: ShownRow): boolean {
  if (expr.op === 'search') return row!.has(expr.sought);
  if (expr.op === 'test') {
    const { path, visit, onTimes } = expr;
    if (expr.onRow !== undefined) return expr.onRow(document);
    if (expr.items !== undefined) return expr.items.holds(scopeOf(document, row));
    if (expr.isOfShownRow) return row !== undefined && path.some(row.document, visit);
    if (path.some(document, visit)) return true;
    if (onTimes === undefined || row === undefined || !(document.isTyped || document.types || path.readsKey)) {
      return false;
    }
    return onTimes(scopeOf(document, row));
  }
  const deciding = expr.op !== 'and';
  for (const each of expr.args) if (holds(each, document, row) === deciding) return expr.op === 'or';
  return expr.op !== 'or';
}

function scopeOf(document: Document, row: ShownRow | undefined): Scope {
  return {
    compared: (path, visit) => path.some(document, visit),
    shown: (path, visit) => row !== undefined && path.some(row.document, visit),
    bytes: document.end - document.start,
  };
}

/**
 * Works like `holds`, but lets other requests run in between. Before each piece of work, it awaits `pause` with the
 * number of bytes to scan. The document must not change meanwhile.
 */
export async function holdsInSteps(expr: Expr, document: Document, pause: Pause, row?: ShownRow): Promise<boolean> {
  if (expr.op === 'search') return row!.hasInSteps(expr.sought, pause);
  if (expr.op === 'test' && expr.items !== undefined) return expr.items.holdsInSteps(scopeOf(document, row), pause);
  if (expr.op === 'test') return pause(document.end - document.start).then(() => holds(expr, document, row));
  const deciding = expr.op !== 'and';
  for (const each of expr.args) {
    if ((await holdsInSteps(each, document, pause, row)) === deciding) return expr.op === 'or';
  }
  return expr.op !== 'or';
}
