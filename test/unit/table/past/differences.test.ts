import { expect } from 'chai';
import { differences } from '../../../../src/table/past/differences.ts';
import { Tallies } from '../../../../src/table/past/tallies.ts';

const long = 'n'.repeat(10_000);
const wide = (count: number, value: unknown) =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`f${i}`, value]));
const changesOf = (rowOf: (value: number) => object) => differences(JSON.stringify(rowOf(1)), JSON.stringify(rowOf(2)));

describe('the changed fields of a diff', () => {
  it('are named one by one in a wide object, and in a narrow one with a long name', () => {
    expect(changesOf((value) => ({ cart: wide(2_000, value), [long]: wide(3, value) })).length).to.equal(2_003);
  });

  for (const [shape, objectOf] of Object.entries({
    wide: (value: number) => wide(500, value),
    branching: (value: number) => wide(8, wide(8, wide(8, value))),
  })) {
    it(`stay in proportion to a ${shape} object with a long name`, () => {
      const changes = changesOf((value) => ({ [long]: objectOf(value), total: value }));
      expect(changes.length).to.be.within(2, 32);
      expect(JSON.stringify(changes).match(/:2\b/g)!.length).to.equal(shape === 'wide' ? 500 : 512);
      expect(changes.at(-1)).to.deep.equal({ name: 'total', before: '1', after: '2' });
    });
  }

  it('are counted in bounded memory', () => {
    const tallies = new Tallies();
    for (let i = 0; i < 10; i += 1) tallies.count(`${i}`.padEnd(600_000));
    tallies.count('total');
    expect(tallies.mostFrequent.map(({ name }) => name.trim())).to.deep.equal(['0', '1', '2', 'total']);
  });
});
