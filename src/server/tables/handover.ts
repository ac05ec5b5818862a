import type { Cluster, Standing } from '../../cluster/cluster.ts';
import { type Clock, pause } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { TopicChoice } from '../../table/write/side-records.ts';
import type { CatchUp } from './catch-up.ts';
import type { Register } from './register.ts';

export interface HandoverOptions {
  readonly register: Pick<Register, 'isKept' | 'of' | 'refresh' | 'write'>;
  readonly catchUp: Pick<CatchUp, 'pending' | 'attempted'>;
  readonly cluster: Pick<Cluster, 'ownId' | 'standings' | 'askAll' | 'unheard' | 'isUnlisted'>;
  readonly clock: Clock;
}

/** The table at this node, as far as a handover cares. */
export interface Situation {
  /** Whether the node serves the wanted topic, and knows of no node that has another one. */
  isAgreed(): boolean;
  /** Whether it has read all of its tables that it can, this one among them. */
  isLoaded(): boolean;
}

/** This node's announcement that the table is going to have the wanted topic. */
interface Move {
  /** When the register was seen to have it. */
  atMs?: number;
  /** Whether all other nodes have been asked since they must have read it. */
  isHeard?: boolean;
}

/** A node that runs has read a new record long before this time is over, and one that did not run reads it before its next write. */
export const noticeMs = 2_000;
/** A changed file may take a minute to reach all nodes. Until then, one that has switched and is gone may only be restarting. */
export const abandonedAfterMs = 120_000;
const retryMs = 500;

export function missingTopic(topic: string): string {
  return `topic "${topic}" does not exist`;
}

/**
 * Lets a node begin to serve a topic only when no other takes writes to the table's former one, and lets it take writes only while no
 * node has left its topic. See docs/adr/0026-swaps.md.
 */
export class Handover {
  /** Whether the node has found at its start that the table is changing its topic. */
  isSwap = false;
  readonly #name: string;
  readonly #options: HandoverOptions;
  readonly #situation: Situation;
  #topic: string;
  /** The topic that the node has begun to serve. */
  #served: string | undefined;
  #move: Move | undefined;
  #hasAsked = false;
  #missingSinceMs: number | undefined;
  #isBusy = false;
  /** Since when the register names a topic that no running node has. */
  #orphanedSinceMs: number | undefined;

  constructor(name: string, topic: string, options: HandoverOptions, situation: Situation) {
    [this.#name, this.#topic, this.#options, this.#situation] = [name, topic, options, situation];
  }

  get choice(): TopicChoice | undefined {
    return this.#options.register.of(this.#name);
  }

  /** The file names this topic now. */
  want(topic: string): void {
    if (topic !== this.#topic) [this.#topic, this.#move] = [topic, {}];
  }

  /** The node serves the wanted topic from now on. */
  begin(): void {
    this.#served = this.#topic;
  }

  hasServed(topic: string): boolean {
    return this.#served === topic;
  }

  /** Like `begin`, after `whyNotOpen`. Returns false if its answer no longer holds. */
  open(topic: string): boolean {
    if (topic !== this.#topic || this.#isWrittenElsewhere) return false;
    this.begin();
    return true;
  }

  /** Why the node must not open or create the wanted topic as its first one; undefined: it may. Rejects with `log_unavailable`. */
  async whyNotOpen(exists: boolean): Promise<string | undefined> {
    const { cluster, register, catchUp } = this.#options;
    const topic = this.#topic;
    if (this.#served === topic) return undefined;
    await register.refresh();
    const mustAsk = !this.#hasAsked && !this.#isSettledOn(topic);
    // A table that is ready should take writes at once.
    await Promise.all([catchUp.attempted(), mustAsk && cluster.askAll()]);
    this.#hasAsked ||= mustAsk;
    const { choice } = this;
    if (this.#isSettledOn(topic)) return undefined;
    this.isSwap ||= choice?.from !== undefined || this.#others.some((other) => other.topic !== topic);
    // The file of this node has not changed yet. Only a node that has announced the swap takes it back by a restart.
    const isBehind = choice?.from === topic && choice.topic !== topic && choice.node !== cluster.ownId;
    if (isBehind && this.#move === undefined) return exists ? undefined : missingTopic(topic);
    if (!this.isSwap && choice === undefined) return undefined;
    if (!this.isSwap && !exists) return this.#whyNotCreate(choice!);
    this.#move ??= {};
    return exists ? this.whyNotServe() : missingTopic(topic);
  }

  /** Why the node must not begin to serve the wanted topic; undefined: it may. */
  whyNotServe(): string | undefined {
    const isKnown = this.#move?.isHeard === true && !this.#isWrittenElsewhere;
    if (!isKnown || this.#options.catchUp.pending() !== undefined) return 'the other nodes are learning of the swap';
    // Others could never learn of it, and it has no other topic to serve.
    if (this.#served === undefined && this.#options.cluster.isUnlisted) return undefined;
    // It would acknowledge writes to the old topic while readers see the new one here.
    const unaware = this.#others.find(({ topic, takesWrites }) => takesWrites && topic !== this.#topic);
    return unaware && `node ${unaware.id} has not learned of the swap yet`;
  }

  /** The record that forbids writes to the topic; undefined: none does. */
  objection(topic: string): TopicChoice | undefined {
    return this.#isSettledOn(topic) ? undefined : this.choice;
  }

  /** Takes the next step, if one is due. */
  advance(): void {
    const { catchUp, cluster, clock } = this.#options;
    const isCurrent = catchUp.pending() === undefined;
    const isAgreed = isCurrent && this.#served === this.#topic && this.#situation.isAgreed();
    // A node that runs but does not respond may have the recorded topic.
    const isOrphaned = isAgreed && (this.choice?.topic ?? this.#topic) !== this.#topic && cluster.unheard.length === 0;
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

  /** The table had another topic. A node that still serves that may have started too recently to be listed. */
  async #whyNotCreate({ topic: former }: TopicChoice): Promise<string | undefined> {
    const { cluster, clock } = this.#options;
    this.#missingSinceMs ??= clock.monotonicMs();
    const hasWaited = clock.monotonicMs() - this.#missingSinceMs > noticeMs;
    if (hasWaited) await cluster.askAll();
    const isAlone =
      hasWaited && cluster.unheard.length === 0 && this.#others.every(({ topic }) => topic === this.#topic);
    return isAlone ? undefined : `${missingTopic(this.#topic)}, and another node may still serve "${former}"`;
  }

  #nextStep(isAgreed: boolean): Promise<void> | undefined {
    const { register, clock } = this.#options;
    const { choice } = this;
    const nowMs = clock.monotonicMs();
    const isComing = this.#served !== this.#topic;
    const isTakenBack = isComing && this.#move?.atMs !== undefined && this.#isWrittenElsewhere;
    if (isTakenBack || nowMs - (this.#orphanedSinceMs ?? nowMs) > abandonedAfterMs) this.#move = {};
    const move = this.#move;
    if (move !== undefined && move.atMs === undefined) return this.#announce(move);
    if (isComing) {
      const waitMs = register.isKept && !this.#isSettledOn(this.#topic) ? noticeMs : 0;
      return move !== undefined && !move.isHeard && nowMs >= move.atMs! + waitMs ? this.#hear(move) : undefined;
    }
    if (!isAgreed || !register.isKept) return undefined;
    if (choice === undefined) return this.#situation.isLoaded() ? this.#write(undefined) : undefined;
    return choice.topic === this.#topic && choice.from !== undefined ? this.#settle(choice) : undefined;
  }

  async #announce(move: Move): Promise<void> {
    const { register, clock } = this.#options;
    await register.refresh();
    const { choice } = this;
    if (move !== this.#move) return;
    if (register.isKept && choice?.topic !== this.#topic) {
      const former = this.#served ?? this.#others.find(({ topic }) => topic !== this.#topic)?.topic;
      await this.#write(choice?.from ?? choice?.topic ?? former ?? this.#topic);
    }
    move.atMs = clock.monotonicMs();
  }

  async #hear(move: Move): Promise<void> {
    await this.#options.cluster.askAll();
    move.isHeard = true;
  }

  /** Lets all nodes take writes again. */
  async #settle(choice: TopicChoice): Promise<void> {
    const { cluster, catchUp } = this.#options;
    await cluster.askAll();
    const isSame = this.choice === choice && choice.topic === this.#topic && catchUp.pending() === undefined;
    if (isSame && this.#situation.isAgreed()) await this.#write(undefined);
  }

  #write(from: string | undefined): Promise<void> {
    const { register, cluster } = this.#options;
    return register.write(this.#name, { topic: this.#topic, from, node: cluster.ownId });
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
