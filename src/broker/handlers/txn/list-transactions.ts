import { listTransactionsApi } from '../../../kafka/protocol/messages/list-transactions.ts';
import type { Clock } from '../../../runtime/clock.ts';
import { type Handler, handler } from '../../server/handler.ts';
import type { TransactionCoordinator } from '../../txn/coordinator.ts';
import { matchingIds } from '../../txn/id-pattern.ts';
import { transactionStatuses } from '../../txn/transaction-state.ts';

/** Transaction states that exist in Kafka but never occur in this broker. A client's filter may still name them. */
const transientStatuses: readonly string[] = ['Dead', 'PrepareEpochFence'];

/**
 * Handles ListTransactions, versions 0 to 2, which lists transactional ids (KIP-664).
 *
 * Version 1 adds a filter by duration (KIP-994). As in Kafka, an id that has not begun a transaction counts as started
 * in 1970, so it passes that filter. Version 2 adds a filter by regular expression (KIP-1152).
 */
export function listTransactions(transactions: TransactionCoordinator, clock: Clock): Handler {
  return handler(listTransactionsApi, {
    handle: async ({ access }, { stateFilters, producerIdFilters, durationFilter, transactionalIdPattern }) => {
      const nowMs = clock.nowMs();
      const states = new Set(stateFilters);
      const producerIds = new Set(producerIdFilters);
      const passing = transactions
        .list()
        .filter(([id]) => access.may('transaction', id))
        .filter(([, { status }]) => states.size === 0 || states.has(status))
        .filter(([, { producerId }]) => producerIds.size === 0 || producerIds.has(producerId))
        .filter(([, { startedMs }]) => durationFilter < 0 || nowMs - startedMs > durationFilter);
      const pattern = transactionalIdPattern ?? '';
      const ids = passing.map(([id]) => id);
      const matching = pattern === '' ? new Set(ids) : await matchingIds(pattern, ids);
      return {
        unknownStateFilters: stateFilters.filter(
          (name) => !(Object.hasOwn(transactionStatuses, name) || transientStatuses.includes(name)),
        ),
        transactionStates: passing
          .filter(([id]) => matching.has(id))
          .map(([transactionalId, { producerId, status }]) => ({
            transactionalId,
            producerId,
            transactionState: status,
          })),
      };
    },
  });
}
