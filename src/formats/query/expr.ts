import type { Document } from '../json/bytes.ts';
import type { Path, Visitor } from './path.ts';
import type { ShownRow } from './shown-row.ts';
import type { Sought } from './sought.ts';

/** A filter as a tree. */
export type Expr = Test | RowSearch | { readonly op: 'and' | 'or' | 'not'; readonly args: readonly Expr[] };

/** `$search`, which reads the whole row. It is never inside a `not`. */
export interface RowSearch {
  readonly op: 'search';
  readonly sought: Sought;
}

/** One operator on one field. It holds if `visit` returns true for a value of the path. */
export interface Test {
  readonly op: 'test';
  readonly path: Path;
  readonly visit: Visitor;
  /** The nearest doubles to its constants. With one, the verdict on numbers changes only there; with several, no other number passes. */
  readonly numbers: readonly number[];
  /** Set if a text passes exactly if its folded text has this in it. */
  readonly sought?: string;
  /** Set if the test goes by the text that reads show of a time. It then also holds if this returns true. */
  readonly onTimes?: (document: Document, row: ShownRow) => boolean;
  /** Set if a time passes exactly if its moment is in this range. Plain text counts as a time only with `readsText`. */
  readonly times?: (Moments & { readonly readsText?: boolean }) | undefined;
  /** Set if only the shown row can be judged, because the field's type makes queries see every value in another way. */
  readonly isOfShownRow?: true;
  /** Set if an index can serve the test. */
  readonly condition?: Condition | undefined;
  /** Whether a document with no array on the path passes if it meets `condition`. */
  readonly isExact?: boolean;
}

/** The moments from `low` to `high`, as `momentAt` gives them. */
export interface Moments {
  readonly low: number;
  readonly high: number;
}

/** Returns the moments above or below a whole ms. */
export function timesBeyond(boundMs: number, isAbove: boolean, includes: boolean): Moments {
  const gap = includes ? 0 : 0.5;
  return isAbove
    ? { low: boundMs + gap, high: Number.POSITIVE_INFINITY }
    : { low: Number.NEGATIVE_INFINITY, high: boundMs - gap };
}

/** Sort texts from `from` on, and before `to`. */
export type TextRange = readonly [from: string, to: string];

/** In every document that matches, the path leads to a value whose sort text is in one of the ranges. Whole arrays are not meant. */
export interface Condition {
  readonly path: Path;
  readonly ranges: readonly TextRange[];
  /** Set if these narrower ranges are enough for a field that has no times. */
  readonly rangesWithoutTimes?: readonly TextRange[];
  /** Set if each range is one value. */
  readonly points?: readonly string[] | undefined;
}

/** The parts of an expression that indexes can use. */
export interface Clause {
  readonly conditions: readonly Condition[];
  /** A document with no array on the paths of `conditions` matches if it meets them all. */
  readonly isExact: boolean;
  /** In each list, one clause holds. */
  readonly alternatives: readonly (readonly Clause[])[];
}

/** Searches come last, because they take the longest. */
export function joined(op: 'and' | 'or', args: readonly Expr[]): Expr {
  if (args.length === 1) return args[0]!;
  return { op, args: args.some(hasSearch) ? args.toSorted((a, b) => +hasSearch(a) - +hasSearch(b)) : args };
}

export function hasSearch(expr: Expr): boolean {
  return expr.op === 'search' || (expr.op !== 'test' && expr.args.some(hasSearch));
}

/** Whether `holds` may need the row as reads show it. */
export function needsShownRow(expr: Expr): boolean {
  return (
    expr.op === 'search' ||
    (expr.op === 'test' ? (expr.isOfShownRow ?? expr.onTimes !== undefined) : expr.args.some(needsShownRow))
  );
}

/** Returns the searches and tests that every match passes. */
export function neededBy(expr: Expr): (Test | RowSearch)[] {
  return expr.op === 'search' || expr.op === 'test' ? [expr] : expr.op === 'and' ? expr.args.flatMap(neededBy) : [];
}

export function not(expr: Expr): Expr {
  return { op: 'not', args: [expr] };
}

export function clauseOf(expr: Expr): Clause {
  if (expr.op === 'test')
    return { conditions: expr.condition ? [expr.condition] : [], isExact: expr.isExact ?? false, alternatives: [] };
  if (expr.op !== 'and')
    return { conditions: [], isExact: false, alternatives: expr.op === 'or' ? [expr.args.map(clauseOf)] : [] };
  const clauses = expr.args.map(clauseOf);
  return {
    conditions: clauses.flatMap(({ conditions }) => conditions),
    isExact: clauses.every(({ isExact }) => isExact),
    alternatives: clauses.flatMap(({ alternatives }) => alternatives),
  };
}

/** The document need not be valid JSON, but then the result means nothing. See `needsShownRow` for `row`. */
export function holds(expr: Expr, document: Document, row?: ShownRow): boolean {
  if (expr.op === 'search') return row!.has(expr.sought);
  if (expr.op === 'test') {
    const { path, visit, onTimes } = expr;
    if (expr.isOfShownRow) return row !== undefined && path.some(row.document, visit);
    if (path.some(document, visit)) return true;
    if (onTimes === undefined || row === undefined || !(document.isTyped || document.types)) return false;
    return onTimes(document, row);
  }
  const deciding = expr.op !== 'and';
  for (const each of expr.args) if (holds(each, document, row) === deciding) return expr.op === 'or';
  return expr.op !== 'or';
}

/** Works like `holds`, but awaits `pause` with the bytes of each piece of work. The document must not change meanwhile. */
export async function holdsInSteps(
  expr: Expr,
  document: Document,
  pause: (bytes: number) => Promise<void>,
  row?: ShownRow,
): Promise<boolean> {
  if (expr.op === 'search') return row!.hasInSteps(expr.sought, pause);
  if (expr.op === 'test') return pause(document.end - document.start).then(() => holds(expr, document, row));
  const deciding = expr.op !== 'and';
  for (const each of expr.args)
    if ((await holdsInSteps(each, document, pause, row)) === deciding) return expr.op === 'or';
  return expr.op !== 'or';
}
