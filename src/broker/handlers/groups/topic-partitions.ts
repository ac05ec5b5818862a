import { type KafkaErrorName, kafkaErrors } from '../../../kafka/protocol/errors.ts';
import type { OffsetToCommit } from '../../groups/coordinator.ts';
import type { ClientAccess } from '../../security/client-access.ts';

/** The list of topics and partitions in a request about offsets. */
type Topics<P> = ReadonlyArray<{ readonly name: string; readonly partitions: readonly P[] }>;

interface Indexed {
  readonly partitionIndex: number;
}

interface Commit extends Indexed {
  readonly committedOffset: number;
  readonly committedLeaderEpoch: number;
  readonly committedMetadata: string | null;
}

export function offsetsToCommit(topics: Topics<Commit>): OffsetToCommit[] {
  return topics.flatMap(({ name: topic, partitions }) =>
    partitions.map(({ partitionIndex, committedOffset, committedLeaderEpoch, committedMetadata }) => ({
      topic,
      partition: partitionIndex,
      offset: committedOffset,
      leaderEpoch: committedLeaderEpoch,
      metadata: committedMetadata,
    })),
  );
}

/**
 * Calls `act` with the partitions whose topics the client may use. Returns one code for each given partition, in order:
 * either the result from `act` or the authorization error.
 */
export async function ofAllowedTopics<P extends { readonly topic: string }>(
  access: ClientAccess,
  partitions: readonly P[],
  act: (allowed: readonly P[]) => Promise<readonly KafkaErrorName[]>,
): Promise<KafkaErrorName[]> {
  const refusals = partitions.map(({ topic }) => access.refusal('topic', topic));
  const left = (await act(partitions.filter((_, index) => refusals[index] === 'NONE'))).values();
  return refusals.map((refusal) => (refusal === 'NONE' ? left.next().value! : refusal));
}

/** Builds the topics of a response. `outcomes` has one code for each partition, in the order of the request. */
export function outcomesByTopic(topics: Topics<Indexed>, outcomes: readonly KafkaErrorName[]) {
  const left = outcomes.values();
  return byTopic(topics, () => kafkaErrors[left.next().value!].code);
}

/** Builds the topics of a response in which every partition of the request has the same error. */
export function errorByTopic(topics: Topics<Indexed>, errorCode: number) {
  return byTopic(topics, () => errorCode);
}

function byTopic(topics: Topics<Indexed>, nextError: () => number) {
  return topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode: nextError() })),
  }));
}
