import { readFileSync } from 'node:fs';
import { fc } from '../generators/fast-check.ts';

export const sampleSchemas = 'test/fixtures/encodings/schemas';

const files: Record<string, Record<string, string>>[] = ['python', 'java', 'typed'].map((name) =>
  JSON.parse(readFileSync(`test/fixtures/encodings/${name}.json`, 'utf8')),
);

/** The bytes that the makers' own libraries wrote in a format, by name. test/fixtures/encodings has their origin. */
export function samplesOf(format: string): Map<string, Buffer> {
  const all = files.flatMap((file) => Object.entries(file[format] ?? {}));
  return new Map(all.map(([name, hex]) => [name, Buffer.from(hex, 'hex')]));
}

export function sample(format: string, name: string): Buffer {
  const bytes = samplesOf(format).get(name);
  if (bytes === undefined) throw new Error(`the format ${format} has no sample "${name}"`);
  return bytes;
}

/** Generates the samples of a format with a few bytes changed, and random bytes. */
export function damagedSamples(format: string) {
  const changes = fc.array(fc.tuple(fc.nat(), fc.nat(2), fc.uint8Array({ maxLength: 2 })), { maxLength: 3 });
  const damaged = fc.tuple(fc.constantFrom(...samplesOf(format).values()), changes).map(([whole, all]) =>
    all.reduce((bytes, [place, removed, added]) => {
      const at = place % (bytes.length + 1);
      return Buffer.concat([bytes.subarray(0, at), added, bytes.subarray(at + removed)]);
    }, whole),
  );
  const random = fc.uint8Array({ maxLength: 20 }).map((bytes) => Buffer.from(bytes));
  return fc.oneof(damaged, damaged, random);
}
