import { MalformedError } from '../avro/bounds.ts';
import { attempt, type Codec, MismatchError } from '../codec.ts';
import { afterVarint, varintValue } from '../fields/binary.ts';
import type { FieldReader } from '../fields/field.ts';
import { recipeWith, withRecipe } from '../programs/recipe.ts';
import { protobuf } from '../protobuf/library.ts';
import { framingBytesMax } from '../schema-id.ts';

/**
 * The bytes that a producer has put before the data. A format names them after its type, as in `avro/User+confluent`.
 */
interface Framing {
  /** Describes the framing in messages. */
  readonly label: string;
  /** Returns the position of the data in `bytes[start, end)`, or -1 if the bytes lack this framing. */
  dataAt(bytes: Buffer, start: number, end: number, isProtobuf: boolean): number;
  /** Returns the framing for new data. Without this method, the format only reads. */
  before?(data: Buffer): Uint8Array;
}

const messageDepthMax = 64;

export const framings = {
  confluent: {
    label: "Confluent's framing",
    dataAt(bytes, start, end, isProtobuf) {
      let at = start + (bytes[start] === 0 ? 5 : framingBytesMax);
      if (at > end || bytes[start]! > 1) return -1;
      if (!isProtobuf) return at;
      // Protobuf's framing goes on with the number of indexes that name the message, and then these indexes.
      at = afterVarint(bytes, at, end, true);
      const count = varintValue();
      if (!(count >= 0 && count <= messageDepthMax)) return -1;
      for (let left = count; left > 0 && at >= 0; left -= 1) at = afterVarint(bytes, at, end, true);
      return at;
    },
  },
  delimited: {
    label: 'its length in front',
    dataAt(bytes, start, end) {
      const at = afterVarint(bytes, start, end, false);
      return at >= 0 && varintValue() === end - at ? at : -1;
    },
    before: (data) => protobuf().Writer.create().uint32(data.length).finish(),
  },
} as const satisfies Readonly<Record<string, Framing>>;

export type FramingName = keyof typeof framings;

export const whyOnlyRead = `the node cannot know the schema's id for Confluent's framing. Use the format "registry" to write`;

/** Splits a format's name into the name of its type and that of its framing. */
export function splitFraming<Name extends string>(name: Name): [type: Name, framing: FramingName | undefined] {
  const framing = (Object.keys(framings) as FramingName[]).find((each) => name.endsWith(`+${each}`));
  return [(framing === undefined ? name : name.slice(0, -framing.length - 1)) as Name, framing];
}

/** Adapts the codec of a type in a schema file to bytes with a framing. */
export function framedCodec(codec: Codec, name: FramingName, isProtobuf: boolean): Codec {
  const { label, dataAt, before }: Framing = framings[name];
  const dataOf = (bytes: Buffer): Buffer => {
    const at = dataAt(bytes, 0, bytes.length, isProtobuf);
    if (at < 0) throw new MalformedError(`it lacks ${label}`);
    return bytes.subarray(at);
  };
  /** Callers that have no value pass a placeholder, which has no framing. */
  const exampleOf = (bytes: Buffer): Buffer => (bytes.length > 1 ? dataOf(bytes) : bytes);
  const { typeOf } = codec;
  return {
    ...codec,
    ...(typeOf && { typeOf: (bytes) => typeOf(dataOf(bytes)) }),
    read: (bytes) => codec.read(dataOf(bytes)),
    comparable: (bytes) => codec.comparable!(dataOf(bytes)),
    queried: (bytes) => codec.queried!(dataOf(bytes)),
    fieldsOf: (bytes, hasEvents) => codec.fieldsOf!(exampleOf(bytes), hasEvents),
    fieldReader: (root, example) => {
      const read = codec.fieldReader?.(root, example);
      if (read === undefined) return undefined;
      let headLength = 0;
      const reader: FieldReader = (bytes, start, end, contentType) => {
        const at = dataAt(bytes, start, end, isProtobuf);
        headLength = at - start;
        return at >= 0 && read(bytes, at, end, contentType);
      };
      // A program needs values that begin alike, which those with their length in front do not.
      return name === 'confluent' ? withRecipe(reader, () => recipeWith(read, { headLength })) : reader;
    },
    write(json, { like, ...as } = {}) {
      if (before === undefined) {
        // A key is spelled like one that the table has, so that it can be looked up.
        if (as.key === undefined || like === undefined) throw new MismatchError(whyOnlyRead);
        return Buffer.concat([
          like.bytes.subarray(0, like.bytes.length - dataOf(like.bytes).length),
          codec.write(json, as),
        ]);
      }
      const data = codec.write(json, { ...as, like: like && attempt(() => ({ codec, bytes: dataOf(like.bytes) })) });
      return Buffer.concat([before(data), data]);
    },
  };
}
