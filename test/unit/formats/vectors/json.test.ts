import { isUtf8 } from 'node:buffer';
import { expect } from 'chai';
import { isSameNumber } from '../../../../src/formats/numbers.ts';
import { VectorDecoder } from '../../../../src/formats/vectors/decoder.ts';
import { noDigits } from '../../../../src/formats/vectors/summary.ts';
import { type VectorPlan, valueKinds } from '../../../../src/formats/vectors/vectors.ts';
import { withNumber } from '../../../../src/sql/types/numbers.ts';
import { eachSeed, fuzzCount, fuzzTimeoutMs } from '../../../support/generators/fuzz.ts';
import { damaged, parsed, randomJson } from '../../../support/generators/random-json.ts';
import type { Random } from '../../../support/protocol/mutations.ts';
import { jsonIn, kindOfJson, spansOf } from '../../../support/rigs/vectors.ts';

const paths = [['a'], ['a', 'b'], ['c', '0', 'a'], ['é'], ['}"']];
const isObject = (value: unknown): value is Record<string, unknown> => value?.constructor === Object;

function decode(rows: readonly (string | Buffer)[], plan: Partial<VectorPlan> = {}) {
  return new VectorDecoder({ paths, summarizes: true, ...plan }).decode(spansOf(rows));
}

function randomText(random: Random): string {
  const parts = String.raw`a é € 😀 \n \" \\ \u00e9 \ud83d \ude00 \ud83d\ude00 \u0000 0123456789abcde`.split(' ');
  return `"${Array.from({ length: random.below(random.pick([6, 40])) }, () => random.pick(parts)).join('')}"`;
}

function randomNumber(random: Random): string {
  const digits = (most: number) =>
    Array.from({ length: random.below(most) }, () => random.pick([...'001234567899'])).join('');
  const double = (1 + random.below(1e9)) / (1 + random.below(1e9)) / 10 ** (random.below(30) - 18);
  const size = random.pick([
    () => String(double),
    () => double.toPrecision(15 + random.below(4)),
    () => String(2n ** random.pick([31n, 53n, 54n, 63n, 64n]) + BigInt(random.below(9) - 4)),
    () => `${BigInt(digits(22))}`,
    () => `${BigInt(digits(12))}.0${digits(10)}`,
    () => `${BigInt(digits(3))}.${'0'.repeat(1 + random.below(45))}${digits(20)}`,
    () => `${BigInt(digits(19))}${random.pick(['e', 'E+', '.50e-', 'e-'])}0${digits(random.pick([3, 4, 20]))}`,
  ])();
  return random.pick(['', '-']) + size;
}

describe('the decoder of JSON into vectors', function () {
  this.timeout(fuzzTimeoutMs);

  it('takes exactly the valid objects, and agrees with JSON.parse on their values and kinds', () =>
    eachSeed(fuzzCount(400), (random) => {
      const texts = Array.from({ length: 60 }, () => {
        const names = [
          'a',
          '\\u0063',
          random.pick(['é', '\\u00e9']),
          `${'long'.repeat(random.below(35))}${random.below(3)}`,
        ];
        const members = names.map((name) => `"${name}":${random.pick([randomJson, randomText])(random)}`);
        return `{${members.sort(() => random.below(3) - 1).slice(random.below(3))}}`;
      });
      const rows = texts.map((text) => {
        const bytes = Buffer.from(random.below(3) === 0 ? damaged(text, random) : text);
        if (random.below(6) === 0) bytes[random.below(bytes.length)] = random.below(256);
        return random.below(20) === 0 ? bytes.subarray(0, random.below(bytes.length)) : bytes;
      });
      const { sourceNumbers, sources, vectors } = decode(rows);
      const members: string[] = [];
      for (const [row, bytes] of rows.entries()) {
        const value = isUtf8(bytes) ? parsed(String(bytes)) : undefined;
        // Damage may repeat a name, for which a row is declined.
        if (!isObject(value) || String(bytes) === texts[row]) {
          expect(sourceNumbers[row], `${bytes}`).to.equal(Number(isObject(value)));
        }
        if (sourceNumbers[row] === 0 || !isObject(value)) continue;
        for (const name of Object.keys(value)) members.push(`${row} ${name}`);
        for (const [i, vector] of vectors.entries()) {
          let expected: unknown = value;
          let depth = 0;
          while (depth < paths[i]!.length && isObject(expected)) expected = expected[paths[i]![depth++]!];
          const json = jsonIn(vector, row);
          expect([parsed(json), vector.depths[row], vector.kinds[row]]).to.deep.equal([
            expected,
            depth,
            kindOfJson(json),
          ]);
        }
      }
      const { fields, firstRows } = sources[0]!.summary!;
      const listed = [...firstRows].map((item) => `${item >> 16} ${fields[(item & 0xffff) >> 5]!.name}`);
      expect(listed.sort()).to.deep.equal(members.sort());
      const counts = Object.values(valueKinds).map(
        (kind) => kind && vectors[0]!.kinds.filter((each) => each === kind).length,
      );
      expect(fields.find(({ name }) => name === 'a')!.counts).to.deep.equal(counts);
    }));

  it('gives numbers the doubles and the digits that the plain code gives them', () => {
    const decoder = new VectorDecoder({ paths: [['a']], summarizes: true });
    return eachSeed(fuzzCount(20_000), (random) => {
      const text = randomNumber(random);
      const { vectors, sources } = decoder.decode(spansOf([`{"a":${text}}`]));
      const isDouble = Number.isFinite(+text) && isSameNumber(text, String(+text));
      expect(vectors[0]!.numbers[0], text).to.deep.equal(isDouble ? +text : Number.NaN);
      const digits = withNumber(noDigits, Buffer.from(text), 0, text.length);
      expect(vectors[0]!.kinds[0], text).to.equal(digits ? valueKinds.number : valueKinds.hugeNumber);
      expect(sources[0]!.summary!.fields[0]!.digits, text).to.deep.equal(digits ?? noDigits);
    });
  });

  it('accepts the same sequences of bytes as UTF-8 does', () => {
    const edges = [0x7f, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbf, 0xc0];
    for (let first = 0x80; first < 0x100; first += 1) {
      const sequences = edges.flatMap((second) =>
        [[], [0x80], [0xbf, 0x80], [0xc0]].map((rest) => [first, second, ...rest]),
      );
      const rows = sequences.map((bytes) => Buffer.from(`{"x":"${String.fromCharCode(...bytes)}"}`, 'latin1'));
      expect([...decode(rows).sourceNumbers]).to.deep.equal(rows.map((row) => Number(isUtf8(row))));
    }
  });

  it('judges escapes and characters alike at each distance from the first one', () => {
    const bytes = Array.from({ length: 256 }, (_, code) => String.fromCharCode(code));
    const units = String.raw`\u0000 \u0100 \uD7FF \uD800 \udbff\uDC00 \udfff \ud800\ud800\udc00 \ud800\\udc00 \u12`;
    const pieces = [
      ...bytes.flatMap((byte) => [byte, `\\${byte}`, `\\u${byte}123`, `\\u123${byte}`]),
      ...Array.from({ length: 70 }, (_, count) => '\\'.repeat(count)),
      ...units.split(' '),
      ...['\xf0\x9f\x98\x80', '\xf0\x9f\x98', '\xed\xa0\x80', '\xe2\x82\xac\x80'],
    ];
    for (let distance = 0; distance < 35; distance += 1) {
      const texts = pieces.map((piece) => Buffer.from(`"\xc3\xa9${'x'.repeat(distance)}${piece}"`, 'latin1'));
      const { kinds } = decode(texts.map((text) => Buffer.concat([Buffer.from('{"a":'), text, Buffer.from('}')])))
        .vectors[0]!;
      const kindOf = (text: Buffer) => (isUtf8(text) && parsed(`${text}`) !== undefined ? kindOfJson(`${text}`) : 0);
      expect(texts.filter((text, i) => kinds[i] !== kindOf(text)).map(String)).to.deep.equal([]);
    }
  });

  it('declines repeated names and impostors, which leave no trace in the summary', () => {
    const rows = ['{"x":1,"\\u0078":2}', '{"a":{"b":1,"b":2}}', '{"x":1,"$record.key":2}', '{"y":1}'];
    const { sourceNumbers, sources } = decode(rows, { hasRecords: true });
    expect([...sourceNumbers]).to.deep.equal([0, 0, 0, 1]);
    expect(sources[0]!.summary!.fields.map(({ name }) => name)).to.deep.equal(['y']);
  });

  it('hands over an object in which a dotted name may stand for a path of a filter', () => {
    const row = '{"a":{"b":1},"a.b":2}';
    expect([true, false].map((joinsDots) => jsonIn(decode([row], { joinsDots }).vectors[1]!, 0))).to.deep.equal([
      row,
      '1',
    ]);
  });

  it('declines rows once a batch has had too many new names, and takes them in a later batch', () => {
    const rowOf = (row: number) => `{${Array.from({ length: 5_000 }, (_, i) => `"${row}-${i}":1`)}}`;
    const decoder = new VectorDecoder({ paths });
    const spans = spansOf([rowOf(0), rowOf(1)]);
    expect([0, 1].map((from) => [...decoder.decode(spans, from).sourceNumbers])).to.deep.equal([[1, 0], [1]]);
  });

  it('declines a batch if many paths stop at one large value', () => {
    const many = { paths: Array.from({ length: 500 }, (_, i) => ['a', `${i}`]) };
    const rowOf = (bytes: number) => `{"a":["${'x'.repeat(bytes)}"]}`;
    expect([...decode(Array(3).fill(rowOf(9_000)), many).sourceNumbers]).to.deep.equal([1, 1, 1]);
    const { count, sourceNumbers, sources, vectors } = decode([...Array(4).fill(rowOf(9_000)), '{"a":{"0":1}}'], many);
    expect([count, [...sourceNumbers], sources, vectors.length]).to.deep.equal([5, [0, 0, 0, 0, 0], [], 500]);
    for (const { kinds, texts } of vectors) expect([[...kinds], texts.length]).to.deep.equal([[0, 0, 0, 0, 0], 0]);
    expect([...decode([rowOf(100_000)], many).sourceNumbers]).to.deep.equal([0]);
  });

  it('stays within its buffers for the largest, widest and deepest rows', () => {
    const long = (bytes: number) => `{"a":"${'é'.repeat(bytes / 2)}"}`;
    const wide = (count: number) => `{${Array.from({ length: count }, (_, i) => `"${i}":1`)}}`;
    const rows = [long(2 ** 23 - 600), long(2 ** 23), `{"a":${'['.repeat(1e6)}`, wide(2_000), wide(9_000), '{"a":7}'];
    const decoder = new VectorDecoder({ paths, summarizes: true });
    const spans = spansOf(rows);
    const lengths: number[] = [];
    while (lengths.length < rows.length) {
      const { sourceNumbers, vectors } = decoder.decode(spans, lengths.length);
      lengths.push(...[...sourceNumbers].map((isTaken, row) => (isTaken ? jsonIn(vectors[0]!, row).length : -1)));
    }
    expect(lengths).to.deep.equal([2 ** 22 - 298, -1, -1, 0, -1, 1]);
  });
});
