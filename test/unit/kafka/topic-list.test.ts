import { expect } from 'chai';
import { apis } from '../../../src/kafka/connection/apis.ts';
import type { Brokers } from '../../../src/kafka/connection/brokers.ts';
import { listTopics } from '../../../src/kafka/topic-list.ts';

interface Question {
  readonly resources: { resourceName: string }[];
  readonly topics: { name: string; topic: string; partitions: never[] }[];
}

/**
 * Topic `tN` has two partitions with N records and N bytes each. Broker 1 leads them, or what `leaders` says. Broker 2
 * is down.
 */
function cluster(count: number, leaders: Record<string, number> = {}) {
  const requests: string[] = [];
  const sizeOf = (topic: string) => Number(topic.slice(1));
  const request = async (api: unknown, { resources, topics }: Question) => {
    requests.push((api as typeof apis.fetch).request.name);
    if (api === apis.describeConfigs) {
      const configs = [{ name: 'cleanup.policy', value: 'compact' }];
      return { results: resources.map(({ resourceName }) => ({ resourceName, configs })) };
    }
    if (api === apis.describeLogDirs) {
      const sizes = topics.map(({ topic: name, partitions }) => ({
        name,
        partitions: partitions.map((partitionIndex) => ({ partitionIndex, partitionSize: sizeOf(name) })),
      }));
      return { results: [{ topics: sizes }] };
    }
    if (api === apis.listOffsets) {
      const offsets = topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex, timestamp }) => {
          return { partitionIndex, errorCode: 0, offset: timestamp === -2 ? 7 : 7 + sizeOf(name) };
        }),
      }));
      return { topics: offsets };
    }
    const names = Array.from({ length: count }, (_, i) => `t${i}`);
    const described = names.map((name) => ({
      name,
      errorCode: 0,
      isInternal: false,
      topicAuthorizedOperations: -(2 ** 31),
      partitions: [0, 1].map((partitionIndex) => ({ partitionIndex, leaderId: leaders[name] ?? 1 })),
    }));
    return { topics: described };
  };
  const node = async (id: number) => (id === 1 ? { request } : Promise.reject(new Error('connection refused')));
  const allTopics = () => request(apis.metadata, { resources: [], topics: [] });
  return { requests, brokers: { ask: request, allTopics, nodeIds: async () => [1, 2], node } as unknown as Brokers };
}

describe('the list of topics', () => {
  it('takes few requests for 5,000 topics', async () => {
    const { brokers, requests } = cluster(5_000);
    const topics = await listTopics(brokers);
    expect(topics).to.have.length(5_000);
    const isWrong = ({ name, records, bytes, cleanupPolicy, problem }: (typeof topics)[number]) =>
      records !== 2 * Number(name.slice(1)) || bytes !== records || cleanupPolicy !== 'compact' || problem;
    expect(topics.filter(isWrong)).to.deep.equal([]);
    expect(requests).to.have.length(1 + 5 + 3 * 10);
  });

  it('tells of a broker that is down, or a missing leader, only at the topics concerned', async () => {
    const topics = await listTopics(cluster(3, { t0: 2, t2: -1 }).brokers);
    expect(topics.map(({ records, problem }) => [records, problem])).to.deep.equal([
      [undefined, 'Partition 0 cannot be read now: broker 2 does not respond (connection refused).'],
      [2, undefined],
      [undefined, 'Partition 0 cannot be read now: it has no leader.'],
    ]);
  });
});
