import { endTxnApi } from '../../../kafka/protocol/messages/end-txn.ts';
import { type Handler, handler } from '../../server/handler.ts';
import type { TransactionCoordinator } from '../../txn/coordinator.ts';
import { fencedErrorCode } from './fenced-error.ts';

const producerFencedFrom = 2;

/**
 * Handles EndTxn, versions 0 to 4, which commits or aborts a transaction. Later versions need `transaction.version` 2,
 * in which each transaction has its own epoch. From version 2 on, a fenced producer gets PRODUCER_FENCED instead of
 * INVALID_PRODUCER_EPOCH (KIP-588).
 */
export function endTxn(transactions: TransactionCoordinator): Handler {
  return handler(endTxnApi, {
    handle: async ({ version, access }, { transactionalId, producerId, producerEpoch, committed }) => {
      access.check('transaction', transactionalId);
      const error = await transactions.end(transactionalId, { producerId, producerEpoch }, committed);
      return { errorCode: fencedErrorCode(error, version, producerFencedFrom) };
    },
  });
}
