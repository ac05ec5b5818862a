import { withNanoseconds } from '../avro/logical.ts';
import { backslash, type Document, documentOf, quote, skipString } from '../json/bytes.ts';
import { type Kind, kindAt, kinds, textAt } from './value-text.ts';

const likeNumber = /^"-?(0|[1-9]\d*)(\.\d+)?"$/;
const likeTime = /^"(?:(\d{4}-\d\d-\d\d)[T ])?(\d\d:\d\d)(:\d\d)?(\.\d{1,9})?(Z|[+-]\d\d:\d\d)?"$/;
const typedTime = /:\d\d\.\d{9}Z?"$/;
const typedTimeEndBytes = 15;
/** A double tells all numbers of so many digits apart. */
const digitsMax = 15;
const powersOfTen: readonly number[] = Array.from({ length: digitsMax + 1 }, (_, power) => Number(`1e${power}`));

/** A value in a filter. */
export class Constant {
  readonly kind: Kind;
  /** Its sort text. */
  readonly text: string;
  /** What a text means where a schema has a number or a time. undefined: it looks like neither. */
  readonly typed: Constant | undefined;
  /** The nearest double to a number. */
  readonly nearest: number;
  readonly #isShort: boolean;
  /** The UTF-8 of a string. */
  readonly #bytes: Buffer | undefined;

  /** `json` must be valid, and have no space around it. */
  constructor(json: string, hasTyped = true) {
    const document = documentOf(json);
    this.kind = kindAt(document, 0);
    this.text = textAt(document, 0);
    this.nearest = this.kind === kinds.number ? Number(json) : Number.NaN;
    this.#isShort = !Number.isNaN(shortNumberAt(document, 0));
    this.#bytes = this.kind === kinds.string ? Buffer.from(JSON.parse(json) as string) : undefined;
    const typed =
      !hasTyped || this.kind !== kinds.string ? undefined : likeNumber.test(json) ? json.slice(1, -1) : timeOf(json);
    this.typed = typed === undefined ? undefined : new Constant(typed, false);
  }

  /** Negative if the value at `at` is lower than this one, positive if it is higher, and NaN if it is of another kind. */
  compare(document: Document, at: number): number {
    const kind = kindAt(document, at);
    if (this.typed?.kind === kind && isTypedAt(document, at)) return this.typed.compare(document, at);
    if (kind !== this.kind) return Number.NaN;
    if (kind === kinds.number) {
      const number = shortNumberAt(document, at);
      // Rounding keeps the order of numbers, but may make them equal.
      if (number === this.nearest ? this.#isShort : !Number.isNaN(number)) return number - this.nearest;
    } else if (kind === kinds.string) {
      const order = compareString(document.bytes, at + 1, this.#bytes!);
      if (!Number.isNaN(order)) return order;
    }
    const text = textAt(document, at, this.text.length + 1);
    return text === this.text ? 0 : text < this.text ? -1 : 1;
  }
}

/** Whether a schema says that the value is a number or a time. */
export function isTypedAt(document: Document, at: number): boolean {
  if (!document.isTyped) return false;
  const kind = kindAt(document, at);
  if (kind !== kinds.string) return kind === kinds.number;
  const end = skipString(document.bytes, at, document.end);
  return typedTime.test(document.bytes.toString('latin1', Math.max(at, end - typedTimeEndBytes), end));
}

/** As typed documents have it: with nine digits after the second, and in UTC if it has a zone. */
function timeOf(json: string): string | undefined {
  const [, date, minutes, seconds = ':00', fraction = '', zone = ''] = likeTime.exec(json) ?? [];
  if (minutes === undefined) return undefined;
  let whole = `${date === undefined ? '' : `${date}T`}${minutes}${seconds}`;
  if (zone.length > 1) {
    const utc = new Date(whole + zone);
    if (Number.isNaN(utc.getTime())) return undefined;
    whole = utc.toISOString().slice(0, -'.000Z'.length);
  }
  return `"${withNanoseconds(whole + fraction)}${zone && 'Z'}"`;
}

/** NaN: the number has an exponent, or too many digits. */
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

/** NaN: an escape comes before the first difference. */
function compareString(bytes: Buffer, start: number, other: Buffer): number {
  for (let i = 0; ; i += 1) {
    const byte = bytes[start + i] ?? quote;
    if (byte === backslash) return Number.NaN;
    if (byte === quote) return i - other.length;
    if (i === other.length) return 1;
    if (byte !== other[i]) return byte - other[i]!;
  }
}
