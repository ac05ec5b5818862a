import { apis } from '../connection/apis.ts';
import type { Brokers } from '../connection/brokers.ts';
import type { BrokerConnection } from '../connection/connection.ts';
import { Throttled } from '../connection/throttles.ts';
import { BatchEncoder } from '../protocol/batch-encoder.ts';
import type { produceApi } from '../protocol/messages/produce.ts';
import type { MessageValue } from '../protocol/schema.ts';

type Answer = MessageValue<typeof produceApi.response>;
export type PartitionAnswer = Answer['responses'][number]['partitionResponses'][number];

/**
 * A batch that is queued or in flight to the partition's leader, with callbacks for its outcome. Exactly one of
 * `answered` and `failed` is called.
 */
export interface Parcel {
  readonly topic: string;
  readonly partition: number;
  readonly transactionalId: string | null;
  /** How long the leader waits for the other replicas. */
  readonly timeoutMs: number;
  /** Whether the partition's last batch timed out while waiting for the replicas. */
  readonly isStuck: boolean;
  /** The most bytes that the batch's records can take when they are encoded. */
  readonly bytesMax: number;
  encode(encoder: BatchEncoder): Buffer;
  /**
   * Called with the leader's answer for the partition. `bytes` is the encoded batch, which is valid only during the
   * call.
   */
  answered(answer: PartitionAnswer, bytes: Buffer): void;
  failed(error: unknown, wasSent: boolean): void;
}

/** A connection with at most one request in flight. */
interface Lane {
  readonly purpose: `produce ${number}`;
  encoder: BatchEncoder | undefined;
  connection: BrokerConnection | undefined;
  /** The first batch of the request in flight, or undefined if this connection is free. */
  head: Parcel | undefined;
  sinceMs: number;
}

/** The batches that one Produce request carries, by topic and partition. */
type Load = Map<string, Map<number, { readonly parcel: Parcel; readonly records: Buffer }>>;

/**
 * The number of connections (lanes) to each broker for Produce requests. With several lanes, a request that waits for
 * slow replicas does not hold up the others. Taking over a partition needs two more connections, so writes need eight
 * in all.
 */
const laneCount = 6;
/**
 * The most connections to a broker that stuck partitions may occupy, so that the others stay free for healthy
 * partitions. A partition is stuck if its last batch timed out waiting for replicas.
 */
const stuckLanesMax = 3;
/**
 * A batch waits while this many Produce requests to its broker are in flight. The waiting batches then share one larger
 * request, which costs less for each record. A request counts only if it is younger than `overdueMs`, and the batch
 * could have shared it (see `canShare`).
 */
const promptLanesMax = 2;
/** A request is overdue after this long, and later batches no longer wait for it. */
const overdueMs = 50;
/** The size limit of a batch, even if Kafka allows more. Larger batches and requests would be no faster. */
const batchBytesMax = 1024 * 1024;
const requestBytesMax = 2 * batchBytesMax;
/** Room for the header of a request, with its client id and transactional id. */
const requestHeaderBytes = 2048;
/** Room for the header of a batch, the name of its topic, and what compression may add. */
const batchHeaderBytes = 1024;
/** The bytes that a request needs to name a topic and a partition, not counting the topic's name. */
const partitionHeaderBytes = 16;
/** The value -1 makes the leader wait for all in-sync replicas. */
const acks = -1;
/**
 * The client waits this much longer than the leader waits for its replicas, so that the leader's timeout error can
 * arrive.
 */
const answerGraceMs = 1_000;

const lanesByCluster = new WeakMap<Brokers, Map<number, ProduceLanes>>();

/**
 * Returns the size limit for the records of one batch, so that the batch fits into a request and within the topic's
 * limit. A single record or an atomic batch that exceeds this size is still sent, in a batch of its own.
 */
export function batchRoomBytes(brokers: Brokers, maxMessageBytes = Number.POSITIVE_INFINITY): number {
  const bytes = Math.min(maxMessageBytes, brokers.requestBytesMax - requestHeaderBytes) - batchHeaderBytes;
  return Math.max(1, Math.min(batchBytesMax, bytes));
}

/**
 * Sends the batches of all topics to one broker, over several connections called lanes. Batches that are ready at the
 * same time share a Produce request.
 *
 * A broker answers a request only when the replicas of all its partitions have the records, and later requests on that
 * connection wait meanwhile. So each lane carries one request at a time. If a request is slow, later batches use a free
 * lane instead of waiting for it. A partition whose last batch timed out waiting for replicas does not share a request
 * with healthy partitions.
 *
 * A quota covers all connections to a broker. While the broker throttles one lane, all queued batches fail with
 * `Throttled` without being sent.
 */
export class ProduceLanes {
  readonly #brokers: Brokers;
  readonly #nodeId: number;
  readonly #lanes: readonly Lane[];
  #waiting: Parcel[] = [];
  /**
   * Whether the last request had only one batch, and left none waiting. With so little traffic, a new batch does not
   * wait for others to share its request.
   */
  #isQuiet = true;
  #isScheduled = false;
  #cancelTimer: (() => void) | undefined;
  #throttledUntilMs = Number.NEGATIVE_INFINITY;

  private constructor(brokers: Brokers, nodeId: number) {
    this.#brokers = brokers;
    this.#nodeId = nodeId;
    this.#lanes = Array.from({ length: laneCount }, (_, index) => {
      return { purpose: `produce ${index}`, encoder: undefined, connection: undefined, head: undefined, sinceMs: 0 };
    });
  }

  static to(brokers: Brokers, nodeId: number): ProduceLanes {
    const byNode = lanesByCluster.get(brokers) ?? new Map<number, ProduceLanes>();
    const lanes = byNode.get(nodeId) ?? new ProduceLanes(brokers, nodeId);
    lanesByCluster.set(brokers, byNode.set(nodeId, lanes));
    return lanes;
  }

  send(parcel: Parcel): void {
    this.#waiting.push(parcel);
    if (this.#isScheduled) return;
    if (this.#isQuiet && this.#lanes.every(({ head }) => head === undefined)) this.#dispatch();
    else this.#schedule();
  }

  /** Rejects unless the broker accepts connections. */
  async probe(topic: string, partition: number): Promise<void> {
    const { purpose } = this.#lanes.find(({ head }) => head === undefined) ?? this.#lanes[0]!;
    const leader = this.#nodeId;
    await this.#brokers.fromLeader(this.#brokers.node(leader, purpose), { topic, partitions: [partition], leader });
  }

  /**
   * Schedules a dispatch for the end of this turn of the event loop, so that batches that arrive meanwhile can share a
   * request.
   */
  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.#dispatch();
    });
  }

  #dispatch(): void {
    const { clock } = this.#brokers;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.#throttledUntilMs) {
      const error = new Throttled('writes', this.#throttledUntilMs, nowMs);
      for (const parcel of this.#waiting.splice(0)) parcel.failed(error, false);
    }
    for (const lane of this.#lanes) {
      if (lane.head !== undefined) continue;
      lane.head = this.#waiting.find((parcel) => this.#mayLeave(parcel, nowMs));
      if (lane.head === undefined) break;
      lane.sinceMs = nowMs;
      void this.#carry(lane, lane.head);
    }
    if (this.#waiting.length === 0) {
      this.#cancelTimer?.();
      this.#cancelTimer = undefined;
      return;
    }
    this.#cancelTimer ??= clock.after(overdueMs, () => {
      this.#cancelTimer = undefined;
      this.#dispatch();
    });
  }

  #mayLeave(parcel: Parcel, nowMs: number): boolean {
    let prompt = 0;
    let stuck = 0;
    for (const { head, sinceMs } of this.#lanes) {
      if (head === undefined) continue;
      if (head.isStuck) stuck += 1;
      if (nowMs - sinceMs < overdueMs && canShare(head, parcel)) prompt += 1;
    }
    return prompt < promptLanesMax && !(parcel.isStuck && stuck >= stuckLanesMax);
  }

  /**
   * Builds the content of one Produce request. It takes the queued batches that may share a request with the batch
   * `head`, up to the size limit, and returns them encoded, by topic and partition.
   */
  #load(encoder: BatchEncoder, head: Parcel): Load {
    const load: Load = new Map();
    const left: Parcel[] = [];
    let roomBytes = Math.min(this.#brokers.requestBytesMax, requestBytesMax) - requestHeaderBytes;
    let count = 0;
    encoder.clear();
    for (const parcel of this.#waiting) {
      const { topic, partition } = parcel;
      const partitions = load.get(topic);
      const fits = count === 0 || parcel.bytesMax + batchHeaderBytes <= roomBytes;
      if (!fits || !canShare(head, parcel) || partitions?.has(partition)) {
        left.push(parcel);
        continue;
      }
      try {
        const records = parcel.encode(encoder);
        load.set(topic, (partitions ?? new Map()).set(partition, { parcel, records }));
        roomBytes -= records.length + topic.length + partitionHeaderBytes;
        count += 1;
      } catch (error) {
        parcel.failed(error, false);
      }
    }
    this.#waiting = left;
    this.#isQuiet = count <= 1 && left.length === 0;
    return load;
  }

  /**
   * Sends one Produce request on the lane's connection, reports each batch's outcome to its callbacks, and frees the
   * lane. Never rejects.
   */
  async #carry(lane: Lane, head: Parcel): Promise<void> {
    lane.encoder ??= new BatchEncoder();
    const load = this.#load(lane.encoder, head);
    let connection: BrokerConnection | undefined;
    let writtenBefore = 0;
    try {
      const opening = this.#brokers.node(this.#nodeId, lane.purpose);
      connection = await (lane.connection?.isFresh ? opening : this.#fromLeader(opening, load));
      lane.connection = connection;
      writtenBefore = connection.written;
      if (load.size > 0) handOut(await this.#fromLeader(produce(connection, head, load), load), load);
      this.#throttledUntilMs = Math.max(this.#throttledUntilMs, connection.throttledUntilMs);
      failAll(load, () => new Error('the answer lacks the partition'), true);
    } catch (error) {
      connection?.close();
      // Drop the encoder, because the socket may still be sending from its buffer.
      lane.encoder = undefined;
      failAll(load, () => error, connection !== undefined && connection.written !== writtenBefore);
      // Also fail the batches that still wait for this broker, because their partitions may have another leader by now.
      for (const parcel of this.#waiting.splice(0)) parcel.failed(error, false);
    }
    lane.head = undefined;
    if (this.#waiting.length > 0 || this.#cancelTimer !== undefined) this.#schedule();
  }

  #fromLeader<T>(answer: Promise<T>, load: Load): Promise<T> {
    let guarded = answer;
    for (const [topic, partitions] of load) {
      guarded = this.#brokers.fromLeader(guarded, { topic, partitions: [...partitions.keys()], leader: this.#nodeId });
    }
    return guarded;
  }
}

function canShare(a: Parcel, b: Parcel): boolean {
  return a.transactionalId === b.transactionalId && a.timeoutMs === b.timeoutMs && a.isStuck === b.isStuck;
}

function produce(connection: BrokerConnection, { transactionalId, timeoutMs }: Parcel, load: Load): Promise<Answer> {
  const topicData = [...load].map(([name, partitions]) => ({
    name,
    partitionData: [...partitions.values()].map(({ parcel, records }) => ({ index: parcel.partition, records })),
  }));
  const request = { transactionalId, acks, timeoutMs, topicData };
  return connection.request(apis.produce, request, { timeoutMs: timeoutMs + answerGraceMs });
}

/**
 * Passes each partition's answer to the callback of its batch, and removes that batch from `load`. Batches that got no
 * answer stay in `load`.
 */
function handOut({ responses }: Answer, load: Load): void {
  for (const { name, partitionResponses } of responses) {
    const partitions = load.get(name);
    for (const answer of partitionResponses) {
      const loaded = partitions?.get(answer.index);
      if (loaded === undefined) continue;
      partitions!.delete(answer.index);
      try {
        loaded.parcel.answered(answer, loaded.records);
      } catch (error) {
        loaded.parcel.failed(error, true);
      }
    }
  }
}

function failAll(load: Load, errorOf: () => unknown, wasSent: boolean): void {
  for (const partitions of load.values()) {
    for (const { parcel } of partitions.values()) parcel.failed(errorOf(), wasSent);
  }
}
