import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { findCoordinatorApi } from '../../../kafka/protocol/messages/find-coordinator.ts';
import type { Faults } from '../../server/faults.ts';
import { handler } from '../../server/handler.ts';
import { brokerId } from '../../topics/topics.ts';

const group = 0;
const transaction = 1;
const batchedFrom = 4;

/** Handles FindCoordinator (key 10). This broker is the coordinator of all groups and transactions. */
export function findCoordinator({ faults }: { faults: Faults }) {
  return handler(findCoordinatorApi, {
    async handle({ version, connection, access }, { key, keyType, coordinatorKeys }) {
      const { advertisedHost: host, advertisedPort: port } = connection.listener;
      const find = (wanted: string) =>
        faults.part('Finding a coordinator', () => {
          if (keyType !== group && keyType !== transaction) {
            throw new KafkaError('INVALID_REQUEST', `Unknown coordinator type ${keyType}.`);
          }
          // An empty key is invalid only for transactions. In old versions, a consumer without a group sends an empty
          // group id.
          if (wanted === '' && keyType === transaction) {
            throw new KafkaError('INVALID_REQUEST', 'The transactional id must not be empty.');
          }
          access.check(keyType === group ? 'group' : 'transaction', wanted);
          return { nodeId: brokerId, host, port };
        });
      const none = { nodeId: -1, host: '', port: -1 };
      if (version < batchedFrom) return { ...none, ...(await find(key)) };
      return {
        coordinators: await Promise.all(
          coordinatorKeys.map(async (wanted) => ({ ...none, key: wanted, ...(await find(wanted)) })),
        ),
      };
    },
  });
}
