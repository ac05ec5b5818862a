import { expect } from 'chai';
import { ArenaStore } from '../../../src/store/arena-store.ts';
import { keyHash } from '../../../src/store/key-hash.ts';
import { testCount } from '../../support/generators/counts.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { Random } from '../../support/protocol/mutations.ts';
import { PlainStore } from '../../support/rigs/plain-store.ts';

describe('the order of keys that rise within each partition', () => {
  it('is that of a plain sort, also with runs that overlap, beaten copies, dropped keys and writes meanwhile', () => {
    const random = new Random(testSeed);
    for (let round = 0; round < testCount(300); round += 1) {
      const store = new ArenaStore({ tombstoneRetentionMs: 50, ordered: true, hash: keyHash([1, 2]) });
      const plain = new PlainStore(store);
      const ends = [0, 0, 0];
      const put = (key: string, partition: number): void => {
        plain.put(Buffer.from(key), Buffer.from('v'), {
          partition,
          offset: ends[partition]!++,
          timestampMs: random.below(9),
        });
      };
      const putAnywhere = (): void => put(`${random.below(3)}:${1_000 + random.below(60)}`, random.below(3));
      for (let runs = random.below(8); runs > 0; runs -= 1) {
        const partition = random.below(3);
        for (let left = random.below(30); left > 0; left -= 1) {
          put(`${partition}:${1_000 + ends[partition]!}`, partition);
        }
        if (random.below(6) === 0) putAnywhere();
        if (random.below(12) === 0) Array.from(store.dropBefore([1], () => {}));
      }
      while (!store.buildIndex()) if (random.below(2) === 0) putAnywhere();
      const ordered = [...store.rows!.idsFrom(Buffer.alloc(0))].map((id) => store.rows!.valueOf(id)?.keyText);
      const keys = [...store.entries(0)].map(([key]) => key.toString());
      expect(ordered, `round ${round}`).to.deep.equal(keys.sort());
    }
  });
});
