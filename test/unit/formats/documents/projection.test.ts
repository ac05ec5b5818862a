import { expect } from 'chai';
import { Projection } from '../../../../src/formats/documents/projection.ts';
import { collectGarbage } from '../../../support/judges/garbage.ts';

describe('a projection', () => {
  it('cuts an object without escapes as it cuts one that has some', () => {
    const members = ['"a":1', '"bb" : "x:,}"', '"c":{"a": ["}"]}', ' "d": null ', '"a" :[]'];
    const subsetsOf = <T>(all: readonly T[]): T[][] =>
      Array.from({ length: 2 ** all.length }, (_, bits) => all.filter((_, i) => bits & (1 << i)));
    for (const names of subsetsOf(['a', 'bb', 'c', 'd'])) {
      const projection = new Projection(names);
      for (const some of subsetsOf(members)) {
        expect(projection.of(`{${some}}`)).to.equal(projection.of(`{${[...some, '"\\n":0']}}`));
      }
    }
  });

  it('does not keep a large row in memory for its small result', () => {
    const heapBytes = (): number => {
      collectGarbage();
      return process.memoryUsage().heapUsed;
    };
    const projection = new Projection(['status']);
    const large = 'x'.repeat(500_000);
    const before = heapBytes();
    const results = Array.from({ length: 100 }, (_, id) =>
      projection.of(JSON.stringify({ id, status: 'open and waiting', large })),
    );
    expect(heapBytes() - before).to.be.below(25_000_000);
    expect(new Set(results)).to.have.keys('{"status":"open and waiting"}');
  });
});
