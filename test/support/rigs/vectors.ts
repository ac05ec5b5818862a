import { deepStrictEqual } from 'node:assert/strict';
import { doubleAt } from '../../../src/formats/documents/constant.ts';
import { DocumentReader, isJson } from '../../../src/formats/documents/documents.ts';
import { Path, type Reached } from '../../../src/formats/documents/path.ts';
import { fieldReading, RowFields } from '../../../src/formats/fields/row-fields.ts';
import type { Format } from '../../../src/formats/format.ts';
import { documentOf, missing, skipValue } from '../../../src/formats/json/bytes.ts';
import { VectorDecoder } from '../../../src/formats/vectors/decoder.ts';
import type { Spans } from '../../../src/formats/vectors/spans.ts';
import { noDigits } from '../../../src/formats/vectors/summary.ts';
import { type RowSource, type Vector, type Vectors, valueKinds } from '../../../src/formats/vectors/vectors.ts';
import { withNumber } from '../../../src/sql/types/numbers.ts';

const summarizer = new VectorDecoder({ paths: [], summarizes: true });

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

/**
 * Returns a function that tells whether the decoder takes a row, both with and without a summary. It fails if the plain
 * decoder refuses a taken row, or reads anything else from it. That decoder goes first, and so makes each schema known.
 */
export function comparing(format: Format, names: readonly string[], summaryMayDecline = false) {
  const paths = names.map((name) => Path.of(name));
  const decoders = [false, true].map(
    (summarizes) => new VectorDecoder({ paths: paths.map(({ parts }) => parts), joinsDots: true, summarizes }, format),
  );
  const whole = names.length === 0 ? new RowFields(format) : undefined;
  return (given: string | Buffer, contentType?: string): boolean => {
    const row = Buffer.from(given);
    const plain = new DocumentReader(format).read(row, 0, row.length, contentType);
    // The bytes after the row would mend most rows that end too early.
    const tail = /[:\d]/.test(String.fromCharCode(row.at(-1) ?? 0)) ? '1}}' : '"}]}"}';
    const spans = {
      ...spansOf(['{"', row, row[0] === 0x7b ? tail : Buffer.alloc(8)]),
      count: 2,
      contentTypes: [undefined, contentType],
    };
    const same = (found: unknown, expected: unknown) =>
      JSON.stringify(found) === JSON.stringify(expected) || deepStrictEqual([found, `${row}`], [expected, `${row}`]);
    const decoded = whole?.decoded(spans.buffer, 2, 2 + row.length, contentType);
    if (decoded !== undefined) {
      // SQL needs the same spelling of a whole row too, because the digits of a decimal decide its type.
      const json = decoded.bytes.toString('utf8', decoded.start, decoded.end);
      same(json, format.documents!.comparable(row.toString('latin1'), contentType));
    }
    const isTakenIn = ({ sourceNumbers, sources, vectors }: Vectors): boolean => {
      const source = sources[sourceNumbers[0]! - 1];
      if (source === undefined) return false;
      if (typeof plain === 'string' || !isJson(plain)) throw new Error(`it has taken ${row.toString('hex')}`);
      for (const [i, path] of paths.entries()) {
        const { kinds, numbers, depths } = vectors[i]!;
        const value = { ...documentOf(jsonIn(vectors[i]!, 0) || `${numbers[0]}`, source.isTyped), types: format.types };
        const found =
          kinds[0] === valueKinds.missing ? undefined : meaningOf(path.reachFrom(value, 0, depths[0]!), source);
        same(found, meaningOf(path.reach(plain), source));
      }
      if (source.summary === undefined) return true;
      deepStrictEqual(source.schema, source.isTyped ? format.fieldsOf?.(row, contentType) : undefined);
      // Stored JSON with a repeated name has no summary.
      const expected = plainSourceOf(plain);
      if (expected.summary!.fields.length > 0) same(outlineOf(source, source), outlineOf(expected, source));
      return true;
    };
    const [isTaken, isSummarized] = decoders.map((decoder) => {
      const decoded = decoder.decode(spans, 1);
      // A row that a program has taken also tests the field reader.
      if (decoded.sources[1]?.needsFormat === false) isTakenIn(withoutPrograms(() => decoder.decode(spans, 1)));
      return isTakenIn(decoded);
    });
    return isTaken! && (isSummarized! || summaryMayDecline);
  };
}

export function withoutPrograms<T>(run: () => T): T {
  fieldReading.hasPrograms = false;
  try {
    return run();
  } finally {
    fieldReading.hasPrograms = true;
  }
}

/** With a summary, a number must also keep its spelling, because its digits decide its type in SQL. */
function meaningOf({ document, at, depth }: Reached, { summary }: RowSource): unknown {
  if (at === missing) return undefined;
  const json = document.bytes.toString('latin1', at, skipValue(document.bytes, at, document.end));
  const number = summary === undefined && /^[-\d]/.test(json) ? doubleAt(document, at) + 0 : Number.NaN;
  return [depth, Number.isNaN(number) ? json : number];
}

/** Summarizes the plain decoder's JSON as stored JSON, in which the marks of times are replaced. */
function plainSourceOf({ bytes, start, end }: Reached['document']): RowSource {
  const json = Buffer.from(bytes.subarray(start, end).map((byte) => (byte < 9 ? 0x20 : byte)));
  return summarizer.decode(spansOf([json])).sources[0]!;
}

/** Leaves out what a summary does not promise. A schema decides the order of its own fields. */
function outlineOf({ summary }: RowSource, { schema }: RowSource): unknown {
  const fields = summary!.fields.map(({ name, counts, digits }) => {
    const kind = counts[valueKinds.escapedText] || counts[valueKinds.time] ? valueKinds.text : counts.indexOf(1);
    return [name, [kind, schema?.get(name) === 'double' || digits]] as const;
  });
  return schema === undefined ? fields : fields.sort();
}

export function kindOfJson(json: string): number {
  const simple = { '': 'missing', n: 'null', f: 'false', t: 'true', '{': 'object', '[': 'array' }[json.slice(0, 1)];
  if (simple !== undefined) return valueKinds[simple as keyof typeof valueKinds];
  if (json[0] !== '"') {
    return withNumber(noDigits, Buffer.from(json), 0, json.length) === undefined
      ? valueKinds.hugeNumber
      : valueKinds.number;
  }
  if (json[1]! < ' ') return valueKinds.time;
  if (!json.includes('\\')) return valueKinds.text;
  return /[\0\p{Surrogate}]/u.test(JSON.parse(json)) ? valueKinds.oddText : valueKinds.escapedText;
}
