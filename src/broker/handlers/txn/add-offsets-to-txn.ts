import { addOffsetsToTxnApi } from '../../../kafka/protocol/messages/add-offsets-to-txn.ts';
import { type Handler, handler } from '../../server/handler.ts';
import type { TransactionCoordinator } from '../../txn/coordinator.ts';
import { fencedErrorCode } from './fenced-error.ts';

const producerFencedFrom = 2;

/**
 * Handles AddOffsetsToTxn, versions 0 to 4, which adds the partition of committed offsets to a transaction. The
 * producer then sends the offsets with TxnOffsetCommit. From version 2 on, a fenced producer gets PRODUCER_FENCED
 * instead of INVALID_PRODUCER_EPOCH (KIP-588).
 */
export function addOffsetsToTxn(transactions: TransactionCoordinator): Handler {
  return handler(addOffsetsToTxnApi, {
    handle: async ({ version, access }, { transactionalId, producerId, producerEpoch, groupId }) => {
      access.check('transaction', transactionalId);
      access.check('group', groupId);
      const error = await transactions.addOffsets(transactionalId, { producerId, producerEpoch });
      return { errorCode: fencedErrorCode(error, version, producerFencedFrom) };
    },
  });
}
