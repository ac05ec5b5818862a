import { extendedValue } from '../connect/mongodb.ts';
import { backslash, type Document, passingDocumentOf, quote, skipValue } from '../json/bytes.ts';
import { isSameNumber, queriedFloat } from '../numbers.ts';
import { tags } from '../sort-text.ts';
import { parseDuration } from '../times/duration.ts';
import { comparableText, isClock, parseTime, type Time, timeForms } from '../times/time.ts';
import { momentOf } from './time-value.ts';
import { type Kind, kindAt, kinds, textAt, timeMarkAt } from './value-text.ts';

const likeNumber = /^"-?(0|[1-9]\d*)(\.\d+)?"$/;
const likeComparableTime = /^[-:;.\dTZ]+$/;
type Meaning = Pick<Constant, 'kind' | 'text' | 'nearest'>;

const noTimes: readonly undefined[] = [];
/** A double can represent every number with up to this many digits distinctly. */
const digitsMax = 15;
const doubleBytesMax = 40;
export const powersOfTen: readonly number[] = Array.from({ length: digitsMax + 1 }, (_, power) => Number(`1e${power}`));

/** A value in a filter. */
export class Constant {
  readonly kind: Kind;
  /**
   * The constant's *sort text*: an encoding whose string order is the order of the values. Indexes use the same
   * encoding.
   */
  readonly text: string;
  /**
   * The number or MongoDB ObjectId that the constant may also stand for, such as 5 for "5". A value that a schema has
   * decoded to that type is compared with this instead. For an array or object with texts such as
   * "1.5s", it has durations in their place. It is undefined for any other constant.
   */
  readonly typed: Constant | undefined;
  /**
   * If the constant is a time, this has its equivalent in each form of time, such as a date or a time with a zone. A
   * stored time begins with a byte that marks its form, and that byte is the index of the item to compare with. The
   * list is empty if the constant is not a time.
   */
  readonly times: readonly (Meaning | undefined)[];
  /**
   * The constant's time in ms since 1970, as `momentOf` computes it. It is NaN unless the constant is the text of a
   * time with a date.
   */
  readonly moment: number;
  /** The double that is nearest to the constant, or NaN if the constant is not a number. */
  readonly nearest: number;
  readonly #isShort: boolean;
  /**
   * Caches a `Constant` for each entry of `times`. Each is made only when a comparison needs it, since a filter may
   * list thousands of times.
   */
  #timeConstants: Constant[] | undefined;
  readonly #string: string | undefined;
  /**
   * The UTF-8 of `#string`. It is made at the first comparison, because a query that an index answers does not need it.
   */
  #bytes: Buffer | undefined;

  /**
   * Parses a constant. `json` must be valid, and have no space around it. `isBound` says that the constant is a bound
   * of a range.
   */
  constructor(json: string, hasTyped = true, isBound = false) {
    const document = passingDocumentOf(json);
    this.kind = kindAt(document, 0);
    this.text = textAt(document, 0);
    this.nearest = this.kind === kinds.number ? Number(json) : Number.NaN;
    this.#isShort = !Number.isNaN(shortNumberAt(document, 0));
    const text = this.kind === kinds.string ? (JSON.parse(json) as string) : undefined;
    this.#string = text;
    const extended = hasTyped && this.kind === kinds.object ? extendedValue(json) : undefined;
    const number =
      text === undefined || likeNumber.test(json) ? text : /^"-?Infinity"$/.test(json) ? queriedFloat(json) : undefined;
    const typed = hasTyped ? (number ?? extended ?? withComparableDurations(json)) : undefined;
    this.typed = typeof typed === 'string' ? new Constant(typed, false) : undefined;
    const time = hasTyped && text !== undefined ? timeOf(text, isBound) : extended;
    this.times = typeof time === 'object' ? inEachForm(time) : noTimes;
    this.moment = typeof time === 'object' && !isClock(time.form) ? momentOf(time) : Number.NaN;
  }

  /**
   * Whether comparing a value's sortable encoding with `text` is enough to decide if the value equals the constant. If
   * so, an index can decide equality without reading the row.
   */
  get isPlain(): boolean {
    const { kind, text } = this;
    if (kind !== kinds.string) return kind !== kinds.object && kind !== kinds.array;
    return this.typed === undefined && this.times === noTimes && !likeComparableTime.test(text.slice(1, -2));
  }

  /**
   * Lists the values that the constant can match: the constant itself, and its other interpretations as a number, a
   * MongoDB ObjectId or a time. For example, "42" may also mean 42, because responses show some of a schema's numbers,
   * such as decimals, as strings.
   */
  get meanings(): Meaning[] {
    if (this.typed === undefined && this.times === noTimes) return [this];
    return [this, this.typed, ...this.times].filter((meaning) => meaning !== undefined);
  }

  /**
   * Returns a negative number if the value at `at` is lower than the constant, a positive one if it is higher, 0 if
   * equal, and NaN if the kinds differ.
   */
  compare(document: Document, at: number): number {
    const kind = kindAt(document, at);
    if (!document.isTyped) return this.#compare(document, at, kind, at + 1);
    if (kind === this.typed?.kind && kind === this.kind) {
      // The texts in an array or object may be durations or plain texts, so the value equals the constant in either
      // way.
      return this.typed.#compare(document, at, kind, at + 1) === 0 ? 0 : this.#compare(document, at, kind, at + 1);
    }
    const mark = timeMarkAt(document, at);
    const meaning = mark > 0 ? this.#asTime(mark) : this.typed?.kind === kind ? this.typed : this;
    return meaning === undefined ? Number.NaN : meaning.#compare(document, at, kind, mark > 0 ? at + 2 : at + 1);
  }

  #asTime(mark: number): Constant | undefined {
    const time = this.times[mark];
    if (time === undefined) return undefined;
    this.#timeConstants ??= [];
    this.#timeConstants[mark] ??= new Constant(`"${time.text.slice(1, -2)}"`, false);
    return this.#timeConstants[mark];
  }

  #compare(document: Document, at: number, kind: Kind, textStart: number): number {
    if (kind !== this.kind) return Number.NaN;
    if (kind === kinds.number) {
      const number = shortNumberAt(document, at);
      // Fast path: compare the stored number and the constant as doubles. The exact comparison below is needed if the
      // stored number has an exponent or more than 15 digits (`number` is NaN). It is also needed if the doubles are
      // equal, but the constant may have been rounded (it is not `#isShort`).
      if (number === this.nearest ? this.#isShort : !Number.isNaN(number)) return number - this.nearest;
    } else if (kind === kinds.string) {
      this.#bytes ??= Buffer.from(this.#string!);
      const order = compareString(document.bytes, textStart, this.#bytes);
      if (!Number.isNaN(order)) return order;
    }
    const text = textAt(document, at, this.text.length + 1);
    return text === this.text ? 0 : text < this.text ? -1 : 1;
  }
}

/** Returns an array or object with its durations as queries compare them, or undefined if it has none. */
function withComparableDurations(json: string): string | undefined {
  if (json[0] !== '[' && json[0] !== '{') return undefined;
  const comparable = json.replace(/(?<=")-?\d{1,12}(\.\d{1,9})?s(?="\s*[\]},])/g, (text) =>
    comparableText({ form: 'duration', nanos: parseDuration(text) ?? 0n }),
  );
  return comparable === json ? undefined : comparable;
}

/**
 * Parses a time or a duration. A partial time such as `2026-03` means the start of that year, month or hour. A bare
 * year counts as a time only if it is a bound of a range, because postal codes also look like years.
 */
function timeOf(text: string, isBound: boolean): Time | undefined {
  if (/^\d{4}-\d\d-\d\d[T ]\d\d$/.test(text)) return parseTime(`${text}:00`);
  if (/^\d{4}$/.test(text) && !isBound) return undefined;
  const nanos = /^-?[\dP]/.test(text) && !text.includes(':') ? parseDuration(text) : undefined;
  if (nanos !== undefined) return { form: 'duration', nanos };
  return parseTime(/^\d{4}(-\d\d)?$/.test(text) ? `${text}-01-01`.slice(0, 10) : text);
}

/**
 * Converts a time to each of `timeForms`, for `Constant.times`. An entry is undefined if the time cannot be compared
 * with that form: a time of day cannot be compared with a time that has a date, and a duration only with
 * durations.
 */
function inEachForm({ form: own, nanos }: Time): (Meaning | undefined)[] {
  const meanings = timeForms.map((form) =>
    isClock(form) === isClock(own) && (form === 'duration') === (own === 'duration')
      ? { kind: kinds.string, text: `${tags.string}${comparableText({ form, nanos })}\x00\x01`, nearest: Number.NaN }
      : undefined,
  );
  return [undefined, ...meanings];
}

/** Returns the number at `start`, or NaN if it has an exponent or more than `digitsMax` digits. */
export function shortNumberAt({ bytes, end }: Document, start: number): number {
  const isNegative = bytes[start] === 0x2d;
  let whole = 0;
  let digits = 0;
  let point = -1;
  for (let at = isNegative ? start + 1 : start; at < end; at += 1) {
    const byte = bytes[at]!;
    if (byte >= 0x30 && byte <= 0x39) {
      whole = whole * 10 + (byte - 0x30);
      digits += 1;
    } else if (byte === 0x2e) point = digits;
    else if ((byte | 0x20) === 0x65) return Number.NaN;
    else break;
  }
  if (digits > digitsMax) return Number.NaN;
  const number = point < 0 ? whole : whole / powersOfTen[digits - point]!;
  return isNegative ? -number : number;
}

/** Returns the number at `at` as a double, or NaN if no double prints as exactly that number. */
export function doubleAt(document: Document, at: number): number {
  const short = shortNumberAt(document, at);
  if (!Number.isNaN(short)) return short;
  const end = skipValue(document.bytes, at, document.end);
  if (end - at > doubleBytesMax) return Number.NaN;
  const text = document.bytes.toString('latin1', at, end);
  const number = Number(text);
  return Number.isFinite(number) && isSameNumber(text, String(number)) ? number : Number.NaN;
}

/**
 * Compares the JSON string whose content begins at `start` with `other`. Returns NaN if an escape comes before the
 * first difference.
 */
function compareString(bytes: Buffer, start: number, other: Buffer): number {
  for (let i = 0; ; i += 1) {
    const byte = bytes[start + i] ?? quote;
    if (byte === backslash) return Number.NaN;
    if (byte === quote) return i - other.length;
    if (i === other.length) return 1;
    if (byte !== other[i]) return byte - other[i]!;
  }
}
