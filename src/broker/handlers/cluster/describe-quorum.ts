import { kafkaErrors } from '../../../kafka/protocol/errors.ts';
import { describeQuorumApi } from '../../../kafka/protocol/messages/describe-quorum.ts';
import { handler } from '../../server/handler.ts';
import { brokerId, type Topics } from '../../topics/topics.ts';

const metadataTopic = '__cluster_metadata';

/** DescribeQuorum (key 55). The broker has no metadata log, so it reports itself as the only voter, at offset 0. */
export function describeQuorum({ leaderEpoch }: Pick<Topics, 'leaderEpoch'>) {
  const quorum = { leaderId: brokerId, leaderEpoch, currentVoters: [{ replicaId: brokerId }] };
  const unknown = { errorCode: kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION.code };
  return handler(describeQuorumApi, {
    handle: (_context, { topics }) => ({
      topics: topics.map(({ topicName, partitions }) => ({
        topicName,
        partitions: partitions.map(({ partitionIndex }) => ({
          partitionIndex,
          ...(topicName === metadataTopic && partitionIndex === 0 ? quorum : unknown),
        })),
      })),
    }),
  });
}
