import { isDeepStrictEqual } from 'node:util';
import type { Opener } from '../../node/opener.ts';
import { Reading } from '../../node/reading.ts';
import type { TableSettings } from '../../node/table-settings.ts';
import { Tables } from '../../node/tables.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { addToCount } from '../../runtime/maps.ts';
import { bytesOf, type MemoryBudget } from '../../table/memory/memory-budget.ts';
import type { Table } from '../../table/table.ts';

export interface OpenTablesOptions {
  readonly open: Opener;
  readonly memory: MemoryBudget;
  readonly logger: Logger;
}

interface Open<About> {
  readonly reading: Reading;
  about: About;
  /** The value of a counter at the table's last use. A larger number means a more recent use. */
  lastUse: number;
}

/**
 * The most tables that may be open. The limit exists because each table has its own connections to the brokers, and
 * polls its end offsets every two seconds.
 */
export const tablesMax = 32;
/**
 * Tables are closed once memory use exceeds this fraction of the memory limit. It is low enough to take effect before
 * tables of records begin to drop records, and before queries run out of room for their cached columns.
 */
const tablesShare = 0.7;

const readOnly = new BitacoraError(
  'read_only',
  '"bitacora explore" only reads. To write, serve the topic with "bitacora start".',
);

/**
 * The tables that are open in `bitacora explore`. The caller can attach data of the type `About` to each. When memory
 * is short, the least recently used table is closed.
 */
export class OpenTables<About> {
  readonly tables = new Tables([]);
  readonly #options: OpenTablesOptions;
  /** The open tables by their names, in the order in which they were opened. */
  readonly #open = new Map<string, Open<About>>();
  readonly #closing = new Map<string, Promise<void>>();
  readonly #displaced = new Set<string>();
  /** Counts the running statements that need each table, by its name. */
  readonly #kept = new Map<string, number>();
  #uses = 0;
  #isStopped = false;

  constructor(options: OpenTablesOptions) {
    this.#options = options;
    options.memory.makeRoom = (store) => this.#makeRoom(store);
  }

  get all(): { readonly table: Table; readonly about: About }[] {
    return [...this.#open.values()].map(({ reading, about }) => ({ table: reading.table, about }));
  }

  about(name: string): About | undefined {
    return this.#open.get(name)?.about;
  }

  use(name: string): void {
    const open = this.#open.get(name);
    if (open !== undefined) open.lastUse = ++this.#uses;
  }

  /** Until the signal aborts, these tables are not closed for lack of memory. Tables of records shrink instead. */
  keep(names: readonly string[], signal: AbortSignal): void {
    if (signal.aborted) return;
    const count = (change: number): void => {
      for (const name of names) addToCount(this.#kept, name, change);
    };
    count(1);
    signal.addEventListener('abort', () => count(-1));
  }

  /** Returns the names of the tables that were closed to make room since the last call. */
  takeDisplaced(): string[] {
    const names = [...this.#displaced];
    this.#displaced.clear();
    return names;
  }

  /**
   * Opens a table. If it is already open with the same settings and has not failed, it is kept. Otherwise its topic is
   * read anew.
   */
  open(settings: TableSettings, about: About): void {
    const { name } = settings;
    const { logger } = this.#options;
    if (this.#isStopped) throw new BitacoraError('table_unknown', '"bitacora explore" is stopping.');
    const known = this.#open.get(name);
    const works = known?.reading.table.status().state !== 'refused';
    if (known !== undefined && works && isDeepStrictEqual(known.reading.settings, settings)) {
      known.about = about;
      this.use(name);
      return;
    }
    this.close(name);
    if (this.#open.size >= tablesMax) this.#displace(this.#leastUsed([...this.#open.values()])!);
    const opened = this.#options.open({
      settings,
      waitsForTopic: true,
      whyNotCreate: async () => `topic "${name}" no longer exists`,
      whyWait: undefined,
      holdWrites: undefined,
      refuseWrites: () => readOnly,
      // A full memory does not stop `bitacora explore`, and neither does a fatal error of one table (`onFatal`). That
      // table's status reports the problem, and the other tables keep working.
      onMemoryFull: () => {},
      onFatal: ({ message }) => logger.error(`topic "${name}" cannot be shown: ${message}`),
    });
    const reading = new Reading({ settings, opened, vacated: this.#closing.get(name), logger });
    this.#open.set(name, { reading, about, lastUse: ++this.#uses });
    this.#displaced.delete(name);
    this.#publish();
    reading.start();
  }

  close(name: string, why = 'was closed'): void {
    const { memory, logger } = this.#options;
    const reading = this.#open.get(name)?.reading;
    if (reading === undefined) return;
    this.#open.delete(name);
    this.#publish();
    memory.remove(reading.table.store);
    reading.table.replica.withdraw(
      new BitacoraError('table_unknown', `The table "${name}" ${why}. Open its topic again.`),
    );
    const closed: Promise<void> = reading
      .close('remove')
      .catch((error: unknown) => logger.warn({ err: error }, `topic "${name}" was not closed cleanly`))
      .finally(() => this.#closing.get(name) === closed && this.#closing.delete(name))
      .then(() => {});
    this.#closing.set(name, closed);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all([...[...this.#open.values()].map(({ reading }) => reading.stop()), ...this.#closing.values()]);
  }

  /**
   * Closes the least recently used tables while memory is short. `store` is the store that is growing. Returns false if
   * its topic would not fit into memory even alone, so that its table should stop reading instead.
   */
  #makeRoom(store: unknown): boolean {
    const { memory } = this.#options;
    while (memory.usedBytes > memory.bytesMax * tablesShare) {
      // Closing an empty table, such as one that has stopped for lack of memory, would free nothing.
      const holders = [...this.#open.values()].filter(({ reading }) => reading.table.store.size.values > 0);
      const grown = holders.find(({ reading }) => reading.table.store === store);
      // A table that is alone may take all memory.
      if (grown === undefined || holders.length === 1) break;
      if (this.#cannotFitAlone(grown.reading)) return false;
      const unneeded = holders.filter(({ reading }) => !this.#kept.has(reading.table.name));
      if (unneeded.every((each) => each === grown)) break;
      this.#displace(this.#leastUsed(unneeded)!);
    }
    return true;
  }

  /**
   * Whether the topic would not fit into memory even if all other tables were closed. It extrapolates from the part
   * that has been read. It returns false until the table fills a quarter of the memory, because keys that are
   * overwritten later make an earlier estimate unreliable.
   */
  #cannotFitAlone({ table, settings }: Reading): boolean {
    const { bytesMax } = this.#options.memory;
    const { progress } = table.status();
    if (settings.rows === 'records' || !progress?.offsetsDone) return false;
    const bytes = bytesOf([table.store]);
    return bytes > bytesMax / 4 && (bytes * progress.offsetsTotal) / progress.offsetsDone > bytesMax;
  }

  #leastUsed(among: readonly Open<About>[]): Open<About> | undefined {
    return among.toSorted((a, b) => a.lastUse - b.lastUse)[0];
  }

  #displace({ reading: { table } }: Open<About>): void {
    this.#options.logger.info(`closed table "${table.name}", the least used one, to make room for others`);
    this.close(table.name, 'was closed to make room for others');
    this.#displaced.add(table.name);
  }

  #publish(): void {
    this.tables.replace(
      this.all.map(({ table }) => table),
      [],
    );
  }
}
