import type { Operator } from './arithmetic.ts';
import { guarded, type Native, remoteText } from './fallback.ts';
import { constant, decimalType, numericText, scaleMax, spelled } from './texts.ts';
import { at, bind, bindSql, type Digits, type Session, type Value } from './value.ts';

const integerDigits: Readonly<Record<string, number>> = { int2: 5, int4: 10, int8: 19 };

/** Returns a `Value` for SQL that already is a DECIMAL with these digits in DuckDB. It adds no cast. */
export function typed(sql: string, precision: number, scale: number): Value {
  return { type: 'numeric', sql, digits: { precision: Math.min(precision, 38), scale } };
}

export function decimal(sql: string, precision: number, scale: number): Value {
  return typed(`${sql}::${decimalType({ precision: Math.min(precision, 38), scale })}`, precision, scale);
}

/** Turns an integer into a numeric. A numeric stays as it is. */
export function asNumeric(value: Value): Value {
  return value.type === 'numeric' ? value : decimal(value.sql, integerDigits[value.type]!, 0);
}

/**
 * Returns a precision and a scale that fit all of these DECIMALs, within the limit of 38 digits. DuckDB's own common
 * type would round some values.
 */
export function commonDigits(values: readonly Value[]): Digits {
  const most = (count: (digits: Digits) => number) =>
    values.reduce((max, { digits }) => Math.max(max, count(digits!)), 0);
  const scale = most((digits) => digits.scale);
  return { precision: Math.min(38, most((digits) => digits.precision - digits.scale) + scale), scale };
}

export function widened({ sql, digits, constant }: Value, to: Digits): string {
  if (constant) return `'${constant}'::${decimalType(to)}`;
  return digits!.precision === to.precision && digits!.scale === to.scale ? sql : `${sql}::${decimalType(to)}`;
}

/**
 * Translates exact arithmetic on two values of PostgreSQL's type numeric. DuckDB computes the result itself if it holds
 * both as DECIMALs and the result's scale is known. Otherwise DuckDB passes the numbers as texts to our function
 * `postgres_operator`, which computes the result in JavaScript or, failing that, in PGlite.
 */
export function arithmetic(session: Session, operator: Operator, a: Value, b: Value): Value {
  const operands = [at(spelled(a), numericText(a)), operator, at(spelled(b), numericText(b))];
  const text = remoteText(session, 'numeric', operands, { operator });
  if (!a.digits || !b.digits) return { type: 'numeric', sql: text };
  const factor = operator === '/' ? reciprocalOf(b) : b;
  const result = factor && (operator === '+' || operator === '-' ? added(operator, a, b) : multiplied(a, factor));
  if (!result) return { type: 'numeric', sql: text, quotient: operator === '/' ? [a, b] : undefined };
  return operator === '/' || a.spelling || b.spelling ? { ...result, spelling: text } : result;
}

function added(operator: Operator, a: Value, b: Value): Value {
  const digits = commonDigits([a, b]);
  return typed(`(${widened(a, digits)} ${operator} ${widened(b, digits)})`, digits.precision + 1, digits.scale);
}

export function multiplied(a: Value, b: Value): Value | undefined {
  const left = a.digits!;
  const right = b.digits!;
  const scale = left.scale + right.scale;
  if (scale > scaleMax) return undefined;
  // DuckDB multiplies two DECIMALs of up to 18 digits in 18 digits, even if the product needs more. Widening one factor
  // to 19 digits prevents an overflow.
  const precision = left.precision + right.precision > 18 ? Math.max(19, left.precision) : left.precision;
  return typed(`(${widened(a, { ...left, precision })} * ${b.sql})`, precision + right.precision, scale);
}

/**
 * Returns the exact reciprocal of a whole constant such as 100.0 or 8. Returns undefined for any other divisor, or if
 * the reciprocal needs more than 9 places.
 */
function reciprocalOf(divisor: Value): Value | undefined {
  const [, whole] = /^([1-9]\d{0,9})(\.0+)?$/.exec(divisor.constant ?? '') ?? [];
  const places = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9].find((count) => 10 ** count % Number(whole) === 0);
  return places === undefined ? undefined : constant('numeric', (1 / Number(whole)).toFixed(places));
}

/**
 * Converts a numeric of any length to a DECIMAL by cutting off the digits after `scale` decimal places. It appends one
 * more digit: 1 if any nonzero digit was cut off, and otherwise 0.
 *
 * The result can replace the original in two cases: in a comparison with a number of at most `scale` places, and when
 * rounding to fewer than `scale` places.
 *
 * `beyond` builds the SQL for numbers that do not fit the DECIMAL. Its argument is an SQL expression for the number as
 * text.
 */
export function cut(value: Value, scale: number, beyond = (text: string): string => text): Value {
  const type = decimalType({ precision: 38, scale: scale + 1 });
  const ofText = (sql: string) =>
    bindSql(sql, (text) => {
      const short = `regexp_replace(${text}, '(\\.\\d{${scale}})0*[1-9]\\d*$', '\\11')`;
      return `coalesce(try_cast(${short} as ${type}), (${beyond(text)})::${type})`;
    });
  const [dividend, divisor] = value.quotient ?? [];
  const shifted = dividend && scale <= 9 && multiplied(dividend, constant('numeric', `${10 ** scale}`));
  if (!shifted) return typed(ofText(value.sql), 38, scale + 1);
  const digits = commonDigits([shifted, divisor!]);
  const sql = bind([shifted, divisor!], (a, b) => {
    const exact = bindSql(`(${widened(a, digits)} % ${widened(b, digits)})`, (rest) => {
      // Compute the whole part of the quotient. Subtracting the remainder first makes the division come out even, so
      // doubles give the right integer.
      const whole = `((${widened(a, digits)} - ${rest})::double / ${b.sql}::double)::bigint`;
      return `(${whole} * 10 + sign(${rest}) * sign(${b.sql}))::decimal(18,0) * ${(10 ** -(scale + 1)).toFixed(scale + 1)}`;
    });
    const isSmall = `abs(${a.sql}::double) < 1e13 * abs(${b.sql}::double)`;
    return `case when ${isSmall} then ${exact}::${type} end`;
  });
  return typed(`coalesce(${sql}, ${ofText(value.sql)})`, 38, scale + 1);
}

/**
 * Returns the `Native` for round, trunc, floor or ceil. The optional second argument of the call is the number of
 * places.
 */
export function rounding(name: string): Native {
  return (call) => {
    const [value, count] = call.args as [Value, Value?];
    const places = count ? Number(count.constant ?? Number.NaN) : 0;
    if (!(places >= 0 && places <= scaleMax)) return undefined;
    const rounded = ({ sql, digits }: Value) =>
      decimal(`${name}(${sql}${count ? `, ${places}` : ''})`, digits!.precision - digits!.scale + places + 1, places);
    if (value.digits) return rounded(value);
    if (value.quotient) return rounded(cut(value, places + 1));
    return guarded(call, (text) => [
      `regexp_matches(${text}, '^-?\\d{1,17}(\\.|$)')`,
      numericText(rounded(cut({ type: 'numeric', sql: text }, places + 1))),
    ]);
  };
}

/**
 * Returns SQL for a DuckDB DECIMAL that stands in for `value`, a PostgreSQL numeric. Casting that DECIMAL to `scale`
 * decimal places gives the same result as casting `value`.
 */
export function castable(value: Value, scale: number): string {
  return (value.digits ? value : cut(value, scale + 1)).sql;
}

/** Casts a numeric to `numeric(precision, scale)`. A text that fits as it is avoids the slow DECIMAL of 38 digits. */
export function withDigits(value: Value, { precision, scale }: Digits): Value {
  const rounded = (each: Value): Value => decimal(castable(each, scale), precision, scale);
  if (value.digits || value.quotient || scale === precision) return rounded(value);
  const fitting = `-?\\d{1,${precision - scale}}(\\.\\d{0,${scale}})?`;
  const sql = bindSql(value.sql, (text) => {
    const [direct, other] = [decimal(text, precision, scale), rounded({ type: 'numeric', sql: text })];
    return `case when regexp_full_match(${text}, '${fitting}') then ${direct.sql} else ${other.sql} end`;
  });
  return typed(sql, precision, scale);
}
