import type { FormatName } from '../../../src/formats/formats.ts';
import type { Random } from '../protocol/mutations.ts';
import { wrapped } from './connect-records.ts';

/** `unscaled` times 10 to the power of `-scale`. */
interface Decimal {
  readonly unscaled: bigint;
  readonly scale: number;
}

interface Column {
  readonly name: string;
  /** DuckDB's type. */
  readonly type: string;
  /** `long`: an integer of 64 bits. `variable`: each number has a scale of its own, up to `scale`. */
  readonly kind: 'decimal' | 'long' | 'variable';
  /** The least and the most digits of a number. */
  readonly digits: readonly [number, number];
  readonly scale: number;
}

export interface DecimalRow {
  readonly shop: string;
  /** One for each of `columns`. */
  readonly numbers: readonly (Decimal | null)[];
}

export const columns: readonly Column[] = [
  { name: 'rate', type: 'DECIMAL(2,1)', kind: 'decimal', digits: [1, 2], scale: 1 },
  { name: 'price', type: 'DECIMAL(12,2)', kind: 'decimal', digits: [1, 12], scale: 2 },
  // A double holds each of these two, but not their sums.
  { name: 'turnover', type: 'DECIMAL(15,4)', kind: 'decimal', digits: [15, 15], scale: 4 },
  { name: 'bytes', type: 'BIGINT', kind: 'long', digits: [15, 15], scale: 0 },
  { name: 'weight', type: 'DECIMAL(30,10)', kind: 'decimal', digits: [1, 30], scale: 10 },
  { name: 'big', type: 'BIGINT', kind: 'long', digits: [14, 19], scale: 0 },
  { name: 'ratio', type: 'DECIMAL(38,14)', kind: 'variable', digits: [1, 17], scale: 14 },
];

export function randomRow(random: Random): DecimalRow {
  const numberOf = ({ kind, digits: [least, most], scale }: Column): Decimal => {
    const digits = Array.from({ length: least + random.below(most - least + 1) }, () => random.below(10));
    const unscaled = BigInt(digits.join('')) * random.pick([1n, 1n, 1n, -1n]);
    if (kind === 'long') return { unscaled: BigInt.asIntN(64, unscaled), scale };
    return { unscaled, scale: kind === 'variable' ? random.below(scale + 1) : scale };
  };
  const shop = random.pick(['north', 'north', 'south', 'east', 'closed']);
  const numbers = columns.map((column) => (shop === 'closed' || random.below(10) === 0 ? null : numberOf(column)));
  return { shop, numbers };
}

/** The number as JSON and SQL write it. */
export function textOf(number: Decimal | null): string {
  if (number === null) return 'null';
  const { unscaled, scale } = number;
  const digits = String(unscaled < 0n ? -unscaled : unscaled).padStart(scale + 1, '0');
  return (unscaled < 0n ? '-' : '') + (scale === 0 ? digits : `${digits.slice(0, -scale)}.${digits.slice(-scale)}`);
}

/** As Java's `BigInteger.toByteArray`. */
function bytesOf(number: bigint): Buffer {
  let bits = 8;
  while (BigInt.asIntN(bits, number) !== number) bits += 8;
  return Buffer.from(
    BigInt.asUintN(bits, number)
      .toString(16)
      .padStart(bits / 4, '0'),
    'hex',
  );
}

function jsonOf({ shop, numbers }: DecimalRow, write: (number: Decimal, column: Column) => string): string {
  const members = columns.map((column, i) => `"${column.name}":${numbers[i] && write(numbers[i], column)}`);
  return `{"shop":"${shop}",${members.join()}}`;
}

function avroLong(number: bigint): Buffer {
  const bytes: number[] = [];
  let rest = (number << 1n) ^ (number >> 63n);
  for (; rest > 127n; rest >>= 7n) bytes.push(Number(rest & 127n) | 128);
  return Buffer.from([...bytes, Number(rest)]);
}

const avroBytes = (bytes: Buffer): Buffer => Buffer.concat([avroLong(BigInt(bytes.length)), bytes]);

/** It has the id 1. */
export const avroSchema = {
  type: 'record',
  name: 'Sale',
  fields: [
    { name: 'shop', type: 'string' },
    ...columns.map(({ name, kind, scale }) => ({
      name,
      type: ['null', kind === 'long' ? 'long' : { type: 'bytes', logicalType: 'decimal', precision: 38, scale }],
    })),
  ],
};

function avroOf({ shop, numbers }: DecimalRow): Buffer {
  const fields = columns.flatMap(({ kind, scale }, i) => {
    const number = numbers[i];
    if (!number) return avroLong(0n);
    const unscaled = number.unscaled * 10n ** BigInt(scale - number.scale);
    return [avroLong(1n), kind === 'long' ? avroLong(unscaled) : avroBytes(bytesOf(unscaled))];
  });
  return Buffer.concat([Buffer.from([0, 0, 0, 0, 1]), avroBytes(Buffer.from(shop)), ...fields]);
}

function connectType({ kind, scale }: Column): object {
  if (kind === 'long') return { type: 'int64' };
  if (kind === 'decimal') {
    return { type: 'bytes', name: 'org.apache.kafka.connect.data.Decimal', parameters: { scale: String(scale) } };
  }
  const fields = [
    { type: 'int32', optional: false, field: 'scale' },
    { type: 'bytes', optional: false, field: 'value' },
  ];
  return { type: 'struct', name: 'io.debezium.data.VariableScaleDecimal', fields };
}

const rowFields = [
  { type: 'string', optional: false, field: 'shop' },
  ...columns.map((column) => ({ ...connectType(column), optional: true, field: column.name })),
];
const eventFields = [
  ...['before', 'after'].map((field) => ({ type: 'struct', fields: rowFields, optional: true, field })),
  { type: 'struct', fields: [{ type: 'string', optional: false, field: 'connector' }], field: 'source' },
  { type: 'string', optional: false, field: 'op' },
];

function eventOf(before: DecimalRow | undefined, after: DecimalRow | undefined): string {
  const write = ({ unscaled, scale }: Decimal, { kind }: Column): string => {
    const value = bytesOf(unscaled).toString('base64');
    return kind === 'long' ? String(unscaled) : JSON.stringify(kind === 'decimal' ? value : { scale, value });
  };
  const [old, now] = [before, after].map((row) => (row ? jsonOf(row, write) : 'null'));
  const op = after ? (before ? 'u' : 'c') : 'd';
  return wrapped(eventFields, `{"before":${old},"after":${now},"source":{"connector":"postgresql"},"op":"${op}"}`);
}

interface Encoding {
  readonly format: FormatName;
  /** The value of the record that changes a row. It is written without the product's code. */
  encode(before: DecimalRow | undefined, after: DecimalRow | undefined): string | Buffer | undefined;
}

export const encodings: Readonly<Record<string, Encoding>> = {
  JSON: { format: 'json', encode: (_, row) => row && jsonOf(row, textOf) },
  Avro: { format: 'registry', encode: (_, row) => row && avroOf(row) },
  "Debezium's events": { format: 'debezium', encode: eventOf },
};
