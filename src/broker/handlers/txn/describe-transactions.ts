import { type KafkaErrorName, kafkaErrors } from '../../../kafka/protocol/errors.ts';
import { describeTransactionsApi } from '../../../kafka/protocol/messages/describe-transactions.ts';
import type { ClientAccess } from '../../security/client-access.ts';
import { type Handler, handler } from '../../server/handler.ts';
import type { TransactionCoordinator } from '../../txn/coordinator.ts';

/** Handles DescribeTransactions, version 0, which returns the state of the given transactional ids (KIP-664). */
export function describeTransactions(transactions: TransactionCoordinator): Handler {
  const describe = (transactionalId: string, access: ClientAccess) => {
    if (transactionalId === '') return failed(transactionalId, 'INVALID_REQUEST');
    const refusal = access.refusal('transaction', transactionalId);
    if (refusal !== 'NONE') return failed(transactionalId, refusal);
    const state = transactions.describe(transactionalId);
    if (state === undefined) return failed(transactionalId, 'TRANSACTIONAL_ID_NOT_FOUND');
    return {
      transactionalId,
      transactionState: state.status,
      transactionTimeoutMs: state.timeoutMs,
      transactionStartTimeMs: state.startedMs,
      producerId: state.producerId,
      producerEpoch: state.producerEpoch,
      topics: Array.from(state.partitions, ([topic, partitions]) => ({ topic, partitions: [...partitions] })),
    };
  };
  return handler(describeTransactionsApi, {
    handle: ({ access }, { transactionalIds }) => ({
      transactionStates: transactionalIds.map((transactionalId) => describe(transactionalId, access)),
    }),
    failure: (errorCode, _errorMessage, { transactionalIds }) => ({
      transactionStates: transactionalIds.map((transactionalId) => ({ transactionalId, errorCode })),
    }),
  });
}

function failed(transactionalId: string, error: KafkaErrorName) {
  return { transactionalId, errorCode: kafkaErrors[error].code };
}
