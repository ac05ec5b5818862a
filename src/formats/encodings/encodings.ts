import { cbor } from './cbor.ts';
import type { Encoding } from './encoding.ts';
import { double, float } from './floats.ts';
import { gzip } from './gzip.ts';
import { msgpack } from './msgpack.ts';
import { paddedJson } from './padded-json.ts';
import { protobufFields } from './protobuf-fields.ts';
import { uuid } from './uuid.ts';
import { sessionWindow, timeWindow, timeWindowChangelog } from './windows.ts';

/** Maps each format name to its encoding. docs/FORMATS.md describes each. */
export const encodings = {
  float,
  double,
  uuid,
  msgpack,
  cbor,
  protobuf: protobufFields,
  gzip,
  'padded-json': paddedJson,
  'time-window': timeWindow,
  'time-window-changelog': timeWindowChangelog,
  'session-window': sessionWindow,
} as const satisfies Readonly<Record<string, Encoding>>;

export type EncodingName = keyof typeof encodings;

export const encodingNames = Object.keys(encodings) as readonly EncodingName[];

export function isEncodingName(name: string): name is EncodingName {
  return Object.hasOwn(encodings, name);
}
