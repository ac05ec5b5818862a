import { Backoff, type Clock, pause } from '../runtime/clock.ts';
import { BitacoraError } from '../runtime/errors.ts';
import { type LastValue, lastValues } from './cluster-state.ts';
import { apis } from './connection/apis.ts';
import type { Brokers } from './connection/brokers.ts';
import { asLogError } from './connection/client-error.ts';
import type { PartitionMetadata, TopicMetadata } from './connection/topic-metadata.ts';
import { type Creation, createTopic } from './create-topic.ts';
import { defaultLagMs } from './default-past.ts';
import { FreshAnswer } from './fresh-answer.ts';
import { checkLeader } from './leader-check.ts';
import type {
  HeaderList,
  PartitionEnds,
  RecordSlices,
  Stretch,
  StretchRequest,
  TopicDescription,
  TopicSettings,
  TransactionHolder,
} from './log.ts';
import { isRetriable, KafkaError, kafkaErrorOf, kafkaErrors } from './protocol/errors.ts';
import {
  byLeader,
  listOffsets,
  type OffsetsQuestion,
  places,
  readCommitted,
  readUncommitted,
} from './read/list-offsets.ts';
import { type OffsetRange, readStretch } from './read/partition-reader.ts';
import {
  checkReadable,
  fingerprintAt,
  hasFinishedWrites,
  headersAt,
  type IsolationLevel,
} from './read/single-fetch.ts';
import { fetchStretch } from './read/stretch.ts';
import { topicConfigs } from './topic-configs.ts';
import { transactionHolders } from './transactions.ts';

/** Kafka's own default of max.message.bytes. */
export const defaultMaxMessageBytes = 1_048_588;
const configNames = [
  'cleanup.policy',
  'delete.retention.ms',
  'max.message.bytes',
  'min.insync.replicas',
  'min.compaction.lag.ms',
  'max.compaction.lag.ms',
  'retention.ms',
  'retention.bytes',
];
const { earliest, latest } = places;
const deleteWithinMs = 8_000;
/**
 * How long a failed request is retried. This is long enough for a leader election, and for all brokers to learn its
 * result.
 */
const retryWithinMs = 8_000;
/**
 * How long to wait for the replicas to say which broker leads. After that, the check of the leaders fails with a
 * timeout.
 */
const confirmWithinMs = 2_000;

export interface TopicAdminOptions {
  readonly brokers: Brokers;
  readonly topic: string;
  readonly clock: Clock;
}

/**
 * Describes and creates one topic, and looks up its offsets and single records. Methods reject with the error codes
 * that `Log` lists.
 */
export class TopicAdmin {
  readonly #options: TopicAdminOptions;
  /**
   * The requests for the ends of partitions, by isolation level and partition. Concurrent callers share these requests.
   */
  readonly #freshEnds = new Map<string, FreshAnswer<readonly (number | undefined)[]>>();
  /** The requests that ask one broker for the topic's metadata, by node id. Concurrent callers share these requests. */
  readonly #metadataByBroker = new Map<number, FreshAnswer<TopicMetadata>>();
  /** The topic's min.insync.replicas, as `describe` last found it. */
  #minInsyncReplicas = 1;

  constructor(options: TopicAdminOptions) {
    this.#options = options;
  }

  describe(): Promise<TopicDescription | undefined> {
    const { brokers, topic } = this.#options;
    return this.#retry('describe', async () => {
      const described = brokers.metadata(topic);
      const asked = topicConfigs(brokers, topic, configNames);
      // The settings of a topic that does not exist are never awaited.
      asked.catch(() => {});
      const metadata = await described;
      if (metadata.errorCode === kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION.code) return undefined;
      const { clusterId, topicId, partitions } = existing(metadata);
      const configs = await asked;
      const number = (name: string, fallback: number): number => {
        const value = Number.parseInt(configs.get(name) ?? '', 10);
        return Number.isSafeInteger(value) ? value : fallback;
      };
      this.#minInsyncReplicas = number('min.insync.replicas', 1);
      return {
        topic,
        clusterId,
        topicId,
        partitions: partitions.length,
        cleanupPolicy: configs.get('cleanup.policy') ?? undefined,
        deleteRetentionMs: number('delete.retention.ms', 86_400_000),
        maxMessageBytes: number('max.message.bytes', defaultMaxMessageBytes),
        minInsyncReplicas: this.#minInsyncReplicas,
        replicationFactor: Math.min(...partitions.map(({ replicas }) => replicas.length)),
        retentionMs: number('retention.ms', -1),
        retentionBytes: number('retention.bytes', -1),
        minCompactionLagMs: number('min.compaction.lag.ms', 0),
        // Kafka's default is too large for a safe integer.
        maxCompactionLagMs: number('max.compaction.lag.ms', Number.MAX_SAFE_INTEGER),
      };
    });
  }

  /** Returns the compaction lag to create the topic with, or undefined if the cluster's own applies. */
  defaultLagMs(defaultPastMs: number | undefined): Promise<number | undefined> {
    const { brokers, topic } = this.#options;
    return this.#retry('create', () => defaultLagMs(brokers, topic, defaultPastMs));
  }

  /** Creates the topic. Resolves once the leader of every partition answers requests for it. */
  create(settings: TopicSettings): Promise<Creation> {
    const { brokers, topic } = this.#options;
    let creation: Creation | undefined;
    return this.#retry('create', async () => {
      const latestCreation = await createTopic(brokers, topic, settings);
      creation ??= latestCreation;
      const created = await brokers.metadata(topic);
      // If the broker has not heard of the topic yet, this error causes a retry.
      if (created.errorCode !== 0) throw kafkaErrorOf(created.errorCode, '');
      await this.#offsets(created.partitions, latest);
      return creation;
    });
  }

  ends(): Promise<readonly PartitionEnds[]> {
    const ask = async (partitions: readonly PartitionMetadata[]): Promise<PartitionEnds[]> => {
      const [starts, ends, highWatermarks] = await Promise.all([
        this.#offsets(partitions, earliest),
        this.#offsets(partitions, latest),
        this.#offsets(partitions, latest, readUncommitted),
      ]);
      return partitions.map(({ partition, leaderEpoch }) => {
        const end = ends.get(partition)!;
        const highWatermark = highWatermarks.get(partition)!;
        const open = highWatermark > end && { highWatermark };
        return { partition, earliest: starts.get(partition)!, end, ...open, leaderEpoch };
      });
    };
    return this.#retry('find the ends of', () => this.#withPartitions(ask));
  }

  /** Reads the last value of each key of a small compacted topic with one partition. */
  lastValues(): Promise<Map<string, LastValue>> {
    const { brokers, topic } = this.#options;
    return this.#retry('read', () => lastValues(brokers, topic));
  }

  /** Deletes the oldest records. `before` maps each partition to the offset of the first record that stays. */
  deleteRecords(before: ReadonlyMap<number, number>): Promise<void> {
    const { brokers, topic } = this.#options;
    return this.#retry('delete records of', async () => {
      const partitions = (await this.#partitions()).filter(({ partition }) => before.has(partition));
      await Promise.all(
        [...byLeader(partitions)].map(async ([leader, led]) => {
          const connection = await brokers.node(leader);
          const wanted = led.map(({ partition }) => ({ partitionIndex: partition, offset: before.get(partition)! }));
          const topics = [{ name: topic, partitions: wanted }];
          const answer = await connection.request(apis.deleteRecords, { topics, timeoutMs: deleteWithinMs });
          const codes = new Map(answer.topics[0]?.partitions.map((each) => [each.partitionIndex, each.errorCode]));
          for (const { partition } of led) {
            const errorCode = codes.get(partition) ?? kafkaErrors.UNKNOWN_SERVER_ERROR.code;
            if (errorCode !== 0) throw kafkaErrorOf(errorCode, `partition ${partition}`);
          }
        }),
      );
    });
  }

  transactionHolders(partitions: readonly number[]): Promise<ReadonlyMap<number, TransactionHolder>> {
    const { brokers, topic } = this.#options;
    return this.#retry('find open transactions in', async () => {
      const wanted = (await this.#partitions()).filter(({ partition }) => partitions.includes(partition));
      return transactionHolders(brokers, topic, wanted);
    });
  }

  latestEnds(only?: number): Promise<readonly (number | undefined)[]> {
    return this.#freshEndsOf(only, readCommitted);
  }

  async highWatermarks(): Promise<readonly number[]> {
    return (await this.#freshEndsOf(undefined, readUncommitted)).map((end) => end!);
  }

  async highWatermark(partition: number): Promise<number> {
    return (await this.#freshEndsOf(partition, readUncommitted))[partition]!;
  }

  /**
   * Returns the partition's high watermark, as its leader alone reports it. `highWatermark` also asks the other
   * replicas whether that broker is still the leader. This method skips that check, so that a write can proceed while
   * those replicas are down.
   */
  leaderHighWatermark(partition: number): Promise<number> {
    const { brokers, topic } = this.#options;
    let known = brokers.known(topic)?.partitions;
    return this.#retry(`find the end of partition ${partition} of`, async () => {
      const partitions = known?.[partition] === undefined ? await this.#partitions() : known;
      // A retry fetches new metadata, because the leader may have changed.
      known = undefined;
      const asked = partitions.filter((each) => each.partition === partition);
      if (asked.length === 0) throw new BitacoraError('log_unavailable', `there is no partition ${partition}`);
      return (await this.#offsets(asked, latest, readUncommitted)).get(partition)!;
    });
  }

  headersAt(partition: number, offset: number, key?: Buffer): Promise<HeaderList | undefined> {
    const { brokers, topic } = this.#options;
    return this.#retry('read a record of', () => headersAt(brokers, { topic, partition, offset }, key));
  }

  fetchStretch(request: StretchRequest, isolation?: IsolationLevel): Promise<Stretch | undefined> {
    const { brokers, topic } = this.#options;
    return this.#retry('read', () => fetchStretch(brokers, topic, request, isolation));
  }

  checkReadable(): Promise<void> {
    const { brokers, topic } = this.#options;
    let known = brokers.known(topic)?.partitions;
    return this.#retry('read', async () => {
      const partitions = known ?? (await this.#partitions());
      // A retry fetches new metadata, because the leader may have changed.
      known = undefined;
      await checkReadable(brokers, topic, partitions);
    });
  }

  leaderOf(partition: number): number | undefined {
    const { brokers, topic } = this.#options;
    return brokers.known(topic)?.partitions[partition]?.leader;
  }

  /** Whether the partition has a record that a consumer can read, at an offset of at least `from` and below `to`. */
  async hasRecords(partition: number, from: number, to: number, isolation: IsolationLevel): Promise<boolean> {
    let isFound = false;
    const log = { fetchStretch: (request: StretchRequest) => this.fetchStretch(request, isolation) };
    const onRecords = ({ offsets, count }: RecordSlices): void => {
      isFound ||= offsets.subarray(0, count).some((offset) => offset >= from && offset < to);
    };
    // The first Fetch asks for only one batch, because that batch usually has a record in the range.
    for (let next = from, bytesMax: number | undefined = 1; next < to && !isFound; bytesMax = undefined) {
      const stretch = await readStretch(log, { partition, from: next, to, bytesMax }, onRecords);
      if (stretch !== undefined) next = stretch.next;
      else {
        // The offset does not exist. If Kafka has deleted it, continue at the partition's start. Otherwise, the topic
        // was truncated, so stop.
        const start = (await this.ends())[partition]?.earliest ?? 0;
        next = start > next ? start : to;
      }
    }
    return isFound;
  }

  /** Whether a range behind an open transaction has records whose writes are finished. */
  hasFinishedWrites(partition: number, { from, to }: OffsetRange): Promise<boolean> {
    const { brokers, topic } = this.#options;
    return this.#retry('read', () => hasFinishedWrites(brokers, { topic, partition, offset: from }, to));
  }

  fingerprintAt(partition: number, offset: number): Promise<string | undefined> {
    const { brokers, topic } = this.#options;
    return this.#retry('read a record of', () => fingerprintAt(brokers, { topic, partition, offset }));
  }

  async firstOffsetsSince(timesMs: readonly (number | undefined)[]): Promise<readonly (number | undefined)[]> {
    const last = timesMs.findLastIndex((timeMs) => timeMs !== undefined);
    if (last < 0) return [];
    const ask = async (partitions: readonly PartitionMetadata[]): Promise<(number | undefined)[]> => {
      const asked = partitions.filter(({ partition }) => timesMs[partition] !== undefined);
      if (asked.at(-1)?.partition !== last) throw new BitacoraError('log_unavailable', `there is no partition ${last}`);
      // A partition without a record at or after its timestamp gets its end as the result. Fetch the ends before
      // searching by timestamp. In the opposite order, a record could arrive between the two requests, and the caller
      // would skip it.
      const ends = await this.#offsets(asked, latest);
      const offsets = await this.#offsets(asked, (partition) => timesMs[partition]!);
      return Array.from(timesMs, (_, partition) => {
        const offset = offsets.get(partition) ?? -1;
        return offset >= 0 ? offset : ends.get(partition);
      });
    };
    return this.#retry('find the offset of a time in', () => this.#withPartitions(ask));
  }

  #freshEndsOf(only: number | undefined, isolationLevel: number): Promise<readonly (number | undefined)[]> {
    const name = `${isolationLevel} ${only}`;
    let ends = this.#freshEnds.get(name);
    if (ends === undefined) {
      ends = new FreshAnswer(() => this.#confirmedEnds(only, isolationLevel));
      this.#freshEnds.set(name, ends);
    }
    return ends.next();
  }

  #confirmedEnds(only: number | undefined, isolationLevel: number): Promise<readonly (number | undefined)[]> {
    const { brokers, topic } = this.#options;
    const what = only === undefined ? 'find the ends of' : `find the end of partition ${only} of`;
    let known = brokers.known(topic);
    return this.#retry(what, async () => {
      const isEnough = known !== undefined && (only ?? 0) < known.partitions.length;
      const metadata = isEnough ? known! : existing(await brokers.metadata(topic));
      // A retry fetches new metadata, because the leader may have changed.
      known = undefined;
      const asked = metadata.partitions.filter(({ partition }) => only === undefined || partition === only);
      if (asked.length === 0) throw new BitacoraError('log_unavailable', `there is no partition ${only}`);
      const [offsets, partitions] = await Promise.all([
        this.#offsets(asked, latest, isolationLevel),
        this.#confirmLeaders(metadata, asked),
      ]);
      if (only === undefined && partitions > offsets.size) {
        throw new KafkaError('LEADER_NOT_AVAILABLE', `partition ${offsets.size} was added just now`);
      }
      return Array.from({ length: partitions }, (_, partition) => offsets.get(partition));
    });
  }

  /**
   * Asks the replicas to confirm the leaders of the partitions in `led`, because a frozen or disconnected leader may
   * not know that it was replaced. Returns the topic's current number of partitions, which may have grown.
   */
  #confirmLeaders({ topicId, partitions }: TopicMetadata, led: readonly PartitionMetadata[]): Promise<number> {
    const { clock } = this.#options;
    const waiting = new Set(led.flatMap(({ replicas }) => replicas));
    /** The metadata that each replica has reported, by node id and partition. */
    const views = new Map<number, ReadonlyMap<number, PartitionMetadata>>();
    let open = led.filter(({ leader, replicas }) => replicas.some((nodeId) => nodeId !== leader));
    let count = partitions.length;
    return new Promise((resolve, reject) => {
      const fail = (error: 'NOT_LEADER_OR_FOLLOWER' | 'REQUEST_TIMED_OUT', detail: string): void => {
        cancel();
        reject(new KafkaError(error, detail));
      };
      const giveUp = (): void =>
        fail('REQUEST_TIMED_OUT', `too few replicas say who leads partition ${(open[0] ?? led[0])?.partition}`);
      const cancel = clock.after(confirmWithinMs, giveUp);
      const isOpen = (known: PartitionMetadata): boolean => {
        const { partition, leader, replicas } = known;
        const others = replicas.filter((nodeId) => nodeId !== leader);
        const told = others.flatMap((nodeId) => {
          const view = views.get(nodeId)?.get(partition);
          return view === undefined ? [] : [[nodeId, view] as const];
        });
        const verdict = checkLeader(known, new Map(told), this.#minInsyncReplicas);
        if (verdict === 'deposed') {
          fail('NOT_LEADER_OR_FOLLOWER', `broker ${leader} no longer leads partition ${partition}`);
        } else if (verdict === 'undecided' && !others.some((nodeId) => waiting.has(nodeId))) {
          giveUp();
        }
        return verdict !== 'confirmed';
      };
      const look = (nodeId: number, metadata: TopicMetadata | undefined): void => {
        waiting.delete(nodeId);
        if (metadata !== undefined && metadata.partitions.length > 0) {
          if (metadata.topicId !== topicId) fail('NOT_LEADER_OR_FOLLOWER', 'the topic was recreated');
          count = Math.max(count, metadata.partitions.length);
          views.set(nodeId, new Map(metadata.partitions.map((each) => [each.partition, each])));
        }
        open = open.filter(isOpen);
        if (open.length === 0 && views.size > 0) {
          cancel();
          resolve(count);
        } else if (waiting.size === 0) giveUp();
      };
      for (const nodeId of waiting) {
        this.#metadataFrom(nodeId).then(
          (metadata) => look(nodeId, metadata),
          () => look(nodeId, undefined),
        );
      }
    });
  }

  #metadataFrom(nodeId: number): Promise<TopicMetadata> {
    const { brokers, topic } = this.#options;
    let view = this.#metadataByBroker.get(nodeId);
    if (view === undefined) {
      view = new FreshAnswer(() => brokers.metadataFrom(nodeId, topic));
      this.#metadataByBroker.set(nodeId, view);
    }
    return view.next();
  }

  /** Runs `attempt`, and repeats it for up to `retryWithinMs` while it fails with a retriable error of Kafka. */
  async #retry<T>(what: string, attempt: () => Promise<T>): Promise<T> {
    const { topic, clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + retryWithinMs;
    const backoff = new Backoff(50, 500);
    for (;;) {
      try {
        return await attempt();
      } catch (error) {
        if (!isRetriable(error) || clock.monotonicMs() >= deadlineMs) {
          throw asLogError(error, `${what} topic "${topic}"`);
        }
      }
      await pause(clock, backoff.nextMs());
    }
  }

  /** Runs `ask` for the topic's present partitions. To save a round trip, it first tries those that are known. */
  async #withPartitions<T>(ask: (partitions: readonly PartitionMetadata[]) => Promise<T>): Promise<T> {
    const { brokers, topic } = this.#options;
    const known = brokers.known(topic);
    const metadata = brokers.metadata(topic);
    const early = known && ask(known.partitions);
    early?.catch(() => {});
    const present = existing(await metadata);
    return known && hasSameLeaders(known, present) ? early! : ask(present.partitions);
  }

  async #partitions(): Promise<readonly PartitionMetadata[]> {
    const { brokers, topic } = this.#options;
    return existing(await brokers.metadata(topic)).partitions;
  }

  /**
   * Returns each partition's first offset at or after `timestamp`, or -1 if it has no such record. Rejects unless every
   * leader answers.
   */
  #offsets(
    partitions: readonly PartitionMetadata[],
    timestamp: OffsetsQuestion['timestamp'],
    isolationLevel = readCommitted,
  ): Promise<ReadonlyMap<number, number>> {
    const { brokers, topic } = this.#options;
    return listOffsets(brokers, { topic, partitions, timestamp, isolationLevel });
  }
}

function hasSameLeaders(a: TopicMetadata, b: TopicMetadata): boolean {
  const isSame = ({ leader, leaderEpoch }: PartitionMetadata, i: number): boolean =>
    leader === b.partitions[i]!.leader && leaderEpoch === b.partitions[i]!.leaderEpoch;
  return a.topicId === b.topicId && a.partitions.length === b.partitions.length && a.partitions.every(isSame);
}

function existing(metadata: TopicMetadata): TopicMetadata {
  const { errorCode, topic } = metadata;
  if (errorCode === kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION.code) {
    throw new BitacoraError('log_unavailable', `Topic "${topic}" does not exist`);
  }
  if (errorCode !== 0) throw kafkaErrorOf(errorCode, '');
  return metadata;
}
