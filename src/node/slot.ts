import type { Standing } from '../cluster/cluster.ts';
import type { Clock } from '../runtime/clock.ts';
import { BitacoraError } from '../runtime/errors.ts';
import type { Logger } from '../runtime/logger.ts';
import { type Trouble, trouble } from '../runtime/troubles.ts';
import type { Reading } from './reading.ts';
import { abandonedAfterMs, Handover, type HandoverOptions, missingTopic } from './swaps/handover.ts';
import type { Former, LossCheck } from './swaps/loss-check.ts';
import type { TableSettings } from './table-settings.ts';
import type { SwapStatus } from './tables.ts';

/**
 * The reason why a table is opened. With `start`, the node is starting. With `added`, the table was added while the
 * node runs. With `again`, its settings have changed. With `retry`, memory ran out at the start. With `swap`, a new
 * topic is read beside the old one.
 */
export type Occasion = 'start' | 'added' | 'again' | 'retry' | 'swap';

/** The services of the node that a `Slot` uses. A `Slot` holds the topics that are loaded under one table name. */
export interface SlotHost {
  readonly ownId: string;
  /**
   * How long the old topic stays in memory after a swap, counted from when the last node stops serving it. This lets
   * running reads finish.
   */
  readonly graceMs: number;
  /**
   * The options for swaps. They are undefined if the tables do not come from a file, in which case this node never
   * changes a topic.
   */
  readonly handover: HandoverOptions | undefined;
  readonly lossCheck?: Pick<LossCheck, 'whyHeld'> | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  open(slot: Slot, settings: TableSettings, occasion: Occasion): Reading;
  close(reading: Reading, snapshot: 'keep' | 'remove'): void;
  /**
   * Returns the state of the table at each other node that has it: the topic that the node serves, the topic that it is
   * going to switch to, and whether it takes writes.
   */
  standings(name: string): readonly Standing[];
  /** Whether any table is being read into memory. */
  isLoading(): boolean;
  /**
   * Returns why the table cannot switch to its new topic yet because of another table, which must switch at the same
   * moment. Returns undefined if no table holds up the swap.
   */
  whyHeld(name: string): string | undefined;
  /**
   * Updates the routing of requests to tables. Call it after a table was opened or closed, or has switched its topic.
   * Until the call, requests do not see that change.
   */
  publish(): void;
}

/**
 * A swap that has stopped writes for this long counts as a trouble, unless this node is still reading the new topic.
 */
const longStopMs = 60_000;

/**
 * Holds the topics that are loaded under one table name, each as a `Reading`. There is normally one, and several during
 * a swap. See docs/adr/0026-swaps.md.
 */
export class Slot {
  readonly name: string;
  serving: Reading;
  /** The reason why writes are refused, as text for users. It is undefined if there is no swap. */
  whyNoWrites: string | undefined;
  /** The response to a write while `whyNoWrites` is set. */
  refusal: BitacoraError | undefined;
  readonly #host: SlotHost;
  readonly #handover: Handover | undefined;
  /**
   * The tables that must finish loading before this table starts to load. The list is used only if memory ran out at
   * the node's start. The node then reloads the tables one at a time, so that the higher-ranked ones get memory first.
   */
  #ahead: readonly Slot[] = [];
  #incoming: Reading | undefined;
  /** Topics that were served before, each with the time at which some node last served it. */
  readonly #outgoing = new Map<Reading, number>();
  #others: readonly Standing[] = [];
  /** The reason why a topic is not served, if the table would lose data by it. */
  readonly #losses = new WeakMap<Reading, string | undefined>();
  #loggedFailure: string | undefined;
  /** When the table last began to refuse writes because of a swap. */
  #stoppedAtMs = 0;

  constructor(host: SlotHost, settings: TableSettings, occasion: 'start' | 'added') {
    this.name = settings.name;
    this.#host = host;
    const situation = {
      isAgreed: () => {
        this.judge();
        return this.next === undefined && this.#dissenter === undefined;
      },
      isLoaded: () => this.serving.table.status().ready && !host.isLoading(),
      whyLoses: (former: Former) => this.#whyLoses(this.serving, former),
    };
    this.#handover = host.handover && new Handover(settings.name, settings.topic, host.handover, situation);
    this.serving = host.open(this, settings, occasion);
  }

  /** Whether some node of the cluster has served the table before. */
  get wasServed(): boolean {
    return this.#handover?.choice !== undefined;
  }

  /**
   * Returns whether another cluster seems to have written a record for this table to the register since the last call.
   * A record seems to be another cluster's if this node knows none of the nodes that the record lists.
   */
  noteForeignRecords(): boolean {
    return this.#handover?.noteForeignRecords() ?? false;
  }

  get isLoading(): boolean {
    return this.serving.isLoading || this.#ahead.length > 0;
  }

  /**
   * Returns why the node must not yet open or create one of this table's topics, or undefined if it may. `reading` is
   * the object that will load the topic into memory, and `exists` says whether Kafka has the topic. The method handles
   * both the topic to serve now and the new topic of a swap. Rejects with `log_unavailable`.
   */
  async whyWait(reading: Reading, exists: boolean): Promise<string | undefined> {
    const { topic } = reading.table;
    if (reading !== this.serving) return exists ? reading.whyNotLoaded() : missingTopic(topic);
    const ahead = this.#ahead.find(({ isLoading }) => isLoading);
    if (ahead !== undefined) return `table "${ahead.name}" is read first, because memory is short`;
    this.#ahead = [];
    if (this.next !== undefined && !this.#handover!.hasServed(topic)) return `it is going to have topic "${this.next}"`;
    const why = this.next === undefined ? await this.#handover?.whyNotOpen(exists) : undefined;
    // Decide whether to check that `bitacora load` has finished filling the topic. A swap waits for such a load, and a
    // node that restarts during the swap must wait too. A topic may be the target of a swap if the node detected a swap
    // at its start (`isSwap`), or if the topic is not named like the table.
    const mayBeLoaded = topic !== this.name || this.#handover?.isSwap;
    const delay = why ?? (mayBeLoaded ? await reading.whyNotLoaded() : undefined);
    if (delay !== undefined || this.#handover?.hasServed(topic) !== false) return delay;
    const loss = await this.#whyLoses(reading, this.#handover.former);
    if (loss !== undefined || !exists) return loss;
    return this.#handover.open(topic)
      ? undefined
      : 'the table has just been given another topic, here or at another node';
  }

  /**
   * Returns why the table must not have the topic of `reading` in place of `former`. Rejects with a `BitacoraError`.
   */
  async #whyLoses(reading: Reading, former: Former | undefined): Promise<string | undefined> {
    const { lossCheck } = this.#host;
    const unfinished = former && lossCheck && (await reading.whyNotLoaded());
    const loss = former && !unfinished ? await lossCheck?.whyHeld(former, reading.settings, reading.signal) : undefined;
    this.#losses.set(reading, loss);
    return unfinished ?? loss;
  }

  /**
   * Whether the swap loses nothing, and memory has all of the new topic. Await it after `canSwitch`, and just before
   * the switch.
   */
  async isSwitchSafe(): Promise<boolean> {
    const incoming = this.#incoming;
    if (incoming === undefined) return true;
    try {
      const why = await this.#whyLoses(incoming, this.#handover!.former);
      // Call `isWhole` in any case, because it keeps the table's status up to date with a load.
      return (await incoming.isWhole()) && why === undefined;
    } catch (error) {
      if (error instanceof BitacoraError) return false;
      throw error;
    }
  }

  /**
   * Frees the table's memory, and reads its topic again once the tables in `ahead` have finished loading. Those tables
   * thus get memory first when it is short. The caller must call `SlotHost.publish` afterwards, so that requests see
   * the change.
   */
  retryAfter(ahead: readonly Slot[]): void {
    this.#ahead = ahead;
    this.#reopen(this.serving.settings, 'retry', 'The table is read again, because memory is short.');
  }

  /**
   * The topics that a swap keeps in memory besides the served one: the next topic and former ones. Only other nodes can
   * read them, not clients.
   */
  get beside(): Reading[] {
    return [...(this.#incoming === undefined ? [] : [this.#incoming]), ...this.#outgoing.keys()];
  }

  get incoming(): Reading | undefined {
    return this.#incoming;
  }

  /**
   * Whether the table may switch to the new topic of its swap. Just before the switch, the caller must also await
   * `isSwitchSafe`.
   */
  get canSwitch(): boolean {
    return this.#incoming !== undefined && this.#whyNotSwitch(this.#incoming) === undefined;
  }

  /** The topic that this node is going to switch to. */
  get next(): string | undefined {
    return this.#incoming?.table.topic;
  }

  /**
   * Applies new settings to the table, and begins a swap if the topic differs. The caller must call `SlotHost.publish`
   * afterwards, so that requests see the change.
   */
  want(settings: TableSettings): void {
    const host = this.#host;
    const { serving, name } = this;
    if (this.#incoming?.fits(settings) === false) {
      if (settings.topic === serving.table.topic) host.logger.info(`table "${name}" keeps topic "${settings.topic}"`);
      host.close(this.#incoming, 'remove');
      this.#incoming = undefined;
    }
    if (settings.topic !== serving.table.topic) {
      this.#incoming ??= this.#begin(settings);
      this.#incoming.adopt(settings);
      this.#incoming.dropIndexes(this.#incoming.spareIndexes);
    } else if (serving.fits(settings)) serving.adopt(settings);
    else {
      host.logger.info(`table "${name}" has other settings now, and is opened again`);
      this.#reopen(settings, 'again', 'The table is opened again with other settings.');
    }
    this.#handover?.want(settings.topic);
    this.judge();
  }

  /**
   * Closes all topics that are loaded for the table: the one that it serves, and any that a swap keeps in memory. The
   * caller must call `SlotHost.publish` afterwards, so that requests no longer find the table.
   */
  close(): void {
    this.serving.table.replica.withdraw(new BitacoraError('table_unknown', `The table "${this.name}" was closed.`));
    this.#host.close(this.serving, 'keep');
    for (const reading of this.beside) this.#host.close(reading, 'remove');
    this.#incoming = undefined;
    this.#outgoing.clear();
  }

  /**
   * Closes the topic if the table has swapped away from it and still keeps it in memory. Call this before the topic is
   * opened again.
   */
  vacate(topic: string): void {
    for (const reading of this.#outgoing.keys()) {
      if (reading.table.topic === topic && this.#outgoing.delete(reading)) this.#host.close(reading, 'keep');
    }
  }

  /** Advances the swap, closes old topics whose grace period has ended, and logs a failure of the incoming topic. */
  advance(): void {
    const { clock, graceMs, logger } = this.#host;
    this.judge();
    this.#handover?.advance();
    for (const [reading, usedMs] of this.#outgoing) {
      const nowMs = clock.monotonicMs();
      // With SHARD, nodes that have not switched yet still need this node's shard of the old topic.
      if (this.#others.some(({ topic }) => topic === reading.table.topic)) this.#outgoing.set(reading, nowMs);
      else if (nowMs - usedMs > graceMs) {
        this.#outgoing.delete(reading);
        this.#host.close(reading, 'remove');
        this.#host.publish();
      }
    }
    const incoming = this.#incoming;
    if (incoming === undefined) return;
    const { state, reason } = this.#progressOf(incoming);
    const failure = state === 'failed' ? reason : undefined;
    if (failure !== undefined && failure !== this.#loggedFailure) {
      logger.error(`table "${this.name}" keeps topic "${this.serving.table.topic}", and refuses writes: ${failure}`);
    }
    this.#loggedFailure = failure;
  }

  /** The status of the swap. It is undefined if all nodes serve the same topic, and none is about to switch. */
  get status(): SwapStatus | undefined {
    // First update whether writes are refused. A client that sees in this status that the swap is over expects its next
    // write to succeed.
    this.judge();
    const own = { id: this.#host.ownId, topic: this.serving.table.topic };
    const other = this.#dissenter;
    const hasLeft = [...this.#outgoing.keys()].some(({ table }) => table.topic === other?.topic);
    const isAhead = other?.topic !== own.topic && (other?.next === own.topic || hasLeft);
    const recorded = this.#handover?.objection(own.topic);
    const topic = this.next ?? (isAhead ? own.topic : (other?.next ?? other?.topic ?? recorded?.topic));
    if (topic === undefined) return undefined;
    const nodes = [own, ...this.#others].map(({ id, topic: its }) => ({ id, topic: its, switched: its === topic }));
    if (this.#incoming !== undefined) return { topic, ...this.#progressOf(this.#incoming), nodes };
    if (isAhead || (other === undefined && topic === own.topic)) return { topic, state: 'switched', nodes };
    const reason = `node ${other?.id ?? recorded!.node} has topic "${topic}" for this table, and this node's CONFIG_FILE does not`;
    return { topic, state: 'waiting', reason, nodes };
  }

  /**
   * Lists the troubles of the served topic and of the swap. A swap that is under way is no trouble, unless it waits for
   * long.
   */
  get troubles(): Trouble[] {
    const { table, settings } = this.serving;
    const { topic, state, reason } = this.status ?? {};
    const { whyNoWrites } = this;
    const withOwn = (own: Trouble): Trouble[] => [...table.troubles, { ...own, table: this.name }];
    const failed = (to: string, why: string) =>
      withOwn(trouble('swap_failed', `the table cannot switch to topic "${to}": ${why}`));
    if (state === 'failed') return failed(topic!, reason!);
    const loss = this.#incoming === undefined ? this.#losses.get(this.serving) : undefined;
    if (loss !== undefined) return failed(table.topic, loss);
    const isLong = this.#host.clock.monotonicMs() - this.#stoppedAtMs > longStopMs;
    if (whyNoWrites === undefined || settings.readOnly || state === 'reading' || !isLong) return table.troubles;
    const wait = this.#incoming === undefined ? '' : ` The swap waits: ${reason}`;
    return withOwn(trouble('writes_stopped', `the table takes no writes. ${whyNoWrites}${wait}`));
  }

  get #dissenter(): Standing | undefined {
    return this.#others.find(({ topic, next }) => next !== undefined || topic !== this.serving.table.topic);
  }

  #begin(settings: TableSettings): Reading {
    const { name, serving } = this;
    this.#host.logger.info(
      `table "${name}" is going to switch from topic "${serving.table.topic}" to "${settings.topic}"`,
    );
    const former = [...this.#outgoing.keys()].find((each) => each.fits(settings) && !isGivenUp(each));
    if (former !== undefined && this.#outgoing.delete(former)) return former;
    this.vacate(settings.topic);
    return this.#host.open(this, settings, 'swap');
  }

  #reopen(settings: TableSettings, occasion: Occasion, detail: string): void {
    this.serving.table.replica.withdraw(new BitacoraError('not_caught_up', detail));
    this.#host.close(this.serving, 'keep');
    this.serving = this.#host.open(this, settings, occasion);
  }

  /**
   * Decides whether the table must refuse writes because a swap is under way, at this node or another. It stores the
   * reason as text in `whyNoWrites`, and the error for writers in `refusal`. It logs any change.
   */
  judge(): void {
    const { name } = this;
    this.#others = this.#host.standings(name);
    const why = this.#findWhyNoWrites();
    if (why === this.whyNoWrites) return;
    if (this.whyNoWrites === undefined) this.#stoppedAtMs = this.#host.clock.monotonicMs();
    this.whyNoWrites = why;
    this.refusal = why === undefined ? undefined : new BitacoraError('swap_in_progress', `${why} Nothing was written.`);
    const { logger } = this.#host;
    if (why === undefined) logger.info(`all nodes serve topic "${this.serving.table.topic}" as table "${name}"`);
    else if (!this.serving.settings.readOnly) logger.warn(`table "${name}" takes no writes. ${why}`);
  }

  #findWhyNoWrites(): string | undefined {
    const { name, next } = this;
    const { topic } = this.serving.table;
    const until = 'Writes are taken again when all nodes serve the same topic';
    const orSeparate = 'If that node belongs to another cluster, give each cluster a clusterName of its own.';
    if (next !== undefined) return `This node is going to switch table "${name}" to topic "${next}". ${until}.`;
    const other = this.#dissenter;
    if (other !== undefined) {
      const verb = other.next === undefined ? 'serves' : 'is going to serve';
      return `Node ${other.id} ${verb} topic "${other.next ?? other.topic}" as table "${name}". ${until}. ${orSeparate}`;
    }
    const recorded = this.#handover?.objection(topic);
    if (recorded === undefined) return undefined;
    const changed = `Node ${recorded.node} has changed table "${name}" to topic "${recorded.topic}". ${until}`;
    if (recorded.topic === topic) return `${changed}.`;
    return `${changed}, or ${abandonedAfterMs / 60_000} minutes after the last node with that topic has gone. ${orSeparate}`;
  }

  #progressOf(incoming: Reading): Pick<SwapStatus, 'state' | 'reason' | 'progress'> {
    const { table } = incoming;
    const { state, reason, progress } = table.status();
    if (table.replica.delay !== undefined) return { state: 'waiting', reason: table.replica.delay };
    if (state === 'refused') return { state: 'failed', reason };
    if (!table.isReadyHere) return { state: 'reading', reason: reason ?? 'the node is sorting the keys', progress };
    if (isBuildingIndexes(incoming)) return { state: 'reading', reason: 'the node is building the indexes' };
    const lost = this.#lostIndex(incoming) ?? this.#losses.get(incoming);
    if (lost !== undefined) return { state: 'failed', reason: lost };
    const why = this.#whyNotSwitch(incoming) ?? this.#host.whyHeld(this.name);
    return { state: 'waiting', reason: why ?? 'the node is comparing both topics' };
  }

  #whyNotSwitch(incoming: Reading): string | undefined {
    const { table } = incoming;
    if (!table.isReadyHere || isBuildingIndexes(incoming)) return 'the node is reading the topic';
    const lost = this.#lostIndex(incoming);
    if (lost !== undefined) return lost;
    const { orphan } = table;
    if (orphan !== undefined) return `no node has read partition ${orphan} yet`;
    return this.#handover!.whyNotServe();
  }

  /**
   * Returns why the new topic lacks an index, or undefined if it has all. An index that the served topic has lost too
   * does not count: the switch takes nothing away, and may make room for it. The text names no fields, because it shows
   * among the node's troubles, which need no login.
   */
  #lostIndex(incoming: Reading): string | undefined {
    const lostBy = ({ table }: Reading) => table.indexes?.all.filter(({ failure }) => failure !== undefined) ?? [];
    const lost = lostBy(incoming).find(({ name }) => !lostBy(this.serving).some((each) => each.name === name));
    if (lost === undefined) return undefined;
    return lost.retryBytes === undefined
      ? "an index of the new topic cannot be built. The node's log says which, and why"
      : 'an index of the new topic does not fit into 90% of MEMORY_MAX beside the tables that the node serves. ' +
          'Remove an index or a table from the file, or raise MEMORY_MAX and restart the node';
  }

  /** Serves the incoming topic from now on, if there is one. */
  switch(): void {
    const incoming = this.#incoming;
    if (incoming === undefined) return;
    const { clock, logger } = this.#host;
    const { serving, name } = this;
    const { topic, rowCountText } = incoming.table;
    const detail = `The table has switched to topic "${topic}". Forget all entries, and start again without a position.`;
    serving.table.replica.withdraw(new BitacoraError('position_gone', detail));
    serving.leave();
    this.#outgoing.set(serving, clock.monotonicMs());
    this.serving = incoming;
    this.#incoming = undefined;
    this.#handover!.begin();
    incoming.table.replica.withdraw(undefined);
    incoming.hasMetrics = true;
    this.#host.publish();
    logger.info(`table "${name}" has switched to topic "${topic}" (${rowCountText})`);
    this.judge();
    this.#handover!.advance();
  }
}

function isGivenUp({ hasFailed, table }: Reading): boolean {
  return hasFailed || table.status().state === 'refused';
}

/**
 * Whether an index is still being built. A swap waits for it, because queries that use the index might time out without
 * it.
 */
function isBuildingIndexes({ table }: Reading): boolean {
  return table.indexes?.status.some(({ state }) => state === 'building') ?? false;
}
