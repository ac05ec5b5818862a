import { readFileSync } from 'node:fs';
import type { EncodingName } from '../../src/formats/formats.ts';

const files: Partial<Record<EncodingName, Record<string, string>>>[] = ['python', 'java'].map((name) =>
  JSON.parse(readFileSync(`test/fixtures/encodings/${name}.json`, 'utf8')),
);

/** The bytes that the makers' own libraries wrote in a format, by name. test/fixtures/encodings has their origin. */
export function samplesOf(format: EncodingName): Map<string, Buffer> {
  const all = files.flatMap((file) => Object.entries(file[format] ?? {}));
  return new Map(all.map(([name, hex]) => [name, Buffer.from(hex, 'hex')]));
}

export function sample(format: EncodingName, name: string): Buffer {
  const bytes = samplesOf(format).get(name);
  if (bytes === undefined) throw new Error(`the format ${format} has no sample "${name}"`);
  return bytes;
}
