import { KafkaError } from '../../../kafka/protocol/errors.ts';
import {
  alterPartitionReassignmentsApi,
  electLeadersApi,
  listPartitionReassignmentsApi,
} from '../../../kafka/protocol/messages/replicas.ts';
import type { Faults } from '../../server/faults.ts';
import { handler } from '../../server/handler.ts';
import type { Topics } from '../../topics/topics.ts';
import { eachPartition, partitionOf } from '../data/partition-of.ts';
import { checkBrokers } from './create-topics.ts';

/** The protocol's numbers for a preferred and an unclean election. */
const electionTypes = [0, 1];

/**
 * ElectLeaders, AlterPartitionReassignments and ListPartitionReassignments (keys 43, 45 and 46). The only broker leads
 * every partition and has its only replica, so there is never anything to elect or to move.
 */
export function replicas({ topics, faults }: { topics: Topics; faults: Faults }) {
  const electOne = (topic: string, partition: number): never => {
    partitionOf(topics, topic, partition);
    throw new KafkaError('ELECTION_NOT_NEEDED', 'The partition has its only leader.');
  };

  const reassignOne = (topic: string, partition: number, brokerIds: readonly number[] | null): object => {
    partitionOf(topics, topic, partition);
    if (brokerIds === null) throw new KafkaError('NO_REASSIGNMENT_IN_PROGRESS', 'There is no reassignment to cancel.');
    checkBrokers(brokerIds);
    return {};
  };

  return [
    handler(electLeadersApi, {
      async handle(_context, { electionType, topicPartitions }) {
        if (!electionTypes.includes(electionType)) {
          throw new KafkaError('INVALID_REQUEST', `Unknown election type ${electionType}.`);
        }
        const results = (topicPartitions ?? []).map(async ({ topic, partitions }) => ({
          topic,
          partitionResult: await Promise.all(
            partitions.map(async (partitionId) => ({
              partitionId,
              ...(await faults.part('Electing a leader', () => electOne(topic, partitionId))),
            })),
          ),
        }));
        return { replicaElectionResults: await Promise.all(results) };
      },
    }),
    handler(alterPartitionReassignmentsApi, {
      async handle(_context, { topics: wanted }) {
        const responses = await eachPartition(wanted, async ({ name }, { partitionIndex, replicas: brokerIds }) => ({
          partitionIndex,
          ...(await faults.part('Moving a partition', () => reassignOne(name, partitionIndex, brokerIds))),
        }));
        return { errorMessage: null, responses };
      },
    }),
    handler(listPartitionReassignmentsApi, { handle: () => ({ errorMessage: null }) }),
  ];
}
