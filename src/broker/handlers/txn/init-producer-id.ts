import { kafkaErrors } from '../../../kafka/protocol/errors.ts';
import { initProducerIdApi } from '../../../kafka/protocol/messages/init-producer-id.ts';
import { type Handler, handler } from '../../server/handler.ts';
import type { TransactionCoordinator } from '../../txn/coordinator.ts';
import { fencedErrorCode } from './fenced-error.ts';

const none = -1;
const producerFencedFrom = 4;

/**
 * Handles InitProducerId, versions 0 to 5, which gives a producer its id and epoch. With a transactional id, the epoch
 * is raised, which fences earlier producers. Without one, the producer always gets a new id, and its sequence numbers
 * start again.
 *
 * From version 3 on, a transactional producer may send its current id and epoch, to continue after an error (KIP-360).
 * From version 4 on, a fenced producer gets PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH (KIP-588).
 */
export function initProducerId(transactions: TransactionCoordinator): Handler {
  return handler(initProducerIdApi, {
    handle: async ({ version, access }, body) => {
      const { transactionalId, transactionTimeoutMs, producerId, producerEpoch } = body;
      access.check('transaction', transactionalId ?? '');
      if (transactionalId === null) return { producerId: await transactions.newProducerId(), producerEpoch: 0 };
      if ((producerId === none) !== (producerEpoch === none)) return failed(kafkaErrors.INVALID_REQUEST.code);
      const expected = producerId === none ? undefined : { producerId, producerEpoch };
      const { error, producer } = await transactions.initProducerId(transactionalId, transactionTimeoutMs, expected);
      return producer ?? failed(fencedErrorCode(error, version, producerFencedFrom));
    },
    failure: failed,
  });
}

function failed(errorCode: number) {
  return { errorCode, producerId: none, producerEpoch: none };
}
