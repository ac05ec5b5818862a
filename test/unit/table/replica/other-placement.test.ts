import { expect } from 'chai';
import type { SnapshotHeader, SnapshotSummary } from '../../../../src/store/snapshot/snapshot-format.ts';
import { Shard } from '../../../../src/table/placement.ts';
import { narrowedTo, otherCoverage } from '../../../../src/table/replica/resume.ts';

describe('a snapshot whose node had the placement modulo', () => {
  /** Whether a node with the same SHARD and REPLICAS resumes from the snapshot of a topic with 12 partitions. */
  function isUsedBy(shard: Shard): boolean {
    const zeros = Array<number>(12).fill(0);
    const coverage = `SHARD=${shard}, REPLICAS=${shard.replicas}`;
    const stored = {
      header: { coverage, positions: zeros, logStarts: zeros } as unknown as SnapshotHeader,
      summary: { knownTo: zeros, leaderEpochs: zeros } as unknown as SnapshotSummary,
    };
    return otherCoverage((narrowedTo(shard, stored) ?? stored).header, shard.coverage) === undefined;
  }

  it('is used if it has all partitions that the node keeps now', () => {
    expect([0, 1, 2].map((index) => isUsedBy(new Shard(index, 3, 2)))).to.deep.equal([true, true, true]);
  });

  it('is not used if it lacks one', () => {
    expect([0, 1, 2, 3].map((index) => isUsedBy(new Shard(index, 4, 2)))).to.deep.equal([false, false, false, false]);
  });
});
