import { groupBy } from '../../runtime/maps.ts';
import { apis } from '../connection/apis.ts';
import { type Brokers, type Purpose, perClient } from '../connection/brokers.ts';
import { Gatherer } from '../connection/gatherer.ts';
import type { PartitionMetadata } from '../connection/topic-metadata.ts';
import { BufferPool } from '../protocol/buffer-pool.ts';
import { KafkaError, kafkaErrorOf } from '../protocol/errors.ts';
import { type MessageValue, noUuid } from '../protocol/schema.ts';

export interface PartQuestion {
  readonly topic: string;
  readonly led: PartitionMetadata;
  readonly offset: number;
  readonly bytesMax: number;
  readonly isolationLevel: number;
  readonly waitMs: number;
  readonly purpose: Purpose;
  /** The client's rack. A leader may then name a follower instead of sending records. */
  readonly rack?: string | undefined;
  /** The node id of the follower to ask instead of the leader. */
  readonly follower?: number;
}

export interface PartAnswer {
  readonly part: MessageValue<typeof apis.fetch.response>['responses'][number]['partitions'][number] | undefined;
  /** Whether the Fetch has named other partitions too. Kafka then leaves out a batch that exceeds `bytesMax`. */
  readonly isShared: boolean;
  /** Lets a later Fetch overwrite the part's records. It may be called once, or not at all. */
  release(): void;
}

/** The last version of Fetch that identifies topics by name. Later versions use ids (KIP-516). */
const byNameVersionMax = 12;
/** A reader works on one response of about this size while the next ones arrive. */
const responseBytes = 4 * 1024 * 1024;
/**
 * The most partitions in one Fetch. A broker reads all partitions of a Fetch from its remote store at once, and by
 * default has room for 110 such reads for all clients together. Further Fetches add no reads meanwhile, because the
 * broker handles the Fetches of one connection one after another.
 */
const partitionsMax = 32;
/** Buffers are used again, because new ones would take a sixth of a search's time. */
const idleBytesMax = 32 * 1024 * 1024;
/** Kafka's own consumers let a broker wait for this long. */
const usualWaitMs = 500;

/** Fetches parts of partitions without a fetch session. */
class PartFetcher {
  readonly #brokers: Brokers;
  readonly #pool: BufferPool;
  readonly #gatherer = new Gatherer<PartQuestion, PartAnswer>({
    kindOf: ({ led, follower = led.leader, isolationLevel, waitMs, purpose, rack = '' }) =>
      `${follower} ${isolationLevel} ${waitMs} ${purpose} ${rack}`,
    subjectOf: ({ topic, led }) => `${topic} ${led.partition}`,
    shareOf: ({ bytesMax }) => Math.max(bytesMax / responseBytes, 1 / partitionsMax),
    send: (questions) => this.#send(questions),
  });
  /** AutoMQ sends old records only to a Fetch that may wait. It answers any other with the end -1. */
  #waitMsMin = 0;

  constructor(brokers: Brokers) {
    this.#brokers = brokers;
    this.#pool = new BufferPool(idleBytesMax, brokers.clock, brokers.account);
  }

  async fetch(question: PartQuestion, mayShare: boolean): Promise<PartAnswer> {
    return mayShare ? this.#gatherer.ask(question) : (await this.#send([question]))[0]!;
  }

  async #send(questions: readonly PartQuestion[]): Promise<PartAnswer[]> {
    const { led, follower: nodeId = led.leader, purpose, waitMs } = questions[0]!;
    const connection = await this.#brokers.node(nodeId, purpose);
    const maxWaitMs = Math.max(waitMs, this.#waitMsMin);
    const options = { versionMax: byNameVersionMax, isLarge: true };
    const { answer, release } = await connection.requestHeld(apis.fetch, requestOf(questions, maxWaitMs), options);
    // A throttled Fetch gets an empty answer. The connection delays the retry until the throttle ends.
    if (answer.throttleTimeMs > 0 && answer.responses.length === 0) {
      throw new KafkaError('THROTTLING_QUOTA_EXCEEDED', 'consumer_byte_rate');
    }
    if (answer.errorCode !== 0) throw kafkaErrorOf(answer.errorCode, `a Fetch from broker ${nodeId}`);
    const parts = new Map(
      answer.responses.flatMap(({ topic, partitions }) =>
        partitions.map((part) => [`${topic} ${part.partitionIndex}`, part]),
      ),
    );
    const read = [...parts.values()].filter((part) => part.errorCode === 0 && part.preferredReadReplica < 0);
    if (maxWaitMs === 0 && read.some((part) => part.highWatermark < 0)) {
      this.#waitMsMin = usualWaitMs;
      return this.#send(questions);
    }
    const isShared = questions.length > 1;
    const answers = questions.map(({ topic, led: { partition } }) => {
      const part = parts.get(`${topic} ${partition}`);
      if (!isShared || !part?.records) return { part, isShared, release };
      // Without a copy, a part that is read late would keep the whole response in memory.
      const records = this.#pool.take(part.records.length);
      part.records.copy(records);
      return { part: { ...part, records }, isShared, release: () => this.#pool.give(records) };
    });
    if (isShared) release();
    return answers;
  }
}

export const fetcherOf = perClient((brokers) => new PartFetcher(brokers));

function requestOf(questions: readonly PartQuestion[], maxWaitMs: number) {
  const topics = [...groupBy(questions, ({ topic }) => topic)].map(([topic, own]) => ({
    topic,
    topicId: noUuid,
    partitions: own.map(({ led, offset, bytesMax }) => ({
      partition: led.partition,
      currentLeaderEpoch: led.leaderEpoch,
      fetchOffset: offset,
      partitionMaxBytes: bytesMax,
    })),
  }));
  const maxBytes = questions.reduce((sum, { bytesMax }) => sum + bytesMax, 0);
  const { isolationLevel, rack: rackId = '' } = questions[0]!;
  return { replicaId: -1, maxWaitMs, minBytes: Math.sign(maxWaitMs), maxBytes, isolationLevel, rackId, topics };
}
