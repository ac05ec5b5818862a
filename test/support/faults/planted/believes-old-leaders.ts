// A bug for the checker to find: leader epochs count for nothing, and no other replica is asked who leads.
import { apis } from '../../../../src/kafka/connection/apis.ts';
import { BrokerConnection } from '../../../../src/kafka/connection/connection.ts';
import type { Api, MessageValue } from '../../../../src/kafka/protocol/schema.ts';

type Metadata = MessageValue<typeof apis.metadata.response>;

const { request } = BrokerConnection.prototype;
const changedApis = new Set<Api>([apis.metadata, apis.listOffsets]);
const epochs = new Set(['leaderEpoch', 'currentLeaderEpoch']);

/** As if the leader were the only replica. */
function alone<T>(answer: T): T {
  const { topics } = answer as Metadata;
  const partitionsOf = ({ partitions }: Metadata['topics'][number]) =>
    partitions.map((partition) => ({ ...partition, replicaNodes: [partition.leaderId] }));
  return { ...answer, topics: topics.map((topic) => ({ ...topic, partitions: partitionsOf(topic) })) };
}

function withoutEpochs<T>(value: T): T {
  if (Array.isArray(value)) return value.map(withoutEpochs) as T;
  if (value === null || typeof value !== 'object') return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, field]) => [name, epochs.has(name) ? -1 : withoutEpochs(field)]),
  ) as T;
}

BrokerConnection.prototype.request = async function (api, body, options) {
  if (!changedApis.has(api)) return request.bind(this)(api, body, options);
  const answer = withoutEpochs(await request.bind(this)(api, withoutEpochs(body), options));
  return Object.is(api, apis.metadata) ? alone(answer) : answer;
};
