import { expect } from 'chai';
import { VectorDecoder } from '../../../../src/formats/vectors/decoder.ts';
import { type Digits, mergeDigits, noDigits } from '../../../../src/formats/vectors/summary.ts';
import type { VectorPlan, Vectors } from '../../../../src/formats/vectors/vectors.ts';
import { eachSeed, fuzzCount, fuzzTimeoutMs } from '../../../support/generators/fuzz.ts';
import { damaged, randomJson } from '../../../support/generators/random-json.ts';
import type { Random } from '../../../support/protocol/mutations.ts';
import { jsonIn, spansOf } from '../../../support/rigs/vectors.ts';

const names = ['a', 'b', '\\u0063', 'é', 'x', 'y', ':,{', 'long'.repeat(9), 'long'.repeat(40)];
const scalars = String.raw`0 -1.50 1e99999 12345678901234567890 "" "text" "é" "\"" "\u0000" null true`.split(' ');

/** Returns an object that has a question mark in the place of each value. */
function randomForm(random: Random, depth = 0): string {
  const space = (): string => random.pick(['', '', '', ' ', '\n\t']);
  const value = (): string =>
    depth < 2 && random.below(4) === 0 ? randomForm(random, depth + 1) : random.pick(['?', '?', '?', '[]', '[?, [?]]']);
  const own = names.filter(() => random.below(2) === 0);
  if (random.below(8) === 0) own.push(random.pick(['a.b', 'x', 'a']));
  return `{${own.map((name) => `${space()}"${name}"${space()}:${space()}${value()}${space()}`)}}`;
}

function contentsOf(results: readonly Vectors[]) {
  const digits = new Map<string, Digits>();
  const rows = results.flatMap(({ sourceNumbers, sources, vectors }) => {
    const { fields = [], firstRows = [] } = sources[0]!.summary ?? {};
    for (const field of fields) digits.set(field.name, mergeDigits(digits.get(field.name) ?? noDigits, field.digits));
    const memberOf = (item: number): string => `${fields[(item & 0xffff) >> 5]!.name} ${item & 31}`;
    return [...sourceNumbers].map((source, row) => {
      const values = vectors.map((each) => [jsonIn(each, row), each.kinds[row], each.depths[row], each.numbers[row]]);
      return `${source} ${values} ${[...firstRows].filter((item) => item >> 16 === row).map(memberOf)}`;
    });
  });
  return { rows, digits: [...digits] };
}

/** A batch of one row uses no pattern. */
function expectAsAlone(rows: readonly string[], plan: Partial<VectorPlan> = {}): void {
  const decoder = new VectorDecoder({ paths: [['a'], ['a', 'b'], ['c']], ...plan });
  const alone = rows.map((row) => decoder.decode(spansOf([row])));
  expect(contentsOf([decoder.decode(spansOf(rows))])).to.deep.equal(contentsOf(alone));
}

describe('rows of JSON that follow the pattern of an earlier row', function () {
  this.timeout(fuzzTimeoutMs);

  it('give what each gives alone, also if some are damaged', () =>
    eachSeed(fuzzCount(400), (random) => {
      const form = randomForm(random);
      const rows = Array.from({ length: 50 }, () => {
        const row = form.replaceAll('?', () => (random.below(60) === 0 ? randomJson(random) : random.pick(scalars)));
        return random.below(8) > 0 ? row : random.pick([damaged(row, random), row.slice(0, random.below(row.length))]);
      });
      const flag = (): boolean => random.below(2) === 0;
      expectAsAlone(rows, { summarizes: flag(), mayOmitOthers: flag(), joinsDots: flag() });
    }));

  it('keep to the limit on levels', () => {
    const nested = (levels: number): string => `{"x":[[${'['.repeat(levels)}1${']'.repeat(levels)}]],"a":1}`;
    expectAsAlone(Array.from({ length: 100 }, (_, levels) => nested(levels)));
  });

  it('may have more values than a pattern has room for', () => {
    for (const count of [509, 510, 511, 512, 5_000]) {
      expectAsAlone(Array.from({ length: 20 }, (_, i) => `{"x":[${Array(count).fill(i)}],"a":${i}}`));
    }
  });
});
