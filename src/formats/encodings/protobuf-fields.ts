import { isUtf8 } from 'node:buffer';
import { getOrAdd } from '../../runtime/maps.ts';
import { MalformedError } from '../avro/bounds.ts';
import { type JsonForm, MismatchError } from '../codec.ts';
import { shortFloat } from '../numbers.ts';
import { protobuf } from '../protobuf/library.ts';
import { type Encoding, Limits } from './encoding.ts';
import { encodableOf, scalarJson } from './scalars.ts';

const wireTypes = { varint: 0, fixed64: 1, delimited: 2, fixed32: 5 } as const;
const fieldNumberMax = 2 ** 29 - 1;
/**
 * Messages that are nested deeper than this are shown as bytes or text. That keeps the JSON within the depth limit of
 * queries.
 */
const nestingMax = 30;

/**
 * Protobuf without its schema, shown as an object with a member for each field number. The bytes do not give the
 * fields' types, so they are guessed.
 */
export const protobufFields: Encoding = {
  writesOnlyKeys: true,
  isUnique: true,
  shapes: [],
  read: (bytes, view) => {
    const json = messageJson(bytes, 0, new Limits(), view);
    if (json === undefined) throw new MalformedError('it is not Protobuf');
    // `comparable` means that the bytes are a key. Refuse a key whose JSON does not encode to the same bytes again. The
    // table then treats that key as raw bytes.
    if (view === 'comparable' && !protobufFields.write(json).equals(bytes)) {
      throw new MalformedError('its JSON does not say which bytes it has');
    }
    return json;
  },
  write: (json) => messageBytes(encodableOf(json)),
};

/**
 * Returns the JSON of a message, or undefined if the bytes are not a message. It does not throw for such bytes, because
 * they are common: strings and byte fields are also tried as nested messages.
 */
function messageJson(bytes: Buffer, level: number, limits: Limits, view: JsonForm): string | undefined {
  const fields = new Map<number, (bigint | [wireType: number, content: Buffer])[]>();
  let at = 0;
  const varint = (): bigint | undefined => {
    for (let value = 0n, shift = 0n; at < bytes.length && shift < 70n; shift += 7n) {
      const byte = bytes[at++]!;
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value >> 64n === 0n ? value : undefined;
    }
    return undefined;
  };
  while (at < bytes.length) {
    const tag = Number(varint() ?? 0);
    const number = Math.floor(tag / 8);
    const wireType = tag % 8;
    const size = wireType === wireTypes.fixed64 ? 8n : wireType === wireTypes.fixed32 ? 4n : undefined;
    const head = wireType === wireTypes.varint || wireType === wireTypes.delimited ? varint() : size;
    if (number < 1 || number > fieldNumberMax || head === undefined) return undefined;
    const end = wireType === wireTypes.varint ? at : at + Number(head);
    if (end > bytes.length) return undefined;
    limits.count(level);
    getOrAdd(fields, number, () => []).push(wireType === wireTypes.varint ? head : [wireType, bytes.subarray(at, end)]);
    at = end;
  }
  const members = [...fields].map(([number, values]) => {
    const texts = values.map((value) => {
      if (typeof value === 'bigint') return scalarJson(BigInt.asIntN(64, value), view);
      return value[0] === wireTypes.delimited
        ? delimitedJson(value[1], level, limits, view)
        : fixedJson(value[1], view);
    });
    return `"${number}":${texts.length === 1 ? texts[0] : `[${texts}]`}`;
  });
  return `{${members}}`;
}

/**
 * Guesses whether a length-delimited field is a message, text or bytes, and returns its JSON. Text that begins with a
 * line break is tried as a message too, because the tag of field 1 is the same byte.
 */
function delimitedJson(bytes: Buffer, level: number, limits: Limits, view: JsonForm): string {
  const isText =
    bytes.every((byte) => byte >= 0x20 || byte === 0x09 || byte === 0x0a || byte === 0x0d) && isUtf8(bytes);
  // If the first tag would take several bytes, the content is more likely a packed array of numbers than a message.
  const mayBeMessage = level < nestingMax && bytes[0]! < 0x80 && (!isText || bytes[0] === 0x0a);
  const message = mayBeMessage ? messageJson(bytes, level + 1, limits, view) : undefined;
  return message ?? (isText ? JSON.stringify(bytes.toString()) : `{"base64":"${bytes.toString('base64')}"}`);
}

/**
 * Returns the JSON of a fixed-size field. The bytes are read as a float if its magnitude is between 1e-9 and 1e15, and
 * otherwise as an integer.
 */
function fixedJson(bytes: Buffer, view: JsonForm): string {
  const float = bytes.length === 4 ? bytes.readFloatLE() : bytes.readDoubleLE();
  if (Math.abs(float) > 1e-9 && Math.abs(float) < 1e15) return String(bytes.length === 4 ? shortFloat(float) : float);
  return scalarJson(bytes.length === 4 ? BigInt(bytes.readInt32LE()) : bytes.readBigInt64LE(), view);
}

/**
 * Encodes an object whose member names are field numbers as a Protobuf message. Fields are written in ascending order,
 * and integers become varints.
 */
function messageBytes(message: unknown): Buffer {
  const refusal =
    'it must be an object with field numbers as names, and with integers, texts or such objects as values';
  if (typeof message !== 'object' || message === null || Array.isArray(message)) throw new MismatchError(refusal);
  const writer = protobuf().Writer.create();
  // The fields are written in the order of their numbers, because `Object.entries` lists numeric names in ascending
  // order.
  for (const [name, values] of Object.entries(message)) {
    if (!/^[1-9]\d*$/.test(name) || Number(name) > fieldNumberMax) throw new MismatchError(refusal);
    for (const value of [values].flat()) {
      const isInteger = Number.isSafeInteger(value) || (typeof value === 'bigint' && value < 2n ** 63n);
      writer.uint32(8 * Number(name) + (isInteger ? wireTypes.varint : wireTypes.delimited));
      if (isInteger) writer.int64(String(value));
      else writer.bytes(typeof value === 'string' ? Buffer.from(value) : messageBytes(value));
    }
  }
  return Buffer.from(writer.finish());
}
