import { itemsOf } from '../formats/json/text.ts';
import type { Expr, Test } from './expr.ts';
import { type FieldFilter, type Filter, operatorsIn } from './filter.ts';

/** A filter as plain data, with its times resolved. Only filters that were typed alike can be compared. */
export type Terms = Term | { readonly op: 'and' | 'or'; readonly args: readonly Terms[] };

/** One operator on one field, or a search, which has no field. */
export interface Term {
  readonly op: 'term';
  readonly field?: string;
  readonly operator: string;
  readonly operand: string;
  /** The JSON of the values that `$eq` or `$in` accepts. */
  readonly values?: readonly string[] | undefined;
  readonly times?: Test['times'];
  readonly type?: 'time' | 'other' | undefined;
}

/** One comparison of two filters gives up after this many steps. */
const stepsMax = 2_000;
const mayHaveNow = /^\{.*(\$now|\\u)/s;
const usualTime = /^"\d{4}-[-+:.\dTZ ]+"$/;

/** Lists the conditions that every match of the filter meets. */
export function termsOf(filter: Filter): Terms[] {
  const fields = new Map(filter.fields.map((field) => [field.expr, field]));
  const convert = (expr: Expr): Terms => {
    const field = fields.get(expr);
    if (field !== undefined) return { op: 'and', args: termsOfField(field, filter) };
    if (expr.op === 'search') {
      return { op: 'term', operator: expr.sought.id ? 'id' : '$search', operand: expr.sought.text };
    }
    if (expr.op === 'and' || expr.op === 'or') return { op: expr.op, args: expr.args.map(convert) };
    throw new Error('the filter has a test that belongs to no field');
  };
  const flat = (terms: Terms): Terms[] => (terms.op === 'and' ? terms.args.flatMap(flat) : [terms]);
  return flat(convert(filter.expr));
}

function termsOfField({ path, json, expr, type }: FieldFilter, { isRelative, nowMs }: Filter): Term[] {
  const operators = operatorsIn(json) ?? [['$eq', json]];
  const tests = operators.length > 1 && expr.op === 'and' ? expr.args : [expr];
  return operators.map(([operator, operand], i) => {
    const test = tests[i]!;
    return {
      op: 'term',
      field: path.name,
      operator,
      // An operand with `$now` means something else at another time.
      operand: isRelative && mayHaveNow.test(operand) ? `${operand} ${nowMs}` : operand,
      values: operator === '$eq' ? [operand] : operator === '$in' ? itemsOf(operand) : undefined,
      times: test.op === 'test' ? test.times : undefined,
      type: (type?.isTime ?? path.name === '$record.time') ? 'time' : type && 'other',
    };
  });
}

/** Whether it is plain that every match of `narrow` matches `wide` too. A result of false proves nothing. */
export function implies(narrow: readonly Terms[], wide: readonly Terms[]): boolean {
  let stepsLeft = stepsMax;
  const holds = (a: Terms, b: Terms): boolean => {
    stepsLeft -= 1;
    if (stepsLeft < 0) return false;
    if (a.op === 'term' && b.op === 'term') return a.field === b.field && termImplies(a, b);
    if (b.op === 'and') return b.args.every((each) => holds(a, each));
    if (a.op === 'or') return a.args.every((each) => holds(each, b));
    if (a.op === 'and' && a.args.some((each) => holds(each, b))) return true;
    return b.op === 'or' && b.args.some((each) => holds(a, each));
  };
  const termImplies = (a: Term, b: Term): boolean => {
    if (a.operator === b.operator && a.operand === b.operand) return true;
    // A search for an id also finds its base64, which need not contain a part of the id.
    if (a.operator === '$search') return a.operand.includes(b.operand);
    if (a.values === undefined || b.values === undefined) return isTighterBound(a, b);
    stepsLeft -= b.values.length / 2;
    const accepted = new Set(b.values);
    return a.values.every((value) => accepted.has(value));
  };
  return holds({ op: 'and', args: narrow }, { op: 'and', args: wide });
}

function isTighterBound(a: Term, b: Term): boolean {
  const side = ['$gt', '$lt'].find((name) => a.operator.startsWith(name) && b.operator.startsWith(name));
  if (side === undefined) return false;
  const isBeyond = <T>(own: T, other: T): boolean => (side === '$gt' ? own > other : own < other);
  if (a.times === undefined || b.times === undefined) {
    return a.type === undefined && isBeyond(Number(a.operand), Number(b.operand));
  }
  if (a.times.low < b.times.low || a.times.high > b.times.high) return false;
  if (a.times.readsText) return b.times.readsText === true;
  if (a.type !== undefined) return a.type === 'time';
  // Without a type, a fixed bound compares a row's text as text, so the bounds must be in that order too.
  const [own, other] = [a, b].map(({ operand }) => (usualTime.test(operand) ? operand.slice(1, -1) : undefined));
  return own !== undefined && other !== undefined && isBeyond(own, other);
}
