import { expect } from 'chai';
import { Filter } from '../../../src/query/filter.ts';
import { Sieve } from '../../../src/query/sieve.ts';
import { testCount } from '../../support/generators/counts.ts';
import { fc } from '../../support/generators/fast-check.ts';

/** The documents side by side in one buffer, as the store has them. */
function laid(jsons: readonly string[], between = '') {
  const bytes = Buffer.from(jsons.join(between));
  let end = -between.length;
  return jsons.map((json) => {
    const start = end + between.length;
    end = start + Buffer.byteLength(json);
    return { bytes, start, end, isTyped: false };
  });
}

describe('the sieve of a filter', () => {
  it('holds back most documents that lack the text', () => {
    const documents = laid(Array.from({ length: 5_000 }, (_, i) => `{"n":1,"brand":"brand-${i % 1_000}"}`));
    const sieve = Sieve.of(Filter.parse('{"n":1,"brand":"brand-7"}'))!;
    const passed = documents.flatMap((document, i) => (sieve.mayMatch(document) ? [i] : []));
    // The first has no neighbor before it.
    expect(passed).to.deep.equal([0, 7, 1_007, 2_007, 3_007, 4_007]);
  });

  it('holds back no match, however it is written and wherever it lies', () => {
    const texts = ['"ab"', '"\\u0061b"', '"ü"', '"\\u00fc"', '""', '"a\\"b"', '"a\\u0000"', '"b"', '"7"', '7', 'null'];
    const text = fc.constantFrom(...texts);
    const value = fc.oneof(
      { weight: 9, arbitrary: fc.constant('"other"') },
      text,
      text.map((each) => `[1,${each}]`),
    );
    const document = fc.tuple(fc.constantFrom(0, 0, 0, 20_000, 40_000), value);
    const where = fc
      .tuple(fc.constantFrom('$eq', '$ne', '$gt'), text)
      .map(([name, each]) => `{"a":{"${name}":${each}}}`);
    const visits = fc.array(fc.constantFrom(1, 1, 1, 1, 2, -3), { minLength: 30, maxLength: 30 });
    const between = fc.constantFrom('', '\\', 'ab"');
    const property = fc.property(
      where,
      fc.array(document, { minLength: 20 }),
      between,
      visits,
      (json, all, gap, steps) => {
        const filter = Filter.parse(json);
        const sieve = Sieve.of(filter);
        const documents = laid(
          all.map(([length, each]) => `{"pad":"${'x'.repeat(length)}","a":${each}}`),
          gap,
        );
        let at = 0;
        for (const step of steps) {
          at += step;
          const each = documents.at(at % documents.length)!;
          if (sieve?.mayMatch(each) === false) expect(filter.matches(each), `document ${at}`).to.equal(false);
        }
      },
    );
    fc.assert(property, { numRuns: testCount(500) });
  });
});
