import type { DeclaredDecimal } from '../../formats/declared.ts';
import { isSameNumber, partsOf } from '../../formats/numbers.ts';
import type { ColumnType } from './shape.ts';
import type { NumbersTyping } from './typing.ts';

/** A decimal of DuckDB has at most this many digits. */
const digitsMax = 38;
/** A double can represent any number with up to this many digits without losing one. */
const doubleDigits = 15;
/** A number with more digits after the point is probably a float rather than an amount of money. */
const amountScaleMax = 9;

/** Infers the SQL type that holds all numbers of a column, exactly if there is such a type. The type can only widen. */
export class Numbers {
  /** Set when a newly seen number or schema may have widened the column's SQL type. The caller resets it. */
  hasGrown = false;
  /** Whether the type stays a type of numbers if none holds all of them exactly. Otherwise it becomes `json` then. */
  mayRound = false;
  #isAlwaysNumeric = false;
  #integerBits: 32 | 64 | 128 = 32;
  /**
   * The largest number of digits before the point. `#wholeDigits` is for the numbers seen so far, and `#declaredDigits`
   * is what a schema declares.
   */
  #wholeDigits = 0;
  #declaredDigits = 0;
  /** The largest number of digits after the point. `#scale` includes trailing zeros, and `#neededScale` does not. */
  #scale = 0;
  #neededScale = 0;
  #areDoubles = true;
  #areDecimals = false;

  get typing(): NumbersTyping {
    return {
      integerBits: this.#integerBits,
      digits: [this.#wholeDigits, this.#declaredDigits, this.#scale, this.#neededScale],
      areDoubles: this.#areDoubles,
      areDecimals: this.#areDecimals,
    };
  }

  set typing({ integerBits, digits, areDoubles, areDecimals }) {
    this.#integerBits = integerBits;
    [this.#wholeDigits, this.#declaredDigits, this.#scale, this.#neededScale] = digits;
    this.#areDoubles = areDoubles;
    this.#areDecimals = areDecimals;
  }

  /** Whether every number seen so far survives conversion to a double and back to text. */
  get areDoubles(): boolean {
    return this.#areDoubles;
  }

  /** Whether a decimal of DuckDB can hold all numbers seen so far exactly. */
  get fits(): boolean {
    return this.#wholeDigits + this.#neededScale <= digitsMax;
  }

  get type(): ColumnType {
    const whole = this.#wholeDigits;
    if (this.#scale === 0 && this.#integerBits < 128) return this.#integerBits === 32 ? 'integer' : 'bigint';
    const { fits } = this;
    const areFloats = this.#areDoubles && (!fits || (this.#neededScale > amountScaleMax && !this.#areDecimals));
    if (areFloats && !this.#isAlwaysNumeric) return 'double precision';
    if (!fits && !this.mayRound) return 'json';
    if (whole > digitsMax) return 'double precision';
    const scale = Math.min(this.#scale, digitsMax - whole);
    return `numeric(${Math.max(1, whole + scale, Math.min(this.#declaredDigits + scale, digitsMax))},${scale})`;
  }

  /** Takes over all that `other` has seen. */
  inherit(other: Numbers): void {
    this.#widen(other.#integerBits, other.#wholeDigits, other.#scale, other.#neededScale);
    this.#declaredDigits = other.#declaredDigits;
    this.#areDoubles = other.#areDoubles;
    this.#areDecimals = other.#areDecimals;
  }

  /** Makes the type `numeric`, whatever the numbers are. A number with too many digits before the point is `huge`. */
  keepNumeric(): void {
    this.#isAlwaysNumeric = true;
    this.#integerBits = 128;
  }

  /**
   * Widens the type to a schema's type. A JSON Schema's `number` never becomes an integer, even while all values are
   * whole, because a division would then drop its remainder.
   */
  declare(type: 'long' | 'number' | DeclaredDecimal): void {
    this.#widen(type === 'long' ? 64 : 128, 0, typeof type === 'string' ? 0 : type.scale, 0);
    if (typeof type === 'string') return;
    this.#areDecimals = true;
    this.#declaredDigits = Math.max(this.#declaredDigits, type.precision - type.scale);
  }

  /**
   * Widens the type to fit the number in `bytes[start, end)`. Returns `huge` if no type can hold the number, and
   * `exponent` if it is written with an exponent.
   */
  see(bytes: Buffer, start: number, end: number): 'plain' | 'exponent' | 'huge' {
    const first = bytes[start] === 0x2d ? start + 1 : start;
    let point = end;
    for (let at = first; at < end; at += 1) {
      if (bytes[at]! > 0x39) return this.#seeUnusual(bytes.toString('latin1', start, end)) ? 'exponent' : 'huge';
      if (bytes[at] === 0x2e) point = at;
    }
    const whole = bytes[first] === 0x30 ? 0 : point - first;
    const scale = Math.max(0, end - point - 1);
    let needed = scale;
    while (needed > 0 && bytes[point + needed] === 0x30) needed -= 1;
    if (whole + needed > digitsMax) return this.#seeUnusual(bytes.toString('latin1', start, end)) ? 'plain' : 'huge';
    // Trailing zeros, as in `1.50`, suggest a decimal type. Floats are never printed with them, except for a single
    // zero as in `1.0`.
    if (scale > 1 && needed < scale && !this.#areDecimals) {
      this.#areDecimals = true;
      this.hasGrown = true;
    }
    if (whole + needed > doubleDigits && this.#areDoubles) this.#checkDouble(bytes.toString('latin1', start, end));
    const isUnsure = scale === 0 && ((whole === 10 && this.#integerBits === 32) || whole === 19);
    const bits = isUnsure
      ? bitsOf(BigInt(bytes.toString('latin1', start, end)))
      : whole < 11
        ? 32
        : whole < 19
          ? 64
          : 128;
    this.#widen(bits, whole, scale, needed);
    return 'plain';
  }

  /**
   * Widens the type to fit a number that has an exponent or too many digits. Returns false if the number fits neither a
   * decimal nor a double.
   */
  #seeUnusual(text: string): boolean {
    const { digits, exponent } = partsOf(text);
    const whole = Math.max(0, exponent);
    const scale = Math.max(0, digits.length - exponent);
    if (whole + scale > digitsMax && !isDouble(text)) return false;
    if (whole > digitsMax && this.#isAlwaysNumeric) return false;
    this.#checkDouble(text);
    this.#widen(128, whole, scale, scale);
    return true;
  }

  #checkDouble(text: string): void {
    if (!this.#areDoubles || isDouble(text)) return;
    this.#areDoubles = false;
    this.hasGrown = true;
  }

  #widen(bits: 32 | 64 | 128, whole: number, scale: number, needed: number): void {
    if (
      bits <= this.#integerBits &&
      whole <= this.#wholeDigits &&
      scale <= this.#scale &&
      needed <= this.#neededScale
    ) {
      return;
    }
    if (bits > this.#integerBits) this.#integerBits = bits;
    this.#wholeDigits = Math.max(whole, this.#wholeDigits);
    this.#scale = Math.max(scale, this.#scale);
    this.#neededScale = Math.max(needed, this.#neededScale);
    this.hasGrown = true;
  }
}

function isDouble(text: string): boolean {
  const number = Number(text);
  return Number.isFinite(number) && isSameNumber(text, String(number));
}

function bitsOf(integer: bigint): 32 | 64 | 128 {
  return BigInt.asIntN(32, integer) === integer ? 32 : BigInt.asIntN(64, integer) === integer ? 64 : 128;
}
