import type { Cluster, Standing } from '../../cluster/cluster.ts';
import { type Clock, pause } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { TopicChoice } from '../../table/protocol/side-records.ts';
import type { LastServed } from '../last-served.ts';
import type { SwapCatchUp } from './catch-up.ts';
import type { Former } from './loss-check.ts';
import { OwnEntry, type OwnEntryOptions } from './own-entry.ts';
import type { Register } from './register.ts';

export interface HandoverOptions extends OwnEntryOptions {
  readonly register: Pick<Register, 'isKept' | 'of' | 'refresh' | 'write' | 'checkId'> &
    Partial<Pick<Register, 'hasOwnName'>>;
  readonly lastServed?: Pick<LastServed, 'topicOf'> | undefined;
  readonly catchUp: Pick<SwapCatchUp, 'pending' | 'attempted'>;
  readonly cluster: Pick<Cluster, 'ownId' | 'standings' | 'serving' | 'askAll' | 'unheard' | 'isUnlisted'>;
  readonly clock: Clock;
}

/** Tells a `Handover`, which coordinates a table's swap, about the state of that table at this node. */
export interface Situation {
  /**
   * Whether this node and all nodes that it knows serve the same topic for the table, and none of them is about to
   * switch to another topic.
   */
  isAgreed(): boolean;
  /**
   * Whether the node has finished loading: this table is ready, and no table is still being read into memory. Outside a
   * swap, the node writes the table's first record to the register only then.
   */
  isLoaded(): boolean;
  /** Returns what the starting table would lose by leaving `former`, or undefined if it would lose nothing. */
  whyLoses(former: Former): Promise<string | undefined>;
}

/**
 * The progress of announcing a swap. This node announces it by writing a record to the register that names the table's
 * newly configured topic.
 */
interface Move {
  /**
   * The time at which this node finished announcing the swap, by writing a record to the register or by finding that
   * the register names the new topic already. It is undefined until then.
   */
  atMs?: number;
  /**
   * Whether this node has asked all other nodes which topic they serve. It asks only after they have had time to read
   * its announcement of the swap.
   */
  isHeard?: boolean;
  /**
   * Whether the record that this node wrote to the register is its cluster's first for the table. Any earlier records
   * then belong to other clusters.
   */
  isFirst?: boolean;
}

/**
 * A running node reads a new record of the register well within this time. A node that was frozen or down reads it
 * before its next write.
 */
export const noticeMs = 2_000;
/**
 * Nodes cancel a swap if no running node has served the new topic for this long. The wait is long because a changed
 * configuration file can take a minute to reach all nodes. During that minute, perhaps only one node is configured with
 * the new topic, and a restart of that node must not cancel the swap.
 */
export const abandonedAfterMs = 120_000;
/**
 * When a node starts with a different topic for a table, the other nodes of its cluster notice that and stop their
 * writes within this time.
 */
export const noticedWithinMs = 10_000;
const retryMs = 500;

export function missingTopic(topic: string): string {
  return `topic "${topic}" does not exist`;
}

/**
 * Coordinates a table's swap with the other nodes. See docs/adr/0026-swaps.md. It enforces two rules:
 * A node begins to serve a new topic only when no other node accepts writes to the old one.
 * A node accepts writes to a topic only while no node has switched away from that topic.
 */
export class Handover {
  /** Whether the node has found at its start that the table is changing its topic. */
  isSwap = false;
  readonly #name: string;
  readonly #options: HandoverOptions;
  readonly #situation: Situation;
  readonly #entry: OwnEntry;
  #topic: string;
  /** The topic that the node has begun to serve. */
  #served: string | undefined;
  /** The time at which this node last switched the table from one topic to another. */
  #switchedMs: number | undefined;
  #move: Move | undefined;
  #hasAsked = false;
  #missingSinceMs: number | undefined;
  /** The time at which this starting node began to wait for other nodes to notice it and stop their writes. */
  #unnoticedSinceMs: number | undefined;
  #isBusy = false;
  /**
   * Set while the register names a topic for the table that no running node serves. It is the time at which that began,
   * to detect an abandoned swap.
   */
  #orphanedSinceMs: number | undefined;

  constructor(name: string, topic: string, options: HandoverOptions, situation: Situation) {
    this.#name = name;
    this.#topic = topic;
    this.#options = options;
    this.#situation = situation;
    this.#entry = new OwnEntry(name, options, () => ({ wanted: this.#topic, served: this.#served }));
  }

  get choice(): TopicChoice | undefined {
    return this.#entry.choice;
  }

  /**
   * Returns whether another cluster seems to have written a record for the table to the register since the last call. A
   * record seems to be another cluster's if this node knows none of the nodes that the record lists.
   */
  noteForeignRecords(): boolean {
    return this.#entry.noteForeignRecords();
  }

  /** Sets the topic that the configuration file now names for the table. */
  want(topic: string): void {
    if (topic !== this.#topic) {
      this.#topic = topic;
      this.#move = {};
    }
  }

  /** Records that the node now serves the topic that its configuration names for the table. */
  begin(): void {
    if (this.#served !== undefined) this.#switchedMs = this.#options.clock.nowMs();
    this.#served = this.#topic;
  }

  /** The topic that the cluster leaves for the configured one. It is undefined if there is no swap, or it is over. */
  get former(): Former | undefined {
    const { choice } = this;
    if (this.#isSettledOn(this.#topic) && !this.#move?.isFirst) return undefined;
    const candidates = [choice?.topic, this.#served, ...this.#entry.colleagues.map(({ topic }) => topic)];
    const topic = choice?.from ?? candidates.find((each) => each !== undefined && each !== this.#topic);
    const sinceMs = choice === undefined ? this.#switchedMs : choice.sinceMs;
    return topic === undefined || topic === this.#topic ? undefined : { topic, sinceMs };
  }

  hasServed(topic: string): boolean {
    return this.#served === topic;
  }

  /**
   * Begins to serve the topic, after `whyNotOpen` has allowed it.
   * Returns false and does nothing if the configuration or the register has named another topic in the meantime.
   */
  open(topic: string): boolean {
    if (topic !== this.#topic || this.#isWrittenElsewhere) return false;
    this.begin();
    return true;
  }

  /**
   * Checks whether a node that serves no topic for the table yet may open or create the configured topic. Returns the
   * reason to wait, or undefined if the node may go ahead. Rejects with `log_unavailable`.
   */
  async whyNotOpen(exists: boolean): Promise<string | undefined> {
    const { cluster, register, catchUp } = this.#options;
    const topic = this.#topic;
    if (this.#served === topic) return undefined;
    await register.refresh();
    // Ask the peers once which topic they serve if the register does not confirm this topic. Also ask if the register
    // has several records for the table, because the confirming one may be outdated or belong to another cluster.
    const mustAsk = !this.#hasAsked && (!this.#isSettledOn(topic) || register.of(this.#name).length > 1);
    // `catchUp` finds out whether the node has missed a swap, and writes are held back until it is done. Run it now, so
    // that it does not delay the first writes once the table is ready.
    await Promise.all([catchUp.attempted(), mustAsk && cluster.askAll()]);
    this.#hasAsked ||= mustAsk;
    const { choice } = this;
    if (this.#isSettledOn(topic) && !this.#move?.isFirst && !this.#awaitsNotice()) return undefined;
    this.isSwap ||= choice?.from !== undefined || this.#others.some((other) => other.topic !== topic);
    // Check whether another node has announced a swap away from the topic that this node's configuration names. This
    // node's file is then probably just out of date, so the node opens its configured topic and lets the swap go on. If
    // this node announced the swap itself, it has been restarted with the old topic, which cancels the swap.
    const isBehind = choice?.from === topic && choice.topic !== topic && choice.node !== cluster.ownId;
    if (isBehind && this.#move === undefined) return exists ? undefined : missingTopic(topic);
    // If no record in the register is known to be this cluster's, use the latest record of any cluster. A record is
    // recognized by the nodes that it lists, so this cluster's own record goes unrecognized while those nodes are slow
    // to respond.
    const last = choice ?? register.of(this.#name).at(-1);
    // Check for a loss before this node writes a record, which would make its next start take the new topic for agreed.
    // If another node serves the topic already, this node has only missed the swap.
    const isFirst = choice === undefined && !this.isSwap && !this.#others.some(({ isOpen }) => isOpen);
    const earlier = isFirst ? this.#earlierTopic(last) : undefined;
    const loss = earlier && (await this.#situation.whyLoses(earlier));
    if (loss !== undefined) return loss;
    if (!this.isSwap && last === undefined) return undefined;
    if (!this.isSwap && !exists) return this.#whyNotCreate(last!);
    this.#move ??= {};
    return exists ? this.whyNotServe() : missingTopic(topic);
  }

  /**
   * Returns why the node must not yet begin to serve the topic that its configuration names, or undefined if it may.
   */
  whyNotServe(): string | undefined {
    const isKnown = this.#move?.isHeard === true && !this.#isWithdrawn && this.#unnamed === undefined;
    if (!isKnown || this.#options.catchUp.pending() !== undefined) return 'the other nodes are learning of the swap';
    // Let a starting node serve at once if it was refused entry to the list of members (`isUnlisted`). The other nodes
    // never learn of such a node, so they would never stop their writes for it. The node also has no old topic that it
    // could serve while it waits.
    if (this.#served === undefined && this.#options.cluster.isUnlisted) return undefined;
    // Wait until no other node takes writes to another topic for this table, because clients of this node would never
    // see those writes. A running node waits for all nodes that have the table. A starting node does so only for a
    // limited time (`#awaitsNotice`). After that, it assumes that unknown nodes belong to another cluster, and waits
    // only for the known nodes of its own (`colleagues`).
    const counted = this.#served !== undefined || this.#awaitsNotice() ? this.#others : this.#entry.colleagues;
    const unaware = counted.find(({ topic, takesWrites }) => takesWrites && topic !== this.#topic);
    return unaware && `node ${unaware.id} has not learned of the swap yet`;
  }

  /**
   * Returns this cluster's record in the register if that record forbids writes to the topic, and otherwise undefined.
   * A record forbids them if it says that a swap is in progress, or that the table has another topic.
   */
  objection(topic: string): TopicChoice | undefined {
    return this.#isSettledOn(topic) ? undefined : this.choice;
  }

  /**
   * Starts the next step of the swap if one is due, such as announcing it, asking the other nodes, or recording its
   * end.
   */
  advance(): void {
    const { catchUp, clock } = this.#options;
    const isCurrent = catchUp.pending() === undefined;
    const isAgreed = isCurrent && this.#served === this.#topic && this.#situation.isAgreed();
    // Detect an abandoned swap. All known nodes serve this node's topic (`isAgreed`), but the register (`choice`) names
    // another topic, which no node serves. Do not conclude that while a node fails to respond (`hasUnheard`), because
    // that node may serve the other topic.
    const isOrphaned = isAgreed && (this.choice?.topic ?? this.#topic) !== this.#topic && !this.#entry.hasUnheard;
    this.#orphanedSinceMs = isOrphaned ? (this.#orphanedSinceMs ?? clock.monotonicMs()) : undefined;
    const step = isCurrent && !this.#isBusy ? this.#nextStep(isAgreed) : undefined;
    if (step === undefined) return;
    this.#isBusy = true;
    void step
      .catch((error: unknown) => {
        if (!(error instanceof BitacoraError)) throw error;
        return pause(clock, retryMs);
      })
      .finally(() => {
        this.#isBusy = false;
      });
  }

  /**
   * Returns why the node must not yet create the table's configured topic, or undefined if it may. Call it if that
   * topic does not exist, and the register names an earlier topic for the table (`former`). If another node still
   * serves `former`, this is a swap, and a swap must never create its topic. Such a node may have just started and not
   * be listed as a member yet, so this method waits `noticeMs` before it asks all nodes.
   */
  async #whyNotCreate({ topic: former }: TopicChoice): Promise<string | undefined> {
    const { cluster, clock } = this.#options;
    this.#missingSinceMs ??= clock.monotonicMs();
    const hasWaited = clock.monotonicMs() - this.#missingSinceMs > noticeMs;
    if (hasWaited) await cluster.askAll();
    const isAlone = hasWaited && !this.#entry.hasUnheard && this.#others.every(({ topic }) => topic === this.#topic);
    return isAlone ? undefined : `${missingTopic(this.#topic)}, and another node may still serve "${former}"`;
  }

  /**
   * Returns the topic that the table had before all nodes stopped, if that was another one. Call it if no record of the
   * register lists a known node. `last` is the latest record of any cluster with this name.
   */
  #earlierTopic(last: TopicChoice | undefined): Former | undefined {
    const { register, lastServed } = this.#options;
    const recorded =
      register.hasOwnName && last ? { topic: last.from ?? last.topic, sinceMs: last.sinceMs } : undefined;
    const topic = lastServed?.topicOf(this.#name) ?? recorded?.topic;
    if (topic === undefined || topic === this.#topic) return undefined;
    return topic === recorded?.topic ? recorded : { topic };
  }

  #nextStep(isAgreed: boolean): Promise<void> | undefined {
    const { register, clock } = this.#options;
    const { choice } = this;
    const nowMs = clock.monotonicMs();
    const isComing = this.#served !== this.#topic;
    const isTakenBack = isComing && this.#move?.atMs !== undefined && this.#isWithdrawn;
    if (isTakenBack || nowMs - (this.#orphanedSinceMs ?? nowMs) > abandonedAfterMs) this.#move = {};
    const move = this.#move;
    if (move !== undefined && move.atMs === undefined) return this.#announce(move);
    if (isComing) {
      const unnamed = this.#unnamed;
      if (unnamed !== undefined) return this.#write(choice!.from ?? unnamed.topic);
      const waitMs = register.isKept && (move?.isFirst || !this.#isSettledOn(this.#topic)) ? noticeMs : 0;
      return move !== undefined && !move.isHeard && nowMs >= move.atMs! + waitMs ? this.#hear(move) : undefined;
    }
    if (!isAgreed || !register.isKept) return undefined;
    if (choice === undefined) return this.#situation.isLoaded() ? this.#write(undefined) : undefined;
    return choice.topic === this.#topic && choice.from !== undefined ? this.#settle(choice) : undefined;
  }

  async #announce(move: Move): Promise<void> {
    const { register, cluster, clock } = this.#options;
    if (this.#awaitsNotice()) {
      await Promise.all([cluster.askAll(), pause(clock, retryMs)]);
      return;
    }
    await register.refresh();
    if (this.choice?.topic !== this.#topic) await register.checkId();
    const { choice } = this;
    if (move !== this.#move) return;
    if (register.isKept && choice?.topic !== this.#topic) {
      const former = this.#served ?? this.#entry.colleagues.find(({ topic }) => topic !== this.#topic)?.topic;
      const from = choice?.from ?? choice?.topic ?? former;
      move.isFirst = from === undefined;
      await this.#write(from);
    }
    move.atMs = clock.monotonicMs();
  }

  async #hear(move: Move): Promise<void> {
    await this.#options.cluster.askAll();
    move.isHeard = true;
  }

  /**
   * Writes the end of the swap to the register if all nodes serve the new topic. The nodes then accept writes again.
   */
  async #settle(choice: TopicChoice): Promise<void> {
    const { cluster, catchUp } = this.#options;
    await cluster.askAll();
    const isSame = this.choice === choice && choice.topic === this.#topic && catchUp.pending() === undefined;
    if (isSame && this.#situation.isAgreed()) await this.#write(undefined);
  }

  #write(from: string | undefined): Promise<void> {
    return this.#options.register.write(this.#name, this.#entry.next(from));
  }

  /**
   * Returns whether this starting node must keep waiting for the running nodes to notice it. That is necessary if it is
   * configured with a different topic for the table than they serve, which begins a swap. Nodes of the same cluster
   * stop their writes to the table when they notice this node. The wait ends after `noticedWithinMs`, and any node that
   * still writes then is assumed to belong to another cluster.
   */
  #awaitsNotice(): boolean {
    const { cluster, clock } = this.#options;
    if (this.#served !== undefined || cluster.isUnlisted) return false;
    if (this.#entry.colleagues.length === this.#others.length) return false;
    this.#unnoticedSinceMs ??= clock.monotonicMs();
    return clock.monotonicMs() - this.#unnoticedSinceMs < noticedWithinMs;
  }

  /**
   * Finds a peer that still serves another topic, and is missing from the record by which this node announced the swap
   * in the register. That happens if the peer was discovered after the record was written. The record lists the nodes
   * to which it applies, so the peer would ignore it after a restart. The caller must therefore write the record again
   * with the peer's id.
   */
  get #unnamed(): Standing | undefined {
    const { choice } = this;
    if (this.#move?.atMs === undefined || choice?.node !== this.#options.cluster.ownId) return undefined;
    return this.#entry.colleagues.find(({ id, topic }) => topic !== this.#topic && !choice.nodes.includes(id));
  }

  /**
   * Whether the record by which this node announced the swap is gone from the register. That happens if a node has
   * canceled the swap, or another cluster has overwritten the record.
   */
  get #isWithdrawn(): boolean {
    return this.#isWrittenElsewhere || (this.#options.register.isKept && this.choice === undefined);
  }

  #isSettledOn(topic: string): boolean {
    const { choice } = this;
    return choice?.topic === topic && choice.from === undefined;
  }

  /**
   * Whether the register allows writes to another topic than the one that this node's configuration names for the
   * table.
   */
  get #isWrittenElsewhere(): boolean {
    const { choice } = this;
    return choice !== undefined && choice.from === undefined && choice.topic !== this.#topic;
  }

  get #others(): readonly Standing[] {
    return this.#options.cluster.standings(this.#name);
  }
}
