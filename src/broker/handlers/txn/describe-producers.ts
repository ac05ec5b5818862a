import { type KafkaErrorName, kafkaErrors } from '../../../kafka/protocol/errors.ts';
import { describeProducersApi } from '../../../kafka/protocol/messages/describe-producers.ts';
import { type Handler, handler } from '../../server/handler.ts';
import type { ActiveProducer } from '../../storage/log-types.ts';
import { isTopicName } from '../../topics/topic-name.ts';

/** Returns the producers of a partition, or undefined if the partition does not exist. */
export type ProducersOf = (topic: string, partition: number) => readonly ActiveProducer[] | undefined;

/**
 * DescribeProducers, version 0, lists the producers of a partition and where their open transactions begin (KIP-664).
 */
export function describeProducers(producersOf: ProducersOf): Handler {
  return handler(describeProducersApi, {
    handle: ({ access }, { topics }) => ({
      topics: topics.map(({ name, partitionIndexes }) => ({
        name,
        partitions: partitionIndexes.map((partitionIndex) => {
          if (!isTopicName(name)) return failed(partitionIndex, 'INVALID_TOPIC_EXCEPTION', 'Invalid topic name.');
          if (access.refusal('topic', name) !== 'NONE') {
            return failed(partitionIndex, 'TOPIC_AUTHORIZATION_FAILED', 'No right to this topic.');
          }
          const producers = producersOf(name, partitionIndex);
          return producers === undefined
            ? failed(partitionIndex, 'UNKNOWN_TOPIC_OR_PARTITION', 'This partition does not exist.')
            : described(partitionIndex, producers);
        }),
      })),
    }),
    failure: (errorCode, errorMessage, { topics }) => ({
      topics: topics.map(({ name, partitionIndexes }) => ({
        name,
        partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, errorCode, errorMessage })),
      })),
    }),
  });
}

function described(partitionIndex: number, producers: readonly ActiveProducer[]) {
  return {
    partitionIndex,
    activeProducers: producers.map(({ lastTimestampMs, ...producer }) => ({
      ...producer,
      lastTimestamp: lastTimestampMs,
    })),
  };
}

function failed(partitionIndex: number, error: KafkaErrorName, errorMessage: string) {
  return { partitionIndex, errorCode: kafkaErrors[error].code, errorMessage };
}
