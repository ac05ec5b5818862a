import { expect } from 'chai';
import { keptPastFault, keptPastMs } from '../../../../src/kafka/follow/kept-past.ts';
import { topicFaults } from '../../../../src/kafka/follow/topic-guard.ts';
import type { TopicDescription } from '../../../../src/kafka/log.ts';

const dayMs = 86_400_000;
const topic: TopicDescription = {
  topic: 't',
  clusterId: 'c',
  topicId: 'i',
  partitions: 1,
  cleanupPolicy: 'compact',
  deleteRetentionMs: dayMs,
  maxMessageBytes: 1,
  minInsyncReplicas: 2,
  replicationFactor: 3,
};

describe('the past that a topic keeps', () => {
  const cases: [Partial<TopicDescription>, keptMs: number | undefined, cure: string | undefined][] = [
    [{}, 0, 'min.compaction.lag.ms=9'],
    [{ minCompactionLagMs: 9, deleteRetentionMs: 0 }, 9, undefined],
    [{ minCompactionLagMs: 2, maxCompactionLagMs: 5 }, 2, 'min.compaction.lag.ms=9 --config max.compaction.lag.ms=9'],
    [{ minCompactionLagMs: 20, cleanupPolicy: 'compact,delete' }, 0, 'cleanup.policy=compact'],
    [{ cleanupPolicy: 'delete', retentionMs: -1 }, Number.POSITIVE_INFINITY, undefined],
    [{ cleanupPolicy: undefined, partitions: 2 }, undefined, undefined],
  ];
  for (const [settings, keptMs, cure] of cases) {
    it(`is ${keptMs} ms with ${JSON.stringify(settings)}`, () => {
      const description = { ...topic, ...settings };
      expect(keptPastMs(description)).to.equal(keptMs);
      expect(keptPastFault(description, 9)?.advice.match(/--config (.*?)"/)?.[1]).to.equal(cure);
    });
  }

  it('is never lowered below keepPast by other advice', () => {
    const adviceFor = (days: number) =>
      topicFaults({ ...topic, minCompactionLagMs: days * dayMs }, { maxMessageBytes: 1, keepPastMs: 30 * dayMs })
        .map(({ advice }) => advice)
        .join();
    expect(adviceFor(30)).to.equal('');
    expect(adviceFor(60)).to.include(`min.compaction.lag.ms=${30 * dayMs}`);
  });
});
