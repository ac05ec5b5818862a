/** The largest measures of some numbers. */
export interface Digits {
  /** The digits before the point. */
  readonly whole: number;
  /** The digits after the point. `scale` includes trailing zeros, and `neededScale` does not. */
  readonly scale: number;
  readonly neededScale: number;
  /** The size of an integer that holds the numbers: 32, 64 or 128. It is 0 if there are none. */
  readonly integerBits: number;
  /** Whether there is a number as which no double prints. */
  readonly hasInexact: boolean;
  /** Whether a number has trailing zeros, as in `1.50`, with which floats are never printed. */
  readonly hasZeros: boolean;
}

export interface FieldSummary {
  readonly name: string;
  /** The number of rows for each of `valueKinds`. A binary format may count an `escapedText` as a `text`. */
  readonly counts: readonly number[];
  /** Measures the values of the kind `number`. */
  readonly digits: Digits;
  /** Measures the numbers within `amountLimits`. The others are *long*. */
  readonly amountDigits: Digits;
  readonly longCount: number;
}

/** Describes the members at the top of some rows of a batch. Declined rows leave no trace in it. */
export interface Summary {
  /** The fields in the order of their first appearance. Rows with a schema have their members in no fixed order. */
  readonly fields: readonly FieldSummary[];
  /**
   * Lists the first `firstRowsMax` rows that have each kind in each field, in the order of the rows and their members.
   * An item is `row << 16 | field << 5 | kind`, where `field` is a place in `fields`.
   */
  readonly firstRows: Uint32Array;
}

export const firstRowsMax = 101;
/** `firstRows` lists long numbers under this kind, apart from the other numbers. */
export const longKind = 12;

export const noDigits: Digits = {
  whole: 0,
  scale: 0,
  neededScale: 0,
  integerBits: 0,
  hasInexact: false,
  hasZeros: false,
};

/** Returns the measures of the numbers of both. That is the object `known` itself if `other` adds nothing. */
export function mergeDigits(known: Digits, other: Digits): Digits {
  const addsNothing =
    other.whole <= known.whole &&
    other.scale <= known.scale &&
    other.neededScale <= known.neededScale &&
    other.integerBits <= known.integerBits &&
    (known.hasInexact || !other.hasInexact) &&
    (known.hasZeros || !other.hasZeros);
  if (addsNothing) return known;
  return {
    whole: Math.max(known.whole, other.whole),
    scale: Math.max(known.scale, other.scale),
    neededScale: Math.max(known.neededScale, other.neededScale),
    integerBits: Math.max(known.integerBits, other.integerBits),
    hasInexact: known.hasInexact || other.hasInexact,
    hasZeros: known.hasZeros || other.hasZeros,
  };
}
