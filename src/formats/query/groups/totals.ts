import { getOrAdd } from '../../../runtime/maps.ts';
import { withRoomFor } from '../../../runtime/with-room.ts';
import { missing, skipValue } from '../../json/bytes.ts';
import { partsOf } from '../../numbers.ts';
import { doubleAt, powersOfTen } from '../constant.ts';
import type { Reached } from '../path.ts';
import { kindAt, kinds } from '../value-text.ts';
import type { Aggregate } from './grouping.ts';
import { nullValue, valueTextOf, wholeValue } from './value-texts.ts';

/** What a row adds to a total: a double as `doubleAt` gives it, or else the digits for a sum and the value text for an extreme. */
export type Operand = number | string;

/** Rows of one page of a column, each with a group. */
export interface Pairs {
  readonly offsets: Uint16Array;
  readonly groups: Int32Array;
  readonly count: number;
}

/** One member of `values`, for all groups. The order of the rows never changes a result. */
export interface Totals {
  /** Groups come in the order of their numbers. */
  addGroup(group: number): void;
  /** Returns by how many bytes it has grown. */
  add(group: number, operand: Operand): number;
  /** Adds the number at the offset of each pair, unless the code there is another than 0. */
  addAll(pairs: Pairs, numbers: Float64Array, codes: Uint32Array): void;
  /** For `merge` at another node. */
  stateOf(group: number): string;
  /** Returns by how many bytes it has grown. Throws if it is no state. */
  merge(group: number, state: string): number;
  /** Whether it has passed over all values. */
  isEmpty(group: number): boolean;
  /** The result, as a value text. */
  textOf(group: number): string;
}

/** Sums are exact from so many digits before the point to as many after it. That covers all doubles. */
const placesMax = 400;
const averageDigits = 40;
const bigPowers: bigint[] = [];

function bigPower(exponent: number): bigint {
  bigPowers[exponent] ??= 10n ** BigInt(exponent);
  return bigPowers[exponent];
}

/** undefined for `$count`. */
export function totalsOf({ operator }: Aggregate): Totals | undefined {
  if (operator === '$count') return undefined;
  return operator === '$min' || operator === '$max' ? new Extremes(operator === '$max') : new Sums(operator === '$avg');
}

/** undefined: the operator passes over this value. */
export function operandOf({ operator, path }: Aggregate, reached: Reached): Operand | undefined {
  const { document, at } = path!.throughItems(reached);
  const isNumber = at !== missing && kindAt(document, at) === kinds.number;
  const number = isNumber ? doubleAt(document, at) : Number.NaN;
  if (!Number.isNaN(number)) return number;
  if (operator === '$sum' || operator === '$avg')
    return isNumber ? document.bytes.toString('latin1', at, skipValue(document.bytes, at, document.end)) : undefined;
  const text = wholeValue(path!, reached);
  return text === nullValue ? undefined : text;
}

/** A number as `units` divided by ten to the `scale`. */
interface Addend {
  readonly text: string;
  readonly units: bigint;
  readonly scale: number;
  /** Whether numbers like it fit into a double as whole units. */
  readonly isShort: boolean;
  /** 0, or an infinity. */
  readonly infinite: number;
}

/** A row adds the same number to each of its groups, which may be thousands. */
let lastAddend = addendOf('0');

function addendOf(text: string): Addend {
  const { isNegative, digits: all, exponent } = partsOf(text);
  const sign = isNegative ? -1 : 1;
  const infinite = exponent > placesMax ? sign * Number.POSITIVE_INFINITY : 0;
  if (infinite !== 0 || exponent <= -placesMax) return { text, units: 0n, scale: 0, isShort: false, infinite };
  const digits = all.slice(0, exponent + placesMax);
  const scale = digits.length - exponent;
  const isShort = Math.max(digits.length, scale) < powersOfTen.length;
  return { text, units: isNegative ? -BigInt(digits) : BigInt(digits), scale, isShort, infinite };
}

/** What of a sum is not in its double. */
class Rest {
  units = 0n;
  scale = 0;
  /** 0, an infinity, or NaN if it has met both. */
  infinite = 0;

  add(units: bigint, scale: number): void {
    if (scale > this.scale) [this.units, this.scale] = [this.units * bigPower(scale - this.scale), scale];
    this.units += units * bigPower(this.scale - scale);
  }
}

/** Adds a number to the cells of a sum at `at`, if that is exact. */
function addUnits(cells: Float64Array, at: number, number: number): boolean {
  const power = cells[at + 1]!;
  const count = cells[at + 2]!;
  const units = Math.floor(number * power + 0.5);
  const sum = cells[at]! + units;
  // A double tells all numbers of 15 digits apart, so the units are exactly what the value's text has.
  if (!(units / power === number && Math.abs(units) < 1e15 && Math.abs(sum) < 9e15)) return false;
  cells[at] = sum;
  cells[at + 2] = count + 1;
  return true;
}

/** Adds decimals exactly. Most fit into a double as whole units, such as cents; the others go into a BigInt. */
class Sums implements Totals {
  readonly #isAverage: boolean;
  /** Three for each group: the units, how many of them make 1, and the count. */
  #cells: Float64Array = new Float64Array(0);
  readonly #rests = new Map<number, Rest>();

  constructor(isAverage: boolean) {
    this.#isAverage = isAverage;
  }

  addGroup(group: number): void {
    this.#cells = withRoomFor(3 * group + 2, this.#cells);
    this.#cells[3 * group + 1] = 1;
  }

  add(group: number, operand: Operand): number {
    const [cells, at] = [this.#cells, 3 * group];
    if (typeof operand === 'number' && addUnits(cells, at, operand)) return 0;
    const text = String(operand);
    if (text !== lastAddend.text) lastAddend = addendOf(text);
    const { units, scale, isShort, infinite } = lastAddend;
    const rest = this.#whole(group);
    rest.add(units, scale);
    rest.infinite += infinite;
    cells[at + 2]! += 1;
    if (isShort && scale > 0) cells[at + 1] = Math.max(cells[at + 1]!, powersOfTen[scale]!);
    return 0;
  }

  addAll({ offsets, groups, count }: Pairs, numbers: Float64Array, codes: Uint32Array): void {
    const cells = this.#cells;
    let pair = 0;
    // To read four rows before any write saves a third of the time.
    for (; pair + 3 < count; pair += 4) {
      const a = offsets[pair]!;
      const b = offsets[pair + 1]!;
      const c = offsets[pair + 2]!;
      const d = offsets[pair + 3]!;
      const ofA = numbers[a]!;
      const ofB = numbers[b]!;
      const ofC = numbers[c]!;
      const ofD = numbers[d]!;
      const toA = groups[pair]!;
      const toB = groups[pair + 1]!;
      const toC = groups[pair + 2]!;
      const toD = groups[pair + 3]!;
      const areAll = (codes[a]! | codes[b]! | codes[c]! | codes[d]!) === 0;
      if ((areAll || codes[a] === 0) && !addUnits(cells, 3 * toA, ofA)) this.add(toA, ofA);
      if ((areAll || codes[b] === 0) && !addUnits(cells, 3 * toB, ofB)) this.add(toB, ofB);
      if ((areAll || codes[c] === 0) && !addUnits(cells, 3 * toC, ofC)) this.add(toC, ofC);
      if ((areAll || codes[d] === 0) && !addUnits(cells, 3 * toD, ofD)) this.add(toD, ofD);
    }
    for (; pair < count; pair += 1) if (codes[offsets[pair]!] === 0) this.add(groups[pair]!, numbers[offsets[pair]!]!);
  }

  stateOf(group: number): string {
    const { units, scale, infinite } = this.#whole(group);
    return `${this.#cells[3 * group + 2]} ${units} ${scale} ${infinite}`;
  }

  merge(group: number, state: string): number {
    const [, count, units, scale, infinite] = /^(\d{1,15}) (-?\d{1,900}) (\d{1,3}) (0|NaN|-?Infinity)$/.exec(state)!;
    const rest = this.#whole(group);
    this.#cells[3 * group + 2]! += Number(count);
    rest.add(BigInt(units!), Number(scale));
    rest.infinite += Number(infinite);
    return 0;
  }

  isEmpty(group: number): boolean {
    return this.#cells[3 * group + 2] === 0;
  }

  textOf(group: number): string {
    const { units, scale, infinite } = this.#whole(group);
    if (infinite !== 0) return valueTextOf(String(infinite).replace('Infinity', '1e99999'));
    if (!this.#isAverage) return valueTextOf(`${units}e-${scale}`);
    if (this.isEmpty(group)) return nullValue;
    // The same scale for equal sums, so that they are rounded alike.
    const { isNegative, digits, exponent } = partsOf(`${units}e-${scale}`);
    const quotient = (BigInt(digits) * bigPower(averageDigits)) / BigInt(this.#cells[3 * group + 2]!);
    const exact = `${isNegative ? '-' : ''}${quotient}e${exponent - digits.length - averageDigits}`;
    return valueTextOf(Number.isFinite(Number(exact)) ? Number(exact) : exact);
  }

  /** Moves the units of the double into the rest. */
  #whole(group: number): Rest {
    const [cells, at] = [this.#cells, 3 * group];
    const rest = getOrAdd(this.#rests, group, () => new Rest());
    if (cells[at] !== 0) rest.add(BigInt(cells[at]!), powersOfTen.indexOf(cells[at + 1]!));
    cells[at] = 0;
    return rest;
  }
}

class Extremes implements Totals {
  /** 1 for the highest, -1 for the lowest. */
  readonly #sign: number;
  /** By group: that of the doubles, times `#sign`. */
  #numbers: Float64Array = new Float64Array(0);
  /** By group: that of the other values; empty if there is none. */
  readonly #texts: string[] = [];

  constructor(isMax: boolean) {
    this.#sign = isMax ? 1 : -1;
  }

  addGroup(group: number): void {
    this.#numbers = withRoomFor(group, this.#numbers);
    this.#numbers[group] = Number.NEGATIVE_INFINITY;
    this.#texts.push('');
  }

  add(group: number, operand: Operand): number {
    const before = this.#texts[group]!;
    if (typeof operand === 'number') this.#numbers[group] = Math.max(this.#numbers[group]!, operand * this.#sign);
    else if (before === '' || (this.#sign > 0 ? operand > before : operand < before)) this.#texts[group] = operand;
    return this.#texts[group]!.length - before.length;
  }

  addAll({ offsets, groups, count }: Pairs, numbers: Float64Array, codes: Uint32Array): void {
    const [best, sign] = [this.#numbers, this.#sign];
    for (let first = 0; first < count; first += 4) {
      // Few rows set a new extreme, and a look at four takes half as long.
      const mayChange =
        first + 3 >= count ||
        numbers[offsets[first]!]! * sign > best[groups[first]!]! ||
        numbers[offsets[first + 1]!]! * sign > best[groups[first + 1]!]! ||
        numbers[offsets[first + 2]!]! * sign > best[groups[first + 2]!]! ||
        numbers[offsets[first + 3]!]! * sign > best[groups[first + 3]!]!;
      if (!mayChange) continue;
      for (let pair = first; pair < Math.min(count, first + 4); pair += 1) {
        const number = numbers[offsets[pair]!]! * sign;
        if (number > best[groups[pair]!]! && codes[offsets[pair]!] === 0) best[groups[pair]!] = number;
      }
    }
  }

  stateOf(group: number): string {
    return Buffer.from(this.textOf(group), 'latin1').toString('base64');
  }

  merge(group: number, state: string): number {
    const text = Buffer.from(state, 'base64').toString('latin1');
    return text === nullValue || text === '' ? 0 : this.add(group, text);
  }

  isEmpty(group: number): boolean {
    return this.#texts[group] === '' && !Number.isFinite(this.#numbers[group]);
  }

  textOf(group: number): string {
    const number = this.#numbers[group]!;
    if (Number.isFinite(number)) this.add(group, valueTextOf(number * this.#sign));
    return this.#texts[group] || nullValue;
  }
}
