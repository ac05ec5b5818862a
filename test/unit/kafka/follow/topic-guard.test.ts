import { expect } from 'chai';
import {
  type FoundTopic,
  inspectTopic,
  type KnownTopic,
  topicFaults,
  unfit,
  type Verdict,
} from '../../../../src/kafka/follow/topic-guard.ts';
import type { TopicDescription } from '../../../../src/kafka/log.ts';

const good: TopicDescription = {
  topic: 'prices',
  clusterId: 'cluster',
  topicId: 'topic-id',
  partitions: 2,
  cleanupPolicy: 'compact',
  deleteRetentionMs: 86_400_000,
  maxMessageBytes: 1_000_000,
  minInsyncReplicas: 2,
  replicationFactor: 3,
};

describe('topic guard', () => {
  describe('a topic that cannot be a database', () => {
    it('is one that is not compacted, or not only', () => {
      expect(unfit(good)).to.equal(undefined);
      for (const cleanupPolicy of ['delete', 'compact,delete', 'delete,compact', 'unknown', '']) {
        expect(unfit({ ...good, cleanupPolicy }), cleanupPolicy).to.contain(`cleanup.policy=${cleanupPolicy}`);
      }
    });

    it('is told with its name and how to mend it', () => {
      expect(unfit({ ...good, cleanupPolicy: 'delete' })).to.match(
        /"prices".*bitacora topics alter prices --config cleanup\.policy=compact/,
      );
    });
  });

  describe('a table on a topic whose policy has delete', () => {
    const refusing = { retention: { isAllowed: false, option: 'ALLOW_RETENTION=true' } };
    const allowing = { retention: { isAllowed: true } };

    it('is served if the retention has no limit, or does not count', () => {
      for (const cleanupPolicy of ['delete', 'compact,delete', 'delete, compact', 'Delete', '']) {
        expect(unfit({ ...good, cleanupPolicy, retentionMs: -1 }, refusing), cleanupPolicy).to.equal(undefined);
      }
      expect(unfit({ ...good, retentionMs: 1_000, retentionBytes: 1_000 }, refusing)).to.equal(undefined);
    });

    const limits: readonly [retentionMs: number, retentionBytes: number, text: string][] = [
      [
        604_800_000,
        -1,
        'retention.ms=604800000, so Kafka may delete a value, though often much later, once nobody has written it for 7 days;',
      ],
      [5_400_000, -1, 'for 90 minutes;'],
      [0, -1, 'for 0 ms;'],
      [
        -1,
        2 ** 30,
        'retention.bytes=1073741824, so Kafka may delete a value, though often much later, once its partition has 1 GiB of newer records;',
      ],
      [3_600_000, 1e9, 'for 1 hour, or once its partition has 953 MiB of newer records;'],
    ];
    for (const [retentionMs, retentionBytes, text] of limits) {
      it(`is refused with both cures unless it is allowed: ${retentionMs} ms, ${retentionBytes} bytes`, () => {
        const topic = { ...good, cleanupPolicy: 'compact,delete', retentionMs, retentionBytes };
        expect(unfit(topic, refusing))
          .to.contain(text)
          .and.to.match(/alter prices --config cleanup\.policy=compact".*set ALLOW_RETENTION=true$/);
        expect(unfit(topic, allowing)).to.equal(undefined);
      });
    }

    it('is refused if the policy also has something unknown', () => {
      expect(unfit({ ...good, cleanupPolicy: 'delete,other' }, allowing)).to.contain('cleanup.policy=delete,other');
    });
  });

  describe('faults', () => {
    const cases: ReadonlyArray<[what: string, change: Partial<TopicDescription>, found: readonly RegExp[]]> = [
      ['nothing', {}, []],
      ['no compaction', { cleanupPolicy: 'delete', retentionMs: -1 }, []],
      ['two replicas', { replicationFactor: 2, minInsyncReplicas: 1 }, [/2 copies/]],
      ['two replicas that must both be there', { replicationFactor: 2 }, [/2 copies/, /one of its 2 brokers/]],
      [
        'more in-sync replicas than there are',
        { minInsyncReplicas: 4 },
        [/all writes fail.*min\.insync\.replicas=2"\.$/],
      ],
      ['one replica, whatever min.insync.replicas', { replicationFactor: 1, minInsyncReplicas: 1 }, [/only one copy/]],
      ['one in-sync replica', { minInsyncReplicas: 1 }, [/min\.insync\.replicas=1/]],
      ['small batches', { maxMessageBytes: 999_999 }, [/max\.message\.bytes=999999.*1000000/]],
      ['large batches', { maxMessageBytes: 1_000_001 }, []],
      ['short retention', { deleteRetentionMs: 3_599_999 }, [/delete\.retention\.ms=3599999/]],
      ['an hour of retention', { deleteRetentionMs: 3_600_000 }, []],
      [
        'late compaction',
        { minCompactionLagMs: 691_200_000 },
        [/for at least 8 days.*history.*min\.compaction\.lag\.ms=0/],
      ],
      ['a week for an undo', { minCompactionLagMs: 604_800_000 }, []],
      ['hasty compaction', { maxCompactionLagMs: 1_000 }, [/again and again/]],
      [
        'settings that it may not read',
        { cleanupPolicy: undefined },
        [/cleanup\.policy=compact.*delete\.retention\.ms/],
      ],
      ['two faults', { deleteRetentionMs: 0, minInsyncReplicas: 1 }, [/min\.insync/, /delete\.retention/]],
    ];
    for (const [what, change, expected] of cases) {
      it(`about ${what}`, () => {
        const faults = topicFaults({ ...good, ...change }, { maxMessageBytes: 1_000_000 });
        const found = faults.map(({ problem, advice }) => `${problem} ${advice}`);
        expect(found).to.have.length(expected.length);
        for (const [i, pattern] of expected.entries()) expect(found[i]).to.match(pattern);
      });
    }
  });

  describe('a topic in memory and the one found', () => {
    const known: KnownTopic = {
      topic: good,
      positions: [100, 50],
      logStarts: [0, 0],
      witnesses: [{ timestampMs: 5_000, offset: 99 }, undefined],
    };
    const bounds = (partition: number, earliest: number, end: number) => ({ partition, earliest, end });
    const found: FoundTopic = {
      description: good,
      ends: [bounds(0, 0, 100), bounds(1, 0, 50)],
      witnessOffsets: [99, undefined],
    };
    const described = (change: Partial<TopicDescription>) => ({ description: { ...good, ...change } });

    const cases: ReadonlyArray<
      [what: string, known: Partial<KnownTopic>, found: Partial<FoundTopic>, kind: Verdict['kind'], reason?: RegExp]
    > = [
      ['the same', {}, {}, 'sound'],
      ['the same, grown', {}, { ends: [bounds(0, 0, 900), bounds(1, 0, 51)] }, 'sound'],
      ['a later beginning', {}, { ends: [bounds(0, 40, 900), bounds(1, 0, 51)] }, 'rebuild', /before offset 40/],
      ['no topic', {}, { description: undefined }, 'refuse', /no longer exists/],
      ['another cluster', {}, described({ clusterId: 'other' }), 'rebuild', /another cluster \(other, not cluster\)/],
      ['another topic', {}, described({ topicId: 'other' }), 'rebuild', /recreated/],
      ['a log that has stopped telling topic ids', {}, described({ topicId: undefined }), 'sound'],
      ['another cluster and policy', {}, described({ clusterId: 'other', cleanupPolicy: 'delete' }), 'rebuild'],
      [
        'a log without cluster ids',
        { topic: { ...good, clusterId: undefined } },
        described({ clusterId: undefined }),
        'sound',
      ],
      ['another policy', {}, described({ cleanupPolicy: 'delete' }), 'refuse', /cleanup\.policy=delete/],
      ['more partitions', {}, described({ partitions: 3 }), 'sound'],
      ['fewer partitions, by a broker that has not heard of new ones', {}, described({ partitions: 1 }), 'sound'],
      [
        'fewer partitions, in a topic without an id',
        { topic: { ...good, topicId: undefined } },
        described({ partitions: 1, topicId: undefined }),
        'rebuild',
        /has 1 partitions and had 2/,
      ],
      [
        'an end below the position',
        {},
        { ends: [bounds(0, 0, 100), bounds(1, 0, 49)] },
        'rebuild',
        /partition 1 ends at offset 49 and was read up to 50/,
      ],
      [
        'a beginning after the position',
        {},
        { ends: [bounds(0, 101, 200), bounds(1, 0, 50)] },
        'rebuild',
        /partition 0 begins at offset 101, after 100/,
      ],
      ['the witness at a lower offset', {}, { witnessOffsets: [98, undefined] }, 'rebuild', /recreated: partition 0/],
      ['the witness at a higher offset, by compaction', {}, { witnessOffsets: [120, undefined] }, 'sound'],
      [
        'more partitions, and the witness at a lower offset',
        {},
        { ...described({ partitions: 3 }), witnessOffsets: [0, undefined] },
        'rebuild',
        /recreated/,
      ],
      ['no witness yet', { witnesses: [] }, { witnessOffsets: [] }, 'sound'],
      ['settings that only deserve a warning', {}, described({ replicationFactor: 1 }), 'sound'],
    ];
    for (const [what, knownChange, foundChange, kind, reason] of cases) {
      it(`${what}: ${kind}`, () => {
        const verdict = inspectTopic({ ...known, ...knownChange }, { ...found, ...foundChange });
        expect(verdict.kind).to.equal(kind);
        if (reason !== undefined) expect(verdict.kind === 'sound' ? '' : verdict.reason).to.match(reason);
      });
    }
  });
});
