import type { Spans } from '../../../src/formats/vectors/spans.ts';
import { type Vector, valueKinds } from '../../../src/formats/vectors/vectors.ts';
import { Numbers } from '../../../src/sql/copy/numbers.ts';

/** Puts the values into one buffer without gaps, so that a decoder which reads too far meets the next one. */
export function spansOf(values: readonly (string | Buffer)[]): Spans {
  const all = values.map((value) => Buffer.from(value));
  const valueStarts = [0];
  for (const { length } of all) valueStarts.push(valueStarts.at(-1)! + length);
  return { count: all.length, buffer: Buffer.concat(all), valueStarts, valueLengths: all.map(({ length }) => length) };
}

export function jsonIn({ texts, offsets }: Vector, row: number): string {
  return Buffer.from(texts.subarray(offsets[row], offsets[row + 1])).toString();
}

export function kindOfJson(json: string): number {
  const simple = { '': 'missing', n: 'null', f: 'false', t: 'true', '{': 'object', '[': 'array' }[json.slice(0, 1)];
  if (simple !== undefined) return valueKinds[simple as keyof typeof valueKinds];
  if (json[0] !== '"') {
    return new Numbers().see(Buffer.from(json), 0, json.length) === 'huge' ? valueKinds.hugeNumber : valueKinds.number;
  }
  if (json[1]! < ' ') return valueKinds.time;
  if (!json.includes('\\')) return valueKinds.text;
  return /[\0\p{Surrogate}]/u.test(JSON.parse(json)) ? valueKinds.oddText : valueKinds.escapedText;
}
