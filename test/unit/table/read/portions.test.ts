import { expect } from 'chai';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { readInPortions } from '../../../../src/table/api/portions.ts';
import { testSeed } from '../../../support/generators/seeds.ts';
import { Random } from '../../../support/protocol/mutations.ts';

type Copy = Parameters<typeof readInPortions>[1];

describe('a read in portions', () => {
  it('ends with the latest copy that it got of each key, however rows change and holders fail', async () => {
    const random = new Random(testSeed);
    for (let run = 0; run < 2_000; run += 1) {
      const keys = Array.from({ length: 2 + random.below(5) }, (_, i) => Buffer.of(i));
      const offsets = keys.map(() => 0);
      const latest: (number | undefined)[] = keys.map(() => undefined);
      const taken = [...latest];
      const copy = (some: readonly Buffer[], withValues: boolean) => {
        offsets[random.below(keys.length)]! += random.below(2);
        return some.slice(0, withValues ? 1 + random.below(3) : undefined).map(([i]) => {
          if (random.below(4) === 0) return new BitacoraError('partition_unavailable', 'No holder answers.');
          if (withValues) latest[i!] = offsets[i!];
          return { found: { partition: 0, offset: offsets[i!] } };
        });
      };
      await readInPortions(keys, copy as unknown as Copy, async (places, copies) => {
        for (const [at, each] of copies.entries()) {
          if (!(each instanceof BitacoraError)) taken[places[at]!] = each!.found!.offset;
        }
      });
      expect(taken, `run ${run}`).to.deep.equal(latest);
    }
  });
});
