import { integerJson, integerOf, isUnsafeInteger, type JsonForm, plainText, roundingError, utf8Of } from '../codec.ts';
import { connectType, decimalName, variableDecimal } from '../connect/types.ts';
import { Decimals, scaledBytes } from '../decimals.ts';
import { fitsFloat, shortFloat } from '../numbers.ts';
import type { NumberedTime } from '../times/numbered.ts';
import { debeziumKeyJson, timeTextJson } from '../times/time.ts';
import { MalformedError, type Walk } from './bounds.ts';
import { type Json, malformed, mismatch, type Names, refuse, type Type } from './type.ts';

// Defines the Avro types that contain no other types: primitives, enums, fixeds, and the logical types that are based
// on them.

export const primitives = {
  null: {
    label: 'null',
    layout: { kind: 'null', constants: ['null'] },
    read: () => 'null',
    write: (value, _, path) => void (value === null || mismatch(path, 'null', value)),
    accepts: (value) => value === null,
  },
  boolean: {
    label: 'true or false',
    layout: { kind: 'boolean', constants: ['false', 'true'] },
    read: (walk) => {
      const byte = walk.byte();
      if (byte > 1) throw new MalformedError('a boolean is neither 0 nor 1');
      return byte === 1 ? 'true' : 'false';
    },
    write: (value, draft, path) => {
      if (typeof value !== 'boolean') mismatch(path, 'true or false', value);
      draft.parts.push(Buffer.from([value === true ? 1 : 0]));
    },
    accepts: (value) => typeof value === 'boolean',
  },
  int: integer(32),
  long: integer(64),
  float: real(32),
  double: real(64),
  bytes: {
    label: 'text in base64',
    layout: { kind: 'bytes', mayShowBase64: true },
    read: (walk) => base64Json(walk.bytes.subarray(walk.lengthPrefixed(), walk.at)),
    write: (value, draft, path) => {
      const bytes = draft.isDefault ? Buffer.from(String(value), 'latin1') : bytesOf(value);
      draft.lengthPrefixed(bytes ?? mismatch(path, 'text in base64', value));
    },
    accepts: (value) => bytesOf(value) !== undefined,
  },
  string: {
    label: 'text',
    layout: { kind: 'text' },
    read: (walk) => {
      const start = walk.at;
      const from = walk.lengthPrefixed();
      const latin1 = walk.bytes.toString('latin1', from, walk.at);
      if (plainText.test(latin1)) return `"${latin1}"`;
      walk.at = start;
      return JSON.stringify(walk.bytes.toString('utf8', walk.text(), walk.at));
    },
    write: (value, draft, path) => {
      draft.lengthPrefixed(utf8Of(typeof value === 'string' ? value : mismatch(path, 'text', value)));
    },
    accepts: (value) => typeof value === 'string',
  },
} as const satisfies Readonly<Record<string, Type>>;

function integer(bits: 32 | 64): Type {
  const label = `a whole number of ${bits} bits`;
  return {
    label,
    layout: { kind: bits === 32 ? 'int' : 'long' },
    read: bits === 32 ? (walk) => String(walk.int()) : (walk) => longJson(walk),
    write: (value, draft, path) => draft.long(integerOf(value, bits) ?? mismatch(path, label, value)),
    accepts: (value) => integerOf(value, bits) !== undefined,
  };
}

/** Reads a long as exact JSON. `Walk.long` rounds beyond 2^52, so a larger value is read again as a bigint. */
function longJson(walk: Walk): string {
  const start = walk.at;
  const value = walk.long();
  return Math.abs(value) < 2 ** 52 ? String(value) : integerJson(exactLong(walk.bytes, start, walk.at));
}

function exactLong(bytes: Buffer, start: number, end: number): bigint {
  let zigzag = 0n;
  for (let at = end - 1; at >= start; at -= 1) zigzag = (zigzag << 7n) | BigInt(bytes[at]! & 127);
  return (zigzag >> 1n) ^ -(zigzag & 1n);
}

const notFinite = ['NaN', 'Infinity', '-Infinity'];

function real(bits: 32 | 64): Type {
  const label = `a number that a float of ${bits} bits holds`;
  const size = bits / 8;
  const isNumber = (value: unknown): boolean => typeof value === 'number' || isUnsafeInteger(value);
  const accepts = (value: unknown): boolean =>
    notFinite.includes(value as string) || (isNumber(value) && fitsFloat(String(value), bits));
  return {
    label,
    layout: { kind: 'real', size },
    read: (walk) => {
      const start = walk.at;
      walk.pass(size);
      const value = size === 4 ? walk.bytes.readFloatLE(start) : walk.bytes.readDoubleLE(start);
      if (Object.is(value, -0)) return '-0';
      return Number.isFinite(value) ? String(size === 4 ? shortFloat(value) : value) : `"${value}"`;
    },
    write: (value, draft, path) => {
      if (!accepts(value)) {
        if (!isNumber(value)) mismatch(path, 'a number', value);
        // The float cannot hold this number exactly. Refuse a client's number, but round a default from the schema,
        // because the client cannot correct the schema.
        if (!draft.isDefault) throw roundingError(String(value), bits, path);
      }
      const bytes = Buffer.alloc(size);
      if (size === 4) bytes.writeFloatLE(Number(value));
      else bytes.writeDoubleLE(Number(value));
      draft.parts.push(bytes);
    },
    accepts,
  };
}

export function enumeration(symbols: readonly string[]): Type {
  const label = `one of ${symbols.slice(0, 20).join(', ')}`;
  const texts = symbols.map((symbol) => JSON.stringify(symbol));
  return {
    label,
    layout: { kind: 'enum', constants: texts },
    read: (walk) => texts[walk.long()] ?? malformed('an enum has no such symbol'),
    write: (value, draft, path) => {
      const index = symbols.indexOf(value as string);
      draft.long(BigInt(index < 0 ? mismatch(path, label, value) : index));
    },
    accepts: (value) => symbols.includes(value as string),
  };
}

export function fixed(schema: Json, names: Names): Type {
  const size = Number(schema.size);
  if (!Number.isSafeInteger(size) || size < 0) refuse('a fixed has no valid size');
  const decimals = schema.logicalType === 'decimal' && size <= 128 ? Decimals.of(schema) : undefined;
  if (decimals !== undefined) return asNumber(decimal(decimals, size), names);
  const label = `${size} bytes in base64`;
  const accepts = (value: unknown): boolean => bytesOf(value)?.length === size;
  return {
    label,
    layout: { kind: 'bytes', size, mayShowBase64: true },
    read: (walk) => {
      const start = walk.at;
      walk.pass(size);
      return base64Json(walk.bytes.subarray(start, walk.at));
    },
    write: (value, draft, path) => {
      const bytes = draft.isDefault ? Buffer.from(String(value), 'latin1') : bytesOf(value);
      draft.parts.push(bytes?.length === size ? bytes : mismatch(path, label, value));
    },
    accepts,
  };
}

/** Returns the type of a decimal. `size` is its number of bytes if it is stored as a `fixed`. */
export function decimal(decimals: Decimals, size?: number): Type {
  const label = 'a decimal number as text, such as "12.50", with no more digits than the schema allows';
  const encoded = (value: unknown): Buffer | undefined =>
    typeof value === 'string' ? decimals.bytesOf(value, size) : undefined;
  return {
    label,
    layout: { kind: 'decimal', size, scale: decimals.scale },
    read: (walk) => {
      const start = size === undefined ? walk.lengthPrefixed() : walk.at;
      if (size !== undefined) walk.pass(size);
      return `"${decimals.textOf(walk.bytes.subarray(start, walk.at)) ?? malformed('a decimal is too long')}"`;
    },
    write: (value, draft, path) => {
      const bytes = draft.isDefault ? Buffer.from(String(value), 'latin1') : encoded(value);
      if (bytes === undefined) mismatch(path, label, value);
      else if (size === undefined) draft.lengthPrefixed(bytes);
      else draft.parts.push(bytes);
    },
    accepts: (value) => encoded(value) !== undefined,
  };
}

/**
 * Returns the type of Connect's decimal, for a precision or scale that Avro's decimal does not allow. Writes also
 * accept the bytes in base64.
 */
export function connectDecimal(schema: Json, { reading }: Names): Type {
  const { bytes } = primitives;
  const scale = Number((schema['connect.parameters'] as Json | undefined)?.scale ?? schema.scale);
  if (!Number.isInteger(scale)) return bytes;
  const type = connectType({ name: decimalName, parameters: { scale } });
  const isBase64 = (value: unknown): boolean =>
    bytesOf(value) !== undefined && !/^[-+]?\d+(e[-+]?\d+)?$/i.test(`${value}`);
  return {
    label: `a decimal number as text, with the scale ${scale}`,
    layout: { kind: 'decimal', scale, mayShowBase64: true },
    read: (walk) => type.show(bytes.read(walk), reading === 'named' ? 'shown' : reading),
    write: (value, draft, path) =>
      bytes.write(
        draft.isDefault || isBase64(value) ? value : JSON.parse(type.store(JSON.stringify(value), path)),
        draft,
        path,
      ),
    accepts: (value) => isBase64(value) || (typeof value === 'string' && scaledBytes(value, scale) !== undefined),
  };
}

/** Returns the type of Debezium's variable-scale decimal, which is a record of a scale and digits. */
export function decimalRecord(type: Type, { reading }: Names): Type {
  const stored = (value: unknown, path: string): unknown =>
    JSON.parse(variableDecimal.store(JSON.stringify(value), path));
  const { names, inner } = type.layout!;
  const isUsual = String(names) === 'scale,value' && inner![0] === primitives.int && inner![1] === primitives.bytes;
  return {
    label: 'a decimal number as text',
    layout: isUsual && names!.length === 2 ? { kind: 'variableDecimal', mayShowBase64: true } : undefined,
    read: (walk) => variableDecimal.show(type.read(walk), reading === 'named' ? 'shown' : reading),
    write: (value, draft, path) => type.write(stored(value, path), draft, path),
    accepts: (value) => /^-?\d+(\.\d+)?$/.test(String(value)),
  };
}

/**
 * Wraps a numeric Avro type that stores a date or time. Values are shown as ISO 8601 text, or as the number if no such
 * text exists. Writes accept both forms.
 */
export function dateOrTime(type: Type, time: NumberedTime, view: JsonForm): Type {
  const label = `a date or time in ISO 8601, or ${type.label}`;
  const numberOf = (value: unknown, isKey: boolean | undefined): unknown => {
    const number = typeof value === 'string' ? time.parse(value, isKey) : undefined;
    return number === undefined ? value : JSON.parse(integerJson(number));
  };
  return {
    label,
    layout: type.layout?.kind === 'union' ? undefined : { ...type.layout!, time },
    read: (walk) => {
      const start = walk.at;
      const json = type.read(walk);
      return time.jsonOf(exactLong(walk.bytes, start, walk.at), view) ?? json;
    },
    write: (value, draft, path) => {
      const number = numberOf(value, draft.key !== undefined);
      if (!type.accepts(number)) mismatch(path, label, value);
      type.write(number, draft, path);
    },
    accepts: (value, isKey) => type.accepts(numberOf(value, isKey)),
  };
}

export function timeText(name: unknown, view: JsonForm): Type {
  const { string } = primitives;
  return {
    ...string,
    layout: { kind: 'timeText' },
    read: (walk) => timeTextJson(string.read(walk), view),
    write: (value, draft, path) => {
      const isKey = draft.key !== undefined && typeof value === 'string';
      string.write(isKey ? JSON.parse(debeziumKeyJson(name, JSON.stringify(value), draft.key)) : value, draft, path);
    },
  };
}

function isComparable({ reading }: Names): boolean {
  return reading === 'comparable' || reading === 'queried';
}

/**
 * Wraps a numeric type whose values responses may show in quotes, such as a long. For keys and queries, the wrapper
 * removes the quotes.
 */
export function asNumber(type: Type, names: Names): Type {
  return isComparable(names) ? { ...type, read: (walk) => type.read(walk).replaceAll('"', '') } : type;
}

export function base64Json(bytes: Buffer): string {
  return `"${bytes.toString('base64')}"`;
}

/** Decodes base64. Returns undefined unless the value is base64 exactly as `base64Json` writes it. */
export function bytesOf(value: unknown): Buffer | undefined {
  if (typeof value !== 'string') return undefined;
  const bytes = Buffer.from(value, 'base64');
  return bytes.toString('base64') === value ? bytes : undefined;
}
