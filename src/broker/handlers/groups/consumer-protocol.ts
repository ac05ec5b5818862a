import { KafkaError } from '../../../kafka/protocol/errors.ts';
import {
  consumerGroupDescribeApi,
  consumerGroupHeartbeatApi,
} from '../../../kafka/protocol/messages/consumer-protocol.ts';
import { handler } from '../../server/handler.ts';

const { code: errorCode, message: errorMessage } = new KafkaError(
  'UNSUPPORTED_VERSION',
  'This broker does not support the consumer protocol (KIP-848). Set group.protocol=classic.',
);
const refused = { errorCode, errorMessage };

/**
 * Handles ConsumerGroupHeartbeat and ConsumerGroupDescribe (keys 68 and 69). Both return an error, as Kafka does when
 * the new consumer protocol is turned off. Without any response, a client might wait forever.
 */
export const consumerProtocol = [
  handler(consumerGroupHeartbeatApi, { handle: () => refused }),
  handler(consumerGroupDescribeApi, {
    handle: (_context, { groupIds }) => ({ groups: groupIds.map((groupId) => ({ groupId, ...refused })) }),
  }),
];
