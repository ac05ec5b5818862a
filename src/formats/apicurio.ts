import { MalformedError, Walk } from './avro/bounds.ts';
import { attempt, type Codec } from './codec.ts';

/*
 * Apicurio 2's serializers name a schema in headers, or with byte 0 and an id of 8 bytes.
 */

export const apicurioFramingBytes = 9;

/**
 * Returns the schema id in Apicurio's framing, or undefined if there is none. Ids of 2^32 or more are not supported,
 * because their framing cannot be told from Confluent's.
 */
export function apicurioIdIn(bytes: Buffer): number | undefined {
  if (bytes.length < apicurioFramingBytes || bytes[0] !== 0 || bytes.readInt32BE(1) !== 0) return undefined;
  return bytes.readUInt32BE(5) || undefined;
}

/** Describes how Apicurio's serializer wrote a value. */
export interface ApicurioManner {
  /**
   * The Protobuf message's short name, if the record gave it in a header. Without such a header, the name precedes the
   * message in the value's bytes.
   */
  readonly message?: string | undefined;
  /** Avro's encoding, `BINARY` or `JSON`. */
  readonly encoding?: string | undefined;
}

/** Adapts a codec for data in Confluent's framing, so that it reads and writes data in Apicurio's framing. */
export function apicurioCodec(codec: Codec, type: string, { message, encoding }: ApicurioManner): Codec {
  if (type === 'PROTOBUF') return protobufCodec(codec, message);
  if (type !== 'AVRO') return codec;
  const unread =
    encoding === 'JSON' ? "Avro's JSON encoding" : codec.names?.[0] === 'bytes' && 'Avro bytes outside of a record';
  if (!unread) return codec;
  const refuse = (): never => {
    throw new MalformedError(`Apicurio's serializer has written ${unread}, which bitacora cannot read or write`);
  };
  return { read: refuse, write: refuse };
}

/**
 * Adapts a Protobuf codec to Apicurio, which identifies a message by its short name instead of by its indexes in the
 * file. Nested messages are not supported.
 */
function protobufCodec(codec: Codec, inHeader: string | undefined): Codec {
  const all = codec.names ?? [];
  const prefix = all[0]?.slice(0, all[0].lastIndexOf('.') + 1) ?? '';
  const names = all.filter((name) => !name.includes('.', prefix.length));
  const indexesOf = (name: string): Buffer => {
    const index = names.indexOf(name);
    if (index < 0) throw new MalformedError('the schema has no such message');
    // Confluent's framing identifies a Protobuf message type by a list of indexes into the schema file. The list's
    // length comes first, and all numbers are in zigzag encoding, so `varint(2)` is the length 1. A single 0 is short
    // for the file's first message type.
    return index === 0 ? varint(0) : Buffer.concat([varint(2), varint(2 * index)]);
  };
  const open = (bytes: Buffer): readonly [name: string, data: Buffer] => {
    const [name, data] = inHeader === undefined ? openNamed(bytes) : [inHeader, bytes];
    return [prefix + name, data];
  };
  const indexed = (bytes: Buffer): Buffer => {
    const [name, data] = open(bytes);
    return Buffer.concat([indexesOf(name), data]);
  };
  return {
    names,
    nameOf: (bytes) => open(bytes)[0],
    fieldsOf: (bytes, hasEvents) => codec.fieldsOf!(indexesOf(open(bytes)[0]), hasEvents),
    headLength: (bytes) => bytes.length - open(bytes)[1].length,
    fieldReader: (root, bytes) => codec.fieldReader!(root, indexesOf(open(bytes)[0])),
    mayMakeUp: (text, bytes) => codec.mayMakeUp!(text, indexesOf(open(bytes)[0])),
    read: (bytes) => codec.read(indexed(bytes)),
    comparable: (bytes) => codec.comparable!(indexed(bytes)),
    queried: (bytes) => codec.queried!(indexed(bytes)),
    write(json, { name = names[0]!, like, isEdit, key } = {}) {
      const indexes = indexesOf(name);
      const as = isEdit ? { name, isEdit, like: { codec, bytes: indexed(like!.bytes) } } : { name, key };
      const data = codec.write(json, as).subarray(indexes.length);
      if (inHeader !== undefined) return data;
      const field = Buffer.concat([Buffer.of(nameTag), delimited(Buffer.from(name.slice(prefix.length)))]);
      return Buffer.concat([delimited(field), data]);
    },
  };
}

/**
 * Apicurio puts a small Protobuf message before the data, whose field 1 is the name of the data's type. This is the tag
 * of that field.
 */
const nameTag = 0x0a;

/**
 * Splits the bytes into the message's name and its data. Apicurio puts the name first, as the only field of a
 * length-prefixed message.
 */
function openNamed(bytes: Buffer): readonly [name: string, data: Buffer] {
  const found = attempt(() => {
    const [first, data] = openDelimited(bytes);
    return first[0] === nameTag ? ([openDelimited(first.subarray(1))[0].toString('utf8'), data] as const) : undefined;
  });
  if (found === undefined) throw new MalformedError('it does not name its message');
  return found;
}

function openDelimited(bytes: Buffer): readonly [content: Buffer, rest: Buffer] {
  const walk = new Walk(bytes, 0);
  // `Walk.long` decodes Avro's zigzag numbers. A Protobuf length is not zigzag, so the decoding is undone here.
  const zigzag = walk.long();
  const end = walk.at + (zigzag < 0 ? -2 * zigzag - 1 : 2 * zigzag);
  if (end > bytes.length) throw new MalformedError('it ends too early');
  return [bytes.subarray(walk.at, end), bytes.subarray(end)];
}

function delimited(bytes: Buffer): Buffer {
  return Buffer.concat([varint(bytes.length), bytes]);
}

function varint(value: number): Buffer {
  return value < 0x80 ? Buffer.of(value) : Buffer.concat([Buffer.of((value & 0x7f) | 0x80), varint(value >>> 7)]);
}
