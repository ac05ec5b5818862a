import { isDeepStrictEqual } from 'node:util';
import { unlessAborted } from '../runtime/clock.ts';
import { BitacoraError } from '../runtime/errors.ts';
import type { Logger } from '../runtime/logger.ts';
import type { Table } from '../table/table.ts';
import type { OpenTable } from './opener.ts';
import type { TableSettings } from './table-settings.ts';

export interface ReadingOptions {
  readonly settings: TableSettings;
  readonly opened: OpenTable;
  /**
   * Resolves when any earlier `Reading` of the same topic has closed. This one must not start before, because both
   * would use the same snapshot file.
   */
  readonly vacated: Promise<unknown> | undefined;
  readonly logger: Logger;
}

/**
 * One topic that is loaded into memory for a table. The object exists from before the first record is read until the
 * memory is freed. A swap uses two.
 */
export class Reading {
  settings: TableSettings;
  readonly table: Table;
  /**
   * Whether loading this topic into memory has ended in a fatal error. It is not tried again until the node restarts.
   */
  hasFailed = false;
  readonly #options: ReadingOptions;
  readonly #ending = new AbortController();
  #starting: Promise<void> = Promise.resolve();

  constructor(options: ReadingOptions) {
    this.#options = options;
    this.settings = options.settings;
    this.table = options.opened.table;
  }

  /** Whether the new settings can be applied to the table as it is in memory. If not, the topic must be read again. */
  fits(settings: TableSettings): boolean {
    const { readOnly, sizeMax, keepPast, indexes, columns, relations, views, acceptLossOf } = settings;
    return isDeepStrictEqual(
      { ...this.settings, readOnly, sizeMax, keepPast, indexes, columns, relations, views, acceptLossOf },
      { ...settings, sizeMax, keepPast, views, acceptLossOf },
    );
  }

  /**
   * Applies new settings. An index that the settings no longer list is kept until `dropIndexes` is called. Requests to
   * other tables may still use that index to fetch related rows from this table (the parameter `include`).
   */
  adopt(settings: TableSettings): void {
    const { indexes, columns } = this.table;
    this.settings = settings;
    this.table.writes.isReadOnly = settings.readOnly;
    this.table.sizeLimit.bytesMax = settings.sizeMax;
    this.table.replica.follower.keepPast(settings.keepPast);
    indexes?.set([...settings.indexes, ...this.#spare.map(({ fields }) => fields)]);
    columns?.set(settings.columns);
  }

  /** The names of the indexes that the table has, but its settings do not. */
  get spareIndexes(): string[] {
    return this.#spare.map(({ name }) => name);
  }

  /**
   * The names of the indexes that are no longer configured, and whose replacement is still being built.
   * An index that is being built counts as a replacement if it includes the old index's first field.
   */
  get replacedIndexes(): string[] {
    const building = this.table.indexes?.status.filter(({ state }) => state === 'building') ?? [];
    const coming = building.flatMap(({ fields }) => fields);
    return this.#spare.filter(({ fields, isBuilt }) => isBuilt && coming.includes(fields[0]!)).map(({ name }) => name);
  }

  dropIndexes(names: readonly string[]): void {
    const { indexes } = this.table;
    if (names.length > 0) {
      indexes?.set(indexes.all.filter(({ name }) => !names.includes(name)).map(({ fields }) => fields));
    }
  }

  /**
   * Shows or hides the table's metrics for this topic. During a swap, a table has two topics in memory. Only one may
   * show its metrics, or their values would add up.
   */
  set hasMetrics(isShown: boolean) {
    this.#options.opened.metrics.isHidden = !isShown;
  }

  /** Aborts when the topic is closed, or the node stops. */
  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  start(): void {
    this.#starting = this.#start();
  }

  /** Whether the topic is being read into memory, or is about to be. */
  get isLoading(): boolean {
    const { state } = this.table.status();
    return state === 'catching-up' || (state === 'connecting' && this.table.replica.delay === undefined);
  }

  /**
   * Returns a reason to wait if a load into the topic has not finished, and otherwise undefined. Rejects with
   * `log_unavailable`.
   */
  async whyNotLoaded(): Promise<string | undefined> {
    return (await this.table.writes.lastLoad())?.isFinished === false ? this.#unfinished : undefined;
  }

  /**
   * Reports why the topic must not be read yet. `asked` resolves to that reason, or to undefined if there is none. The
   * reason is logged, shown in the table's status, and returned. If `asked` rejects, the reason is cleared and the
   * error is rethrown.
   */
  async delayed(asked: Promise<string | undefined>): Promise<string | undefined> {
    const { table } = this;
    const delay = await asked.catch((error: unknown) => {
      table.replica.delay = undefined;
      throw error;
    });
    if (delay !== undefined && delay !== table.replica.delay) {
      this.#options.logger.info(`table "${table.name}" waits: ${delay}`);
    }
    table.replica.delay = delay;
    return delay;
  }

  /**
   * Waits until memory has all records that are now in the topic. Returns false if that fails, or if a load into the
   * topic is running or was interrupted.
   */
  async isWhole(): Promise<boolean> {
    const { table } = this;
    try {
      const load = await table.writes.lastLoad();
      table.replica.delay = load?.isFinished === false ? this.#unfinished : undefined;
      if (table.replica.delay !== undefined) return false;
      await table.reads.reach({ level: 'linearizable' });
      return (await table.writes.lastLoad())?.offset === load?.offset;
    } catch (error) {
      if (error instanceof BitacoraError) return false;
      throw error;
    }
  }

  /**
   * Stops reading the topic when the node shuts down. Unlike `close`, it frees no memory, because the process is about
   * to end.
   */
  async stop(): Promise<void> {
    this.#ending.abort();
    await this.#starting;
    await this.table.stop();
  }

  /** Notes that a swap has given the table another topic. */
  leave(): void {
    this.hasMetrics = false;
    this.#options.opened.leave();
  }

  async close(snapshot: 'keep' | 'remove', signal?: AbortSignal): Promise<void> {
    this.hasMetrics = false;
    this.#ending.abort();
    await this.#starting;
    await this.#options.vacated;
    await this.#options.opened.close(snapshot, signal);
  }

  get #spare(): NonNullable<Table['indexes']>['all'] {
    const all = this.table.indexes?.all ?? [];
    return all.filter(({ fields }) => !this.settings.indexes.some((each) => isDeepStrictEqual(each, fields)));
  }

  get #unfinished(): string {
    return `a load into topic "${this.table.topic}" has not finished. If it was interrupted, run it again`;
  }

  async #start(): Promise<void> {
    const { vacated } = this.#options;
    const { signal } = this.#ending;
    if (vacated !== undefined) await unlessAborted(vacated, signal);
    if (!signal.aborted) await this.table.run();
  }
}
