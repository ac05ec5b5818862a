import { raisePosition } from '../../runtime/positions.ts';
import { beats } from '../../store/copies.ts';
import { endMsOf, hasExpired } from '../../store/expiry.ts';
import type { StoredValue } from '../../store/store.ts';
import type { PeerAnswer } from '../peers.ts';

/** This node's knowledge of the topic at one moment. */
export interface LocalView {
  readonly partitions: number;
  /** Returns the next offset that this node will apply in the partition. */
  readonly position: (partition: number) => number;
  /** Returns the partition's last known end, which is never below the applied position. */
  readonly end: (partition: number) => number;
  readonly isCaughtUp: (partition: number) => boolean;
  /** The time by which values count as expired, in milliseconds since the epoch. */
  readonly nowMs: number;
  readonly maxAgeMs?: number | undefined;
}

export type LookupOutcome =
  /** A record of the key (a value or a tombstone) arrived from Kafka, so the store has the answer. */
  | { readonly kind: 'log' }
  /** A peer reported that the key had this value at `position` of the value's partition. */
  | { readonly kind: 'found'; readonly position: number; readonly value: StoredValue }
  /**
   * The key has no value, according to a peer or to this node itself, which had read the key's home partition up to
   * `position`.
   */
  | { readonly kind: 'absent'; readonly position: number; readonly source: 'peer' | 'log' }
  /**
   * No peer gave a usable answer in time, so this node cannot tell whether the key exists. `shown` is true if a peer
   * did report a value, but from beyond the partition's last known end, and Kafka did not confirm that the partition is
   * that long.
   */
  | { readonly kind: 'unknown'; readonly shown: boolean };

/** Counts the answers of peers that were not used, by reason. */
export class DroppedAnswers {
  /** The number of answers that were dropped because the peer had read less of the topic than this node. */
  stale = 0;
  /**
   * The number of peers' answers that were dropped because they named a position beyond the end of the partition, as
   * Kafka reported it.
   */
  forged = 0;
  /**
   * The number of peers' answers that were dropped because they named a position beyond the partition's last known end,
   * and Kafka did not confirm in time that the partition is that long.
   */
  unverified = 0;
  /**
   * The number of peers' values that were dropped as outdated. This node had read past the value's offset without
   * seeing it, so compaction had replaced it by a later record.
   */
  contradicted = 0;
  /** The number of "not found" answers that were dropped because the peer had not caught up yet. */
  unread = 0;
}

/**
 * A peer's answer that is not accepted yet, because the peer claims to have read beyond the last end of the partition
 * that this node knows.
 */
interface Ahead {
  readonly answer: PeerAnswer;
  /** The state of the request to Kafka for the partition's end: not sent yet, under way, or failed. */
  inquiry: 'none' | 'open' | 'failed';
}

/**
 * A peer's answer that this node has accepted as plausible, because the peer's position is not beyond the known end of
 * the partition. It gives the key's value, or its absence, as of `positions`.
 */
type State = Omit<PeerAnswer, 'caughtUp'>;

/**
 * Decides the outcome of asking peers for one key that is not in this node's memory. Peers' answers, records from Kafka
 * and the deadline may come in any order. This is a pure state machine: the caller reports each event, with what this
 * node knows at that moment, and then checks `outcome`, which never changes once it is set. The rules do not
 * depend on the key's bytes, so one race can decide for all keys that have the same home and the same events.
 *
 * Each answer is a value or "not found", and says how far the peer had read each partition. An answer's partition is
 * that of the value or, for "not found", the key's home. The rules are those of ADR 5:
 *
 * - If this node reads a record of the key from Kafka, that record wins over all answers.
 * - Of two answers, the one whose peer had read further in the answer's partition wins. Between values in different
 *   partitions, the later timestamp wins.
 * - An answer is dropped if this node has read further than the peer in the answer's partition.
 * - "Not found" is also dropped if the peer is behind this node in any partition in which this node is still catching
 *   up.
 * - A value is also dropped if this node has passed the value's offset and found no record there. Compaction must then
 *   have replaced that record.
 * - A peer that has not caught up may have missed a record that compaction replaced by a later one. So its "not found"
 *   is ignored, and its value counts as if the peer had stopped reading just after the value's record.
 * - If a peer's position is beyond the partition's known end, its answer counts only once Kafka confirms that the
 *   partition is that long. The peer may still hold a deleted topic of the same name.
 * - While a value waits for that confirmation, the outcome can be "not found" only on the word of a node that has read
 *   past the value's offset.
 * - The wait ends early if the best answer covers all partitions up to their known ends.
 */
export class LookupRace {
  outcome: LookupOutcome | undefined;
  readonly dropped = new DroppedAnswers();
  readonly #home: number;
  readonly #pending: Set<string>;
  /** The ends that Kafka has reported, by partition. */
  readonly #ends = new Map<number, number>();
  /** The partition whose end is being requested from Kafka, or undefined if no request is under way. */
  #asked: number | undefined;
  #states: State[] = [];
  #ahead: Ahead[] = [];

  /**
   * `home` is the key's home partition. If several peers answer "not found", the one that has read furthest in that
   * partition counts. `here` is what this node knows now, and every caller but `fork` must pass it.
   */
  constructor(peers: Iterable<string>, home: number, here?: LocalView) {
    this.#pending = new Set(peers);
    this.#home = home;
    if (here !== undefined) this.#decide(here, false);
  }

  /**
   * Returns an independent copy, for keys whose next event differs from that of the others. If a request for a
   * partition's end is under way, the copy needs its result too.
   */
  fork(): LookupRace {
    const copy = new LookupRace(this.#pending, this.#home);
    copy.outcome = this.outcome;
    Object.assign(copy.dropped, this.dropped);
    for (const [partition, end] of this.#ends) copy.#ends.set(partition, end);
    copy.#asked = this.#asked;
    copy.#states = [...this.#states];
    copy.#ahead = this.#ahead.map((waiting) => ({ ...waiting }));
    return copy;
  }

  /**
   * The partition whose end the caller should now request from Kafka. A peer claims to have read this partition beyond
   * the end that this node knows, and Kafka's reply shows whether that can be true. It is undefined if no such claim is
   * waiting, or if a request is under way.
   *
   * The caller calls `endAsked` when it sends the request, and later `endIs` or `endUnknown`.
   */
  get wantedEnd(): number | undefined {
    if (this.outcome !== undefined || this.#asked !== undefined) return undefined;
    const waiting = this.#ahead.find(({ inquiry }) => inquiry === 'none');
    return waiting && this.#partitionOf(waiting.answer);
  }

  answered(peer: string, answer: PeerAnswer, here: LocalView): void {
    if (this.outcome !== undefined || !this.#pending.delete(peer)) return;
    const isLive = answer.value !== undefined && !hasExpired(endMsOf(answer.value, here.maxAgeMs), here.nowMs);
    if (isLive || answer.caughtUp) {
      this.#ahead.push({ answer: isLive ? answer : { ...answer, value: undefined }, inquiry: 'none' });
    } else this.dropped.unread += 1;
    this.#decide(here, false);
  }

  /** Notes that the peer returned no usable answer. */
  failed(peer: string, here: LocalView): void {
    if (this.outcome === undefined && this.#pending.delete(peer)) this.#decide(here, false);
  }

  /**
   * Call this when asking Kafka where a partition ends, to check peers that claim to have read beyond its known end.
   * The partition is the one in `wantedEnd`. Kafka's reply can refute only the answers that have arrived so far, so
   * this method marks them. Later answers need a new request, because the partition may grow meanwhile.
   */
  endAsked(): void {
    this.#asked = this.wantedEnd;
    for (const waiting of this.#ahead) if (this.#partitionOf(waiting.answer) === this.#asked) waiting.inquiry = 'open';
  }

  /**
   * Call this with Kafka's reply to the request for a partition's end. Peers' answers with a position up to `end` are
   * then accepted. An answer with a higher position is dropped if it arrived before the request was sent, because no
   * peer can have read beyond an end that Kafka reported later.
   */
  endIs(end: number, here: LocalView): void {
    const partition = this.#asked!;
    this.#asked = undefined;
    if (this.outcome !== undefined) return;
    raisePosition(this.#ends, partition, end);
    this.#admit(here);
    this.#ahead = this.#ahead.filter(({ inquiry }) => {
      if (inquiry === 'open') this.dropped.forged += 1;
      return inquiry !== 'open';
    });
    this.#decide(here, false);
  }

  /** Notes that Kafka did not report the end of the partition. */
  endUnknown(here: LocalView): void {
    this.#asked = undefined;
    if (this.outcome !== undefined) return;
    for (const waiting of this.#ahead) if (waiting.inquiry === 'open') waiting.inquiry = 'failed';
    this.#decide(here, false);
  }

  /** Notes that a record of the key was applied, which ends the look-up. */
  logDelivered(): void {
    this.outcome ??= { kind: 'log' };
  }

  /** Ends the look-up at its deadline, and decides the outcome from the answers so far. */
  deadline(here: LocalView): void {
    if (this.outcome === undefined) this.#decide(here, true);
  }

  /**
   * Ends the look-up without a result, because this node is clearing its memory and positions can no longer be
   * compared.
   */
  abandon(): void {
    this.outcome ??= { kind: 'unknown', shown: false };
  }

  #partitionOf({ value }: State): number {
    return value?.partition ?? this.#home;
  }

  #endOf(partition: number, here: LocalView): number {
    return Math.max(this.#ends.get(partition) ?? 0, here.end(partition));
  }

  /**
   * Accepts or drops the peers' answers. An answer waits in `#ahead` while the peer's position is beyond the
   * partition's known end, and moves to `#states` once that end has reached it. An answer is dropped from either list
   * if it is outdated, because this node has meanwhile read further than the peer.
   */
  #admit(here: LocalView): void {
    this.#ahead = this.#ahead.filter(({ answer }) => {
      if (this.#isPassed(answer, here)) return false;
      const partition = this.#partitionOf(answer);
      if (positionIn(answer, partition) > this.#endOf(partition, here)) return true;
      this.#states.push(stateOf(answer));
      return false;
    });
    this.#states = this.#states.filter((state) => !this.#isPassed(state, here));
  }

  /**
   * Whether a peer's answer is outdated, because this node has already read further. If so, it also counts the answer
   * in `dropped`.
   */
  #isPassed(state: State, here: LocalView): boolean {
    const { value } = state;
    const isBehind = (partition: number): boolean => positionIn(state, partition) < here.position(partition);
    const isStale =
      isBehind(this.#partitionOf(state)) ||
      (value === undefined && !isInEvery(here, (each) => here.isCaughtUp(each) || !isBehind(each)));
    const isContradicted = !isStale && value !== undefined && value.offset < here.position(value.partition);
    if (isStale) this.dropped.stale += 1;
    if (isContradicted) this.dropped.contradicted += 1;
    return isStale || isContradicted;
  }

  #decide(here: LocalView, timeIsUp: boolean): void {
    this.#admit(here);
    let best: State | undefined;
    for (const state of this.#states) if (best === undefined || this.#outweighs(state, best)) best = state;
    const shown = this.#ahead.flatMap(({ answer }) => answer.value ?? []);
    const hasRead = (position: (partition: number) => number): boolean =>
      shown.every(({ partition, offset }) => position(partition) > offset);
    const isAbsent =
      best !== undefined && best.value === undefined && hasRead((partition) => positionIn(best, partition));
    const isDefinite = best !== undefined && (best.value !== undefined || isAbsent) && this.#isAtEnds(best, here);
    const isOver = timeIsUp || (this.#pending.size === 0 && this.#ahead.every(({ inquiry }) => inquiry === 'failed'));
    if (!isDefinite && !isOver) return;
    this.dropped.unverified += this.#ahead.filter(({ inquiry }) => timeIsUp || inquiry === 'failed').length;
    const home = this.#home;
    if (best?.value !== undefined) {
      this.outcome = { kind: 'found', position: positionIn(best, best.value.partition), value: best.value };
    } else if (isAbsent) this.outcome = { kind: 'absent', position: positionIn(best!, home), source: 'peer' };
    else if (best === undefined && isInEvery(here, here.isCaughtUp) && hasRead(here.position)) {
      this.outcome = { kind: 'absent', position: here.position(home), source: 'log' };
    } else this.outcome = { kind: 'unknown', shown: shown.length > 0 };
  }

  /**
   * Whether no newer answer is possible, so that the look-up can end. That is so if each partition has been read to its
   * known end, by the answering peer or by this node.
   */
  #isAtEnds(state: State, here: LocalView): boolean {
    const own = this.#partitionOf(state);
    return isInEvery(here, (partition) => {
      const isRead = partition !== own && here.isCaughtUp(partition);
      const position = Math.max(positionIn(state, partition), isRead ? here.position(partition) : 0);
      return position >= this.#endOf(partition, here);
    });
  }

  #outweighs(a: State, b: State): boolean {
    if (a.value !== undefined && b.value !== undefined && a.value.partition !== b.value.partition) {
      return beats(a.value, b.value);
    }
    const partition = this.#partitionOf(a.value === undefined ? b : a);
    const inA = positionIn(a, partition);
    const inB = positionIn(b, partition);
    if (inA !== inB) return inA > inB;
    // Both peers have read equally far. A value then beats "not found", because a peer can miss a record but cannot
    // invent one. Of two values, the later record wins.
    return (a.value?.offset ?? -1) > (b.value?.offset ?? -1);
  }
}

function isInEvery({ partitions }: LocalView, test: (partition: number) => boolean): boolean {
  for (let partition = 0; partition < partitions; partition += 1) if (!test(partition)) return false;
  return true;
}

function positionIn({ positions }: State, partition: number): number {
  return positions[partition] ?? 0;
}

function stateOf({ positions, caughtUp, value }: PeerAnswer): State {
  if (value === undefined || caughtUp) return { positions, value };
  const behind: number[] = [];
  behind[value.partition] = value.offset + 1;
  return { positions: behind, value };
}
