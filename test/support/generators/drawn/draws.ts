import { mutated, type Random } from '../../protocol/mutations.ts';

// All bytes in this folder are strings with one character for each byte.

/** A schema, with the paths to its values and a way to draw the bytes of a value. */
export interface Drawn<Schema> {
  readonly schema: Schema;
  /** The paths below this value. A scalar has none. */
  readonly paths: readonly string[];
  bytes(draws: Draws): string;
}

export const utf8 = (text: string): string => Buffer.from(text).toString('latin1');
export const base64 = (bytes: string): string => Buffer.from(bytes, 'latin1').toString('base64');

export const placeholder = '__debezium_unavailable_value';
export const decimalName = 'org.apache.kafka.connect.data.Decimal';
export const variableDecimalName = 'io.debezium.data.VariableScaleDecimal';

const names = 'id name price at a b c unit_price unitPrice2 tags address status created_at n'.split(' ');
/** Envelopes, change events and JavaScript's objects give these names a meaning. */
const oddNames =
  'op after before source ts_ms schema payload __deleted ddl data operationType documentKey constructor'.split(' ');

const texts = [
  '',
  'a',
  'new',
  'paid',
  'Málaga 🌊',
  '東京',
  'say "no"',
  'C:\\temp',
  'one\ntwo',
  '42',
  'a text that is longer than two words of memory',
].map(utf8);
const oddTexts = [
  ...[
    '\x012026-03-01',
    '\0',
    '\x7f',
    '\u2028',
    '\ufeffa',
    '\ufffd',
    '\t/',
    'NaN',
    '-Infinity',
    '1e3',
    '007',
    '1772360130123',
  ].map(utf8),
  '{"a":1,"b":{"a":"x"}}',
  ' {"id":[1,2]}',
  '[1]',
  '{"a":',
  'd',
  'true',
  placeholder,
  base64(placeholder),
  'x'.repeat(5_000),
  // These are not UTF-8: a lone byte, a cut character, an overlong one, a surrogate, and one beyond Unicode.
  '\x80',
  'a\xc3',
  '\xe2\x82',
  '\xc0\xaf',
  '\xe0\x80\xaf',
  '\xed\xa0\x80',
  '\xf0\x8f\xbf\xbf',
  '\xf4\x90\x80\x80',
  'abcdefg\xff',
];
const oddTimeTexts = [
  '2026-03-01',
  '2026-02-30T00:00:00Z',
  '2024-02-29T23:59:60Z',
  '2026-03-01 10:15:30',
  '2026-03-01T24:00:00Z',
  '2026-03-01t10:15:30z',
  '0000-01-01T00:00:00+14:00',
  '9999-12-31T23:59:59.999999999-12:00',
  '+010000-01-01T00:00:00Z',
  '2026-03-01T10:15:30.1234567891Z',
  '2026-03-01T10:15Z',
  '2026-03-01T10:15:30.Z',
  '10:15:30Z',
  '10:15:30.5',
  'infinity',
  '-infinity',
  '0001-01-01 BC',
];
/** The limits of integers and doubles, of four-digit years and of a day, and Debezium's numbers for infinite times. */
const edges = [
  ...[0n, 7n, 15n, 28n, 31n, 32n, 35n, 49n, 52n, 53n, 63n, 64n].map((bits) => 2n ** bits),
  10n ** 15n,
  10n ** 16n,
  719_528n,
  2_932_897n,
  2_147_472_692n,
  622_191_234n,
  625_821_272n,
  ...[1n, 10n ** 3n, 10n ** 6n, 10n ** 9n].flatMap((unit) => [
    86_400n * unit,
    253_402_300_800n * unit,
    62_167_219_200n * unit,
  ]),
  ...[9_223_372_036_825_200n, 9_223_372_036_832_400n].flatMap((ms) => [ms, 1_000n * ms]),
];
const oddDoubles = [
  Number.NaN,
  1 / 0,
  -1 / 0,
  -0,
  1e21,
  1e-7,
  5e-324,
  1.7976931348623157e308,
  3.4028234663852886e38,
  2 ** 53,
  0.1 + 0.2,
];
const insertions = [
  ...'"\\,:{}[] \n\0-.e0x',
  '\\u',
  '\\ud800',
  '\x80',
  '\xc3',
  '\xff',
  '\xed\xa0\x80',
  '\x80\x00',
  `${'\xff'.repeat(9)}\x01`,
];

/** `meaning` is that of a whole row, such as a deletion. */
export const oddities = ['shape', 'meaning', 'text', 'number', 'spelling'] as const;
type Oddity = (typeof oddities)[number];

/**
 * Draws the parts of schemas and values. Usual draws are what real topics have. Odd ones also have what is rare, or not
 * allowed.
 */
export class Draws {
  readonly random: Random;
  /** One of so many choices is odd. With 0, none is. */
  readonly #oddEvery: number;
  readonly #only: Oddity | undefined;
  #names = 0;

  /** A row with many kinds of oddities is mostly refused for one of them, and so `only` allows just one. */
  constructor(random: Random, oddEvery = 0, only?: Oddity) {
    this.#only = only;
    this.random = random;
    this.#oddEvery = oddEvery;
  }

  below(limit: number): number {
    // The low bits of neighboring draws depend on each other.
    return Math.floor((this.random.next() / 2 ** 32) * limit);
  }

  pick<T>(values: readonly T[]): T {
    return values[this.below(values.length)]!;
  }

  oneIn(count: number): boolean {
    return this.below(count) === 0;
  }

  isOdd(oddity: Oddity = 'shape'): boolean {
    return this.#oddEvery > 0 && oddity === (this.#only ?? oddity) && this.oneIn(this.#oddEvery);
  }

  either<T>(usual: readonly T[], odd: readonly T[], oddity?: Oddity): T {
    return this.pick(this.isOdd(oddity) ? odd : usual);
  }

  upTo<T>(countMax: number, make: () => T): T[] {
    return Array.from({ length: this.below(countMax + 1) }, make);
  }

  shuffled<T>(values: readonly T[]): T[] {
    const rest = [...values];
    return values.map(() => rest.splice(this.below(rest.length), 1)[0]!);
  }

  /** Returns different names for the fields of a record. Records share many names, so one path meets several types. */
  fieldNames(isRow: boolean, odder: readonly string[] = []): string[] {
    const count = isRow ? 2 + this.below(10) : 1 + this.below(3);
    return [...new Set(Array.from({ length: count }, () => this.either(names, [...oddNames, ...odder])))];
  }

  typeName(): string {
    this.#names += 1;
    return `Type${this.#names}`;
  }

  /** Returns a signed integer. An odd one may not fit into the bits. */
  integer(bits: number): bigint {
    const sign = this.oneIn(5) ? -1n : 1n;
    if (!this.isOdd('number')) return sign * BigInt(this.below(2 ** this.below(Math.min(bits, 50))));
    const any = (BigInt(this.random.next()) << 32n) | BigInt(this.random.next());
    const number = this.oneIn(3)
      ? any >> BigInt(this.below(16))
      : this.pick([1n, -1n]) * this.pick(edges) + BigInt(this.below(3) - 1);
    return BigInt.asIntN(this.oneIn(4) ? 64 : bits, number);
  }

  double(): number {
    if (!this.isOdd('number')) return this.pick([0, this.below(100), this.below(1e6) / 100, -this.below(1e6) / 7]);
    return this.oneIn(2) ? this.pick(oddDoubles) : Buffer.from(this.#anyBytes(8), 'latin1').readDoubleLE();
  }

  /** Returns a float or a double, little-endian. */
  real(bits: 32 | 64): string {
    const numbers = bits === 32 ? Float32Array.of(this.double()) : Float64Array.of(this.double());
    return Buffer.from(numbers.buffer).toString('latin1');
  }

  text(): string {
    if (this.isOdd('text')) return this.oneIn(6) ? placeholder : this.pick(['', '', 'abc']) + this.pick(oddTexts);
    return this.oneIn(8) ? this.timeText() : this.pick(texts);
  }

  timeText(): string {
    if (this.isOdd('text')) return this.pick(this.oneIn(4) ? oddTexts : oddTimeTexts);
    const fraction = this.pick(['', '.5', '.120', '.123456', '.000000001']);
    return (
      new Date(1_000 * this.#seconds()).toISOString().slice(0, 19) +
      fraction +
      this.pick(['Z', 'Z', '+02:00', '-03:30'])
    );
  }

  /** Returns a time as a number. `digits` are those of a second's fraction. */
  time(kind: 'date' | 'clock' | 'moment', digits: number, bits: number): bigint {
    if (this.isOdd('number')) return new Draws(this.random, 1).integer(bits);
    if (kind === 'date') return BigInt(Math.floor(this.#seconds() / 86_400));
    const seconds = kind === 'clock' ? this.below(86_400) : this.#seconds();
    return BigInt(seconds) * 10n ** BigInt(digits) + BigInt(this.oneIn(3) ? 0 : this.below(10 ** digits));
  }

  /** Returns the digits of a decimal in two's complement, big-endian. */
  unscaled(length = this.isOdd('number') ? this.pick([0, 6, 7, 8, 9, 16, 200]) : 1 + this.below(4)): string {
    const own = Math.min(length, this.isOdd('number') ? this.below(length + 1) : 4);
    return this.oneIn(2) ? this.#anyBytes(length) : this.#anyBytes(own).padStart(length, this.pick(['\0', '\xff']));
  }

  scale(): number {
    return this.either([0, 2, 2, 4], [-2, 9, 15, 16, 23, 30]);
  }

  blob(): string {
    return this.isOdd('text') ? placeholder : this.#anyBytes(this.below(8));
  }

  /** Returns the bytes with a cut, with flipped or inserted bytes, or with more at their end. */
  damaged(bytes: string, from = 0): string {
    const at = from + this.below(bytes.length - from + 1);
    const choice = this.below(5);
    if (choice === 0) return bytes.slice(0, at);
    if (choice === 1) return bytes + this.pick(insertions);
    if (choice === 2) {
      return bytes.slice(0, from) + mutated(Buffer.from(bytes.slice(from), 'latin1'), this.random).toString('latin1');
    }
    return bytes.slice(0, at) + this.pick(insertions) + bytes.slice(at + this.below(2));
  }

  /** An odd varint has more bytes than it needs. */
  varint(value: bigint | number): string {
    let rest = BigInt.asUintN(64, BigInt(value));
    let bytes = '';
    for (; rest > 127n; rest >>= 7n) bytes += String.fromCharCode(Number(rest & 127n) | 128);
    const padding = this.isOdd('spelling') && this.oneIn(4) ? `${'\x80'.repeat(this.pick([0, 0, 3, 4, 8, 9]))}\0` : '';
    return bytes + String.fromCharCode(Number(rest) | (padding === '' ? 0 : 128)) + padding;
  }

  zigzag(value: bigint | number): string {
    return this.varint((BigInt(value) << 1n) ^ (BigInt(value) >> 63n));
  }

  /** Returns a time from 1938 to 2065. */
  #seconds(): number {
    return this.below(4e9) - 1e9;
  }

  #anyBytes(length: number): string {
    return String.fromCharCode(...Array.from({ length }, () => this.below(256)));
  }
}

/** Returns the paths to the fields of a record, and to those below them. */
export function pathsOf(fields: readonly (readonly [name: string, type: Pick<Drawn<unknown>, 'paths'>])[]): string[] {
  return fields.flatMap(([name, { paths }]) => (paths.length === 0 ? name : paths.map((path) => `${name}.${path}`)));
}

/** The numbered times of Kafka Connect and Debezium. */
export const connectTimes = [
  ['org.apache.kafka.connect.data.Date', 'date', 0, 32],
  ['org.apache.kafka.connect.data.Time', 'clock', 3, 32],
  ['org.apache.kafka.connect.data.Timestamp', 'moment', 3, 64],
  ['io.debezium.time.Date', 'date', 0, 32],
  ['io.debezium.time.Time', 'clock', 3, 32],
  ['io.debezium.time.MicroTime', 'clock', 6, 64],
  ['io.debezium.time.NanoTime', 'clock', 9, 64],
  ['io.debezium.time.Timestamp', 'moment', 3, 64],
  ['io.debezium.time.MicroTimestamp', 'moment', 6, 64],
  ['io.debezium.time.NanoTimestamp', 'moment', 9, 64],
] as const;

export function timeTextName(draws: Draws): string {
  return `io.debezium.time.${draws.either(['ZonedTimestamp'], ['ZonedTime', 'IsoDate', 'IsoTimestamp'])}`;
}

export function operation(draws: Draws): string {
  return draws.either(['c', 'u', 'r'], ['d', 'd', 't', 'm', 'x', 'C', 'cc', ''], 'meaning');
}

export function connector(draws: Draws): string {
  return draws.either(['postgresql', 'mysql'], ['mongodb', ''], 'meaning');
}
