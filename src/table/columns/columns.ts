import { Path } from '../../formats/documents/path.ts';
import type { Expr } from '../../query/expr.ts';
import { columnsMax } from '../../query/index-list.ts';
import type { InnerPath } from '../../query/named-view.ts';
import { rootMessage } from '../../runtime/errors.ts';
import { isTurnDue, nextTurn, stepUnits, WorkBudget } from '../../runtime/turns.ts';
import type { StoredValue } from '../../store/store.ts';
import type { FieldIndexes } from '../index/field-indexes.ts';
import type { Cache } from '../memory/memory-budget.ts';
import type { Basics } from '../parts.ts';
import { View } from '../view.ts';
import { Column } from './column.ts';
import { ColumnScan } from './column-scan.ts';
import { RowPages, type RowPagesOptions } from './row-pages.ts';

export interface ColumnsOptions extends RowPagesOptions, Pick<Basics, 'memory' | 'clock' | 'logger'> {
  readonly indexes: FieldIndexes;
  /** Whether the keys are sorted. */
  isOrdered(): boolean;
}

/**
 * Prevents thrashing of columns when memory is short. A column that is evicted less than a minute after its last use
 * must not be rebuilt during the next minute. This constant is both of those times.
 */
const restMs = 60_000;
/** No scan of columns begins if fewer bytes than this are free. */
const roomBytesMin = 256 * 1024;
/**
 * After each step, a background build pauses for up to this many turns of the event loop if other work is waiting, such
 * as the next search.
 */
const turnsLeftMax = 16;
const everything: Expr = { op: 'and', args: [] };

/**
 * The columns of a table: a cache of decoded fields, which changes the speed of queries and never a result. See
 * docs/adr/0031-columns.md.
 */
export class Columns implements Cache {
  all: readonly Column[] = [];
  /** The fields that the table's setting `columns` lists. Their columns are built in advance and evicted last. */
  named: readonly string[] = [];
  readonly #options: ColumnsOptions;
  #rowPages: RowPages | undefined;
  /** Maps a field whose column was dropped to the time from which it may have one again. */
  readonly #rests = new Map<string, number>();
  /** The fields whose columns are to be built in the background. */
  readonly #wanted = new Set<string>();
  /**
   * The value of `bytes` at the last memory check. `grown` checks again only if it has changed, which is rare because
   * columns grow by whole pages.
   */
  #fittedBytes = 0;
  #isBuilding = false;
  #hasPrepared = false;
  #stopListening: (() => void) | undefined;

  constructor(options: ColumnsOptions) {
    this.#options = options;
  }

  get bytes(): number {
    let bytes = this.#rowPages === undefined ? 0 : this.#rowPages.bytes + this.#rowPages.hiddenRows.bytes;
    for (const column of this.all) bytes += column.bytes;
    return bytes;
  }

  /** Whether the columns that the table's settings name are being built for the first time. */
  get isPreparing(): boolean {
    return !this.#hasPrepared && this.named.length > 0;
  }

  /**
   * Sets the fields that the setting `columns` lists, and builds their columns. The fields must have passed
   * `columnsProblem`.
   */
  set(fields: readonly string[]): void {
    this.named = fields;
    this.build(fields);
  }

  /** Builds the columns that the settings name. Call it once the whole topic has been read into memory. */
  begin(): void {
    this.build(this.named);
  }

  /** Builds the columns of these fields in the background. */
  build(fields: readonly string[]): void {
    if (!this.#options.indexes.isComplete) return;
    for (const field of fields) if (this.#wanted.size < columnsMax) this.#wanted.add(field);
    if (!this.#isBuilding) void this.#buildWanted();
  }

  /**
   * Starts a query's scan of columns, and creates the columns that are missing. `tested` lists the fields of the filter
   * `where`, and `read` lists the fields that the query needs from each match. Returns undefined if there would be too
   * many columns, or memory is short. Call this only after the store has sorted the table's keys.
   */
  scan(
    where: Expr,
    tested: readonly Path[],
    read: readonly Path[],
    inner: readonly InnerPath[] = [],
  ): ColumnScan | undefined {
    const { rows, memory, clock } = this.#options;
    const fields = [...new Set([...tested, ...read].map(({ name }) => name))];
    const nowMs = clock.monotonicMs();
    for (const [field, untilMs] of this.#rests) if (untilMs <= nowMs) this.#rests.delete(field);
    if (new Set([...fields, ...this.named]).size > columnsMax || fields.some((field) => this.#rests.has(field))) {
      return undefined;
    }
    if (memory?.hasRoom(roomBytesMin) === false) return undefined;
    // Drop each column whose dictionary of distinct values has grown far larger than the table. A dictionary never
    // removes values, so overwritten ones pile up, and `misses` counts all that were ever added. The next query that
    // needs a dropped column rebuilds it.
    for (const column of this.all) if (column.dictionary.misses > 2 * rows.idEnd + 4_096) this.#remove(column);
    const rowPages = this.#rowPages ?? this.#open();
    const used = fields.map((field) => this.all.find(({ path }) => path.name === field) ?? this.#add(field, fields));
    for (const column of used) column.usedMs = nowMs;
    return new ColumnScan(this, rowPages, used, where, read, inner);
  }

  /**
   * Whether the `RowPages` that a scan was given is still in use. It is not after `drop` has freed all columns.
   * Removing single columns does not affect it.
   */
  has(rowPages: RowPages): boolean {
    return this.#rowPages === rowPages;
  }

  /**
   * Call this after a scan may have enlarged the columns `used`, or the bookkeeping for their rows. If memory is now
   * short, the node evicts caches, such as the least recently used columns.
   */
  grown(used: readonly Column[]): void {
    if (this.bytes === this.#fittedBytes) return;
    const nowMs = this.#options.clock.monotonicMs();
    for (const column of used) column.usedMs = nowMs;
    this.#options.memory?.shed();
    this.#fittedBytes = this.bytes;
  }

  /**
   * The time at which the least recently used column was last used. When memory is short, the node evicts from the
   * cache with the oldest such time. Columns listed in the table's setting `columns` are ignored here, so that they are
   * evicted last.
   */
  get oldestUseMs(): number {
    return this.#byAge([])[0]?.usedMs ?? Number.POSITIVE_INFINITY;
  }

  dropOldest(): void {
    const { clock, logger } = this.#options;
    const oldest = this.#byAge([])[0] ?? this.all[0];
    if (oldest !== undefined) {
      const nowMs = clock.monotonicMs();
      if (nowMs - oldest.usedMs < restMs) this.#rests.set(oldest.path.name, nowMs + restMs);
      if (this.named.includes(oldest.path.name)) {
        logger.warn(`the column ${oldest.path.name} was dropped: it does not fit into 90% of MEMORY_MAX`);
      }
      this.#remove(oldest);
    }
    if (this.all.length === 0) this.drop();
  }

  /** Frees all columns and stops listening for changes, so that writes have no extra cost. */
  drop(): void {
    for (const column of this.all) this.#remove(column);
    this.#rowPages = undefined;
    this.#fittedBytes = 0;
    this.#stopListening?.();
    this.#options.memory?.caches.delete(this);
  }

  #open(): RowPages {
    const { rows, memory } = this.#options;
    const rowPages = new RowPages(this.#options);
    this.#rowPages = rowPages;
    memory?.caches.add(this);
    this.#stopListening = rows.listeners.add({
      rowChanged: (id) => rowPages.mark(id),
      invalidated: () => {
        this.drop();
        this.build(this.named);
      },
    });
    return rowPages;
  }

  /**
   * Adds a column, and drops the oldest one if there are too many. The columns of the fields in `kept` are never
   * dropped for it.
   */
  #add(field: string, kept: readonly string[]): Column {
    if (this.all.length === columnsMax) this.#remove(this.#byAge(kept)[0]!);
    const freeBits = ~this.all.reduce((bits, { bit }) => bits | bit, 0);
    const column = new Column(field, freeBits & -freeBits);
    this.all = [...this.all, column];
    return column;
  }

  #remove(column: Column): void {
    column.isDropped = true;
    this.#rowPages?.decoder.forgetColumns();
    this.all = this.all.filter((each) => each !== column);
  }

  /**
   * Returns the columns that may be evicted, least recently used first. Columns with the same time of last use are
   * ordered largest first. A column is left out if its field is listed in `kept` or in the table's setting `columns`.
   */
  #byAge(kept: readonly string[]): Column[] {
    const others = this.all.filter(({ path: { name } }) => !this.named.includes(name) && !kept.includes(name));
    return others.sort((a, b) => a.usedMs - b.usedMs || b.bytes - a.bytes);
  }

  async #buildWanted(): Promise<void> {
    const { indexes, isOrdered, logger } = this.#options;
    this.#isBuilding = true;
    while (this.#wanted.size > 0 && indexes.isComplete) {
      await nextTurn();
      if (!isOrdered() || !indexes.isComplete) continue;
      const paths = [...this.#wanted].map((field) => Path.of(field));
      this.#wanted.clear();
      await this.#buildAll(paths).catch((error: unknown) =>
        logger.error(`cannot build columns: ${rootMessage(error)}`),
      );
    }
    this.#hasPrepared ||= indexes.isComplete;
    this.#isBuilding = false;
  }

  /**
   * Builds the columns of these fields in short steps, and yields to the event loop in between. It stops at a row whose
   * schema the registry does not return. Queries then decode the remaining rows as they need them.
   */
  async #buildAll(paths: readonly Path[]): Promise<void> {
    const { rows, format, indexes, clock } = this.#options;
    const scan = this.scan(everything, [], paths);
    let budget: WorkBudget;
    const spend = (units: number): boolean => budget.spend(units);
    const walk = scan?.walk(rows.idEnd, View.all, {
      take: () => 0,
      passed: () => {},
      spend,
      nowMs: () => clock.nowMs(),
    });
    const lacking: StoredValue[] = [];
    const examine = (id: number): boolean => {
      const value = format.lacksSchema && rows.valueOf(id)?.copy();
      if (value && format.lacksSchema!(value.latin1, value.contentType)) lacking.push(value);
      return lacking.length === 0 && spend(stepUnits);
    };
    const foldSome = (): boolean => scan!.used.some(({ texts }) => texts.foldSome());
    while (scan?.isUsable && indexes.isComplete) {
      budget = new WorkBudget(clock);
      if (!foldSome() && walk!(examine) && !foldSome()) {
        // Cancel requests for these columns that came during the build. Building them a second time would slow the next
        // query down.
        if (scan.isUsable) for (const { name } of paths) this.#wanted.delete(name);
        return;
      }
      const value = lacking.pop();
      await ((value && format.prepare?.(value.latin1, value.contentType)) ?? nextTurn());
      if (value && format.lacksSchema!(value.latin1, value.contentType)) return;
      for (let left = turnsLeftMax; left > 0 && isTurnDue() && !this.isPreparing; left -= 1) await nextTurn();
    }
  }
}
