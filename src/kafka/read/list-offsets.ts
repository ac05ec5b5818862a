import { groupBy } from '../../runtime/maps.ts';
import { apis } from '../connection/apis.ts';
import { type Brokers, perClient } from '../connection/brokers.ts';
import { Gatherer } from '../connection/gatherer.ts';
import type { PartitionMetadata } from '../connection/topic-metadata.ts';
import { KafkaError, kafkaErrors, readErrorOf } from '../protocol/errors.ts';

/** The special timestamps that ask ListOffsets for a place in the log instead of a time (KIP-79, KIP-734, KIP-405). */
export const places = { latest: -1, earliest: -2, newest: -3, earliestLocal: -4 } as const;
/**
 * The isolation level that reads only committed records. With it, a partition ends at its last stable offset: see
 * docs/adr/0003-read-committed-ends.md.
 */
export const readCommitted = 1;
export const readUncommitted = 0;
const consumerReplicaId = -1;

export interface OffsetsQuestion {
  readonly topic: string;
  readonly partitions: readonly PartitionMetadata[];
  /**
   * The timestamp to look up, or a special negative value such as -1 for the latest offset and -2 for the earliest. A
   * function gives a separate value for each partition.
   */
  readonly timestamp: number | ((partition: number) => number);
  readonly isolationLevel?: number;
}

/**
 * Returns each partition's first offset at or after the question's timestamp, or -1 if it has no such record. It sends
 * one request to each leader, which concurrent questions about other topics share.
 */
export async function listOffsets(brokers: Brokers, question: OffsetsQuestion): Promise<ReadonlyMap<number, number>> {
  const offsets = await Promise.all(
    [...byLeader(question.partitions)].map(([leader, partitions]) =>
      askLeader(brokers, leader, { ...question, partitions }),
    ),
  );
  return new Map(offsets.flat());
}

export function byLeader(partitions: readonly PartitionMetadata[]): Map<number, PartitionMetadata[]> {
  return groupBy(partitions, ({ leader }) => leader);
}

interface LeaderQuestion {
  readonly leader: number;
  readonly isolationLevel: number;
  readonly name: string;
  readonly partitions: readonly { partitionIndex: number; currentLeaderEpoch: number; timestamp: number }[];
}

const gathererOf = perClient((brokers) => {
  const send = async (topics: readonly LeaderQuestion[]) => {
    const { leader, isolationLevel } = topics[0]!;
    const connection = await brokers.node(leader);
    const request = { replicaId: consumerReplicaId, isolationLevel, topics };
    const answer = await connection.request(apis.listOffsets, request, { isLarge: true });
    const byTopic = groupBy(answer.topics, ({ name }) => name);
    return topics.map(({ name }) => byTopic.get(name) ?? []);
  };
  return new Gatherer({
    send,
    kindOf: ({ leader, isolationLevel }) => `${leader} ${isolationLevel}`,
    subjectOf: ({ leader, name }) => `${leader} ${name}`,
  });
});

async function askLeader(
  brokers: Brokers,
  leader: number,
  { topic, partitions, timestamp, isolationLevel = readCommitted }: OffsetsQuestion,
): Promise<(readonly [partition: number, offset: number])[]> {
  const numbers = partitions.map(({ partition }) => partition);
  if (leader < 0) throw new KafkaError('LEADER_NOT_AVAILABLE', `partition ${numbers[0]} has no leader`);
  const wanted = partitions.map(({ partition, leaderEpoch }) => ({
    partitionIndex: partition,
    currentLeaderEpoch: leaderEpoch,
    timestamp: typeof timestamp === 'number' ? timestamp : timestamp(partition),
  }));
  const asked = gathererOf(brokers).ask({ leader, isolationLevel, name: topic, partitions: wanted });
  const topics = await brokers.fromLeader(asked, { topic, partitions: numbers, leader });
  const answers = new Map(topics.flatMap((each) => each.partitions).map((each) => [each.partitionIndex, each]));
  return numbers.map((partition) => {
    const { errorCode, offset } = answers.get(partition) ?? { errorCode: kafkaErrors.UNKNOWN_SERVER_ERROR.code };
    // Treat an error like that of a Fetch, because a search by time reads records, which may be in the remote store.
    if (errorCode !== 0 || offset === undefined) throw readErrorOf(errorCode, `partition ${partition}`);
    return [partition, offset];
  });
}
