import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { writeTxnMarkersApi } from '../../../kafka/protocol/messages/write-txn-markers.ts';
import type { MessageValue } from '../../../kafka/protocol/schema.ts';
import type { Faults } from '../../server/faults.ts';
import { type Handler, handler } from '../../server/handler.ts';
import { coordinatorEpoch, type TransactionTargets } from '../../txn/coordinator.ts';

type Marker = MessageValue<typeof writeTxnMarkersApi.request>['markers'][number];

/**
 * Handles WriteTxnMarkers, version 1. In Kafka, the coordinator sends this request to end transactions on other
 * brokers. Here only administrators send it, to end a hanging transaction (KIP-664). The state of the transactional id
 * does not change.
 */
export function writeTxnMarkers({ targets, faults }: { targets: TransactionTargets; faults: Faults }): Handler {
  const write = async (marker: Marker, topic: string, partition: number): Promise<object> => {
    const { producerId, producerEpoch, transactionResult: commit } = marker;
    if (producerId < 0 || producerEpoch < 0) throw new KafkaError('INVALID_REQUEST', 'This producer does not exist.');
    if (!targets.hasPartition(topic, partition)) {
      throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', 'This partition does not exist.');
    }
    // Accept only the coordinator's own epoch. After a marker with a later epoch, the partition would reject the
    // coordinator's markers for this producer.
    if (marker.coordinatorEpoch !== coordinatorEpoch) {
      throw new KafkaError('TRANSACTION_COORDINATOR_FENCED', `The coordinator epoch is ${coordinatorEpoch}.`);
    }
    await targets.writeMarker(topic, partition, { producerId, producerEpoch, coordinatorEpoch, commit });
    return {};
  };
  return handler(writeTxnMarkersApi, {
    handle: async (_context, { markers }) => ({
      markers: await Promise.all(
        markers.map((marker) =>
          answer(marker, async (topic, partition) => {
            const during = `Writing a marker to ${topic}-${partition}`;
            return (await faults.part(during, () => write(marker, topic, partition))).errorCode;
          }),
        ),
      ),
    }),
    failure: (errorCode, _errorMessage, { markers }) => ({
      markers: markers.map(({ producerId, topics }) => ({
        producerId,
        topics: topics.map(({ name, partitionIndexes }) => ({
          name,
          partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, errorCode })),
        })),
      })),
    }),
  });
}

async function answer(
  { producerId, topics }: Marker,
  errorCodeOf: (topic: string, partition: number) => Promise<number>,
) {
  const answered = topics.map(async ({ name, partitionIndexes }) => {
    const partitions = partitionIndexes.map(async (partitionIndex) => ({
      partitionIndex,
      errorCode: await errorCodeOf(name, partitionIndex),
    }));
    return { name, partitions: await Promise.all(partitions) };
  });
  return { producerId, topics: await Promise.all(answered) };
}
