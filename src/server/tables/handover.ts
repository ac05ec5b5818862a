import type { Cluster, Standing } from '../../cluster/cluster.ts';
import { type Clock, pause } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { TopicChoice } from '../../table/protocol/side-records.ts';
import type { CatchUp } from './catch-up.ts';
import { OwnEntry, type OwnEntryOptions } from './own-entry.ts';
import type { Register } from './register.ts';

export interface HandoverOptions extends OwnEntryOptions {
  readonly register: Pick<Register, 'isKept' | 'of' | 'refresh' | 'write' | 'checkId'>;
  readonly catchUp: Pick<CatchUp, 'pending' | 'attempted'>;
  readonly cluster: Pick<Cluster, 'ownId' | 'standings' | 'serving' | 'askAll' | 'unheard' | 'isUnlisted'>;
  readonly clock: Clock;
}

/** The facts that a handover needs about the table at this node. */
export interface Situation {
  /** Whether the node serves the wanted topic, and knows of no node that has another one. */
  isAgreed(): boolean;
  /** Whether the node has finished reading this table, and is loading no other table. */
  isLoaded(): boolean;
}

/** This node's announcement that the table is going to have the wanted topic. */
interface Move {
  /** The time at which this node saw the announcement in the register. */
  atMs?: number;
  /** Whether this node has asked all other nodes for their state, after they had time to read the announcement. */
  isHeard?: boolean;
  /** Whether the announcement is the first record of this node's cluster, beside those of other clusters. */
  isFirst?: boolean;
}

/** A running node reads a new record of the register well within this time. A node that was frozen or down reads it before its next write. */
export const noticeMs = 2_000;
/**
 * A swap is abandoned when no running node has had its topic for this long. A changed file may take a minute to reach all nodes, and
 * until then a node that has switched and is gone may only be restarting.
 */
export const abandonedAfterMs = 120_000;
/** When a node starts with another topic, the other nodes of its cluster stop their writes within this time. */
export const noticedWithinMs = 10_000;
const retryMs = 500;

export function missingTopic(topic: string): string {
  return `topic "${topic}" does not exist`;
}

/**
 * Lets a node begin to serve a topic only when no other node takes writes to the table's former topic. Lets it take writes only while no
 * node has switched away from its topic. See docs/adr/0026-swaps.md.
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
  #move: Move | undefined;
  #hasAsked = false;
  #missingSinceMs: number | undefined;
  /** The time since which a reachable node has kept taking writes to another topic. */
  #unnoticedSinceMs: number | undefined;
  #isBusy = false;
  /** The time since which the register has named a topic that no running node has. */
  #orphanedSinceMs: number | undefined;

  constructor(name: string, topic: string, options: HandoverOptions, situation: Situation) {
    [this.#name, this.#topic, this.#options, this.#situation] = [name, topic, options, situation];
    this.#entry = new OwnEntry(name, options, () => ({ wanted: this.#topic, served: this.#served }));
  }

  get choice(): TopicChoice | undefined {
    return this.#entry.choice;
  }

  /** See `OwnEntry.noteForeignRecords`. */
  noteForeignRecords(): boolean {
    return this.#entry.noteForeignRecords();
  }

  /** Sets the topic that the configuration file now names for the table. */
  want(topic: string): void {
    if (topic !== this.#topic) [this.#topic, this.#move] = [topic, {}];
  }

  /** Records that the node serves the wanted topic from now on. */
  begin(): void {
    this.#served = this.#topic;
  }

  hasServed(topic: string): boolean {
    return this.#served === topic;
  }

  /** Begins to serve the topic after `whyNotOpen` has allowed it. Returns false, and does nothing, if that permission is out of date. */
  open(topic: string): boolean {
    if (topic !== this.#topic || this.#isWrittenElsewhere) return false;
    this.begin();
    return true;
  }

  /** Returns why the node must not open or create the wanted topic as the table's first, or undefined if it may. Rejects with `log_unavailable`. */
  async whyNotOpen(exists: boolean): Promise<string | undefined> {
    const { cluster, register, catchUp } = this.#options;
    const topic = this.#topic;
    if (this.#served === topic) return undefined;
    await register.refresh();
    // If the register has several records, the one with this topic may be outdated or belong to another cluster, so the peers are asked.
    const mustAsk = !this.#hasAsked && (!this.#isSettledOn(topic) || register.of(this.#name).length > 1);
    // Catch up now, so that the table can take writes as soon as it is ready.
    await Promise.all([catchUp.attempted(), mustAsk && cluster.askAll()]);
    this.#hasAsked ||= mustAsk;
    const { choice } = this;
    if (this.#isSettledOn(topic) && !this.#move?.isFirst && !this.#awaitsNotice()) return undefined;
    this.isSwap ||= choice?.from !== undefined || this.#others.some((other) => other.topic !== topic);
    // This node's file may still name the old topic. A restart with the old topic cancels a swap only at the node that announced it.
    const isBehind = choice?.from === topic && choice.topic !== topic && choice.node !== cluster.ownId;
    if (isBehind && this.#move === undefined) return exists ? undefined : missingTopic(topic);
    // A record that seems to be another cluster's may prove to be this cluster's, if its nodes were only slow to respond.
    const last = choice ?? register.of(this.#name).at(-1);
    if (!this.isSwap && last === undefined) return undefined;
    if (!this.isSwap && !exists) return this.#whyNotCreate(last!);
    this.#move ??= {};
    return exists ? this.whyNotServe() : missingTopic(topic);
  }

  /** Returns why the node must not begin to serve the wanted topic, or undefined if it may. */
  whyNotServe(): string | undefined {
    const isKnown = this.#move?.isHeard === true && !this.#isWithdrawn && this.#unnamed === undefined;
    if (!isKnown || this.#options.catchUp.pending() !== undefined) return 'the other nodes are learning of the swap';
    // Other nodes can never learn of an unlisted node, and this one has no other topic to serve, so it does not wait.
    if (this.#served === undefined && this.#options.cluster.isUnlisted) return undefined;
    // A node that is unaware of the swap would acknowledge writes to the old topic while readers see the new one here.
    const counted = this.#served !== undefined || this.#awaitsNotice() ? this.#others : this.#entry.colleagues;
    const unaware = counted.find(({ topic, takesWrites }) => takesWrites && topic !== this.#topic);
    return unaware && `node ${unaware.id} has not learned of the swap yet`;
  }

  /** Returns the register's record that forbids writes to the topic, or undefined if there is none. */
  objection(topic: string): TopicChoice | undefined {
    return this.#isSettledOn(topic) ? undefined : this.choice;
  }

  /** Takes the next step, if one is due. */
  advance(): void {
    const { catchUp, clock } = this.#options;
    const isCurrent = catchUp.pending() === undefined;
    const isAgreed = isCurrent && this.#served === this.#topic && this.#situation.isAgreed();
    // A node that runs but does not respond may have the recorded topic.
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

  /** Returns why the missing topic must not be created yet. The table had another topic, which a node too new to be listed may still serve. */
  async #whyNotCreate({ topic: former }: TopicChoice): Promise<string | undefined> {
    const { cluster, clock } = this.#options;
    this.#missingSinceMs ??= clock.monotonicMs();
    const hasWaited = clock.monotonicMs() - this.#missingSinceMs > noticeMs;
    if (hasWaited) await cluster.askAll();
    const isAlone = hasWaited && !this.#entry.hasUnheard && this.#others.every(({ topic }) => topic === this.#topic);
    return isAlone ? undefined : `${missingTopic(this.#topic)}, and another node may still serve "${former}"`;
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

  /** Records the end of the swap if all nodes agree, which lets them take writes again. */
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
   * Whether this node is starting, and waits for another one to react to its topic. A node that does not react in time cannot reach this
   * one, so it belongs to another cluster, whose writes must go on.
   */
  #awaitsNotice(): boolean {
    const { cluster, clock } = this.#options;
    if (this.#served !== undefined || cluster.isUnlisted) return false;
    if (this.#entry.colleagues.length === this.#others.length) return false;
    this.#unnoticedSinceMs ??= clock.monotonicMs();
    return clock.monotonicMs() - this.#unnoticedSinceMs < noticedWithinMs;
  }

  /** A node with another topic that this node met only after its announcement. The record does not name it, so it would ignore the record after a restart. */
  get #unnamed(): Standing | undefined {
    const { choice } = this;
    if (this.#move?.atMs === undefined || choice?.node !== this.#options.cluster.ownId) return undefined;
    return this.#entry.colleagues.find(({ id, topic }) => topic !== this.#topic && !choice.nodes.includes(id));
  }

  /** Whether the register lacks an announcement, because a node has taken the swap back or another cluster has overwritten it. */
  get #isWithdrawn(): boolean {
    return this.#isWrittenElsewhere || (this.#options.register.isKept && this.choice === undefined);
  }

  #isSettledOn(topic: string): boolean {
    const { choice } = this;
    return choice?.topic === topic && choice.from === undefined;
  }

  /** Whether the register lets nodes write to another topic than the wanted one. */
  get #isWrittenElsewhere(): boolean {
    const { choice } = this;
    return choice !== undefined && choice.from === undefined && choice.topic !== this.#topic;
  }

  get #others(): readonly Standing[] {
    return this.#options.cluster.standings(this.#name);
  }
}
