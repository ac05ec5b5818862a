import { isDate } from 'node:util/types';
import { depthMax } from '../formats/json/depth.ts';
import { parseNumbersAsText } from '../formats/json/text.ts';
import { fitsFloat, isSameNumber } from '../formats/numbers.ts';

// This file converts filters, groups and values between JavaScript and JSON, for the client and the library.

/** A `Date` stands for its ISO text in UTC. */
export type Constant = string | number | bigint | boolean | null | Date;

/** A filter of docs/QUERIES.md, such as `{ category: 'bikes', price: { $lt: 500 } }`. */
export interface Where {
  readonly [fieldOrOperator: string]: WhereValue;
}

export type WhereValue = Constant | Where | readonly WhereValue[];

/**
 * Returns a filter's JSON. Throws a `TypeError` for anything that `JSON.stringify` would drop or change, since the
 * filter would then match other entries.
 */
export function whereJson(where: Where | undefined, path = 'where'): string {
  if (where === undefined) return '{}';
  if (!isPlainObject(where)) {
    throw new TypeError(`${path} must be an object, such as { price: { $lt: 500 } }, not ${kindOf(where)}`);
  }
  return jsonOf(where, path, 0);
}

function jsonOf(value: unknown, path: string, depth: number): string {
  if (depth > depthMax) throw new TypeError('where is nested too deep, or contains itself');
  if (typeof value === 'bigint') return String(value);
  if (value === null || typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)) {
    return JSON.stringify(value);
  }
  if (isDate(value) && !Number.isNaN(value.getTime())) return `"${value.toISOString()}"`;
  if (Array.isArray(value)) return `[${Array.from(value, (item, at) => jsonOf(item, `${path}[${at}]`, depth + 1))}]`;
  if (!isPlainObject(value)) throw new TypeError(`${path} is ${kindOf(value)}. ${adviceFor(value)}`);
  if (Object.getOwnPropertySymbols(value).length > 0) {
    throw new TypeError(`${path} has a symbol as a name. Operators are text, such as $lt`);
  }
  const members = Object.entries(value).map(
    ([name, member]) => `${JSON.stringify(name)}:${jsonOf(member, `${path}.${name}`, depth + 1)}`,
  );
  return `{${members}}`;
}

function adviceFor(value: unknown): string {
  if (value === undefined) return 'Leave the condition out, or write null to find values without the field';
  if (value instanceof RegExp) {
    return 'Filters have no regular expressions; $prefix finds text by its start, and $contains by a part';
  }
  return 'A filter takes text, finite numbers, bigint, true, false, null, valid dates, arrays and plain objects';
}

/** A value to compute for each group. Every operator except `$count` names a field. */
export type Aggregate =
  | { readonly $count: Readonly<Record<string, never>> }
  | { readonly $sum: string }
  | { readonly $avg: string }
  | { readonly $min: string }
  | { readonly $max: string };

export type Aggregates = Readonly<Record<string, Aggregate>>;

/** An item of `by` that groups by ranges. Its member in each group is the start of the range. */
export interface Every<Field extends string = string> {
  readonly field: Field;
  /** A length of time such as `15m`, `1d` or `3mo`, or a width for numbers. */
  readonly every: string | number;
  /** The time zone whose clocks and calendar count, such as `Europe/Madrid`. UTC by default. */
  readonly zone?: string | undefined;
}

/** The `group` of docs/QUERIES.md. */
export interface GroupBy<By extends string = string, Values extends Aggregates = Aggregates> {
  /** Rows with equal values in these fields form a group. By default, all rows form one. */
  readonly by?: readonly (By | Every<By>)[];
  /** The values to compute, each under the name that it gets in a group, such as `{ worth: { $sum: 'price' } }`. */
  readonly values?: Values;
}

/**
 * One group of a result. It has a member for each field of `by` and for each value. A number that JavaScript would
 * round is a string with all its digits.
 */
export type Group<By extends string = string, Values extends Aggregates = Aggregates> = {
  readonly [Name in By]: unknown;
} & { readonly [Name in keyof Values]: Computed<Values[Name]> };

type Computed<Asked> = Asked extends { readonly $count: unknown }
  ? number
  : Asked extends { readonly $sum: string }
    ? number | string
    : Asked extends { readonly $avg: string }
      ? number | string | null
      : unknown;

/**
 * Returns a grouping's JSON. Throws a `TypeError` for anything that JSON would drop or change. `parseQuery` checks the
 * rest.
 */
export function groupJson({ by, values }: GroupBy): string {
  const example = "such as { rows: { $count: {} }, worth: { $sum: 'price' } }";
  if (values !== undefined && !isPlainObject(values)) throw new TypeError(`values must be an object, ${example}`);
  const isOperand = (operand: unknown): boolean =>
    typeof operand === 'string' || (isPlainObject(operand) && Object.keys(operand).length === 0);
  for (const [name, value] of Object.entries(values ?? {})) {
    if (isPlainObject(value) && Object.values(value).every(isOperand)) continue;
    throw new TypeError(`values.${name} must have an operator and its field. Write values ${example}`);
  }
  const isItem = (item: unknown): boolean => typeof item === 'string' || isPlainObject(item);
  if (by !== undefined && !(Array.isArray(by) && Array.from(by).every(isItem))) {
    throw new TypeError(
      "by must be an array of names, such as ['price'], or of ranges, such as { field: 'ts', every: '1h' }",
    );
  }
  return JSON.stringify({ by, values });
}

/**
 * Parses the JSON of one group of a query's result. The server computes sums with exact decimals, so a number that
 * JavaScript would not print again with exactly the same value is returned as a string.
 */
export function parseGroup(text: string): unknown {
  return parseNumbersAsText(text, isRounded);
}

function isRounded(number: string): boolean {
  return !isSameNumber(number, String(Number(number)));
}

/**
 * Returns a copy of an option such as `sort` or `fields`. Throws a `TypeError` unless the option is an array of
 * strings.
 */
export function fieldNames(option: string, names: readonly string[]): string[] {
  if (Array.isArray(names) && Array.from(names).every((name) => typeof name === 'string')) return [...names];
  throw new TypeError(`${option} must be an array of names, such as ['${option === 'sort' ? '-' : ''}price']`);
}

/**
 * Throws a `TypeError` if an option is not in `known`. Without this check, a filter passed in place of the options
 * would be ignored, and all rows would match.
 */
export function checkOptions(method: string, options: object, known: readonly string[]): void {
  if (typeof options !== 'object' || options === null) {
    throw new TypeError(`${method} takes an object, such as { where: { price: 5 } }`);
  }
  const [unknown] = Object.keys(options).filter((name) => !known.includes(name));
  if (unknown === undefined) return;
  throw new TypeError(
    `${method} has no option ${JSON.stringify(unknown)}; it takes ${known.join(', ')}. Conditions belong in where`,
  );
}

/** Throws a `TypeError` if the options have a value for `name`, which the method cannot honour. */
export function refuseOption(method: string, options: unknown, name: string, advice: string): void {
  if ((options as Record<string, unknown> | null | undefined)?.[name] === undefined) return;
  throw new TypeError(`${method} has no option ${JSON.stringify(name)}; ${advice}`);
}

/** Works like `JSON.parse`, but returns a number as a string if a double would lose any of its digits. */
export function parseExactly(text: string): unknown {
  return parseNumbersAsText(text, losesDigits);
}

/**
 * Whether a double would lose any digit of a number. The rule is stricter for integers: `String(number)` must give the
 * same value. So 2^64 counts although a double holds it exactly, because JavaScript prints it as 18446744073709552000.
 */
export function losesDigits(number: string): boolean {
  return /^-?\d+$/.test(number) ? isRounded(number) : !fitsFloat(number, 64);
}

export function isPlainObject(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false;
  // Accept any prototype that has no prototype itself, instead of comparing with `Object.prototype`. Test runners make
  // objects in another realm, which has a different `Object.prototype`.
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

function kindOf(value: unknown): string {
  if (isDate(value)) return Number.isNaN(value.getTime()) ? 'an invalid Date' : 'a Date';
  if (typeof value === 'object' && value !== null) return `of the class ${value.constructor?.name}`;
  return value === undefined || value === null || typeof value === 'number' ? String(value) : `a ${typeof value}`;
}
