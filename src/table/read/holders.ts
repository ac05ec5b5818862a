import { pause, withDeadline } from '../../runtime/clock.ts';
import { BitacoraError, hasCode, orThrow } from '../../runtime/errors.ts';
import { raisePosition } from '../../runtime/positions.ts';
import type { KeyCopy } from '../../store/store.ts';
import { bounded, type Consistency, local, sessionOf } from '../consistency.ts';
import type { Holder, Peers } from '../peers.ts';
import type { Shard } from '../placement.ts';
import type { ReplicaParts } from '../replica/replica.ts';
import { topicIdOf } from '../topic-id.ts';
import { Arrivals } from './arrivals.ts';
import { askForKeys, type Send } from './key-questions.ts';
import { KnownStrays } from './known-strays.ts';
import { notCaughtUp } from './lookup.ts';

export interface HoldersOptions extends Pick<ReplicaParts, 'replica' | 'homes' | 'readTimeoutMs' | 'clock'> {
  readonly maxAgeMs?: number | undefined;
  readonly placement: Shard;
  readonly peers: Pick<Peers, 'ownId' | 'timeoutMs' | 'holders' | 'recheck'>;
}

/** The components of a table that its reads depend on. `holders` is undefined on a node that keeps the whole table. */
export type HolderParts = ReplicaParts & { readonly holders?: Holders | undefined };

/** One node's answer for some partitions, or the error that says why no node has answered for them. */
interface Share<T> {
  readonly partitions: readonly number[];
  readonly answer: T | BitacoraError;
  /** The node that answered, or undefined if none did. */
  readonly holder?: Holder;
}

type AskHolder<T> = (holder: Holder, partitions: readonly number[]) => Asking<T>;

interface How {
  readonly consistency: Consistency;
  readonly timeoutMs?: number;
  /** Whether to avoid holders that are still building their indexes. */
  readonly needsIndexes?: boolean;
  /** Whether to pass over holders whose memory may be torn. Each is asked only once, because that state may last. */
  readonly avoidsTorn?: boolean | undefined;
}

/** A request that was sent to a holder and has not been answered yet. */
interface Asking<T> {
  readonly answer: Promise<T | BitacoraError | undefined>;
  /**
   * Resolves to true if the holder is alive and still working on this request, so that no other holder needs to be
   * asked.
   */
  isAtWork(): Promise<boolean>;
}

/** The copies of some keys, collected from the holders of their partitions. */
interface HeldCopies {
  /** For each requested key, in order: its copies, or the error that kept them from being read. */
  readonly copies: readonly (KeyCopy[] | BitacoraError)[];
  /**
   * Maps each partition to the applied position of the node that answered for it, and to whether that node is this one.
   */
  readonly places: ReadonlyMap<number, { readonly position: number; readonly isOwn: boolean }>;
  /** The highest number of partitions that an answering node has reported. */
  readonly partitions: number;
  /** Whether the copies may show a part of an atomic batch. */
  readonly mayBeTorn: boolean;
}

const retryEveryMs = 50;
const noHolders: readonly Holder[] = [];
/**
 * While another node is slow to answer a query, this node sends it an empty request to see whether it is alive. That
 * request gets at least this long.
 */
const probeTimeoutMsMin = 1_000;

/**
 * Reads from a table that SHARD spreads over several nodes. It chooses a holder for each partition that a read needs,
 * sends the holders the request, and collects their answers.
 */
export class Holders {
  /** The holder that stands for this node itself. */
  self: Holder | undefined;
  readonly #options: HoldersOptions;
  /**
   * Two positions for each partition of `topic`. `required` is the position that later reads at this node must include,
   * such as that of the last write through this node. `heard` is the highest position in any holder's answer.
   */
  #positions: { topic?: object | undefined; required: Map<number, number>; heard: Map<number, number> } | undefined;
  readonly #strays: KnownStrays;
  readonly #arrivals: Arrivals;

  constructor(options: HoldersOptions) {
    this.#options = options;
    this.#arrivals = new Arrivals((...asked) => this.#reachAll(...asked), options.clock);
    this.#strays = new KnownStrays({
      homes: options.homes,
      partitions: () => options.replica.partitions ?? 0,
      others: () => this.#others,
      fetch: (holder) => this.#fetchStrays(holder),
    });
  }

  /** The partitions of the topic. */
  get all(): readonly number[] {
    return firstPartitions(this.#options.replica.partitions ?? 0);
  }

  holds(partition: number): boolean {
    return this.#options.placement.holds(partition);
  }

  /** The only keys that may lie outside their homes, or undefined if any key may. See `KnownStrays`. */
  get strayKeys(): ReadonlySet<string> | undefined {
    return this.#strays.keys;
  }

  listedStrayKeys(): Promise<ReadonlySet<string> | undefined> {
    return this.#strays.listed();
  }

  /**
   * Whether these keys can only be in their home partitions. With `isStrict`, it returns false if the table has any
   * stray key. The lists of stray keys may be two seconds old, and a producer that wrote one stray key may write more.
   */
  areAtHome(keys: readonly Buffer[], isStrict: boolean): boolean {
    const strays = this.#strays.keys;
    if (strays === undefined || strays.size === 0) return strays !== undefined;
    return !isStrict && !keys.some((key) => strays.has(key.toString('latin1')));
  }

  async #fetchStrays(holder: Holder): Promise<{ mark: string; keys: readonly Buffer[] } | undefined> {
    const { replica, peers } = this.#options;
    const topic = { topic: replica.memoryName ?? '', topicId: topicIdOf(replica.topic) };
    const empty = { ...topic, partitions: [], consistency: local, keys: [], withValues: false };
    const asked = holder.hold({ ...empty, kind: 'strays', timeoutMs: Math.max(peers.timeoutMs, probeTimeoutMsMin) });
    const answer = await asked.catch(() => undefined);
    if (answer instanceof BitacoraError || answer === undefined) return undefined;
    return { mark: answer.strayMark, keys: answer.keys };
  }

  /** Returns the peer to ask first for a read of only this partition. */
  preferred(partition: number): Holder | undefined {
    return this.#others.find((each) => each.placement.holds(partition) && !each.isLeftAlone && this.#isFresh(each));
  }

  /** Returns the highest position that a holder of the partition has answered from. */
  position(partition: number): number {
    return this.#known.heard.get(partition) ?? 0;
  }

  /** Returns the position that all later reads of the partition at this node include. */
  required(partition: number): number {
    return this.#known.required.get(partition) ?? 0;
  }

  get #known(): { readonly required: Map<number, number>; readonly heard: Map<number, number> } {
    const { topic } = this.#options.replica;
    if (this.#positions?.topic !== topic) this.#positions = undefined;
    this.#positions ??= { topic, required: new Map(), heard: new Map() };
    return this.#positions;
  }

  /**
   * Waits until holders of the partitions that this node does not keep meet `consistency`. Later local reads of those
   * partitions through this node then meet it too.
   */
  async reach(consistency: Consistency, count = this.#options.replica.partitions ?? 0): Promise<void> {
    if (consistency.level === 'local') return;
    const { required } = this.#known;
    const seen = consistency.level === 'session' ? consistency.positions : undefined;
    const late = seen && [...seen].flatMap(([each, position]) => (position > (required.get(each) ?? 0) ? each : []));
    const partitions = (late ?? firstPartitions(count)).filter((partition) => !this.holds(partition));
    if (partitions.length === 0) return;
    let reported = count;
    for (const share of await this.ask(partitions, { consistency }, (send) => send({ kind: 'keys' }))) {
      const answer = orThrow(share.answer);
      reported = Math.max(reported, answer.partitions);
      for (const [i, each] of share.partitions.entries()) {
        raisePosition(required, each, seen?.get(each) ?? answer.positions[i]!);
      }
    }
    if (seen === undefined && reported > count) await this.reach(consistency, reported);
  }

  /** The first partition that no known node keeps. */
  get orphan(): number | undefined {
    return this.#divide(this.all, [], false).lacking[0];
  }

  /**
   * Fetches each key's copies from the partitions that this node does not keep. The answering nodes must have reached
   * `positions`, if given. Rejects if no holder of some partition answers.
   */
  async elsewhere(
    keys: readonly Buffer[],
    how: { withValues?: boolean; onlyPuts?: boolean | undefined; positions?: readonly number[] | undefined } = {},
  ): Promise<readonly (readonly KeyCopy[])[]> {
    const { withValues, onlyPuts, positions } = how;
    if (this.areAtHome(keys, !onlyPuts)) return keys.map(() => []);
    try {
      const { copies } = await this.copies(keys, {
        partitions: this.all.filter((partition) => !this.holds(partition)),
        consistency: positions === undefined ? local : { level: 'session', positions: new Map(positions.entries()) },
        valueBytesMax: withValues ? Number.POSITIVE_INFINITY : 0,
      });
      return copies.map(orThrow);
    } catch (error) {
      // No client has named these positions, so an error about a session would mislead it.
      if (!hasCode(error, 'position_unknown')) throw error;
      const detail = 'Kafka has lost records that this write must see first. Check the brokers, and try again later.';
      throw new BitacoraError('not_caught_up', detail);
    }
  }

  /**
   * Waits until a holder of the partition has reached `position`. Returns true if one did in time. Later reads at this
   * node then include that position.
   */
  async reaches(partition: number, position: number, timeoutMs: number): Promise<boolean> {
    return this.required(partition) >= position || this.#arrivals.reaches(partition, position, timeoutMs);
  }

  /** Notes that the partition's owner has applied a write that this node forwarded, so that later reads include it. */
  noteApplied(partition: number, position: number): void {
    if (!this.holds(partition)) raisePosition(this.#known.required, partition, position);
  }

  async #reachAll(positions: ReadonlyMap<number, number>, timeoutMs: number): Promise<boolean> {
    const how = { consistency: { level: 'session', positions }, timeoutMs } as const;
    const { required } = this.#known;
    // The empty request only waits until a holder has applied a write that Kafka has already acknowledged. An error
    // must not fail that write, so it is ignored.
    const shares = await this.ask([...positions.keys()], how, (send) => send({ kind: 'keys' })).catch(() => []);
    if (shares.length === 0 || shares.some(({ answer }) => answer instanceof BitacoraError)) return false;
    for (const [partition, position] of positions) raisePosition(required, partition, position);
    return true;
  }

  /**
   * Returns the copies of the keys in `how.partitions`. If `how.homes` is set, each key is looked for in its home only.
   */
  async copies(
    keys: readonly Buffer[],
    how: Pick<How, 'consistency' | 'avoidsTorn'> & {
      readonly partitions: readonly number[];
      readonly homes?: readonly number[] | undefined;
      /**
       * Once one node has sent this many bytes of values, further keys get `answer_too_large`. If the limit is absent
       * or 0, no values are requested.
       */
      readonly valueBytesMax?: number;
    },
  ): Promise<HeldCopies> {
    const { partitions, homes, valueBytesMax = 0 } = how;
    const copies: (KeyCopy[] | BitacoraError)[] = keys.map(() => []);
    const places = new Map<number, { readonly position: number; readonly isOwn: boolean }>();
    let count = 0;
    let mayBeTorn = false;
    const among = (part: readonly number[]) =>
      [...keys.keys()].filter((i) => homes === undefined || part.includes(homes[i]!));
    const shares = await this.ask(partitions, how, async (send, part) => {
      const wanted = among(part).map((i) => keys[i]!);
      const answer = await askForKeys(send, wanted, valueBytesMax);
      const isTorn = !(answer instanceof BitacoraError) && answer?.last?.mayBeTorn;
      return isTorn && how.avoidsTorn ? notCaughtUp('Another node has to answer.') : answer;
    });
    for (const { partitions: part, answer, holder } of shares) {
      for (const [at, i] of among(part).entries()) {
        const known = copies[i]!;
        const more = answer instanceof BitacoraError ? answer : answer.copies[at]!;
        if (known instanceof BitacoraError) continue;
        if (more instanceof BitacoraError) copies[i] = more;
        else known.push(...more);
      }
      if (answer instanceof BitacoraError || answer.last === undefined) continue;
      count = Math.max(count, answer.last.partitions);
      mayBeTorn ||= answer.mayBeTorn;
      const isOwn = holder === this.self;
      for (const [i, position] of answer.last.positions.entries()) places.set(part[i]!, { position, isOwn });
    }
    return { copies, places, partitions: count, mayBeTorn };
  }

  /**
   * Calls `ask` for a few nodes that together keep the partitions. If a node does not answer, it tries other holders of
   * that node's partitions.
   */
  async ask<T>(
    partitions: readonly number[],
    how: How,
    ask: (send: Send, partitions: readonly number[]) => Promise<T | BitacoraError | undefined>,
  ): Promise<readonly Share<T>[]> {
    const { replica, peers, clock } = this.#options;
    const { consistency, timeoutMs = this.#timeoutMsFor(consistency) } = how;
    const topic = replica.memoryName;
    if (topic === undefined) {
      throw new BitacoraError('not_caught_up', 'The node is opening the topic. Try again later.');
    }
    const startedMs = clock.monotonicMs();
    const deadlineMs = startedMs + timeoutMs;
    // A local read retries only briefly, instead of waiting until its deadline.
    const retryUntilMs = consistency.level === 'local' ? startedMs + 2 * peers.timeoutMs : deadlineMs;
    const leftMs = () => Math.max(1, Math.ceil(deadlineMs - clock.monotonicMs()));
    const probeMs = Math.max(peers.timeoutMs, probeTimeoutMsMin);
    const askOne: AskHolder<T> = (holder, part) => {
      const sendNow = this.#sender(holder, part, consistency, topic, leftMs);
      let isQuery = false;
      const send: Send = (what) => {
        isQuery ||= what.kind === 'query';
        return sendNow(what);
      };
      // Do not repeat a slow query at another node, where it would be just as slow. Instead, send this holder an empty
      // request, which shows whether it is alive and has reached the required positions.
      const isAtWork = async (): Promise<boolean> =>
        isQuery && isAnswer(await withDeadline(send({ kind: 'keys', timeoutMs: probeMs }), probeMs, clock));
      return { answer: ask(send, part), isAtWork };
    };
    const answered: Share<T>[] = [];
    for (let left = partitions, hasForgotten = false; ; ) {
      const shares = await this.#spread(left, askOne, [], how.needsIndexes ?? false);
      const failed = shares.filter(({ answer }) => !isFinal(answer));
      answered.push(...shares.filter((share) => !failed.includes(share)));
      const lost = failed.find(({ answer }) => hasCode(answer, 'position_unknown'));
      const seen = sessionOf(consistency);
      const ends = (lost?.answer as BitacoraError | undefined)?.ends;
      const concernsSession = !ends?.size || hasForgotten || [...ends].some(([p, end]) => (seen?.get(p) ?? 0) > end);
      if (lost !== undefined && seen !== undefined && concernsSession) throw lost.answer;
      const isOver = how.avoidsTorn || clock.monotonicMs() + retryEveryMs >= retryUntilMs;
      // Any other lost position was this node's own. It is forgotten now, so one more request can succeed.
      const isWorthRepeating: boolean = lost !== undefined && !hasForgotten;
      if (failed.length === 0 || (isOver && !isWorthRepeating)) return [...answered, ...failed];
      hasForgotten ||= isWorthRepeating;
      left = failed.flatMap((share) => share.partitions);
      peers.recheck?.();
      await pause(clock, retryEveryMs);
    }
  }

  /** Sends a local read to one node, and to no other. Resolves with undefined if it is gone or does not respond. */
  async askAt(id: string, partitions: readonly number[], what: Parameters<Send>[0]): ReturnType<Send> {
    const { replica, readTimeoutMs } = this.#options;
    const holder = id === this.self?.id ? this.self : this.#others.find((each) => each.id === id && !each.isLeftAlone);
    return holder && this.#sender(holder, partitions, local, replica.memoryName ?? '', () => readTimeoutMs)(what);
  }

  /**
   * Returns a function that sends a holder questions about these partitions, and records what its answers report, such
   * as its positions.
   */
  #sender(
    holder: Holder,
    partitions: readonly number[],
    asked: Consistency,
    topic: string,
    leftMs: () => number,
  ): Send {
    const topicId = topicIdOf(this.#options.replica.topic);
    const consistency = this.#narrowed(asked, partitions);
    const { heard } = this.#known;
    return async (what) => {
      const timeoutMs = leftMs();
      const forgetLost = sessionOf(consistency) && this.#forgetter(partitions, consistency);
      const answer = await holder.hold({
        topic,
        topicId,
        maxAgeMs: this.#options.maxAgeMs,
        partitions,
        consistency,
        keys: [],
        withValues: false,
        timeoutMs,
        ...what,
      });
      if (hasCode(answer, 'position_unknown')) forgetLost?.(answer);
      if (answer === undefined || answer instanceof BitacoraError) return answer;
      asked.age?.note(answer.ageMs);
      for (const [i, partition] of partitions.entries()) raisePosition(heard, partition, answer.positions[i]!);
      if (holder !== this.self) this.#strays.hear(holder, answer.strayMark);
      return answer;
    };
  }

  /**
   * Returns a function that takes a holder's `position_unknown`, and forgets this node's positions that the partitions
   * have lost. Call this method before the request, because a later position may rightly lie beyond the holder's ends.
   */
  #forgetter(partitions: readonly number[], sent: Consistency): (error: BitacoraError) => void {
    const { required, heard } = this.#known;
    const before = partitions.map((each) => [required.get(each) ?? 0, heard.get(each) ?? 0] as const);
    return ({ ends }) => {
      // The ends of very many partitions do not fit the answer. A client's session may then be the cause.
      const isOwn = (each: number, i: number): boolean => (sessionOf(sent)?.get(each) ?? 0) <= Math.max(...before[i]!);
      const unnamedEnd = !ends?.size && partitions.every(isOwn) ? 0 : Number.POSITIVE_INFINITY;
      for (const [i, partition] of partitions.entries()) {
        const end = ends?.get(partition) ?? unnamedEnd;
        // Leave a position that has changed since the request, because a later write may have set it. Reads must still
        // include the writes that Kafka has kept, so `required` drops only to `end`.
        if (before[i]![0] > end && required.get(partition) === before[i]![0]) required.set(partition, end);
        if (before[i]![1] > end && heard.get(partition) === before[i]![1]) heard.delete(partition);
      }
    };
  }

  /**
   * Returns how long to wait for a holder's answer: the time left until the request's deadline, but at least twice the
   * peer timeout. Without that minimum, a late request would report a healthy holder as down. The result never exceeds
   * `readTimeoutMs`.
   */
  #timeoutMsFor({ deadline }: Consistency): number {
    const { readTimeoutMs, peers } = this.#options;
    return Math.min(readTimeoutMs, Math.max(deadline?.leftMs ?? readTimeoutMs, 2 * peers.timeoutMs));
  }

  get #others(): readonly Holder[] {
    const { peers, replica } = this.#options;
    return peers.holders?.(replica.topic?.topic ?? '') ?? noHolders;
  }

  /**
   * Returns the consistency to request from a holder of these partitions. It drops the positions of other partitions.
   * It adds the required positions, so that even a `local` read shows the writes made through this node, whichever
   * holder answers.
   */
  #narrowed(consistency: Consistency, partitions: readonly number[]): Consistency {
    const bound = consistency.level === 'linearizable' ? consistency.bound : undefined;
    if (consistency.level === 'linearizable' && bound === undefined) return consistency;
    const seen = sessionOf(consistency);
    const { required } = this.#known;
    const positions = new Map<number, number>();
    for (const partition of partitions) {
      const position = Math.max(seen?.get(partition) ?? 0, required.get(partition) ?? 0);
      if (position > 0) positions.set(partition, position);
    }
    return bounded(positions.size === 0 ? local : { level: 'session', positions }, bound?.maxStaleMs);
  }

  /**
   * Divides the partitions among their holders and asks each holder. If a holder fails or is late, other holders of its
   * partitions are asked. The first success counts, or the first error that another node would not avoid (see
   * `isFinal`).
   */
  async #spread<T>(
    partitions: readonly number[],
    ask: AskHolder<T>,
    tried: readonly string[],
    needsIndexes: boolean,
    failure?: BitacoraError,
  ): Promise<readonly Share<T>[]> {
    const { shares, lacking } = this.#divide(partitions, tried, needsIndexes);
    const asked = shares.map(async ([holder, part]): Promise<readonly Share<T>[]> => {
      const asking = ask(holder, part);
      const first = await this.#inTime(asking);
      if (isFinal(first?.answer)) return [{ partitions: part, answer: first!.answer!, holder }];
      const reason =
        first?.answer instanceof BitacoraError && !hasCode(failure, 'position_unknown') ? first.answer : failure;
      const others = this.#spread(part, ask, [...tried, holder.id], needsIndexes, reason);
      if (first !== undefined) return others;
      // By default, `position_unknown` always comes late, because the holder first waits for the position.
      const atLast = asking.answer.then((each) =>
        isFinal(each) || hasCode(each, 'position_unknown') ? [{ partitions: part, answer: each as T, holder }] : others,
      );
      const instead = others.then((found) => (found.every((share) => isFinal(share.answer)) ? found : atLast));
      return Promise.race([atLast, instead]);
    });
    const found = (await Promise.all(asked)).flat();
    if (lacking.length === 0) return found;
    return [...found, { partitions: lacking, answer: failure ?? this.unavailable(lacking[0]!) }];
  }

  /**
   * Waits for a node's answer. Resolves with undefined if the peer timeout passes first and the node is not known to be
   * still working on the request.
   */
  async #inTime<T>({ answer, isAtWork }: Asking<T>): Promise<Pick<Share<T | undefined>, 'answer'> | undefined> {
    const { peers, clock } = this.#options;
    const arrived = answer.then((each) => ({ answer: each }));
    for (let waitMs = peers.timeoutMs; ; waitMs = Math.max(waitMs, probeTimeoutMsMin)) {
      const next = (await withDeadline(arrived, waitMs, clock)) ?? (await Promise.race([arrived, isAtWork()]));
      if (next !== true) return next || undefined;
    }
  }

  /**
   * Assigns each partition to a node that keeps it. It prefers this node, and then greedily picks as few others as it
   * can. A node that is still building a needed index gets only partitions that no better node keeps, and a stale node
   * comes last. `lacking` lists the partitions that are left over.
   */
  #divide(partitions: readonly number[], tried: readonly string[], needsIndexes: boolean) {
    const own = this.self !== undefined && this.#options.replica.hasCaughtUp ? [this.self] : [];
    const holders = [...own, ...this.#others].filter(({ id, isLeftAlone }) => !isLeftAlone && !tried.includes(id));
    const fresh = holders.filter((holder) => this.#isFresh(holder));
    const best = needsIndexes ? fresh.filter(({ isBuilding }) => !isBuilding) : fresh;
    const shares: (readonly [Holder, readonly number[]])[] = [];
    let lacking = partitions;
    for (const candidates of [best[0] === this.self ? own : [], best, fresh, holders]) {
      while (lacking.length > 0) {
        let widest: readonly [Holder, readonly number[]] | undefined;
        for (const holder of candidates) {
          const part = lacking.filter((partition) => holder.placement.holds(partition));
          if (part.length > (widest?.[1].length ?? 0)) widest = [holder, part];
        }
        if (widest === undefined) break;
        shares.push(widest);
        const [{ placement }] = widest;
        lacking = lacking.filter((partition) => !placement.holds(partition));
      }
    }
    return { shares, lacking };
  }

  #isFresh({ ageMs }: Holder): boolean {
    return this.#options.replica.staleMsOf(ageMs) === undefined;
  }

  unavailable(partition: number): BitacoraError {
    const detail =
      `No node that keeps partition ${partition} responds. It is kept by the nodes with SHARD=${this.#options.placement.holdersOf(partition).join(', ')}. ` +
      'Start one of them, or try again later.';
    return new BitacoraError('partition_unavailable', detail);
  }
}

export function firstPartitions(count: number): readonly number[] {
  return Array.from({ length: count }, (_, partition) => partition);
}

function isAnswer(answer: unknown): boolean {
  return answer !== undefined && !(answer instanceof BitacoraError);
}

/**
 * Whether there is no point in asking another node. That is so after a success, after `query_too_slow` (the time is
 * used up), and after `too_many_groups` (every node would refuse).
 */
function isFinal(answer: unknown): boolean {
  return isAnswer(answer) || hasCode(answer, 'query_too_slow') || hasCode(answer, 'too_many_groups');
}
