import { kafkaErrors } from '../../../kafka/protocol/errors.ts';
import { joinGroupApi } from '../../../kafka/protocol/messages/join-group.ts';
import type { GroupCoordinator } from '../../groups/coordinator.ts';
import { handler } from '../../server/handler.ts';

/**
 * JoinGroup 0–9.
 *
 * - 0: one timeout for session and rebalance.
 *
 * - 4: a new member first gets an id (KIP-394).
 *
 * - 5: static members (KIP-345).
 *
 * - 9: a static leader that has only restarted need not assign again (KIP-814).
 */
export const joinGroup = (groups: GroupCoordinator) =>
  handler(joinGroupApi, {
    handle: async ({ version, clientId, clientHost, access }, body) => {
      const { groupId, sessionTimeoutMs, rebalanceTimeoutMs, protocols, ...member } = body;
      access.check('group', groupId);
      const reply = await groups.join(groupId, {
        ...member,
        clientId,
        clientHost: shownHost(clientHost),
        sessionTimeoutMs,
        rebalanceTimeoutMs: rebalanceTimeoutMs > 0 ? rebalanceTimeoutMs : sessionTimeoutMs,
        // The metadata is copied, because the group must not keep the whole request in memory.
        protocols: protocols.map(({ name, metadata }) => ({ name, metadata: Buffer.from(metadata) })),
        knowsMemberIds: version >= 4,
        canSkipAssignment: version >= 9,
      });
      const { error, protocolName, members, ...rest } = reply;
      return {
        ...rest,
        errorCode: kafkaErrors[error].code,
        protocolName: protocolName ?? (version >= 7 ? null : ''),
        members: [...members],
      };
    },
    failure: (errorCode, _message, { memberId }) => ({ errorCode, memberId }),
  });

/** Formats the client's address as Kafka's tools show an address without a host name. */
function shownHost(address: string): string {
  return `/${address.replace(/^::ffff:/, '')}`;
}
