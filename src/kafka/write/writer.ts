import { withDeadline } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { apis } from '../connection/apis.ts';
import type { Brokers } from '../connection/brokers.ts';
import { Throttled } from '../connection/throttles.ts';
import type { Compression } from '../options.ts';
import {
  BatchEncoder,
  type BatchItem,
  type BatchProducer,
  recordCountOf,
  recordsBytesMax,
} from '../protocol/batch-encoder.ts';
import { KafkaError, type KafkaErrorName, kafkaErrorOf, kafkaErrors } from '../protocol/errors.ts';
import { compressedBatch } from '../protocol/record-batch.ts';
import type { AppendedBatch, SendOutcome } from './batch.ts';
import type { ProducerEpoch } from './coordinator.ts';
import type { PlainSender } from './group-commit.ts';
import { type PartitionAnswer, ProduceLanes } from './produce-lanes.ts';

export interface PartitionWriterOptions {
  readonly brokers: Brokers;
  readonly topic: string;
  readonly partition: number;
  /** How long the leader waits for the other replicas. */
  readonly requestTimeoutMs: number;
  readonly compression?: Compression | undefined;
  /**
   * A fixed producer id and epoch. If it is set, all sends fail once that epoch has ended. Otherwise, the writer gets a
   * new producer id whenever it needs one.
   */
  readonly producer?: ProducerEpoch & { readonly transactionalId?: string };
  /**
   * Called with each batch that Kafka acknowledges, uncompressed, before `send` resolves. The bytes are valid only
   * during the call. It is not called for a resent batch if Kafka's answer leaves the records' timestamps unclear.
   */
  readonly onAppended?: (bytes: Buffer, appended: AppendedBatch) => void;
}

/** The producer id, epoch and sequence number by which a broker recognizes a batch that is sent again (KIP-98). */
interface Identity extends ProducerEpoch {
  /** The sequence number of the next batch's first record. */
  nextSequence: number;
}

/**
 * A batch in both uncompressed and compressed form. It is encoded before it is queued for a request, because
 * compression takes time.
 */
interface Packed {
  readonly plain: Buffer;
  readonly compressed: Buffer;
}

/** All writers can share this encoder, because each writer copies the encoded batch immediately. */
let sharedEncoder: BatchEncoder | undefined;

const noTransactionTimeoutMs = 0;
/**
 * While a batch waits for a producer id or for the partition's leader, the writer checks this often whether Kafka is
 * throttling the client.
 */
const checkQuotaEveryMs = 250;

/**
 * These errors mean that the broker rejected the producer's sequence or epoch, and appended nothing. Only a new
 * producer id helps.
 */
export const identityLost: ReadonlySet<KafkaErrorName> = new Set([
  'OUT_OF_ORDER_SEQUENCE_NUMBER',
  'UNKNOWN_PRODUCER_ID',
  'INVALID_PRODUCER_EPOCH',
  'PRODUCER_FENCED',
]);
const tooLarge: ReadonlySet<KafkaErrorName> = new Set(['MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE']);
/**
 * Kafka errors after which it is certain that nothing was appended, each with the kind of retry that may help.
 * `identityLost` and `tooLarge` list more such errors. NOT_LEADER_OR_FOLLOWER gives no such certainty, because a leader
 * also returns it if it was replaced after it had appended the records.
 */
const refusals: ReadonlyMap<KafkaErrorName, 'same' | 'split' | 'never'> = new Map([
  ['NOT_ENOUGH_REPLICAS', 'same'],
  ['CORRUPT_MESSAGE', 'same'],
  ['INVALID_RECORD', 'split'],
  ['INVALID_TIMESTAMP', 'split'],
  ['TOPIC_AUTHORIZATION_FAILED', 'never'],
  ['CLUSTER_AUTHORIZATION_FAILED', 'never'],
  ['POLICY_VIOLATION', 'never'],
]);

/**
 * Writes batches to one partition. Each partition has its own producer id, so that losing the id affects no other
 * partition. `send` tries once, and the caller decides whether to retry.
 */
export class PartitionWriter implements PlainSender {
  readonly #options: PartitionWriterOptions;
  #identity: Identity | undefined;
  /** The connections to the partition's leader, or undefined if the leader is unknown. */
  #lanes: ProduceLanes | undefined;
  #preparing: Promise<readonly [ProduceLanes, Identity]> | undefined;
  #hasSoughtLeader = false;
  #isStuck = false;
  /** Whether an earlier attempt may have appended the batch that is sent next. */
  #mayRepeat = false;

  constructor(options: PartitionWriterOptions) {
    this.#options = options;
    const { producer } = options;
    this.#identity = producer && { ...producer, nextSequence: 0 };
  }

  send(batch: readonly BatchItem[]): Promise<SendOutcome> {
    const identity = this.#identity;
    const lanes = this.#lanes;
    return identity && lanes ? this.#produce(lanes, identity, batch) : this.#prepareAndSend(batch);
  }

  /**
   * Drops the producer id, so that the next batch gets a new one. A writer with a fixed id and epoch
   * (`options.producer`), such as an owner's, cannot replace them. After this call, such a writer rejects all batches.
   */
  forget(): void {
    this.#identity = undefined;
    this.#mayRepeat = false;
  }

  /** Rejects unless the partition has a leader that accepts connections. */
  async probe(): Promise<void> {
    const { topic, partition } = this.#options;
    this.#lanes = undefined;
    await (await this.#findLeader()).probe(topic, partition);
  }

  async #prepareAndSend(batch: readonly BatchItem[]): Promise<SendOutcome> {
    if (this.#identity === undefined && this.#options.producer !== undefined) {
      return {
        kind: 'rejected',
        retry: 'anew',
        error: rejected(new KafkaError('PRODUCER_FENCED', 'the epoch has ended')),
      };
    }
    const { clock, throttles } = this.#options.brokers;
    this.#preparing ??= this.#prepare().finally(() => {
      this.#preparing = undefined;
    });
    const preparing = this.#preparing;
    try {
      for (;;) {
        const prepared = await withDeadline(preparing, checkQuotaEveryMs, clock);
        if (prepared !== undefined) return this.#produce(...prepared, batch);
        // The batch is still waiting for a producer id or for the partition's leader. If Kafka is throttling the
        // client, give up now and report the batch as not sent. Otherwise its writes could time out during the long
        // wait, and clients would be told of an unknown outcome although nothing was sent.
        const throttled = throttles.current(['requests']);
        if (throttled !== undefined) return { kind: 'not-sent', error: throttled };
      }
    } catch (error) {
      this.#lanes = undefined;
      return unsentOutcome(error);
    }
  }

  async #prepare(): Promise<readonly [ProduceLanes, Identity]> {
    const identity = this.#identity ?? (await this.#newIdentity());
    this.#identity = identity;
    this.#lanes ??= await this.#findLeader();
    return [this.#lanes, identity];
  }

  #produce(lanes: ProduceLanes, identity: Identity, batch: readonly BatchItem[]): Promise<SendOutcome> {
    const { compression = 'none' } = this.#options;
    if (compression === 'none') return this.#handOver(lanes, identity, batch);
    const pack = async (): Promise<Packed> => {
      sharedEncoder ??= new BatchEncoder();
      const plain = Buffer.from(sharedEncoder.encode(batch, this.#producerOf(identity)));
      return { plain, compressed: await compressedBatch(plain, compression) };
    };
    return pack().then((packed) => this.#handOver(lanes, identity, batch, packed), unsentOutcome);
  }

  #producerOf({ producerId, producerEpoch, nextSequence: baseSequence }: Identity): BatchProducer {
    const isTransactional = this.#options.producer?.transactionalId !== undefined;
    return { producerId, producerEpoch, baseSequence, isTransactional };
  }

  #handOver(
    lanes: ProduceLanes,
    identity: Identity,
    batch: readonly BatchItem[],
    packed?: Packed,
  ): Promise<SendOutcome> {
    const { topic, partition, requestTimeoutMs: timeoutMs } = this.#options;
    const transactionalId = this.#options.producer?.transactionalId ?? null;
    const producer = this.#producerOf(identity);
    return new Promise((resolve) => {
      lanes.send({
        topic,
        partition,
        transactionalId,
        timeoutMs,
        isStuck: this.#isStuck,
        bytesMax: packed?.compressed.length ?? recordsBytesMax(batch),
        encode: (encoder) => packed?.compressed ?? encoder.add(batch, producer),
        answered: (answer, bytes) => {
          // The records' timestamps are unclear if the batch may be a duplicate. Kafka answers a duplicate with the
          // batch's latest timestamp, even if the records have kept their own. Only a read can then tell the
          // timestamps, which are a part of the records' versions and must be equal at all nodes.
          const isTimeUnclear = this.#mayRepeat && answer.logAppendTimeMs === latestTimestampMs(batch);
          const outcome = this.#judge(isTimeUnclear ? { ...answer, logAppendTimeMs: -1 } : answer);
          if (outcome.kind === 'unknown') this.#mayRepeat = true;
          if (outcome.kind === 'appended') {
            this.#mayRepeat = false;
            identity.nextSequence = sequenceAfter(producer.baseSequence, recordCountOf(batch));
            if (!isTimeUnclear) this.#options.onAppended?.(packed?.plain ?? bytes, outcome);
          }
          resolve(outcome);
        },
        failed: (error, wasSent) => {
          if (!(error instanceof Throttled)) this.#lanes = undefined;
          this.#mayRepeat ||= wasSent;
          resolve({ kind: wasSent ? 'unknown' : 'not-sent', error });
        },
      });
    });
  }

  #judge(answer: PartitionAnswer): SendOutcome {
    const { errorCode, errorMessage, baseOffset, logAppendTimeMs } = answer;
    this.#isStuck = errorCode === kafkaErrors.REQUEST_TIMED_OUT.code;
    // DUPLICATE_SEQUENCE_NUMBER is not a failure: it means that an earlier attempt has appended the batch.
    if (errorCode !== 0 && errorCode !== kafkaErrors.DUPLICATE_SEQUENCE_NUMBER.code) {
      return this.#outcomeOf(kafkaErrorOf(errorCode, errorMessage ?? ''));
    }
    // A success without an offset is unusable, because callers need the offset of their record.
    if (baseOffset < 0) return { kind: 'unknown', error: new Error('the broker reported success without an offset') };
    return { kind: 'appended', baseOffset, logAppendTimeMs: logAppendTimeMs >= 0 ? logAppendTimeMs : undefined };
  }

  #outcomeOf(cause: KafkaError): SendOutcome {
    if (identityLost.has(cause.error)) {
      this.forget();
      return { kind: 'rejected', retry: 'anew', error: rejected(cause) };
    }
    if (tooLarge.has(cause.error)) {
      const detail =
        'The topic does not accept records of this size. Raise its max.message.bytes, or lower VALUE_BYTES_MAX.';
      return { kind: 'rejected', retry: 'split', error: new BitacoraError('value_too_large', detail, { cause }) };
    }
    const retry = refusals.get(cause.error);
    if (retry !== undefined) return { kind: 'rejected', retry, error: rejected(cause) };
    // Another broker may lead now.
    this.#lanes = undefined;
    return { kind: 'unknown', error: cause };
  }

  async #newIdentity(): Promise<Identity> {
    const { errorCode, producerId, producerEpoch } = await this.#options.brokers.ask(apis.initProducerId, {
      transactionalId: null,
      transactionTimeoutMs: noTransactionTimeoutMs,
    });
    if (errorCode !== 0) throw kafkaErrorOf(errorCode, 'no producer id was given');
    return { producerId, producerEpoch, nextSequence: 0 };
  }

  async #findLeader(): Promise<ProduceLanes> {
    const { brokers, topic, partition } = this.#options;
    // The first search uses the topic's cached metadata, which one request fetches for all partitions. Later searches
    // follow a failure, so they ask Kafka.
    const known = this.#hasSoughtLeader ? undefined : brokers.known(topic)?.partitions[partition];
    this.#hasSoughtLeader = true;
    if (known?.partition === partition && known.leader >= 0) return ProduceLanes.to(brokers, known.leader);
    const { errorCode, partitions } = await brokers.metadata(topic);
    if (errorCode !== 0) throw kafkaErrorOf(errorCode, `topic ${topic}`);
    const found = partitions.find((candidate) => candidate.partition === partition);
    if (found === undefined) throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `partition ${partition} of ${topic}`);
    if (found.leader < 0) throw new KafkaError('LEADER_NOT_AVAILABLE', `partition ${partition} of ${topic}`);
    return ProduceLanes.to(brokers, found.leader);
  }
}

/**
 * Returns the sequence number `count` records after `sequence`. Sequence numbers wrap around from 2^31 - 1 to 0
 * (KIP-98).
 */
export function sequenceAfter(sequence: number, count: number): number {
  return (sequence + count) % 2 ** 31;
}

function unsentOutcome(error: unknown): SendOutcome {
  if (error instanceof KafkaError && refusals.get(error.error) === 'never') {
    return { kind: 'rejected', retry: 'never', error: rejected(error) };
  }
  return { kind: 'not-sent', error };
}

function rejected(cause: KafkaError): BitacoraError {
  const { error: name, message } = cause;
  return new BitacoraError('log_rejected', `Kafka refused the write: ${name}${message === '' ? '' : `: ${message}`}`, {
    cause,
  });
}

function latestTimestampMs(batch: readonly BatchItem[]): number {
  return batch.reduce((latest, { timestampMs }) => Math.max(latest, timestampMs), Number.NEGATIVE_INFINITY);
}
