// The kinds of values that a column tells apart. Each kind is one bit, so a number can hold a set of kinds.

import type { DeclaredType } from '../../formats/declared.ts';
import type { FieldType } from '../../formats/documents/types/field-type.ts';

export const kinds = {
  boolean: 1 << 0,
  number: 1 << 1,
  /** The bit for a number that its schema declares as floating-point, and for NaN and the infinities. */
  float: 1 << 2,
  hugeNumber: 1 << 3,
  text: 1 << 4,
  /** The bit for a string that SQL's type `text` cannot hold, because it has a NUL or half of a surrogate pair. */
  oddText: 1 << 5,
  uuid: 1 << 6,
  bytes: 1 << 7,
  /** The bit for an object, and for a text that a schema declares as JSON. */
  nested: 1 << 8,
  array: 1 << 9,
  date: 1 << 10,
  local: 1 << 11,
  zoned: 1 << 12,
  clock: 1 << 13,
  /** The bit for a time of day that is negative or later than 24:00, as MySQL's `TIME` may be. */
  longClock: 1 << 14,
  duration: 1 << 15,
  /** The bit for a time that SQL's types cannot hold: its year is out of range, or it is a time of day with a zone. */
  oddTime: 1 << 16,
  /** These two bits only serve to count the rows in which a column has put NULL for a value, or for an array. */
  unfit: 1 << 17,
  unfitArray: 1 << 18,
  /** This bit counts the rows with a stray number, or with any beyond `usualDigitLimits` in a field with a type. */
  longNumber: 1 << 19,
  /** This bit counts the rows in whose text a character has been replaced. */
  mendedText: 1 << 20,
} as const;

/** These bits count rows, and have no say in a column's type. */
export const countedKinds = kinds.unfit | kinds.unfitArray | kinds.longNumber | kinds.mendedText;
export const numberKinds = kinds.number | kinds.float;
export const textKinds = kinds.text | kinds.uuid | kinds.bytes;
export const nestedKinds = kinds.nested | kinds.array;
export const dayKinds = kinds.date | kinds.local | kinds.zoned;
export const clockKinds = kinds.clock | kinds.longClock;
export const timeKinds = dayKinds | clockKinds | kinds.duration | kinds.oddTime;

/** Maps each type of a schema, except decimals, to its kind of value. */
export const declaredKinds: Readonly<Record<Extract<DeclaredType, string>, number>> = {
  ...kinds,
  int: kinds.number,
  long: kinds.number,
  double: kinds.float,
  jsonText: kinds.nested,
  zonedClock: kinds.oddTime,
};

/** Returns the kinds of value that fit a schema's type. The result has all bits if any value fits. */
export function fittingKinds(declared: DeclaredType | undefined): number {
  const kind = typeof declared === 'object' ? kinds.number : declaredKinds[declared ?? 'nested'];
  if (kind === kinds.nested || kind === kinds.oddTime) return -1;
  return kind & dayKinds ? dayKinds : kind & clockKinds ? clockKinds : kind;
}

/**
 * Returns the sets of kinds that fit a type of the setting `types`. A column holds the first set of which the
 * table has a value. Arrays come last, because the type applies to their items.
 */
export function rankedKinds({ name, isTime, fixed }: FieldType): readonly number[] {
  if (fixed !== undefined) return [fittingKinds(fixed)];
  if (name === 'duration') return [kinds.duration, kinds.array];
  return isTime ? [dayKinds, clockKinds, kinds.array] : [name === 'decimal' ? kinds.number : numberKinds, kinds.array];
}
