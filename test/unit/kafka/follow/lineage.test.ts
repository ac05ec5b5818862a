import { expect } from 'chai';
import { momentNow } from '../../../../src/kafka/follow/age.ts';
import { Lineage } from '../../../../src/kafka/follow/lineage.ts';
import type { RecordSlices } from '../../../../src/kafka/log.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';

const topic = {
  topic: 'topic',
  clusterId: undefined,
  topicId: undefined,
  partitions: 2,
  cleanupPolicy: 'compact',
  deleteRetentionMs: 86_400_000,
  maxMessageBytes: 1_000_000,
  minInsyncReplicas: 1,
  replicationFactor: 1,
};

describe('lineage', () => {
  it('takes its witnesses just after the newest record of each partition, in whatever order they come', () => {
    const clock = new FakeClock();
    const ends = [0, 1].map((partition) => ({ partition, earliest: 0, end: 0 }));
    const lineage = new Lineage({ topic, ends, at: momentNow(clock) }, undefined, clock);
    const records = (...timestampsMs: number[]) =>
      ({ partition: 0, count: timestampsMs.length, timestampsMs: Float64Array.from(timestampsMs) }) as RecordSlices;
    expect(lineage.witnessTimesMs).to.deep.equal([undefined, undefined]);
    lineage.applied(records(20, 30, 10));
    lineage.applied(records(25));
    expect(lineage.witnessTimesMs).to.deep.equal([31, undefined]);
  });

  it('begins a first read again after an interruption that outlasts tombstones, but not because it is slow', async () => {
    const clock = new FakeClock();
    const ends = [0, 1].map((partition) => ({ partition, earliest: 0, end: 9 }));
    const lineage = new Lineage({ topic, ends, at: momentNow(clock) }, undefined, clock);
    lineage.advance(0, 1, -1);
    for (const isLate of [false, true]) {
      await clock.pass(topic.deleteRetentionMs);
      lineage.noteHoles(0, 9);
      expect([lineage.cutOff([9, 9]), lineage.hasOutlastedTombstones]).to.deep.equal([undefined, isLate]);
      lineage.sight(ends, momentNow(clock));
    }
    await clock.pass(topic.deleteRetentionMs + 1);
    expect(lineage.cutOff([9, 9])).to.include('delete.retention.ms');
  });
});
