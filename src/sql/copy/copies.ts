import type { DuckDBInstance } from '@duckdb/node-api';
import { getOrAdd } from '../../runtime/maps.ts';
import { firstNotices } from '../limits.ts';
import type { Notice } from '../notice.ts';
import { isOutOfMemory, SqlError } from '../sql-error.ts';
import { Copy, type OpenedFeed } from './copy.ts';
import type { Ask, Sought } from './messages.ts';
import type { CopiedTable, Part, TableShape } from './shape.ts';
import { disconnect, type Snapshot, Snapshots } from './snapshots.ts';

/**
 * The tables that one statement has opened in DuckDB. Its connection sees them as they were at that time, even if later
 * statements update them.
 */
export interface OpenTables extends Snapshot {
  readonly tables: readonly CopiedTable[];
  readonly positions: Readonly<Record<string, readonly number[]>>;
  readonly notices: readonly Notice[];
  /** Has an item for each of the tables that come from copies. */
  readonly tableNotices: ReadonlyMap<string, TableNotices>;
  /** Estimates the size of the copies that have since been replaced or dropped. DuckDB keeps them until `close`. */
  outdatedBytes(): number;
}

type TableNotices = Pick<Copy, 'gapNotices' | 'columnNotices'>;

/** A table's copy as it was at one moment. */
interface Version extends TableNotices {
  readonly table: CopiedTable;
  readonly positions: readonly number[];
  /** Estimates the version's size if the copy has since been replaced or dropped. Otherwise it returns 0. */
  outdatedBytes(): number;
}

/** A version that later statements can open too, until it is released. */
export interface Pin extends Version {
  /** Never rejects. Statements that have opened the version keep their rows. */
  release(): Promise<void>;
}

/** The columns and the positions of a table in memory, from which one statement goes on to read the table's log. */
export interface Fork extends ReturnType<Copy['fork']> {
  /** The table's `relation` has no meaning. */
  readonly table: CopiedTable;
  readonly positions: readonly number[];
  readonly snapshots: Snapshots;
}

/** Takes the current versions of tables. Their copies stay locked until it has finished. */
type Use<T> = (versions: Version[]) => Promise<T>;

const noticesMax = 20;
/** A preview with more rows or columns than these comes from a copy, which its repetitions can use again. */
const previewMax = { rows: 2_000, columns: 200 };
/**
 * A copy takes columns that no statement has named only if it then fits into this share of DuckDB's memory. Columns
 * join its stored rows only while no more than this share is in use.
 */
const wholeShare = 1 / 2;

/**
 * Keeps DuckDB's copies of the node's tables, which all statements of one SQL process share. The `signal` of a method
 * aborts its wait while another statement is copying.
 */
export class Copies {
  readonly snapshots: Snapshots;
  readonly #copies = new Map<string, Copy>();
  readonly #wholeBytesMax: number;

  /** `bytesMax` is DuckDB's memory limit. */
  constructor(instance: DuckDBInstance, bytesMax = Number.POSITIVE_INFINITY) {
    this.#wholeBytesMax = bytesMax * wholeShare;
    this.snapshots = new Snapshots(instance);
  }

  /**
   * Returns the columns of the tables. If a table is not copied yet, its rows are read to infer the columns, but are
   * not stored.
   */
  async shapes(names: readonly string[], ask: Ask, signal?: AbortSignal): Promise<TableShape[]> {
    const shapes: TableShape[] = [];
    for (const name of names) shapes.push(await this.#withCopy(name, ask, signal, async (copy) => copy.shape));
    return shapes;
  }

  /** Infers the table's columns as `shapes` does, and returns a fork of them. */
  fork(name: string, ask: Ask, signal: AbortSignal): Promise<Fork> {
    return this.#withCopy(name, ask, signal, async (copy) => {
      const { table, positions } = versionOf(copy);
      const fork = copy.fork();
      const storedNames = fork.reader.columns.map(({ storedName }) => storedName);
      return { ...fork, table: { ...table, storedNames, paths: undefined }, positions, snapshots: this.snapshots };
    });
  }

  /** Drops the rows of the idle copies of all tables but `kept`, and returns whether there were any. */
  async dropIdle(kept: readonly string[]): Promise<boolean> {
    const idle = [...this.#copies.values()].filter((copy) => copy.isDroppable && !kept.includes(copy.name));
    await Promise.all(idle.map((copy) => copy.dropRows()));
    return idle.length > 0;
  }

  /**
   * Updates the copies of the tables, and opens them for one statement. If the `part` has only a few rows, those are
   * fetched for this statement alone, and the table is not copied.
   */
  async open(names: readonly string[], ask: Ask, part: Part = {}, signal?: AbortSignal): Promise<OpenTables> {
    const { key, rowCount } = part;
    const needsFirst = rowCount !== undefined && !this.#copies.get(names[0]!)?.stores(part);
    const sought = key !== undefined ? { key } : needsFirst ? { rowCount } : undefined;
    const few = sought && (await this.#openFew(names[0]!, sought, ask, signal).catch(fail));
    return few ?? this.#openAll(names, ask, part, signal, (versions) => this.openPinned(versions)).catch(fail);
  }

  /** Updates the copies of the tables, and pins them with all columns. The caller must release each pin. */
  async pin(names: readonly string[], ask: Ask, signal?: AbortSignal): Promise<Pin[]> {
    const pinned = (version: Version): Pin => ({ ...version, release: this.snapshots.pin(version.table.relation) });
    return this.#openAll(names, ask, {}, signal, async (versions) => versions.map(pinned)).catch(fail);
  }

  /** Opens versions for one statement. Each must be pinned, or its copy locked. */
  async openPinned(versions: readonly Version[]): Promise<OpenTables> {
    const tables = versions.map(({ table }) => table);
    return {
      ...(await this.snapshots.take(tables.map(({ relation }) => relation))),
      outdatedBytes: () => versions.reduce((sum, version) => sum + version.outdatedBytes(), 0),
      tables,
      positions: Object.fromEntries(versions.map(({ table, positions }) => [table.name, positions])),
      notices: noticesOf(versions),
      tableNotices: new Map(versions.map((version) => [version.table.name, version])),
    };
  }

  /** Returns undefined if the statement needs a copy after all, because too few first rows could be fetched. */
  async #openFew(name: string, sought: Sought, ask: Ask, signal?: AbortSignal): Promise<OpenTables | undefined> {
    if ('rowCount' in sought && sought.rowCount > previewMax.rows) return undefined;
    const connection = await this.snapshots.instance.connect();
    const close = (): Promise<void> => disconnect(connection);
    let open: OpenTables | undefined;
    try {
      await this.#withCopy(name, ask, signal, async (copy) => {
        if ('rowCount' in sought && copy.storedNames.length > previewMax.columns) return false;
        const found = await copy.find(sought, ask, connection, 'found');
        if (found === undefined) return undefined;
        if (found === 'too few') return false;
        const own = { tables: [found.table], positions: { [name]: found.positions }, notices: noticesOf([copy]) };
        open = { ...own, tableNotices: new Map([[name, copy]]), outdatedBytes: () => 0, connection, close };
        return true;
      });
      return open;
    } finally {
      if (open === undefined) await close();
    }
  }

  /**
   * Brings DuckDB's copies of the tables up to date, and passes them to `use`. If memory runs out, it drops the
   * idle copies of other tables from DuckDB, and tries once more. The table that ran out of memory is then copied
   * afresh, which also frees the space of its deleted rows.
   */
  async #openAll<T>(
    names: readonly string[],
    ask: Ask,
    part: Part,
    signal: AbortSignal | undefined,
    use: Use<T>,
  ): Promise<T> {
    const hadRows = names.some((name) => this.#copies.get(name)?.relation !== undefined);
    for (let mayDrop = true; ; ) {
      try {
        const opening = await this.#tryToOpen(names, ask, part, signal, use);
        if (opening !== undefined) return opening;
      } catch (error) {
        if (!mayDrop || !isOutOfMemory(error) || !((await this.dropIdle(names)) || hadRows)) throw error;
        mayDrop = false;
      }
    }
  }

  /**
   * Updates the copies of the tables, and passes them to `use`. Returns undefined if the node has ended
   * its stream of rows (feed) for one of the tables. The caller must then try again.
   */
  async #tryToOpen<T>(
    names: readonly string[],
    ask: Ask,
    part: Part,
    signal: AbortSignal | undefined,
    use: Use<T>,
  ): Promise<T | undefined> {
    // All statements lock tables in sorted order, so they cannot deadlock.
    const sorted = [...new Set(names)].sort();
    const feeds = await Promise.all(sorted.map((name) => openFeed(name, ask)));
    const copies = sorted.map((name) => this.#copy(name));
    const refresh = (copy: Copy, i: number): Promise<boolean> => copy.refresh(feeds[i]!, ask, part);
    // Update DuckDB's copies of several tables in two rounds. The first round locks one table at a time, and does the
    // slow work of fetching its rows. The second locks all tables together and opens the transaction. With a single
    // round, fetching one large table would keep the others locked.
    const hasSeveral = copies.length > 1;
    for (const [i, copy] of copies.entries()) {
      if (hasSeveral && !(await locking([copy], signal, () => refresh(copy, i)))) return undefined;
    }
    return locking(copies, signal, async () => {
      for (const [i, copy] of copies.entries()) {
        if (!(hasSeveral && copy.isWhole(feeds[i]!, part)) && !(await refresh(copy, i))) return undefined;
      }
      for (const copy of copies) await copy.flush(true);
      return use(names.map((name) => versionOf(this.#copy(name))));
    });
  }

  /**
   * Updates the column types of a table's `Copy` from the rows that the node sends, and then calls `use`, all while
   * holding the copy's lock. It starts over if the node stops sending the rows, for example in a rebuild, or if `use`
   * returns undefined.
   */
  async #withCopy<T>(
    name: string,
    ask: Ask,
    signal: AbortSignal | undefined,
    use: (copy: Copy) => Promise<T | undefined>,
  ): Promise<T> {
    for (;;) {
      const feed = await openFeed(name, ask);
      const copy = this.#copy(name);
      const result = await locking([copy], signal, async () =>
        (await copy.refresh(feed, ask, undefined)) ? use(copy) : undefined,
      );
      if (result !== undefined) return result;
    }
  }

  #copy(name: string): Copy {
    return getOrAdd(this.#copies, name, () => new Copy(name, this.snapshots, this.#wholeBytesMax));
  }
}

function versionOf(copy: Copy): Version {
  const { shape, relation, storedNames, storedBytes, moment, gapNotices, columnNotices } = copy;
  return {
    table: { ...shape, relation: relation!, storedNames, paths: copy.storedPaths },
    positions: moment!.positions,
    gapNotices,
    columnNotices,
    outdatedBytes: () => (copy.relation === relation ? 0 : storedBytes),
  };
}

function fail(error: unknown): never {
  throw isOutOfMemory(error) ? new SqlError({ state: '53200', message: 'The tables do not fit into memory.' }) : error;
}

/**
 * Returns the warnings to send to the SQL client about the tables that its statement reads, at most `noticesMax`.
 * Warnings about missing rows and values take priority over those about columns.
 */
export function noticesOf(copies: readonly TableNotices[]): readonly Notice[] {
  const all = [...copies.flatMap((copy) => copy.gapNotices), ...copies.flatMap((copy) => copy.columnNotices)];
  return firstNotices(all, noticesMax);
}

async function openFeed(table: string, ask: Ask): Promise<OpenedFeed> {
  const { opened } = await ask({ kind: 'open', table });
  if (opened === undefined) throw new Error('the node has closed the feeds of this process');
  return opened;
}

async function locking<T>(
  copies: readonly Copy[],
  signal: AbortSignal | undefined,
  work: () => Promise<T>,
): Promise<T> {
  const unlockers: (() => void)[] = [];
  try {
    for (const copy of copies) unlockers.push(await copy.lock(signal));
    return await work();
  } finally {
    for (const unlock of unlockers) unlock();
  }
}
