import { setTimeout as sleep } from 'node:timers/promises';
import { apis } from '../../../../src/kafka/connection/apis.ts';
import { kafkaErrors } from '../../../../src/kafka/protocol/errors.ts';
import type { fetchApi } from '../../../../src/kafka/protocol/messages/fetch.ts';
import { type NewBatch, readHeader, writeBatch } from '../../../../src/kafka/protocol/record-batch.ts';
import type { MessageInput, MessageValue } from '../../../../src/kafka/protocol/schema.ts';
import { ScriptedBroker } from './scripted-broker.ts';

type FetchedTopic = MessageValue<typeof fetchApi.request>['topics'][number];
type Wanted = FetchedTopic['partitions'][number];
type Fetched = NonNullable<
  NonNullable<MessageInput<typeof fetchApi.response>['responses']>[number]['partitions']
>[number];

/** One partition, which a test makes as it likes. */
export class ScriptedPartition {
  leader = 0;
  leaderEpoch = 0;
  startOffset = 0;
  /** Error codes that ListOffsets answers with, each once. */
  readonly offsetErrors: number[] = [];
  /** In order. */
  readonly batches: { readonly bytes: Buffer; readonly lastOffset: number }[] = [];
  /** Error codes that the next fetches are answered with, each once. */
  readonly fetchErrors: number[] = [];
  /** So many of the next fetches get nothing, as while Kafka waits for its remote store. */
  withheldFetches = 0;
  /** Earlier offsets are only in the remote store. If there are any, no others are withheld. */
  localStartOffset = 0;
  /** The offsets after the last batch and before this one are a gap that compaction has left. */
  gapEnd = 0;
  /** The first offset of an open transaction, which ListOffsets gives as the end of committed records. */
  stableOffset: number | undefined;
  /** By node id, the offset at which a follower has stopped replicating. */
  readonly stuckAt = new Map<number, number>();
  /** By node id, the error code that a follower answers all fetches with. */
  readonly followerErrors = new Map<number, number>();
  /** Node ids; by default all brokers. */
  replicas: number[] | undefined;
  /** A Fetch beyond the marker at `lastOffset` does not list the transaction. */
  abortedTransactions: { producerId: number; firstOffset: number; lastOffset?: number }[] = [];
  /** Answers OffsetForLeaderEpoch for an epoch; by default all that is there is of it. */
  endOfEpoch: (epoch: number) => { leaderEpoch: number; endOffset: number } = (epoch) => ({
    leaderEpoch: epoch,
    endOffset: this.endOffset,
  });

  /** The first offset of that time or later, or the place that a negative time means; -1: there is none. */
  offsetOf(timestampMs: number): number {
    const newest = this.batches.at(-1)?.lastOffset ?? -1;
    if (timestampMs < 0) return [this.endOffset, this.startOffset, newest, this.localStartOffset][-timestampMs - 1]!;
    const found = this.batches.find(({ bytes }) => readHeader(bytes).maxTimestampMs >= timestampMs);
    return found?.lastOffset ?? -1;
  }

  get endOffset(): number {
    return Math.max(this.gapEnd, (this.batches.at(-1)?.lastOffset ?? this.startOffset - 1) + 1);
  }

  /** Appends batches at the end. */
  append(...batches: NewBatch[]): void {
    for (const batch of batches) {
      const bytes = writeBatch({ leaderEpoch: this.leaderEpoch, baseOffset: this.endOffset, ...batch });
      this.batches.push({ bytes, lastOffset: readHeader(bytes).lastOffset });
    }
  }

  /** Appends bytes that are to pass for a batch of one record, whatever they are. */
  plant(bytes: Buffer): void {
    this.batches.push({ bytes, lastOffset: this.endOffset });
  }

  /** A batch of one record. */
  put(key: string, value = key): void {
    this.append({ records: [{ key: Buffer.from(key), value: Buffer.from(value), timestampMs: 1 }] });
  }
}

const { NONE, NOT_LEADER_OR_FOLLOWER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, OFFSET_OUT_OF_RANGE } = kafkaErrors;
const { UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_ID } = kafkaErrors;

/** Brokers over real sockets that have one topic, made of what a test puts there. */
export class ScriptedCluster {
  readonly topic = 'scripted';
  topicId = '11111111-2222-4333-8444-555555555555';
  /** false: as if it had been deleted. */
  exists = true;
  /** Whether the client has the right Read. */
  isReadable = true;
  readonly partitions: ScriptedPartition[];
  readonly brokers: ScriptedBroker[];
  /** What was committed, request by request. */
  readonly commits: { groupId: string; memberId: string; generation: number; offsets: number[] }[] = [];
  /** What commits are answered with. */
  commitError = 0;
  /** Replicas in sync; by default all brokers. */
  inSync: number[] | undefined;
  /** `broker.rack` by node id. */
  racks: string[] = [];
  /** Leaders name the replica in the client's rack, and followers answer fetches (KIP-392). */
  selectsReplicas = false;
  /** Configs of the topic, as DescribeConfigs tells them. */
  configs: Record<string, string> = { 'cleanup.policy': 'compact' };
  /**
   * Whether brokers grant fetch sessions. Within one, they respond only for partitions that the request names and that
   * have records.
   */
  grantsSessions = false;
  /** Most fetches that were ever under way at one broker. */
  fetchesAtOnceMax = 0;

  private constructor(brokers: ScriptedBroker[], partitions: number) {
    this.brokers = brokers;
    this.partitions = Array.from({ length: partitions }, () => new ScriptedPartition());
    for (const [nodeId, broker] of brokers.entries()) this.#script(broker, nodeId);
  }

  static async start({ brokers = 1, partitions = 1 } = {}): Promise<ScriptedCluster> {
    const started = await Promise.all(Array.from({ length: brokers }, () => ScriptedBroker.start()));
    return new ScriptedCluster(started, partitions);
  }

  async stop(): Promise<void> {
    await Promise.all(this.brokers.map((broker) => broker.stop()));
  }

  /** A broker that has stopped comes back under its address. */
  async restart(nodeId: number): Promise<void> {
    const broker = await ScriptedBroker.start(this.brokers[nodeId]!.port);
    this.brokers[nodeId] = broker;
    this.#script(broker, nodeId);
  }

  #script(broker: ScriptedBroker, nodeId: number): void {
    broker.on(apis.metadata, ({ version }) => ({
      brokers: this.brokers.map(({ address }, id) => ({ nodeId: id, ...address, rack: this.racks[id] ?? null })),
      clusterId: 'scripted-cluster',
      controllerId: 0,
      topics: [
        {
          name: this.topic,
          errorCode: this.exists ? NONE.code : UNKNOWN_TOPIC_OR_PARTITION.code,
          ...(version >= 10 && this.exists ? { topicId: this.topicId } : {}),
          partitions: this.exists
            ? this.partitions.map(({ leader, leaderEpoch, replicas }, partitionIndex) => ({
                partitionIndex,
                leaderId: leader,
                leaderEpoch,
                replicaNodes: replicas ?? this.brokers.map((_, id) => id),
                isrNodes: this.inSync ?? this.brokers.map((_, id) => id),
              }))
            : [],
        },
      ],
    }));
    broker.on(apis.describeConfigs, ({ body }) => ({
      results: body.resources.map((resource) => ({
        ...resource,
        errorCode: this.exists ? NONE.code : UNKNOWN_TOPIC_OR_PARTITION.code,
        configs: Object.entries(this.configs).map(([name, value]) => ({ name, value })),
      })),
    }));
    broker.on(apis.listOffsets, ({ body }) => ({
      topics: body.topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex, currentLeaderEpoch, timestamp }) => {
          const log = this.partitions[partitionIndex]!;
          const errorCode = this.#leaderError(log, currentLeaderEpoch, nodeId) || (log.offsetErrors.shift() ?? 0);
          const isStableEnd = timestamp === -1 && body.isolationLevel === 1;
          const offset = (isStableEnd ? log.stableOffset : undefined) ?? log.offsetOf(timestamp);
          return { partitionIndex, errorCode, offset: errorCode === 0 ? offset : -1, leaderEpoch: log.leaderEpoch };
        }),
      })),
    }));
    let underWay = 0;
    broker.on(apis.fetch, async ({ body, version }) => {
      underWay += 1;
      this.fetchesAtOnceMax = Math.max(this.fetchesAtOnceMax, underWay);
      const answer = await this.#fetch(body, version, nodeId);
      underWay -= 1;
      return answer;
    });
    broker.on(apis.offsetForLeaderEpoch, ({ body }) => ({
      topics: body.topics.map(({ topic, partitions }) => ({
        topic,
        partitions: partitions.map(({ partition, leaderEpoch, currentLeaderEpoch }) => {
          const log = this.partitions[partition]!;
          const errorCode = this.#leaderError(log, currentLeaderEpoch, nodeId);
          return { partition, errorCode, ...(errorCode === NONE.code ? log.endOfEpoch(leaderEpoch) : {}) };
        }),
      })),
    }));
    broker.on(apis.findCoordinator, ({ body, version }) => {
      const found = { nodeId: 0, ...this.brokers[0]!.address };
      return version >= 4 ? { coordinators: body.coordinatorKeys.map((key) => ({ key, ...found })) } : found;
    });
    broker.on(apis.offsetCommit, ({ body }) => {
      const { groupId, memberId, generationIdOrMemberEpoch: generation, topics } = body;
      const partitions = topics.flatMap((each) => each.partitions);
      this.commits.push({ groupId, memberId, generation, offsets: partitions.map((each) => each.committedOffset) });
      return {
        topics: topics.map(({ name, partitions }) => ({
          name,
          partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode: this.commitError })),
        })),
      };
    });
  }

  async #fetch(body: MessageValue<typeof fetchApi.request>, version: number, nodeId: number) {
    const deadlineMs = performance.now() + body.maxWaitMs;
    for (;;) {
      let isUrgent = false;
      const responses = body.topics.map((wanted) => ({
        topic: wanted.topic,
        topicId: wanted.topicId,
        partitions: wanted.partitions.map((each) => {
          const log = this.partitions[each.partition]!;
          if (log.withheldFetches > 0 && each.fetchOffset < (log.localStartOffset || Number.POSITIVE_INFINITY)) {
            log.withheldFetches -= 1;
            isUrgent = true;
            const ends = { highWatermark: log.endOffset, lastStableOffset: log.endOffset };
            return { partitionIndex: each.partition, ...ends, records: Buffer.alloc(0) };
          }
          const fetched = this.#readNear(each, body.rackId, nodeId) ?? this.#read(wanted, each, version, nodeId);
          isUrgent ||= fetched.preferredReadReplica !== undefined;
          // A wait in real time would exceed the timeout of a client whose clock skips ahead.
          isUrgent ||= each.fetchOffset < log.gapEnd;
          isUrgent ||= fetched.errorCode !== NONE.code || fetched.records!.length > 0;
          return fetched;
        }),
      }));
      const sessionId = Number(this.grantsSessions && body.sessionEpoch >= 0);
      if (sessionId > 0 && body.sessionEpoch > 0) {
        for (const each of responses) each.partitions = each.partitions.filter(({ records }) => records?.length);
      }
      if (isUrgent || performance.now() >= deadlineMs) return { responses, sessionId };
      await sleep(5);
    }
  }

  /** The answer of a follower, or of a leader that names one; undefined: the leader answers as always. */
  #readNear({ partition, fetchOffset, currentLeaderEpoch }: Wanted, rack: string, nodeId: number): Fetched | undefined {
    const log = this.partitions[partition]!;
    const isReplica = (id: number): boolean => log.replicas?.includes(id) ?? id >= 0;
    if (!this.selectsReplicas || !isReplica(nodeId)) return undefined;
    const highWatermark = log.stuckAt.get(nodeId) ?? log.endOffset;
    const errorCode = this.#leaderError(log, currentLeaderEpoch, log.leader);
    const empty = { partitionIndex: partition, errorCode, highWatermark, records: Buffer.alloc(0) };
    if (errorCode !== NONE.code) return empty;
    if (nodeId === log.leader) {
      const near = this.racks.indexOf(rack);
      return near !== nodeId && isReplica(near) ? { ...empty, preferredReadReplica: near } : undefined;
    }
    const fault = log.followerErrors.get(nodeId) ?? (fetchOffset > highWatermark ? OFFSET_OUT_OF_RANGE.code : 0);
    if (fault !== 0) return { ...empty, errorCode: fault };
    const batches = log.batches.filter(({ lastOffset }) => lastOffset >= fetchOffset && lastOffset < highWatermark);
    return { ...empty, records: Buffer.concat(batches.map(({ bytes }) => bytes)) };
  }

  #read({ topicId }: FetchedTopic, wanted: Wanted, version: number, nodeId: number): Fetched {
    const log = this.partitions[wanted.partition]!;
    const knows = version < 13 || topicId === this.topicId;
    let errorCode: number = this.#leaderError(log, wanted.currentLeaderEpoch, nodeId);
    if (!this.exists || !knows) errorCode = version < 13 ? UNKNOWN_TOPIC_OR_PARTITION.code : UNKNOWN_TOPIC_ID.code;
    else if (!this.isReadable) errorCode = kafkaErrors.TOPIC_AUTHORIZATION_FAILED.code;
    else if (errorCode === NONE.code && log.fetchErrors.length > 0) errorCode = log.fetchErrors.shift()!;
    else if (errorCode === NONE.code && (wanted.fetchOffset < log.startOffset || wanted.fetchOffset > log.endOffset)) {
      errorCode = OFFSET_OUT_OF_RANGE.code;
    }
    const common = { partitionIndex: wanted.partition, errorCode, highWatermark: log.endOffset };
    if (errorCode !== NONE.code) return { ...common, records: Buffer.alloc(0) };
    let size = 0;
    const taken = log.batches
      .filter(({ lastOffset }) => lastOffset >= wanted.fetchOffset)
      .map(({ bytes }) => bytes)
      .filter((bytes, index) => {
        size += bytes.length;
        return index === 0 || size <= wanted.partitionMaxBytes;
      });
    const { fetchOffset } = wanted;
    const aborted = log.abortedTransactions.filter(({ lastOffset = fetchOffset }) => lastOffset >= fetchOffset);
    return { ...common, abortedTransactions: aborted, records: Buffer.concat(taken) };
  }

  #leaderError(log: ScriptedPartition, currentLeaderEpoch: number, nodeId: number): number {
    if (log.leader !== nodeId) return NOT_LEADER_OR_FOLLOWER.code;
    if (currentLeaderEpoch < 0 || currentLeaderEpoch === log.leaderEpoch) return NONE.code;
    return currentLeaderEpoch < log.leaderEpoch ? FENCED_LEADER_EPOCH.code : UNKNOWN_LEADER_EPOCH.code;
  }
}
