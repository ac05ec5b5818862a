import { isUtf8 } from 'node:buffer';
import type * as Library from '@msgpack/msgpack';
import { packageOnDemand } from '../../runtime/on-demand.ts';
import { MalformedError } from '../avro/bounds.ts';
import type { JsonForm } from '../codec.ts';
import { secondNanos } from '../times/time.ts';
import { type Encoding, Limits } from './encoding.ts';
import { checkNotKey, encodableOf, nameJson, nestedNameError, type Scalar, scalarJson, timeJson } from './scalars.ts';

const library = packageOnDemand<typeof Library>('@msgpack/msgpack');

/** Leaves extensions undecoded, because the library's own codec would round times to milliseconds. */
const extensionCodec: Library.ExtensionCodecType<undefined> = {
  tryToEncode: () => null,
  decode: (data, type) => new (library().ExtData)(type, data),
};

export const msgpack: Encoding = {
  writesOnlyKeys: true,
  read: (bytes, view) => {
    if (valueEnd(bytes, 0, 0, new Limits()) < bytes.length) throw notMessagePack('more bytes follow its end');
    const mapKeyConverter = (key: unknown): string => {
      if (typeof key === 'object' && key !== null && !(key instanceof Uint8Array)) throw nestedNameError();
      return nameJson(key as Scalar, view);
    };
    return jsonOf(library().decode(bytes, { useBigInt64: true, extensionCodec, mapKeyConverter }), view);
  },
  write: (json) => Buffer.from(library().encode(encodableOf(json), { useBigInt64: true })),
};

/**
 * Converts a decoded value to JSON. The keys of maps are already quoted, which keeps JavaScript from reordering numeric
 * keys.
 */
function jsonOf(value: unknown, view: JsonForm): string {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) {
    return scalarJson(value as Scalar, view);
  }
  if (Array.isArray(value)) return `[${value.map((item) => jsonOf(item, view))}]`;
  const { ExtData, EXT_TIMESTAMP, decodeTimestampToTimeSpec } = library();
  if (!(value instanceof ExtData)) {
    return `{${Object.entries(value).map(([name, member]) => `${name}:${jsonOf(member, view)}`)}}`;
  }
  checkNotKey(view);
  const data = value.data as Uint8Array;
  if (value.type !== EXT_TIMESTAMP) return `{"extension":${value.type},"data":${scalarJson(data, view)}}`;
  const { sec, nsec } = decodeTimestampToTimeSpec(data);
  return timeJson(BigInt(sec) * secondNanos + BigInt(nsec), view);
}

/**
 * Describes the layout of one MessagePack type. The type's byte is followed by a length field, an unsigned integer that
 * is `lengthBytes` wide, or absent if that is 0. The content's size is that integer plus `length`, counted in bytes,
 * array items or map pairs. `length` is the part of the size that the type's byte implies, such as the 8 bytes of a
 * double.
 */
type Head = readonly [content: 'bytes' | 'extension' | 'text' | 'array' | 'map', lengthBytes: number, length: number];

const sized = (content: Head[0], lengthBytes: number[], length = 0): Head[] =>
  lengthBytes.map((size) => [content, size, length]);
const fixed = (content: Head[0], lengths: number[]): Head[] => lengths.map((length) => [content, 0, length]);

/** The layouts of the type bytes 0xc4 to 0xdf, in order: bin, ext, float, uint, int, fixext, str, array and map. */
const longHeads: readonly Head[] = [
  ...sized('bytes', [1, 2, 4]),
  ...sized('extension', [1, 2, 4], 1),
  ...fixed('bytes', [4, 8, 1, 2, 4, 8, 1, 2, 4, 8]),
  ...fixed('extension', [2, 3, 5, 9, 17]),
  ...sized('text', [1, 2, 4]),
  ...sized('array', [2, 4]),
  ...sized('map', [2, 4]),
];

function headOf(byte: number): Head {
  if (byte >= 0x80 && byte < 0xa0) return [byte < 0x90 ? 'map' : 'array', 0, byte & 0x0f];
  if (byte >= 0xa0 && byte < 0xc0) return ['text', 0, byte & 0x1f];
  if (byte === 0xc1) throw notMessagePack('it has the unused type 0xc1');
  return longHeads[byte - 0xc4] ?? ['bytes', 0, 0];
}

/**
 * Validates the value at `start`, and returns the position after it. This must precede decoding, because the library
 * has no limit on depth, allocates each array at whatever length it claims, and does not check that text is UTF-8.
 */
function valueEnd(bytes: Buffer, start: number, level: number, limits: Limits): number {
  limits.count(level);
  const within = (end: number): number => {
    if (end > bytes.length) throw notMessagePack('it ends too early');
    return end;
  };
  const [content, lengthBytes, fixedLength] = headOf(bytes[within(start + 1) - 1]!);
  let at = within(start + 1 + lengthBytes);
  const length = fixedLength + (lengthBytes === 0 ? 0 : bytes.readUIntBE(start + 1, lengthBytes));
  const end = within(at + length);
  if (content === 'text' && !isUtf8(bytes.subarray(at, end))) throw notMessagePack('a text is not UTF-8');
  if (content === 'extension') limits.countTagged();
  if (content !== 'array' && content !== 'map') return end;
  for (let left = content === 'map' ? 2 * length : length; left > 0; left -= 1) {
    at = valueEnd(bytes, at, level + 1, limits);
  }
  return at;
}

function notMessagePack(reason: string): MalformedError {
  return new MalformedError(`it is not MessagePack: ${reason}`);
}
