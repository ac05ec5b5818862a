import { gunzipSync, gzipSync } from 'node:zlib';
import { type Format, type FormatOf, formatNamed, json, registry } from '../../../src/embed/embed.ts';
import type { Scenario } from './scenarios.ts';
import { enveloped, framed, type SchemaName, unenveloped, unframed } from './schemas.ts';

/** Each write has its own `n`, so a value tells which write made it. */
export interface Value {
  readonly n: number;
  readonly color: string;
}

/** The values of one VALUE_FORMAT. It encodes and decodes them without the product's code. */
export interface ValueKind {
  readonly format: string;
  /** The latest schema of the subject `TOPIC-value`. */
  readonly subject?: SchemaName;
  encode(value: Value): Buffer;
  decode(bytes: Buffer): Value;
  libraryFormat(registryUrl: string): Format<Value> | FormatOf<Value>;
}

/** The fields of `keepFields`. */
export const keptFields = ['n', 'color'];

/** The text of the field `note`, which `keepFields` drops. */
export const note = 'a later note';

/** With two versions, every second value has the later schema. */
function hasNote(versions: number, { n }: Value): boolean {
  return versions > 1 && n % 2 === 0;
}

export const valueKinds: Readonly<Record<Scenario['values'], (versions: number) => ValueKind>> = {
  json: (versions) => ({
    format: 'json',
    encode: (value) => Buffer.from(JSON.stringify(hasNote(versions, value) ? { note, ...value } : value)),
    decode: (bytes) => JSON.parse(bytes.toString()),
    libraryFormat: () => json(),
  }),
  gzip: (versions) => ({
    format: 'gzip',
    encode: (value) => gzipSync(valueKinds.json(versions).encode(value)),
    // A watch with a filter may return its values as JSON.
    decode: (bytes) => JSON.parse(String(bytes[0] === 0x1f ? gunzipSync(bytes) : bytes)),
    libraryFormat: () => formatNamed('gzip'),
  }),
  connect: (versions) => {
    const encode = (value: Value): Buffer =>
      Buffer.from(enveloped('Value', hasNote(versions, value) ? { ...value, note } : value));
    const decode = (bytes: Buffer): Value => unenveloped(bytes) as Value;
    return { format: 'connect', encode, decode, libraryFormat: () => ({ encode, decode }) };
  },
  registry: (versions) => ({
    format: 'registry',
    subject: versions === 1 ? 'value' : 'valueWithNote',
    encode: (value) => framed(hasNote(versions, value) ? 'valueWithNote' : 'value', { ...value, note }),
    decode: (bytes) => unframed(bytes) as Value,
    libraryFormat: (url) => registry({ url }),
  }),
};

/** The form in which values are compared and reported. */
export function shown(value: Value | undefined): string {
  if (value === undefined) return 'nothing';
  return typeof value?.n === 'number' ? `#${value.n} ${value.color}` : JSON.stringify(value);
}
