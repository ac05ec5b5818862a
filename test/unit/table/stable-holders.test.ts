import { expect } from 'chai';
import { stableHoldersOf } from '../../../src/table/stable-holders.ts';

const upTo = (count: number) => Array.from({ length: count }, (_, i) => i);

describe('the placement of partitions', () => {
  it('moves partitions only to an added node', () => {
    for (const replicas of [1, 2, 3]) {
      for (let total = replicas; total < 20; total += 1) {
        for (const partition of upTo(200)) {
          const [before, after] = [total, total + 1].map((each) => stableHoldersOf(partition, each, replicas));
          expect(new Set(after).size).to.equal(replicas);
          expect([...before!, total]).to.include.members([...after!]);
        }
      }
    }
  });

  it('gives all nodes nearly as many of 24 or 96 partitions', () => {
    for (const count of [24, 96]) {
      for (const total of [3, 4, 6, 12]) {
        const loads = upTo(total).map(
          (i) => upTo(count).filter((p) => stableHoldersOf(p, total, 2).includes(i)).length,
        );
        expect(Math.max(...loads) - Math.min(...loads), `${loads}`).to.be.at.most(2);
      }
    }
  });

  it('never changes, because snapshots rely on it', () => {
    expect(upTo(8).map((partition) => stableHoldersOf(partition, 5, 2).join(''))).to.deep.equal([
      '01',
      '23',
      '24',
      '13',
      '24',
      '03',
      '01',
      '34',
    ]);
  });
});
