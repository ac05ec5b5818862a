import { documentOf } from '../../formats/json/bytes.ts';
import { type Expr, holds, type Test } from '../expr.ts';
import type { Query } from '../query.ts';
import type { Hint } from './field-check.ts';

/** Says what a query or a facet has found. */
export interface Outcome {
  readonly query: Query;
  readonly isEmpty: boolean;
  /** Lists the fields of the grouping for which no match has a value. */
  readonly idleFields: readonly string[];
}

const noFields = documentOf('{}');

/**
 * Removes `field_unknown` for the rare fields that a sample has missed, but that the result proves to exist. `returned`
 * lists such fields of its rows.
 */
export function withoutProven(hints: readonly Hint[], outcomes: readonly Outcome[], returned: string[]): Hint[] {
  const unknown = unknownFieldsIn(hints);
  if (unknown.length === 0) return [...hints];
  const proven = new Set([...returned, ...outcomes.flatMap((outcome) => provenBy(outcome, unknown))]);
  return hints.filter(({ code, field }) => code !== 'field_unknown' || !proven.has(field));
}

export function unknownFieldsIn(hints: readonly Hint[]): string[] {
  return hints.flatMap(({ code, field }) => (code === 'field_unknown' ? field : []));
}

function provenBy({ query: { filter, grouping }, isEmpty, idleFields }: Outcome, unknown: string[]): string[] {
  if (isEmpty) return [];
  const grouped = grouping?.paths.map(({ name }) => name).filter((name) => !idleFields.includes(name)) ?? [];
  const needed = filter.fields.filter(({ expr }) => !holds(expr, noFields)).map(({ path }) => path.name);
  const unknownOf = ({ path, items }: Test): string[] =>
    unknown.filter(
      (name) => name === path.name || (items && name.startsWith(`${path.name}.`) && needed.includes(name)),
    );
  /** Returns unknown fields without which the expression cannot have the result `wanted`. */
  const neededFor = (expr: Expr, wanted: boolean): string[] => {
    if (expr.op === 'search') return [];
    if (expr.op === 'test') return holds(expr, noFields) === wanted ? [] : unknownOf(expr);
    if (expr.op === 'not') return neededFor(expr.args[0]!, !wanted);
    const lists = expr.args.map((each) => neededFor(each, wanted));
    const needsAll = (expr.op === 'and') === wanted;
    return needsAll || lists.every(({ length }) => length > 0) ? lists.flat() : [];
  };
  return [...grouped, ...neededFor(filter.expr, true)];
}
