import { clockAhead, unlessAborted } from '../runtime/clock.ts';
import { apis } from './connection/apis.ts';
import type { Brokers } from './connection/brokers.ts';
import { isCopy } from './origin.ts';
import { KafkaError, kafkaErrorOf, kafkaErrors } from './protocol/errors.ts';
import { recordBytes, walkRecords } from './protocol/record-batch.ts';
import { headersAt } from './protocol/record-headers.ts';
import { WireReader } from './protocol/wire.ts';
import { listOffsets, places } from './read/list-offsets.ts';
import { nextBatches } from './read/single-fetch.ts';

export interface BrokerState {
  readonly id: number;
  /** The broker's `host:port`, or undefined if Kafka does not report it. */
  readonly address: string | undefined;
  /**
   * The state is `silent` if the broker did not respond in time or the connection failed. It is `away` if Kafka does
   * not list the broker as running.
   */
  readonly state: 'responding' | 'silent' | 'away';
  /** Why the connection to the broker failed. It is absent if the connection succeeded or only took too long. */
  readonly fault?: string;
}

export interface ControllerState {
  readonly id: number;
  readonly isLeader: boolean;
  /** How many records of the cluster's metadata this controller lacks. */
  readonly behind: number;
  /** Whether the leader no longer hears from this controller. */
  readonly isSilent: boolean;
  /** How far the controller's clock is ahead of this machine's clock. It is known only for the leading controller. */
  readonly clockAheadMs?: number;
}

export interface PartitionState {
  readonly topic: string;
  readonly partition: number;
  /** The leader's node id, or undefined if the partition has no leader. */
  readonly leader: number | undefined;
  readonly replicas: readonly number[];
  readonly inSync: readonly number[];
  /**
   * How many replicas must be in sync for a write. It is looked up only for topics with a replica that is out of sync.
   */
  readonly minInSync: number | undefined;
}

export interface ClusterState {
  readonly brokers: readonly BrokerState[];
  readonly partitions: readonly PartitionState[];
}

export interface TopicEnds {
  readonly topicId: string | undefined;
  /** The offset after the last committed record of each partition. */
  readonly ends: readonly number[];
}

/** The last record of a key in a topic that `lastValues` has read. */
export interface LastValue {
  readonly value: string;
  readonly offset: number;
  readonly timestampMs: number;
}

const metadataTopic = '__cluster_metadata';
const unpackedBytesMax = 16 * 1024 * 1024;
const topicResource = 2;

/**
 * A controller counts as silent after this long without a fetch. A healthy one fetches from the leader at least twice a
 * second.
 */
const controllerSilentMs = 5_000;

/**
 * Returns the state of all brokers and partitions. A broker that takes longer than `patienceMs` counts as silent.
 * Rejects if no broker responds.
 */
export async function clusterState(brokers: Brokers, patienceMs: number): Promise<ClusterState> {
  const inTime = <T>(answer: Promise<T>): Promise<T | undefined> =>
    unlessAborted(answer, AbortSignal.timeout(patienceMs));
  const present = await brokers.nodeIds();
  const [metadata, registered, responding] = await Promise.all([
    brokers.allTopics(),
    inTime(brokers.ask(apis.describeCluster, { includeFencedBrokers: true })).catch(() => undefined),
    Promise.all(present.map((id) => inTime(brokers.node(id)).catch((error: Error) => error.message))),
  ]);
  const partitions = metadata.topics
    .flatMap(({ name, partitions }) => partitions.map((each) => ({ topic: name ?? '', ...each })))
    .map(({ topic, partitionIndex, leaderId, replicaNodes, isrNodes }) => ({
      topic,
      partition: partitionIndex,
      leader: leaderId < 0 ? undefined : leaderId,
      replicas: replicaNodes,
      inSync: isrNodes,
    }))
    .sort((a, b) => (a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1));
  const reduced = partitions.filter(({ replicas, inSync }) => inSync.length < replicas.length);
  const minInSync = await inTime(minInSyncReplicas(brokers, [...new Set(reduced.map(({ topic }) => topic))])).catch(
    () => undefined,
  );
  const addresses = new Map<number, string>();
  for (const { brokerId, host, port } of registered?.brokers ?? []) addresses.set(brokerId, `${host}:${port}`);
  for (const { nodeId, host, port } of metadata.brokers) addresses.set(nodeId, `${host}:${port}`);
  const ids = new Set([...addresses.keys(), ...partitions.flatMap(({ replicas }) => replicas)]);
  return {
    brokers: [...ids]
      .sort((a, b) => a - b)
      .map((id) => {
        const answer = responding[present.indexOf(id)];
        const address = addresses.get(id);
        if (!metadata.brokers.some(({ nodeId }) => nodeId === id)) return { id, address, state: 'away' };
        if (typeof answer === 'string') return { id, address, state: 'silent', fault: answer };
        return { id, address, state: answer === undefined ? 'silent' : 'responding' };
      }),
    partitions: partitions.map((each) => ({ ...each, minInSync: minInSync?.get(each.topic) })),
  };
}

/**
 * Returns the state of the controllers, or undefined if this user may not ask for it. Rejects if no controller leads. A
 * broker forwards this request to a controller, and the connection is blocked until the controller answers. So pass a
 * `brokers` object that is used for nothing else.
 */
export async function controllerStates(brokers: Brokers): Promise<readonly ControllerState[] | undefined> {
  const question = { topics: [{ topicName: metadataTopic, partitions: [{ partitionIndex: 0 }] }] };
  const askedAtMs = Date.now();
  const { errorCode, topics } = await brokers.ask(apis.describeQuorum, question);
  const answeredAtMs = Date.now();
  if (errorCode === kafkaErrors.CLUSTER_AUTHORIZATION_FAILED.code) return undefined;
  const quorum = topics[0]?.partitions[0];
  const leader = quorum?.currentVoters.find(({ replicaId }) => replicaId === quorum.leaderId);
  if (quorum === undefined || leader === undefined) throw kafkaErrorOf(errorCode || (quorum?.errorCode ?? -1), '');
  // The leader reports its current time as its own `lastFetchTimestamp`. Use that time to measure the clock difference,
  // and to find controllers that have not fetched lately. The embedded broker reports negative timestamps, and then
  // neither is measured.
  const shownMs = leader.lastFetchTimestamp;
  const clockAheadMs = shownMs < 0 ? 0 : clockAhead([shownMs, shownMs], [askedAtMs, answeredAtMs]);
  const silentSince = leader.lastFetchTimestamp < 0 ? -1 : leader.lastFetchTimestamp - controllerSilentMs;
  return quorum.currentVoters
    .map(({ replicaId: id, logEndOffset, lastFetchTimestamp }) => ({
      id,
      isLeader: id === leader.replicaId,
      behind: Math.max(0, leader.logEndOffset - Math.max(0, logEndOffset)),
      isSilent: lastFetchTimestamp < silentSince,
      ...(id === leader.replicaId && { clockAheadMs }),
    }))
    .sort((a, b) => a.id - b.id);
}

/** Returns where the topic's partitions end, or undefined if Kafka does not describe the topic. */
export async function topicEnds(brokers: Brokers, topic: string): Promise<TopicEnds | undefined> {
  const { topicId, partitions } = await brokers.metadata(topic);
  if (partitions.length === 0) return undefined;
  const ends = await listOffsets(brokers, { topic, partitions, timestamp: places.latest });
  return { topicId, ends: partitions.map(({ partition }) => ends.get(partition)!) };
}

async function minInSyncReplicas(brokers: Brokers, topics: readonly string[]): Promise<Map<string, number>> {
  if (topics.length === 0) return new Map();
  const configurationKeys = ['min.insync.replicas'];
  const { results } = await brokers.ask(apis.describeConfigs, {
    resources: topics.map((resourceName) => ({ resourceType: topicResource, resourceName, configurationKeys })),
  });
  return new Map(results.map(({ resourceName, configs }) => [resourceName, Number(configs[0]?.value ?? 1)]));
}

/**
 * Reads a small compacted topic with one partition to its end, and returns the last value of each key. It skips
 * the records that were copied from another topic.
 */
export async function lastValues(brokers: Brokers, topic: string): Promise<Map<string, LastValue>> {
  const values = new Map<string, LastValue>();
  const here = await brokers.metadata(topic);
  const [led] = here.partitions;
  if (led === undefined) return values;
  for (let offset = 0, end = 1; offset < end; ) {
    const fetched = await nextBatches(brokers, { topic, partition: led.partition, offset });
    if (fetched === undefined) {
      const starts = await listOffsets(brokers, { topic, partitions: [led], timestamp: places.earliest });
      const start = starts.get(led.partition)!;
      if (start <= offset) throw new KafkaError('OFFSET_OUT_OF_RANGE', `topic "${topic}"`);
      offset = start;
      end = start + 1;
      continue;
    }
    const { bytes: records, found } = fetched;
    for (const { at, header } of found.batches) {
      if (header.isControl) continue;
      const bytes = await recordBytes(records, at, header, unpackedBytesMax);
      walkRecords(
        bytes,
        header.count,
        ({ keyStart, keyLength, valueStart, valueLength, headersStart, offsetDelta, timestampDelta }) => {
          const key = bytes.toString('utf8', keyStart, keyStart + Math.max(0, keyLength));
          const value = bytes.toString('utf8', valueStart, valueStart + Math.max(0, valueLength));
          const headers = valueLength < 0 ? headersAt(new WireReader(bytes.subarray(headersStart))) : undefined;
          if (isCopy(here, valueLength < 0 ? undefined : value, headers)) return;
          const timestampMs = header.baseTimestampMs + timestampDelta;
          if (valueLength >= 0) values.set(key, { value, offset: header.baseOffset + offsetDelta, timestampMs });
          else values.delete(key);
        },
      );
    }
    if (found.count === 0) break;
    offset = found.nextOffset;
    end = fetched.end;
  }
  return values;
}
