// The step from what is known of a field, and from the table's settings, to the SQL type of its column.

import type { DeclaredType } from '../../formats/declared.ts';
import { type FieldType, usualDigitLimits } from '../../formats/documents/types/field-type.ts';
import { amountLimits } from '../../formats/documents/types/stray-numbers.ts';
import { type Digits, mergeDigits, noDigits } from '../../formats/vectors/summary.ts';
import { digitsMax } from './numbers.ts';
import {
  clockKinds,
  dayKinds,
  declaredKinds,
  kinds,
  nestedKinds,
  numberKinds,
  textKinds,
  timeKinds,
} from './value-kinds.ts';

/**
 * The types that a table's column can have, by their names in PostgreSQL. A `numeric` without a size holds any numbers
 * exactly, but is slower, because DuckDB has them as texts.
 */
export type ColumnType =
  | 'boolean'
  | 'integer'
  | 'bigint'
  | `numeric(${number},${number})`
  | 'numeric'
  | 'double precision'
  | 'text'
  | 'uuid'
  | 'bytea'
  | 'date'
  | 'time'
  | 'timestamp'
  | 'timestamptz'
  | 'interval'
  | 'json';

/** All that rows and schemas have told about a field. It is plain data that never changes, so columns can share it. */
export interface ColumnSummary {
  /** A set of the bits of `kinds`. */
  readonly kinds: number;
  readonly digits: Digits;
  /** Has an item for each size among the numbers of the kind `longNumber`, with the most extreme last. */
  readonly longDigits: readonly Digits[];
  /** The field's type in the latest schema. */
  readonly declared: DeclaredType | undefined;
  /** The most digits before the point that a schema has declared. */
  readonly declaredDigits: number;
  readonly wasDeclaredInteger: boolean;
}

export interface TypeSettings {
  /** The field's type in the setting `types`. */
  readonly setting: FieldType | undefined;
  /** The result of `rankedKinds` for the `setting`. */
  readonly ranks: readonly number[] | undefined;
}

export const emptySummary: ColumnSummary = {
  kinds: 0,
  digits: noDigits,
  longDigits: [],
  declared: undefined,
  declaredDigits: 0,
  wasDeclaredInteger: false,
};

/** A decimal with a larger scale leaves sums and constants fewer than 12 digits before the point. */
const roomyScaleMax = digitsMax - 12;
/** Beside the noise of a float, a sum of numbers with more digits before the point could overflow a decimal. */
const noisyWholeMax = 12;

/** Merges the kinds and digits of some values into a summary. Returns the summary itself if they add nothing. */
export function merge(summary: ColumnSummary, someKinds: number, someDigits: Digits): ColumnSummary {
  const all = summary.kinds | someKinds;
  const digits = mergeDigits(summary.digits, someDigits);
  return all === summary.kinds && digits === summary.digits ? summary : { ...summary, kinds: all, digits };
}

/** Works like `merge` for the digits of one long number, which `digits` leaves out. */
export function mergeLong(summary: ColumnSummary, own: Digits): ColumnSummary {
  const known = summary.longDigits.find((each) => each.whole === own.whole && each.neededScale === own.neededScale);
  const merged = mergeDigits(known ?? noDigits, own);
  if (merged === known) return summary;
  const excessOf = ({ whole, neededScale }: Digits): number =>
    Math.max(whole - usualDigitLimits.whole, neededScale - usualDigitLimits.scale);
  const longDigits = [...summary.longDigits.filter((each) => each !== known), merged];
  longDigits.sort((a, b) => excessOf(a) - excessOf(b) || a.whole - b.whole || a.neededScale - b.neededScale);
  return { ...summary, longDigits };
}

/**
 * Merges a schema's type into a summary. A JSON Schema's `number` never becomes an integer, even while all values are
 * whole, because a division would then drop its remainder.
 */
export function mergeDeclared(summary: ColumnSummary, declared: DeclaredType | undefined): ColumnSummary {
  const isDecimal = typeof declared === 'object';
  const { precision, scale } = isDecimal ? declared : { precision: 0, scale: 0 };
  const integerBits = declared === 'long' ? 64 : isDecimal || declared === 'number' ? 128 : 0;
  return {
    ...summary,
    digits: mergeDigits(summary.digits, { ...noDigits, scale, integerBits, hasZeros: isDecimal }),
    declared,
    declaredDigits: Math.max(summary.declaredDigits, precision - scale),
    wasDeclaredInteger: summary.wasDeclaredInteger || declared === 'int' || declared === 'long',
  };
}

export function columnTypeOf(summary: ColumnSummary, settings: TypeSettings): ColumnType {
  const fixed = settings.setting?.fixed;
  if (typeof fixed === 'object') return `numeric(${fixed.precision},${fixed.scale})`;
  if (fixed === 'local') return 'timestamp';
  if (fixed === 'zoned') return 'timestamptz';
  if (fixed !== undefined) return fixed === 'long' ? 'bigint' : fixed;
  const all = summary.kinds & heldKindsOf(summary, settings) || expectedKindOf(summary, settings);
  const only = (some: number): boolean => (all & ~some) === 0;
  if ((all & (nestedKinds | kinds.oddText)) !== 0) return 'json';
  if (only(dayKinds)) return all & kinds.zoned ? 'timestamptz' : all & kinds.local ? 'timestamp' : 'date';
  if (all === kinds.clock) return 'time';
  if (only(clockKinds) || all === kinds.duration) return 'interval';
  if (all & timeKinds) return 'text';
  if (only(textKinds)) return all === kinds.uuid ? 'uuid' : all === kinds.bytes ? 'bytea' : 'text';
  if (all === kinds.number) return numberTypeOf(summary, settings);
  if (only(numberKinds)) {
    if (!heldDigitsOf(summary, settings).hasInexact) return 'double precision';
    if (staysNumeric(settings)) return 'numeric';
  }
  return all === kinds.boolean ? 'boolean' : 'json';
}

/** Returns the kinds of value that the column holds. A value of another kind is NULL. */
export function heldKindsOf(summary: ColumnSummary, { ranks }: TypeSettings): number {
  return ranks?.find((rank) => rank & summary.kinds) ?? -1;
}

/** Returns the kind of value that the schema and the settings announce. It decides the type while all rows are null. */
export function expectedKindOf({ declared = 'text' }: ColumnSummary, { setting, ranks }: TypeSettings): number {
  const kind = typeof declared === 'object' ? kinds.number : declaredKinds[declared];
  // A fixed type takes the place of the schema's in the summary.
  if (setting === undefined || setting.fixed !== undefined) return kind;
  // Arrays and times of a schema keep their kind. A column holds neither an object nor a time as a number.
  if (kind === kinds.nested || ranks!.some((rank) => rank & kind)) return kind;
  return setting.name === 'duration' ? kinds.duration : setting.isTime ? kinds.zoned : kinds.number;
}

/** Whether a decimal of DuckDB can hold all of the numbers exactly. */
function fitsDecimal({ whole, neededScale }: Digits): boolean {
  return whole + neededScale <= digitsMax;
}

export function areAmounts({ whole, neededScale }: Digits): boolean {
  return whole <= amountLimits.whole && neededScale <= amountLimits.scale;
}

function lookLikeFloats(digits: Digits): boolean {
  return !digits.hasInexact && (!fitsDecimal(digits) || (digits.neededScale > amountLimits.scale && !digits.hasZeros));
}

/** Whether the column has amounts other than zero, and only its stray numbers make it look like one of floats. */
export function hasStrays(summary: ColumnSummary, settings: TypeSettings): boolean {
  const { digits } = summary;
  const hasAmounts = digits.whole + digits.neededScale > 0 && areAmounts(digits);
  return hasAmounts && !settings.setting?.isDecimal && lookLikeFloats(heldDigitsOf(summary, settings));
}

export function allDigitsOf({ digits, longDigits }: ColumnSummary): Digits {
  return longDigits.reduce(mergeDigits, digits);
}

/**
 * Returns the digits of the numbers that the column holds. With a setting, it gives up those that it has no room for.
 */
export function heldDigitsOf(summary: ColumnSummary, settings: TypeSettings): Digits {
  if (settings.setting === undefined || !isCrowded(summary, settings)) return allDigitsOf(summary);
  return summary.longDigits.reduce((held, long) => {
    const both = mergeDigits(held, long);
    return fitsDecimal(both) ? both : held;
  }, summary.digits);
}

export function isWithin(digits: Digits, held: Digits): boolean {
  return digits.whole <= held.whole && digits.neededScale <= held.neededScale;
}

/** Whether the column becomes `numeric` instead of `json` if no faster type holds its numbers. */
export function staysNumeric({ setting }: TypeSettings): boolean {
  return setting !== undefined;
}

/** Whether no decimal or double that the column may take holds all of its numbers exactly. */
export function isCrowded(summary: ColumnSummary, { setting }: TypeSettings): boolean {
  const digits = allDigitsOf(summary);
  return !fitsDecimal(digits) && (digits.hasInexact || setting?.isDecimal === true);
}

/** Returns whether the type is an integer or a decimal in DuckDB. */
export function isExact(type: ColumnType): boolean {
  return type === 'integer' || type === 'bigint' || type.startsWith('numeric(');
}

/** Returns the type that holds all numbers of a column, exactly if there is such a type. */
function numberTypeOf(summary: ColumnSummary, settings: TypeSettings): ColumnType {
  const digits = heldDigitsOf(summary, settings);
  const { whole, integerBits } = digits;
  if (!settings.setting?.isDecimal) {
    if (digits.scale === 0 && integerBits < 128) return integerBits <= 32 ? 'integer' : 'bigint';
    if (lookLikeFloats(digits)) {
      // The noise of floats is common, and exact products are slow, so only a declared number stays exact beside it.
      const staysExact = hasStrays(summary, settings) && (staysNumeric(settings) || !fitsDecimal(digits));
      if (!staysExact) return 'double precision';
      if (digits.scale > usualDigitLimits.scale || whole > noisyWholeMax) return 'numeric';
    }
  }
  if (!fitsDecimal(digits)) return staysNumeric(settings) ? 'numeric' : 'json';
  const scale = Math.min(digits.scale, digitsMax - whole);
  if (scale > roomyScaleMax && summary.declaredDigits === 0 && staysNumeric(settings)) return 'numeric';
  return `numeric(${Math.max(1, whole + scale, Math.min(summary.declaredDigits + scale, digitsMax))},${scale})`;
}
