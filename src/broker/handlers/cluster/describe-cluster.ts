import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { describeClusterApi } from '../../../kafka/protocol/messages/describe-cluster.ts';
import { handler } from '../../server/handler.ts';
import { brokerId } from '../../topics/topics.ts';
import { authorizedOperations, notAsked } from '../authorized-operations.ts';

const brokers = 1;

/** Handles DescribeCluster (key 60). The response names this broker as the only broker and as the controller. */
export function describeCluster({ clusterId }: { clusterId: string }) {
  return handler(describeClusterApi, {
    handle({ connection, access }, { endpointType, includeClusterAuthorizedOperations }) {
      if (endpointType !== brokers) {
        throw new KafkaError(
          'UNSUPPORTED_ENDPOINT_TYPE',
          'Only brokers can be described: there are no separate controllers.',
        );
      }
      const { advertisedHost: host, advertisedPort: port } = connection.listener;
      return {
        clusterId,
        controllerId: brokerId,
        brokers: [{ brokerId, host, port }],
        endpointType,
        clusterAuthorizedOperations: includeClusterAuthorizedOperations
          ? authorizedOperations.cluster(access)
          : notAsked,
      };
    },
    failure: (errorCode, errorMessage) => ({ errorCode, errorMessage, clusterId }),
  });
}
