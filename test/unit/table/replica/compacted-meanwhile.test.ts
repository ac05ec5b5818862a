import { expect } from 'chai';
import { readStretch } from '../../../../src/kafka/read/partition-reader.ts';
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

  for (const value of [null, 'last']) {
    it(`drops only a deleted key, if a slow first read meets the successor ${value}`, async () => {
      await rig.log.holdReader();
      rig.write('a', value);
      rig.write('b', 'kept');
      rig.log.describedAs = { deleteRetentionMs: 100 };
      await rig.run();
      // The replica reads the first value, and is then held up while Kafka compacts.
      const { handler } = rig.log;
      await readStretch(rig.log, { partition: 0, from: 0, to: 1 }, (records) => handler.onBatch(records));
      await rig.clock.pass(200);
      rig.log.inner.compact([Number.POSITIVE_INFINITY], Number.POSITIVE_INFINITY);
      rig.log.releaseReader();
      await rig.replica.caughtUp;
      expect(rig.value('a')).to.equal(value ?? 'first');
      const { positions } = rig.replica.changes;
      const watched = positions.now(positions.caughtUp());
      await rig.clock.pass(5_000);
      expect([rig.value('a'), rig.value('b')]).to.deep.equal([value ?? undefined, 'kept']);
      expect(rig.lines.filter((line) => line.includes('served deleted keys'))).to.have.length(value === null ? 1 : 0);
      if (value === null) expect(() => positions.recognize(watched)).to.throw('has lost records');
      else positions.recognize(watched);
    });
  }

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
