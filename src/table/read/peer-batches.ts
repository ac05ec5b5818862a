import { withDeadline } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { raisePosition } from '../../runtime/positions.ts';
import { endMsOf, hasExpired } from '../../store/expiry.ts';
import type { Consistency } from '../consistency.ts';
import type { Peer, Peers, Reading } from '../peers.ts';
import type { ReplicaParts } from '../replica/replica.ts';
import { topicIdOf } from '../topic-id.ts';
import { firstPartitions } from './holders.ts';
import { type AnsweredKeys, askForKeys, latestAmong, type Send } from './key-questions.ts';

export interface PeerBatchesOptions extends Pick<ReplicaParts, 'store' | 'log' | 'replica' | 'clock'> {
  readonly peers: Peers;
  /** Returns the partition to report for a key that has no record. */
  partitionOf(key: Buffer): number;
}

/** The keys of a batch as one peer had them. */
export interface PeerBatch {
  readonly readings: readonly (Reading | BitacoraError)[];
  /** The peer's position in each partition. */
  readonly positions: readonly number[];
}

type Positions = ReadonlyMap<number, number>;

interface Question {
  readonly keys: readonly Buffer[];
  readonly consistency: Consistency;
  readonly valueBytesMax: number;
}

/** Kafka gets at least this long to confirm a peer's positions. */
const confirmationMsMin = 1_000;
/** A peer that has kept a read waiting in vain is not asked for this long, so that it does not delay every read. */
const restMs = 2_000;

/**
 * Reads all keys of a batch from one peer, for a node whose own memory cannot show them at one moment. See
 * docs/adr/0088-reads-of-one-moment.md.
 */
export class PeerBatches {
  readonly #options: PeerBatchesOptions;
  readonly #restsUntilMs = new WeakMap<Peer, number>();

  constructor(options: PeerBatchesOptions) {
    this.#options = options;
  }

  /**
   * Returns undefined if no peer that has caught up answers in time. The peer first reads as far as this node, so its
   * answer meets any consistency that this node has reached. `seen` has further positions that the peer must reach.
   */
  async read(
    keys: readonly Buffer[],
    valueBytesMax: number,
    seen: Positions = new Map(),
  ): Promise<PeerBatch | undefined> {
    const { replica, store, clock, partitionOf } = this.#options;
    const { lineage } = replica;
    if (lineage === undefined) return undefined;
    const needed = new Map(seen);
    for (const [partition, position] of lineage.positions.entries()) raisePosition(needed, partition, position);
    const consistency = { level: 'session', positions: needed } as const;
    const answer = await this.#firstAnswer(lineage.topic.topic, { keys, consistency, valueBytesMax });
    const positions = answer?.last?.positions;
    if (answer === undefined || positions === undefined) return undefined;
    if (!(await this.#exist(positions)) || replica.lineage !== lineage) return undefined;
    const nowMs = clock.nowMs();
    const readings = answer.copies.map((copies, i): Reading | BitacoraError => {
      if (copies instanceof BitacoraError) return copies;
      const { partition, found } = latestAmong(copies, partitionOf(keys[i]!));
      const isGone = found === undefined || hasExpired(endMsOf(found, store.maxAgeMs), nowMs);
      const reading = { partition, position: positions[partition] ?? 0, found: isGone ? undefined : found };
      return { ...reading, source: 'peer', ...(answer.mayBeTorn && { mayBeTorn: true }) };
    });
    return { readings, positions };
  }

  /** Asks one peer, and all others if that one fails or is late. The first usable answer counts. */
  async #firstAnswer(topic: string, question: Question): Promise<AnsweredKeys | undefined> {
    const { peers, replica, clock } = this.#options;
    const isAwake = (peer: Peer): boolean =>
      (this.#restsUntilMs.get(peer) ?? Number.NEGATIVE_INFINITY) <= clock.monotonicMs();
    const [first, ...others] = peers.reachable(topic).filter(isAwake);
    if (first === undefined) return undefined;
    const ask = async (peer: Peer): Promise<AnsweredKeys | undefined> => {
      const lateAtMs = clock.monotonicMs() + peers.timeoutMs / 2;
      const answer = await this.#ask(peer, question, replica.partitions ?? 0);
      const nowMs = clock.monotonicMs();
      if (answer === undefined && nowMs >= lateAtMs) this.#restsUntilMs.set(peer, nowMs + restMs);
      return answer;
    };
    const own = ask(first);
    return (await withDeadline(own, peers.timeoutMs, clock)) ?? firstDefined([own, ...others.map(ask)]);
  }

  async #ask(peer: Peer, question: Question, partitionCount: number): Promise<AnsweredKeys | undefined> {
    const { replica, peers, store } = this.#options;
    const { keys, consistency, valueBytesMax } = question;
    const topic = { topic: replica.memoryName ?? '', topicId: topicIdOf(replica.topic), maxAgeMs: store.maxAgeMs };
    const basics = { ...topic, partitions: firstPartitions(partitionCount), consistency, keys, withValues: false };
    const send: Send = (what) => peer.hold({ ...basics, timeoutMs: peers.timeoutMs, ...what });
    const answer = await askForKeys(send, keys, valueBytesMax);
    if (answer instanceof BitacoraError || answer?.last === undefined || answer.last.mayBeTorn) return undefined;
    // The peer may know of added partitions, and the keys may have records there.
    return answer.last.partitions > partitionCount ? this.#ask(peer, question, answer.last.partitions) : answer;
  }

  /** Whether the partitions are as long as a peer says. The peer may hold records that Kafka has lost (ADR 5). */
  async #exist(positions: readonly number[]): Promise<boolean> {
    const { replica, log, peers, clock } = this.#options;
    if (positions.every((position, partition) => position <= replica.end(partition))) return true;
    if (!replica.status().logAnswers) return false;
    const timeoutMs = Math.max(peers.timeoutMs, confirmationMsMin);
    const ends = await withDeadline(log.latestEnds(), timeoutMs, clock).catch(() => undefined);
    return positions.every((position, partition) => position <= (ends?.[partition] ?? replica.end(partition)));
  }
}

/** Resolves with the first result that is not undefined, or with undefined if there is none. */
function firstDefined<T>(all: readonly Promise<T | undefined>[]): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const waits = all.map((each) => each.then((result) => result !== undefined && resolve(result)));
    Promise.all(waits).then(() => resolve(undefined), reject);
  });
}
