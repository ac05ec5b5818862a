import type { Cluster } from '../../cluster/cluster.ts';
import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError, FatalError } from '../../runtime/errors.ts';
import type { Service } from '../../runtime/lifecycle.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { MemoryBudget } from '../../table/replica/memory-budget.ts';
import type { Table } from '../../table/table.ts';
import type { TableList, TableSettings, TableSource } from '../table-settings.ts';
import { Tables } from '../tables.ts';
import type { Opener } from './opener.ts';
import { Reading } from './reading.ts';
import { type Occasion, Slot, type SlotHost } from './slot.ts';

export interface TableKeeperOptions {
  readonly list: TableList;
  readonly source: TableSource | undefined;
  readonly open: Opener;
  readonly cluster: Pick<Cluster, 'ownId' | 'standings'>;
  readonly memory: Pick<MemoryBudget, 'setGuest'>;
  /** Whether READ_ONLY is set for the whole node. */
  readonly isReadOnly: boolean;
  readonly readTimeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
  /** No table is left that can be served. */
  readonly onFatal: (error: FatalError) => void;
}

const advanceEveryMs = 100;

const notServed = new BitacoraError(
  'swap_in_progress',
  'This node does not serve that topic as a table now. Nothing was written.',
);
const readOnly = new BitacoraError('read_only', 'This table takes no writes (readOnly in CONFIG_FILE).');

/** Opens, closes and swaps the tables of a node, so that they are as its configuration says. */
export class TableKeeper implements Service {
  readonly name = 'tables';
  readonly tables: Tables;
  #list: TableList;
  readonly #options: TableKeeperOptions;
  readonly #host: SlotHost;
  #slots: ReadonlyMap<string, Slot>;
  /** Opened while the node runs, and not ready so far. They must not make it unready: all nodes open them at the same time. */
  readonly #late = new Set<Table>();
  /** By topic. */
  readonly #closing = new Map<string, Promise<void>>();
  #cancel: () => void = () => {};
  #isStopped = false;

  constructor(options: TableKeeperOptions) {
    const { list, cluster, readTimeoutMs: graceMs, clock, logger } = options;
    this.#options = options;
    this.#list = list;
    this.#host = {
      ...{ ownId: cluster.ownId, graceMs, clock, logger },
      open: (...request) => this.#open(...request),
      close: (...request) => this.#close(...request),
      standings: (name) => cluster.standings(name),
      publish: () => this.#publish(),
    };
    this.#slots = new Map(list.map((settings) => [settings.name, new Slot(this.#host, settings, 'start')]));
    this.tables = new Tables(this.#served, {
      isLate: (table) => this.#late.has(table),
      swapOf: (name) => this.#slots.get(name)?.status,
      nextOf: (name) => this.#slots.get(name)?.next,
    });
  }

  /** As the configuration last said. */
  get list(): TableList {
    return this.#list;
  }

  async run(): Promise<void> {
    const { source, clock, logger } = this.#options;
    for (const { serving } of this.#slots.values()) serving.start();
    source?.watch(clock, logger, (list) => this.change(list));
    this.#advance();
  }

  retire(): void {
    this.#options.source?.stop();
    for (const { table } of this.#readings) table.retire();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#options.source?.stop();
    this.#cancel();
    await Promise.all([...this.#readings.map((reading) => reading.stop()), ...this.#closing.values()]);
  }

  /** Throws a `FatalError` if the change cannot be made, and then changes nothing. */
  change(list: TableList): void {
    const { logger } = this.#options;
    const names = new Set(list.map(({ name }) => name));
    const staying = [...this.#slots.values()].filter(({ name }) => names.has(name));
    const users = new Map(staying.map(({ name, serving }) => [serving.table.topic, name]));
    for (const { name, topic } of list) {
      const user = users.get(topic) ?? name;
      if (user === name) continue;
      throw new FatalError(`table "${user}" still serves topic "${topic}": give it to table "${name}" after that swap`);
    }
    for (const [name, slot] of this.#slots) {
      if (names.has(name)) continue;
      slot.close();
      logger.info(`table "${name}" is closed`);
    }
    for (const slot of staying) for (const { name, topic } of list) if (name !== slot.name) slot.vacate(topic);
    const known = this.#slots;
    // First, because a table may give up a topic that a new one takes.
    for (const settings of list) known.get(settings.name)?.want(settings);
    this.#slots = new Map(list.map((each) => [each.name, known.get(each.name) ?? new Slot(this.#host, each, 'added')]));
    this.#list = list;
    this.#publish();
  }

  get #served(): ConstructorParameters<typeof Tables>[0] {
    const [first, ...others] = [...this.#slots.values()].map(({ serving }) => serving.table);
    return [first!, ...others];
  }

  get #readings(): Reading[] {
    return [...this.#slots.values()].flatMap(({ serving, beside }) => [serving, ...beside]);
  }

  #publish(): void {
    const beside = [...this.#slots.values()].flatMap((slot) => slot.beside.map(({ table }) => table));
    this.tables.replace(this.#served, beside);
  }

  #advance(): void {
    const { memory, clock, logger } = this.#options;
    for (const slot of this.#slots.values()) {
      slot.advance();
      const { table } = slot.serving;
      for (const reading of slot.beside) memory.setGuest(reading.table.store, true);
      if (this.#late.has(table) && !table.status().ready) continue;
      memory.setGuest(table.store, false);
      if (!this.#late.delete(table)) continue;
      logger.info(`ready: table "${table.name}" (${table.rowCount.toLocaleString('en-US')} keys)`);
    }
    this.#cancel = clock.after(advanceEveryMs, () => this.#advance());
  }

  #open(slot: Slot, settings: TableSettings, occasion: Occasion): Reading {
    const { list, open, memory, isReadOnly, clock, logger } = this.#options;
    const isSwap = occasion === 'swap';
    const opened = open({
      settings,
      waitsForTopic: occasion !== 'start' || list.length > 1,
      mayCreate: !isSwap,
      refuseWrites: () => {
        if (reading.settings.readOnly) return isReadOnly ? undefined : readOnly;
        return slot.refusal ?? (slot.serving === reading ? undefined : notServed);
      },
      onFatal: (error) => this.#fail(reading, error),
    });
    // A node that restarts during a swap must not serve half of a load either.
    const waitsFor = { topic: isSwap, load: isSwap || settings.topic !== settings.name };
    const vacated = this.#closing.get(settings.topic);
    const reading: Reading = new Reading({ settings, opened, vacated, waitsFor, clock, logger });
    if (occasion === 'start') return reading;
    reading.hasMetrics = !isSwap;
    memory.setGuest(reading.table.store, occasion !== 'again');
    this.#late.add(reading.table);
    reading.start();
    return reading;
  }

  #close(reading: Reading, snapshot: 'keep' | 'remove'): void {
    const { topic } = reading.table;
    this.#late.delete(reading.table);
    const closed = reading
      .close(snapshot)
      .catch((error: unknown) => this.#options.logger.warn({ err: error }, `topic "${topic}" was not closed cleanly`))
      .finally(() => this.#closing.get(topic) === closed && this.#closing.delete(topic));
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
