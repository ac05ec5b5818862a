import { expect } from 'chai';
import { Projection } from '../../../../src/formats/query/projection.ts';

describe('a projection', () => {
  it('cuts an object without escapes as it cuts one that has some', () => {
    const members = ['"a":1', '"bb" : "x:,}"', '"c":{"a": ["}"]}', ' "d": null ', '"a" :[]'];
    const subsetsOf = <T>(all: readonly T[]): T[][] =>
      Array.from({ length: 2 ** all.length }, (_, bits) => all.filter((_, i) => bits & (1 << i)));
    for (const names of subsetsOf(['a', 'bb', 'c', 'd'])) {
      const projection = new Projection(names);
      for (const some of subsetsOf(members))
        expect(projection.of(`{${some}}`)).to.equal(projection.of(`{${[...some, '"\\n":0']}}`));
    }
  });
});
