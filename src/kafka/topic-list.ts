import { apis } from './connection/apis.ts';
import type { Brokers } from './connection/brokers.ts';
import { asLogError } from './connection/client-error.ts';
import { kafkaErrorName, kafkaErrors } from './protocol/errors.ts';
import { mayRead } from './rights.ts';

export interface ListedTopic {
  readonly name: string;
  readonly partitions: number;
  /** Whether Kafka uses the topic for its own purposes. */
  readonly isInternal: boolean;
  /** False if Kafka says that this user may not read the topic. */
  readonly isReadable: boolean;
  /** The topic's `cleanup.policy`, or undefined if this user may not read the topic's settings. */
  cleanupPolicy?: string | undefined;
  /**
   * The number of offsets, or undefined if a leader did not report it. Compaction and transactions leave gaps, so there
   * may be fewer records.
   */
  records?: number | undefined;
  /**
   * The size of one replica on disk, or undefined if a leader did not report it. Kafka reports it only to users with
   * the right Describe on the cluster.
   */
  bytes?: number | undefined;
  /** Why the topic, or a part of it, cannot be read, as text for users. */
  problem?: string | undefined;
}

interface Partition {
  readonly topic: ListedTopic;
  readonly index: number;
}

/** The most topics or partitions in one request. A response of this size is decoded within some milliseconds. */
const itemsPerRequest = 1_000;
const topicResource = 2;
const earliest = -2;
const latest = -1;
const { TOPIC_AUTHORIZATION_FAILED, UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC_EXCEPTION } = kafkaErrors;
const denied = 'This login may not read the topic. Ask for the rights Read and Describe on it.';

/**
 * Lists all topics that the user may see, sorted by name, or just the topic `only` if it exists. It sends a few
 * requests for every thousand partitions. Rejects only if no broker lists the topics; any other fault becomes the
 * `problem` of the topics that it concerns.
 */
export async function listTopics(brokers: Brokers, only?: string): Promise<ListedTopic[]> {
  const question = {
    topics: [{ name: only ?? '' }],
    allowAutoTopicCreation: false,
    includeTopicAuthorizedOperations: true,
  };
  const asked = only === undefined ? brokers.allTopics({ withRights: true }) : brokers.ask(apis.metadata, question);
  // Call `nodeIds` only for its side effect: the client learns the addresses of the leaders.
  const [metadata] = await Promise.all([asked, brokers.nodeIds()]).catch((error) => {
    throw asLogError(error, 'list the topics');
  });
  const topics: ListedTopic[] = [];
  const byLeader = new Map<number, Partition[]>();
  for (const { name, errorCode, isInternal, partitions, topicAuthorizedOperations } of metadata.topics) {
    if (name === null || [UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC_EXCEPTION].some(({ code }) => code === errorCode)) {
      continue;
    }
    const isReadable = errorCode !== TOPIC_AUTHORIZATION_FAILED.code && mayRead(topicAuthorizedOperations);
    const topic: ListedTopic = { name, partitions: partitions.length, isInternal, isReadable };
    topics.push(topic);
    if (!isReadable) topic.problem = denied;
    else if (errorCode !== 0) topic.problem = `Kafka does not describe the topic (${kafkaErrorName(errorCode)}).`;
    if (errorCode !== 0) continue;
    topic.records = 0;
    topic.bytes = 0;
    for (const { partitionIndex: index, leaderId } of partitions) {
      if (!byLeader.has(leaderId)) byLeader.set(leaderId, []);
      byLeader.get(leaderId)!.push({ topic, index });
    }
  }
  await Promise.all([addPolicies(brokers, topics), ...[...byLeader].map((led) => addSizes(brokers, ...led))]);
  return topics.sort((a, b) => (a.name < b.name ? -1 : 1));
}

async function addPolicies(brokers: Brokers, topics: readonly ListedTopic[]): Promise<void> {
  const configurationKeys = ['cleanup.policy'];
  for (const batch of inBatches(topics)) {
    const resources = batch.map(({ name }) => ({ resourceType: topicResource, resourceName: name, configurationKeys }));
    const answer = await brokers.ask(apis.describeConfigs, { resources }).catch(() => undefined);
    if (answer === undefined) return;
    const byName = new Map(answer.results.map(({ resourceName, configs }) => [resourceName, configs]));
    for (const topic of batch) {
      topic.cleanupPolicy = byName.get(topic.name)?.find(({ name }) => name === 'cleanup.policy')?.value ?? undefined;
    }
  }
}

/** Adds the records and bytes of the partitions that one broker leads. */
async function addSizes(brokers: Brokers, leader: number, led: readonly Partition[]): Promise<void> {
  // After a failure, the broker gets no more requests, because each could take its whole timeout.
  let failure = leader < 0 ? 'it has no leader' : undefined;
  for (const batch of inBatches(led)) {
    let sizes: Awaited<ReturnType<typeof askSizes>> | undefined;
    try {
      if (failure === undefined) sizes = await askSizes(brokers, leader, batch);
    } catch (error) {
      failure = `broker ${leader} does not respond (${(error as Error).message})`;
    }
    for (const { topic, index } of batch) {
      const id = idOf(topic.name, index);
      const start = sizes?.starts.get(id);
      const end = sizes?.ends.get(id);
      const errorCode = start?.errorCode || end?.errorCode;
      const isKnown = start !== undefined && errorCode === 0;
      topic.records = sum(topic.records, isKnown ? Math.max(0, end!.offset - start.offset) : undefined);
      topic.bytes = sum(topic.bytes, sizes?.bytes.get(id));
      if (isKnown) continue;
      const why = failure ?? `its leader responds with ${kafkaErrorName(errorCode ?? -1)}`;
      topic.problem ??= `Partition ${index} cannot be read now: ${why}.`;
    }
  }
}

async function askSizes(brokers: Brokers, leader: number, partitions: readonly Partition[]) {
  const connection = await brokers.node(leader);
  const byTopic = new Map<string, number[]>();
  for (const { topic, index } of partitions) {
    if (!byTopic.has(topic.name)) byTopic.set(topic.name, []);
    byTopic.get(topic.name)!.push(index);
  }
  const offsetsAt = async (timestamp: number) => {
    const topics = [...byTopic].map(([name, indexes]) => ({
      name,
      partitions: indexes.map((partitionIndex) => ({ partitionIndex, timestamp })),
    }));
    return byId((await connection.request(apis.listOffsets, { replicaId: -1, isolationLevel: 0, topics })).topics);
  };
  const [starts, ends] = await Promise.all([offsetsAt(earliest), offsetsAt(latest)]);
  const topics = [...byTopic].map(([topic, indexes]) => ({ topic, partitions: indexes }));
  // Ignore a failure, because some providers do not support DescribeLogDirs.
  const folders = await connection.request(apis.describeLogDirs, { topics }).catch(() => undefined);
  const copies = byId(folders?.results.flatMap((folder) => folder.topics) ?? []);
  return { starts, ends, bytes: new Map([...copies].map(([id, { partitionSize }]) => [id, partitionSize])) };
}

function byId<P extends { readonly partitionIndex: number }>(
  topics: readonly { readonly name: string; readonly partitions: readonly P[] }[],
): Map<string, P> {
  return new Map(topics.flatMap(({ name, partitions }) => partitions.map((p) => [idOf(name, p.partitionIndex), p])));
}

function idOf(topic: string, partition: number): string {
  return `${topic} ${partition}`;
}

function sum(a: number | undefined, b: number | undefined): number | undefined {
  return a === undefined || b === undefined ? undefined : a + b;
}

function* inBatches<T>(items: readonly T[]): Generator<readonly T[]> {
  for (let at = 0; at < items.length; at += itemsPerRequest) yield items.slice(at, at + itemsPerRequest);
}
