import { expect } from 'chai';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { ReplicaRig } from '../../../support/rigs/replica-rig.ts';

describe('a replica whose unread records are compacted', () => {
  let rig: ReplicaRig;

  beforeEach(async () => {
    rig = new ReplicaRig();
    await rig.createTopic();
    rig.write('a', 'first');
  });

  afterEach(() => rig.replica.stop());

  /** Moves the only record of `a` far beyond the end that the replica knows, and lets the replica read. */
  function compactAndRead(): void {
    for (let i = 0; i < 100; i += 1) rig.write(`other-${i}`, '');
    rig.write('a', 'last');
    rig.log.inner.compact([Number.POSITIVE_INFINITY], 0);
    rig.log.releaseReader();
  }

  it('has every key when it has caught up', async () => {
    await rig.log.holdReader();
    await rig.run();
    compactAndRead();
    await rig.replica.caughtUp;
    expect(rig.value('a')).to.equal('last');
  });

  for (const consistency of [{ level: 'linearizable' }, { level: 'session', positions: new Map([[0, 2]]) }] as const) {
    it(`gives a ${consistency.level} read no value from before the removed record`, async () => {
      await rig.run();
      await rig.log.holdReader();
      rig.write('a', 'second');
      const table = rig.table({ name: 't', valueBytesMax: 100, readTimeoutMs: 1_000, writeTimeoutMs: 1_000 });
      const reached = table.reads.reach(consistency);
      await settled();
      compactAndRead();
      await reached;
      expect(rig.value('a')).to.equal('last');
    });
  }
});
