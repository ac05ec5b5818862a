import { NamedView, type ViewSettings } from '../query/named-view.ts';
import { type Clock, pause } from '../runtime/clock.ts';
import { BitacoraError, FatalError } from '../runtime/errors.ts';
import type { Service } from '../runtime/lifecycle.ts';
import type { Logger } from '../runtime/logger.ts';
import { type Trouble, trouble, troublesOf } from '../runtime/troubles.ts';
import type { MemoryBudget } from '../table/memory/memory-budget.ts';
import type { Table } from '../table/table.ts';
import type { LastServed } from './last-served.ts';
import type { Opener } from './opener.ts';
import { Reading } from './reading.ts';
import { type Occasion, Slot, type SlotHost } from './slot.ts';
import { SwapCatchUp } from './swaps/catch-up.ts';
import { Changeover } from './swaps/changeover.ts';
import type { HandoverOptions } from './swaps/handover.ts';
import type { LossCheck } from './swaps/loss-check.ts';
import type { Register } from './swaps/register.ts';
import type { TableList, TableSettings, TableSource } from './table-settings.ts';
import { Tables } from './tables.ts';

export interface TableKeeperOptions {
  readonly list: TableList;
  readonly source: TableSource | undefined;
  readonly open: Opener;
  readonly cluster: HandoverOptions['cluster'];
  /** The register, or undefined if the tables do not come from a file. The keeper stops it. */
  readonly register: Register | undefined;
  readonly lossCheck?: Pick<LossCheck, 'whyHeld'>;
  readonly lastServed?: Pick<LastServed, 'topicOf' | 'note'>;
  readonly memory: Pick<MemoryBudget, 'setGuest'>;
  /** Whether READ_ONLY is set for the whole node. */
  readonly isReadOnly: boolean;
  readonly readTimeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Is called when no table is left that can be served. */
  readonly onFatal: (error: FatalError) => void;
}

const advanceEveryMs = 100;
/**
 * After its process was frozen, a node waits this long for its list of members to show the nodes that have joined in
 * the meantime.
 */
const relistedWithinMs = 1_000;

const notServed = new BitacoraError(
  'swap_in_progress',
  'This node does not serve that topic as a table now. Nothing was written.',
);
const readOnly = new BitacoraError('read_only', 'This table takes no writes (readOnly in CONFIG_FILE).');
const uninformed =
  'The node cannot read the topic CLUSTER_NAME-members, so it cannot tell whether a table has been swapped. It keeps trying; check Kafka.';

/** Opens, closes and swaps the tables of a node, so that they are as its configuration says. */
export class TableKeeper implements Service {
  readonly name = 'tables';
  readonly tables: Tables;
  #list: TableList;
  readonly #options: TableKeeperOptions;
  readonly #host: SlotHost;
  readonly #catchUp: SwapCatchUp | undefined;
  readonly #changeover: Changeover;
  /**
   * The `Slot` of each table, which holds its loaded topics, by table name. The configured tables come first. Removed
   * tables follow, as long as the configured joins (*relations*) of other tables still read them.
   */
  #slots: Map<string, Slot>;
  /**
   * The tables that were opened after the start and are not ready yet. They do not count toward the node's readiness.
   * All nodes open such a table at once, so all would become unready together.
   */
  readonly #late = new Set<Table>();
  /** The tables that were added after the start, and have yet to show that they fit beside the others. */
  readonly #newcomers = new WeakSet<Slot>();
  /** The promise of each table that is being closed, by topic. */
  readonly #closing = new Map<string, Promise<void>>();
  /** Aborting a topic's controller ends the comparison of its snapshot, which would delay a stop or a new reading. */
  readonly #hurries = new Map<string, AbortController>();
  /** The JSON of the views that were checked against the relations in service. */
  #checkedViews: ReadonlySet<string> = new Set();
  #cancel: () => void = () => {};
  #isRetired = false;
  #isStopped = false;
  #hasLearned = false;
  /**
   * The reason why the node cannot read the register. While it is set, the node may miss a swap, so it accepts no
   * writes.
   */
  #whyUninformed: string | undefined;
  /**
   * Whether the node is still loading its initial tables, all at the same time. If memory runs out in that phase, it
   * reloads them one at a time.
   */
  #isStarting = true;

  constructor(options: TableKeeperOptions) {
    const { list, cluster, register, lossCheck, lastServed, readTimeoutMs: graceMs, clock, logger } = options;
    this.#options = options;
    this.#list = list;
    const catchUp = register && new SwapCatchUp(() => this.#learn(register), clock);
    this.#catchUp = catchUp;
    this.#host = {
      handover: register && catchUp && { register, catchUp, cluster, lastServed, clock },
      lossCheck,
      isLoading: () => this.#isLoading,
      ownId: cluster.ownId,
      graceMs,
      clock,
      logger,
      open: (...request) => this.#open(...request),
      close: (...request) => this.#close(...request),
      standings: (name) => cluster.standings(name),
      whyHeld: (name) => this.#changeover.whyHeld(name),
      publish: () => this.#publish(),
    };
    this.#changeover = new Changeover(list, {
      graceMs,
      clock,
      logger,
      slots: () => this.#slots,
      close: (slot) => {
        this.#remove(slot);
        this.#publish();
      },
      publish: () => this.#publish(),
    });
    this.#slots = new Map(list.map((settings) => [settings.name, new Slot(this.#host, settings, 'start')]));
    this.tables = new Tables([], {
      isLate: (table) => this.#late.has(table),
      swapOf: (name) => this.#slots.get(name)?.status,
      whyNoWrites: (name) => this.#slots.get(name)?.whyNoWrites ?? this.#whyUninformed,
      nextOf: (name) => this.#slots.get(name)?.next,
    });
    this.#publish();
  }

  /** The tables in the latest configuration. */
  get list(): TableList {
    return this.#list;
  }

  /** Lists the troubles of all tables, and of the file that configures them. */
  get troubles(): Trouble[] {
    const all = troublesOf([...this.#slots.values(), this.#options.source]);
    if (this.#whyUninformed === undefined || this.#list.every(({ readOnly }) => readOnly)) return all;
    if (all.some(({ code }) => code === 'kafka_unreachable')) return all;
    const advice = 'Check the brokers that lead that topic, and the node’s rights to it.';
    return [trouble('writes_fail', `no table takes writes. ${this.#whyUninformed}`, advice), ...all];
  }

  async run(): Promise<void> {
    const { source, clock, logger } = this.#options;
    for (const { serving } of this.#slots.values()) serving.start();
    source?.watch(clock, logger, (list) => this.change(list));
    this.#advance();
  }

  retire(): void {
    this.#isRetired = true;
    this.#options.source?.stop();
    for (const { table } of this.#readings) table.writes.retire();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#options.source?.stop();
    this.#cancel();
    this.#noteServed();
    for (const hurry of this.#hurries.values()) hurry.abort();
    await Promise.all([...this.#readings.map((reading) => reading.stop()), ...this.#closing.values()]);
    await this.#options.register?.stop();
  }

  /** Applies a new list of tables. Throws a `FatalError`, and changes nothing, if the change is not possible. */
  change(list: TableList): void {
    const names = new Set(list.map(({ name }) => name));
    const staying = [...this.#slots.values()].filter(({ name }) => names.has(name));
    const users = new Map(staying.map(({ name, serving }) => [serving.table.topic, name]));
    for (const { name, topic } of list) {
      const user = users.get(topic) ?? name;
      if (user === name) continue;
      throw new FatalError(`table "${user}" still serves topic "${topic}": give it to table "${name}" after that swap`);
    }
    // Refuse a view that has the name of a table that is still open. Rights are granted by name, so a client's right to
    // the view would also give it access to that whole table. Even a table that was removed from the configuration
    // stays open for a while if other tables are configured to join its rows.
    const taken = list.flatMap(({ views = [] }) => views).find(({ name }) => this.#slots.has(name))?.name;
    if (taken !== undefined) {
      throw new FatalError(`table "${taken}" is still open: remove it first, and add the view when it has closed`);
    }
    const removed = [...this.#slots.values()].filter(({ name }) => !names.has(name));
    for (const slot of removed) {
      const { settings } = slot.serving;
      if (list.some(({ topic }) => topic === settings.topic)) this.#remove(slot);
      else if (slot.next !== undefined) slot.want(settings);
    }
    for (const slot of this.#slots.values()) {
      for (const { name, topic } of list) if (name !== slot.name) slot.vacate(topic);
    }
    const known = this.#slots;
    // Existing tables change first, because one may give up a topic that a new table takes.
    for (const settings of list) known.get(settings.name)?.want(settings);
    this.#slots = new Map(list.map((each) => [each.name, known.get(each.name) ?? new Slot(this.#host, each, 'added')]));
    for (const [name, slot] of known) if (!names.has(name)) this.#slots.set(name, slot);
    this.#list = list;
    this.#changeover.want(list);
    this.#publish();
  }

  /** Closes a table and forgets it. The caller must call `#publish` afterwards. */
  #remove(slot: Slot): void {
    this.#slots.delete(slot.name);
    slot.close();
    this.#options.logger.info(`table "${slot.name}" is closed`);
  }

  get #served(): ConstructorParameters<typeof Tables>[0] {
    const [first, ...others] = [...this.#slots.values()].map(({ serving }) => serving.table);
    return [first!, ...others];
  }

  get #readings(): Reading[] {
    return [...this.#slots.values()].flatMap(({ serving, beside }) => [serving, ...beside]);
  }

  get #isLoading(): boolean {
    return [...this.#slots.values()].some(({ isLoading }) => isLoading);
  }

  /**
   * Finds out whether this node has missed a swap, and makes each table refuse writes while its swap is under way. It
   * reads the register first. It also asks the other nodes if the register has no record of this cluster for some
   * table, or has a new record that lists only unknown nodes. Rejects with a `BitacoraError`.
   */
  async #learn(register: Register): Promise<void> {
    const { cluster, clock, logger } = this.#options;
    await register.refresh().catch((error: unknown) => {
      if (error instanceof BitacoraError && this.#whyUninformed === undefined && !this.#isStopped) {
        this.#whyUninformed = uninformed;
        logger.warn(`no table takes writes. ${uninformed}`);
      }
      throw error;
    });
    const slots = [...this.#slots.values()];
    const hasNews = slots.filter((slot) => slot.noteForeignRecords()).length > 0;
    if (hasNews && this.#hasLearned) await pause(clock, relistedWithinMs);
    if (hasNews || !slots.every(({ wasServed }) => wasServed)) await cluster.askAll();
    if (this.#whyUninformed !== undefined) logger.info('the node can tell again whether a table has been swapped');
    this.#hasLearned = true;
    this.#whyUninformed = undefined;
    for (const slot of this.#slots.values()) slot.judge();
  }

  #publish(): void {
    const viewsByTable = new Map(this.#list.map(({ name, views }) => [name, views]));
    if (!this.#changeover.isBehind) {
      this.#checkedViews = new Set(this.#list.flatMap(({ views = [] }) => views.map((view) => JSON.stringify(view))));
    }
    // The former relations could let the includes or writes of a new view reach other companies.
    const safe = (view: ViewSettings): ViewSettings => {
      const { insert: _insert, update: _update, delete: _delete, ...reading } = view;
      return this.#checkedViews.has(JSON.stringify(view)) ? view : { ...reading, relations: [] };
    };
    for (const { name, serving } of this.#slots.values()) {
      serving.table.relations = this.#changeover.relationsOf(name);
      // A changed view may take rights away, so it applies at once, even during a swap.
      const views = viewsByTable.get(name) ?? [];
      serving.table.views = new Map(views.map((view) => [view.name, new NamedView(safe(view))]));
    }
    for (const slot of this.#slots.values()) this.#markGuests(slot);
    const beside = [...this.#slots.values()].flatMap((slot) => slot.beside.map(({ table }) => table));
    this.tables.replace(this.#served, beside);
  }

  #markGuests(slot: Slot): void {
    const { memory } = this.#options;
    memory.setGuest(slot.serving.table.store, this.#newcomers.has(slot));
    for (const { table } of slot.beside) memory.setGuest(table.store, true);
  }

  /**
   * Gives up the guests that no longer fit, as when other tables have grown. A new table that fits whole is no guest
   * any more.
   */
  #checkGuests(slot: Slot): void {
    for (const { table } of slot.beside) table.replica.checkMemory();
    if (!this.#newcomers.has(slot)) return;
    const { table } = slot.serving;
    table.replica.checkMemory();
    if (table.isReadyHere && this.#newcomers.delete(slot)) this.#markGuests(slot);
  }

  #advance(): void {
    const { register, clock, logger } = this.#options;
    // Another process may have written a record to the register's topic that asks whether this node's id is in use.
    // Reply that it is. Do not reply during shutdown, so that this node's replacement can use the same id.
    if (!this.#isRetired) register?.answer();
    for (const slot of this.#slots.values()) {
      this.#checkGuests(slot);
      slot.advance();
      const { table } = slot.serving;
      if (!this.#late.has(table) || !table.status().ready) continue;
      this.#late.delete(table);
      logger.info(`ready: table "${table.name}" (${table.rowCountText})`);
    }
    this.#changeover.advance();
    this.#noteServed();
    this.#isStarting &&= [...this.#slots.values()].some(
      ({ serving }) => !['serving', 'refused'].includes(serving.table.status().state),
    );
    this.#cancel = clock.after(advanceEveryMs, () => this.#advance());
  }

  /** Remembers the tables for the next start. A table counts from when it is served, so a mistyped name never does. */
  #noteServed(): void {
    const { lastServed } = this.#options;
    const served = this.#list.flatMap(({ name }) => {
      const { table } = this.#slots.get(name)!.serving;
      const topic = table.replica.hasCaughtUp ? table.topic : lastServed?.topicOf(name);
      return topic === undefined ? [] : [{ name, topic }];
    });
    if (served[0]?.name === this.#list[0].name) lastServed?.note(served);
  }

  #open(slot: Slot, settings: TableSettings, occasion: Occasion): Reading {
    const { list, open, isReadOnly, logger } = this.#options;
    const isSwap = occasion === 'swap';
    const opened = open({
      settings,
      waitsForTopic: occasion !== 'start' || list.length > 1,
      whyWait:
        this.#catchUp === undefined && occasion === 'start'
          ? undefined
          : (exists) => reading.delayed(slot.whyWait(reading, exists)),
      holdWrites: this.#catchUp && (() => this.#catchUp!.pending()),
      refuseWrites: () => {
        if (reading.settings.readOnly) return isReadOnly ? undefined : readOnly;
        return slot.refusal ?? (slot.serving === reading ? undefined : notServed);
      },
      // `#readInTurns` may close this table in order to reload the tables one at a time. Defer it, because the table
      // calls `onMemoryFull` in the middle of applying records.
      onMemoryFull: () => queueMicrotask(() => this.#readInTurns(reading)),
      onFatal: (error) => this.#fail(reading, error),
    });
    this.#hurries.get(settings.topic)?.abort();
    const vacated = this.#closing.get(settings.topic);
    const reading: Reading = new Reading({ settings, opened, vacated, logger });
    if (occasion === 'start') return reading;
    reading.hasMetrics = !isSwap;
    // A table that was not served counts as added when it is opened again with other settings.
    if (occasion === 'added' || (occasion === 'again' && slot.serving.table.status().state === 'refused')) {
      this.#newcomers.add(slot);
    }
    if (occasion !== 'retry') this.#late.add(reading.table);
    reading.start();
    return reading;
  }

  /**
   * Handles a table that runs out of memory while all tables load concurrently at the start. Which table fails then is
   * a matter of chance. So this method ranks the tables, and reloads the failed table and all lower ones, one at a
   * time. Tables that the cluster has served before rank first. Otherwise the order of the configuration applies.
   */
  #readInTurns(failed: Reading): void {
    const ranked = [...this.#slots.values()].sort((a, b) => Number(b.wasServed) - Number(a.wasServed));
    const first = ranked.findIndex(({ serving }) => serving === failed);
    if (!this.#isStarting || this.#isStopped || first < 0 || first === ranked.length - 1) return;
    this.#isStarting = false;
    const names = ranked.map(({ name }) => `"${name}"`).join(', ');
    this.#options.logger.warn(`the tables do not fit into memory together, so they are read one by one: ${names}`);
    for (const [i, slot] of ranked.entries()) if (i >= first) slot.retryAfter(ranked.slice(0, i));
    this.#publish();
  }

  #close(reading: Reading, snapshot: 'keep' | 'remove'): void {
    const { topic } = reading.table;
    this.#late.delete(reading.table);
    const hurry = new AbortController();
    this.#hurries.set(topic, hurry);
    const closed = reading
      .close(snapshot, hurry.signal)
      .catch((error: unknown) => this.#options.logger.warn({ err: error }, `topic "${topic}" was not closed cleanly`))
      .finally(() => {
        if (this.#closing.get(topic) !== closed) return;
        this.#closing.delete(topic);
        this.#hurries.delete(topic);
      });
    this.#closing.set(topic, closed);
  }

  #fail(reading: Reading, error: FatalError): void {
    const { logger, onFatal } = this.#options;
    const { name } = reading.table;
    reading.hasFailed = true;
    if (this.#isStopped || this.#slots.get(name)?.serving !== reading) return;
    if ([...this.#slots.values()].every(({ serving }) => serving.hasFailed)) onFatal(error);
    else logger.error(`table "${name}" is not served until the node is restarted: ${error.message}`);
  }
}
