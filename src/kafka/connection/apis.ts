import { addOffsetsToTxnApi } from '../protocol/messages/add-offsets-to-txn.ts';
import { addPartitionsToTxnApi } from '../protocol/messages/add-partitions-to-txn.ts';
import { apiVersionsApi } from '../protocol/messages/api-versions.ts';
import { consumerGroupDescribeApi } from '../protocol/messages/consumer-protocol.ts';
import { createTopicsApi } from '../protocol/messages/create-topics.ts';
import { deleteRecordsApi } from '../protocol/messages/delete-records.ts';
import { describeClusterApi } from '../protocol/messages/describe-cluster.ts';
import { describeConfigsApi } from '../protocol/messages/describe-configs.ts';
import { describeGroupsApi } from '../protocol/messages/describe-groups.ts';
import { describeLogDirsApi } from '../protocol/messages/describe-log-dirs.ts';
import { describeProducersApi } from '../protocol/messages/describe-producers.ts';
import { describeQuorumApi } from '../protocol/messages/describe-quorum.ts';
import { describeTransactionsApi } from '../protocol/messages/describe-transactions.ts';
import { endTxnApi } from '../protocol/messages/end-txn.ts';
import { fetchApi } from '../protocol/messages/fetch.ts';
import { findCoordinatorApi } from '../protocol/messages/find-coordinator.ts';
import { incrementalAlterConfigsApi } from '../protocol/messages/incremental-alter-configs.ts';
import { initProducerIdApi } from '../protocol/messages/init-producer-id.ts';
import { listGroupsApi } from '../protocol/messages/list-groups.ts';
import { listOffsetsApi } from '../protocol/messages/list-offsets.ts';
import { listTransactionsApi } from '../protocol/messages/list-transactions.ts';
import { metadataApi } from '../protocol/messages/metadata.ts';
import { offsetCommitApi } from '../protocol/messages/offset-commit.ts';
import { offsetFetchApi } from '../protocol/messages/offset-fetch.ts';
import { offsetForLeaderEpochApi } from '../protocol/messages/offset-for-leader-epoch.ts';
import { produceApi } from '../protocol/messages/produce.ts';
import { saslAuthenticateApi } from '../protocol/messages/sasl-authenticate.ts';
import { saslHandshakeApi } from '../protocol/messages/sasl-handshake.ts';
import { txnOffsetCommitApi } from '../protocol/messages/txn-offset-commit.ts';
import type { Api } from '../protocol/schema.ts';

/** Requests that this client sends. */
export const apis = {
  addOffsetsToTxn: addOffsetsToTxnApi,
  addPartitionsToTxn: addPartitionsToTxnApi,
  apiVersions: apiVersionsApi,
  consumerGroupDescribe: consumerGroupDescribeApi,
  createTopics: createTopicsApi,
  deleteRecords: deleteRecordsApi,
  describeCluster: describeClusterApi,
  describeConfigs: describeConfigsApi,
  describeGroups: describeGroupsApi,
  describeLogDirs: describeLogDirsApi,
  describeProducers: describeProducersApi,
  describeQuorum: describeQuorumApi,
  describeTransactions: describeTransactionsApi,
  endTxn: endTxnApi,
  fetch: fetchApi,
  findCoordinator: findCoordinatorApi,
  incrementalAlterConfigs: incrementalAlterConfigsApi,
  initProducerId: initProducerIdApi,
  listGroups: listGroupsApi,
  listOffsets: listOffsetsApi,
  listTransactions: listTransactionsApi,
  metadata: metadataApi,
  offsetCommit: offsetCommitApi,
  offsetFetch: offsetFetchApi,
  offsetForLeaderEpoch: offsetForLeaderEpochApi,
  produce: produceApi,
  saslAuthenticate: saslAuthenticateApi,
  saslHandshake: saslHandshakeApi,
  txnOffsetCommit: txnOffsetCommitApi,
} as const satisfies Record<string, Api>;

/**
 * The APIs that change nothing in Kafka. FindCoordinator is left out, because the first such request makes Kafka create
 * its internal topics.
 */
const readingApis: ReadonlySet<Api> = new Set<Api>([
  apis.apiVersions,
  apis.describeCluster,
  apis.describeConfigs,
  apis.describeLogDirs,
  apis.describeProducers,
  apis.describeTransactions,
  apis.fetch,
  apis.listOffsets,
  apis.listTransactions,
  apis.offsetForLeaderEpoch,
  apis.saslAuthenticate,
  apis.saslHandshake,
]);

/** Whether the request changes nothing in Kafka. */
export function onlyReads(api: Api, version: number, body: object): boolean {
  if (api !== apis.metadata) return readingApis.has(api);
  // Versions before 4 lack `allowAutoTopicCreation`, and create the topics that they name.
  return version >= 4 && 'allowAutoTopicCreation' in body && body.allowAutoTopicCreation === false;
}
