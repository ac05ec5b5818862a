import { Backoff, type Clock, pause } from '../../runtime/clock.ts';
import { BitacoraError, ownerChanged } from '../../runtime/errors.ts';
import type { Brokers } from '../connection/brokers.ts';
import { asLogError } from '../connection/client-error.ts';
import { isRetriable, KafkaError } from '../protocol/errors.ts';
import { batchesAt } from '../read/single-fetch.ts';
import { Coordinator, type ProducerEpoch, retried, type Transactional } from './coordinator.ts';
import { isFenced } from './transactional-writer.ts';

export interface TakeOverOptions {
  readonly brokers: Brokers;
  readonly topic: string;
  readonly partition: number;
  readonly highWatermark: () => Promise<number>;
  /**
   * How long a take-over waits for a transaction coordinator that is starting, and how long it waits for its fence to
   * appear in the partition.
   */
  readonly timeoutMs: number;
  readonly clock: Clock;
}

/**
 * The highest producer epoch that an owner writes with. After epoch 32,767, Kafka assigns a new producer id, which
 * would not fence the previous owner.
 */
const usableEpochMax = 32_700;

/**
 * Makes this node the owner of a partition, and fences all earlier owners. It gets a new epoch for the transactional id
 * that all owners of the partition share. It then aborts an empty transaction, whose marker tells the partition's
 * leader of the new epoch and is invisible to consumers. Returns the new epoch and the offset after that marker.
 */
export async function takeOver(options: TakeOverOptions): Promise<ProducerEpoch & { readonly end: number }> {
  const { topic, partition, highWatermark } = options;
  const coordinator = coordinatorOf(options);
  const mark = async (producer: Transactional): Promise<number> => {
    const from = await highWatermark();
    await coordinator.addPartitions(producer, [{ name: topic, partitions: [partition] }]);
    await coordinator.endTransaction(producer, false);
    return findMarker(options, producer, from);
  };
  try {
    let producer = await coordinator.nextEpoch();
    if (producer.producerEpoch > usableEpochMax) {
      await mark(producer);
      while (producer.producerEpoch > usableEpochMax) producer = await coordinator.nextEpoch();
    }
    return { producerId: producer.producerId, producerEpoch: producer.producerEpoch, end: await mark(producer) };
  } catch (error) {
    throw isFenced(error) ? ownerChanged() : failureOf(error, options);
  }
}

/**
 * Rejects with `owner_changed` if the coordinator has given out a newer epoch, or has forgotten the transactional id.
 * It changes nothing.
 */
export async function checkEpoch(
  options: TakeOverOptions,
  { producerId, producerEpoch }: ProducerEpoch,
): Promise<void> {
  try {
    // Test the epoch by repeating the abort that `takeOver` sent. If the epoch is still current, Kafka treats the
    // request as a retry and changes nothing.
    await coordinatorOf(options).endTransaction({ transactionalId: idOf(options), producerId, producerEpoch }, false);
  } catch (error) {
    throw isFenced(error) ? ownerChanged() : failureOf(error, options);
  }
}

/**
 * Tests whether a take-over is possible, without fencing the current owner. Rejects if Kafka has no coordinator or
 * refuses the transactional id.
 */
export async function checkTakeOver(options: TakeOverOptions): Promise<void> {
  // Test the right to the transactional id with a request from a producer that does not exist. Kafka checks the right
  // before it looks for the producer, so the kind of error shows whether the node has the right.
  const nobody = { transactionalId: idOf(options), producerId: Number.MAX_SAFE_INTEGER, producerEpoch: 0 };
  try {
    await coordinatorOf(options).endTransaction(nobody, false);
  } catch (error) {
    const isAllowed = error instanceof KafkaError && !isRefusedId(error) && !isRetriable(error);
    if (!isAllowed) throw failureOf(error, options);
  }
}

function idOf({ topic, partition }: TakeOverOptions): string {
  return `bitacora:${topic}:${partition}`;
}

function coordinatorOf(options: TakeOverOptions): Coordinator {
  const { brokers, timeoutMs: withinMs, clock } = options;
  return new Coordinator(brokers, ['transaction', idOf(options)], 'transactions of owners', {
    clock,
    withinMs,
    // Retry after Kafka's retriable errors, because a new cluster first has to create the coordinator's topic.
    isPassing: (error) => isRetriable(error) || isRetriable((error as Error).cause),
  });
}

function isRefusedId(error: unknown): boolean {
  return error instanceof KafkaError && error.error === 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED';
}

function failureOf(error: unknown, options: TakeOverOptions): BitacoraError {
  if (!isRefusedId(error)) {
    return asLogError(error, `take over partition ${options.partition} of topic "${options.topic}"`);
  }
  const detail =
    `Kafka refused the transactional id "${idOf(options)}" (TRANSACTIONAL_ID_AUTHORIZATION_FAILED). Nothing was written. Give this user the ACLs ` +
    'Write and Describe on transactional ids with the prefix "bitacora:".';
  return new BitacoraError('log_rejected', detail, { cause: error });
}

/**
 * Finds the transaction marker that `producer` has written, and returns the offset after it. It reads uncommitted
 * records too, so that another producer's open transaction does not hide the marker.
 */
async function findMarker(options: TakeOverOptions, producer: ProducerEpoch, from: number): Promise<number> {
  const { brokers, topic, partition, timeoutMs, clock } = options;
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  const backoff = new Backoff(2, 200);
  for (let offset = from; clock.monotonicMs() < deadlineMs; ) {
    const fetch = () => batchesAt(brokers, { topic, partition, offset });
    const { found } = await retried(fetch, { clock, withinMs: timeoutMs, isPassing: isRetriable });
    for (const { header } of found.batches) {
      const isOwn = header.producerId === producer.producerId && header.producerEpoch === producer.producerEpoch;
      if (isOwn && header.isControl) return header.lastOffset + 1;
    }
    offset = found.nextOffset;
    if (found.count === 0) await pause(clock, backoff.nextMs());
  }
  throw new Error(`Kafka did not write the marker of the transaction within ${timeoutMs} ms`);
}
