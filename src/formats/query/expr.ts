import type { Document } from '../json/bytes.ts';
import type { Path, Visitor } from './path.ts';

/** A filter as a tree. */
export type Expr = Test | { readonly op: 'and' | 'or' | 'not'; readonly args: readonly Expr[] };

/** One operator on one field. It holds if `visit` returns true for a value of the path. */
export interface Test {
  readonly op: 'test';
  readonly path: Path;
  readonly visit: Visitor;
  /** The nearest doubles to its constants. With one, the verdict on numbers changes only there; with several, no other number passes. */
  readonly numbers: readonly number[];
  /** Set if a text passes exactly if its folded text has this in it. */
  readonly sought?: string;
  /** Set if an index can serve the test. */
  readonly condition?: Condition | undefined;
  /** Whether a document with no array on the path passes if it meets `condition`. */
  readonly isExact?: boolean;
}

/** Sort texts from `from` on, and before `to`. */
export type TextRange = readonly [from: string, to: string];

/** In every document that matches, the path leads to a value whose sort text is in one of the ranges. Whole arrays are not meant. */
export interface Condition {
  readonly path: Path;
  readonly ranges: readonly TextRange[];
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

export function joined(op: 'and' | 'or', args: readonly Expr[]): Expr {
  return args.length === 1 ? args[0]! : { op, args };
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

/** The document need not be valid JSON, but then the result means nothing. */
export function holds(expr: Expr, document: Document): boolean {
  if (expr.op === 'test') return expr.path.some(document, expr.visit);
  const deciding = expr.op !== 'and';
  for (const each of expr.args) if (holds(each, document) === deciding) return expr.op === 'or';
  return expr.op !== 'or';
}

/** Works like `holds`, but awaits `pause` before each test. The document must not change meanwhile. */
export async function holdsInSteps(expr: Expr, document: Document, pause: () => Promise<void>): Promise<boolean> {
  if (expr.op === 'test') return pause().then(() => holds(expr, document));
  const deciding = expr.op !== 'and';
  for (const each of expr.args) if ((await holdsInSteps(each, document, pause)) === deciding) return expr.op === 'or';
  return expr.op !== 'or';
}
