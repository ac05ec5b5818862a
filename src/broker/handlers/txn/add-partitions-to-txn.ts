import { type KafkaErrorName, kafkaErrors } from '../../../kafka/protocol/errors.ts';
import { addPartitionsToTxnApi } from '../../../kafka/protocol/messages/add-partitions-to-txn.ts';
import type { MessageValue } from '../../../kafka/protocol/schema.ts';
import type { ClientAccess } from '../../security/client-access.ts';
import { type Handler, handler } from '../../server/handler.ts';
import { isInternalTopic } from '../../topics/topic-name.ts';
import type { TransactionCoordinator } from '../../txn/coordinator.ts';
import { fencedErrorCode } from './fenced-error.ts';

const producerFencedFrom = 2;

type Request = MessageValue<typeof addPartitionsToTxnApi.request>;

/**
 * Handles AddPartitionsToTxn, versions 0 to 3. Later versions serve only requests between brokers and
 * `transaction.version` 2.
 *
 * If one partition cannot be added, none is added, and the other partitions get OPERATION_NOT_ATTEMPTED. From version 2
 * on, a fenced producer gets PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH (KIP-588).
 */
export function addPartitionsToTxn(transactions: TransactionCoordinator): Handler {
  const refusalOf = (topic: string, partition: number, access: ClientAccess): KafkaErrorName | undefined => {
    // Kafka returns the same error, because no client may write to internal topics.
    if (isInternalTopic(topic)) return 'TOPIC_AUTHORIZATION_FAILED';
    const refusal = access.refusal('topic', topic);
    if (refusal !== 'NONE') return refusal;
    return transactions.hasPartition(topic, partition) ? undefined : 'UNKNOWN_TOPIC_OR_PARTITION';
  };
  return handler(addPartitionsToTxnApi, {
    handle: async ({ version, access }, body) => {
      access.check('transaction', body.v3AndBelowTransactionalId);
      const added = body.v3AndBelowTopics.flatMap(({ name, partitions }) =>
        partitions.map((partition) => ({ topic: name, partition })),
      );
      if (added.some(({ topic, partition }) => refusalOf(topic, partition, access) !== undefined)) {
        return answer(body, (topic, partition) => {
          return kafkaErrors[refusalOf(topic, partition, access) ?? 'OPERATION_NOT_ATTEMPTED'].code;
        });
      }
      const producer = { producerId: body.v3AndBelowProducerId, producerEpoch: body.v3AndBelowProducerEpoch };
      const error = await transactions.addPartitions(body.v3AndBelowTransactionalId, producer, added);
      return answer(body, () => fencedErrorCode(error, version, producerFencedFrom));
    },
    failure: (errorCode, _errorMessage, body) => answer(body, () => errorCode),
  });
}

function answer({ v3AndBelowTopics }: Request, errorCodeOf: (topic: string, partition: number) => number) {
  return {
    resultsByTopicV3AndBelow: v3AndBelowTopics.map(({ name, partitions }) => ({
      name,
      resultsByPartition: partitions.map((partitionIndex) => ({
        partitionIndex,
        partitionErrorCode: errorCodeOf(name, partitionIndex),
      })),
    })),
  };
}
