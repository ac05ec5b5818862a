// Converts common types to PostgreSQL's binary form. PGlite can convert any type, but so slowly that a million rows
// would exceed a statement's time limit.
import type { Cell } from './statement.ts';

const dayMs = 86_400_000;
const daysIn400Years = 146_097;
const epochMs = Date.UTC(2000, 0);
const timePattern = /^(\d+)-(\d+)-(\d+)(?: (\d+):(\d+):(\d+)(?:\.(\d+))?(?:([+-])(\d+):?(\d*):?(\d*))?)?( BC)?$/;
/** The sign and scale fields, in hex, that PostgreSQL sends for NaN and the infinities. */
const specialNumbers: Readonly<Record<string, string>> = {
  NaN: 'c0000000',
  Infinity: 'd0000020',
  '-Infinity': 'f0000020',
};

function sized(size: number, write: (bytes: Buffer) => void): Buffer {
  const bytes = Buffer.allocUnsafe(size);
  write(bytes);
  return bytes;
}

const integer = (size: number, value: number): Buffer => sized(size, (bytes) => bytes.writeIntBE(value, 0, size));
const bigint = (value: bigint): Buffer => sized(8, (bytes) => bytes.writeBigInt64BE(value));

/**
 * Returns the days since 2000-01-01. The calendar repeats every 400 years, so any year of PostgreSQL can be shifted
 * into the range of `Date`.
 */
function daysOf(parts: RegExpExecArray): number {
  const year = parts[12] === undefined ? Number(parts[1]) : 1 - Number(parts[1]);
  const cycles = Math.floor((year - 2000) / 400);
  const ms = Date.UTC(year - 400 * cycles, Number(parts[2]) - 1, Number(parts[3]));
  return cycles * daysIn400Years + (ms - epochMs) / dayMs;
}

function date(text: string): Buffer {
  if (text.endsWith('infinity')) return integer(4, text === 'infinity' ? 2 ** 31 - 1 : -(2 ** 31));
  return integer(4, daysOf(timePattern.exec(text)!));
}

function timestamp(text: string): Buffer {
  if (text.endsWith('infinity')) return bigint(text === 'infinity' ? 2n ** 63n - 1n : -(2n ** 63n));
  const parts = timePattern.exec(text)!;
  const secondsAt = (at: number): number =>
    Number(parts[at] ?? 0) * 3_600 + Number(parts[at + 1] ?? 0) * 60 + Number(parts[at + 2] ?? 0);
  const seconds = daysOf(parts) * 86_400 + secondsAt(4) + (parts[8] === '-' ? secondsAt(9) : -secondsAt(9));
  return bigint(BigInt(seconds) * 1_000_000n + BigInt((parts[7] ?? '').padEnd(6, '0')));
}

function time(text: string): Buffer {
  const [hours, minutes, seconds] = text.split(':').map(Number) as [number, number, number];
  return bigint(BigInt((hours * 60 + minutes) * 60_000_000 + Math.round(seconds * 1_000_000)));
}

/**
 * Encodes a numeric: the count of its groups of four digits, the exponent of the first group, the sign, the scale, and
 * then the groups.
 */
function numeric(text: string): Buffer {
  if (text in specialNumbers) return Buffer.from(`00000000${specialNumbers[text]}`, 'hex');
  const [whole = '', fraction = ''] = text.replace('-', '').split('.');
  const digits = '0'.repeat(-whole.length & 3) + whole + fraction + '0'.repeat(-fraction.length & 3);
  const groups: number[] = [];
  let exponent = Math.ceil(whole.length / 4) - 1;
  for (let at = 0; at < digits.length; at += 4) {
    const group = Number(digits.slice(at, at + 4));
    if (group > 0 || groups.length > 0) groups.push(group);
    else exponent -= 1;
  }
  while (groups.at(-1) === 0) groups.pop();
  const head = [
    groups.length,
    groups.length > 0 ? exponent & 0xffff : 0,
    text[0] === '-' ? 0x4000 : 0,
    fraction.length,
  ];
  return sized(8 + 2 * groups.length, (bytes) => head.concat(groups).reduce((at, n) => bytes.writeUInt16BE(n, at), 0));
}

/**
 * Maps the OIDs of common types to functions that convert their text form to the binary one. A string result is sent as
 * UTF-8.
 */
export const binaryForms: ReadonlyMap<number, (text: string) => Cell> = new Map<number, (text: string) => Cell>([
  // These are the OIDs of name, text, json, character and varchar.
  ...[19, 25, 114, 1042, 1043].map((oid) => [oid, String] as const),
  [16, (text) => integer(1, Number(text === 't'))],
  [17, (text) => Buffer.from(text.slice(2), 'hex')],
  [20, (text) => bigint(BigInt(text))],
  [23, (text) => integer(4, Number(text))],
  [701, (text) => sized(8, (bytes) => bytes.writeDoubleBE(Number(text)))],
  [1082, date],
  [1083, time],
  [1114, timestamp],
  [1184, timestamp],
  [1700, numeric],
  [2950, (text) => Buffer.from(text.replaceAll('-', ''), 'hex')],
]);
