import { BitacoraError } from '../../runtime/errors.ts';
import { type LogState, logStateOf } from '../../table/api/log-state.ts';
import type { LogBatch, LogFeed, LogSelection, TableApi } from '../../table/api/table-api.ts';
import type { LogProgress } from '../../table/log/log-query.ts';
import { type Coverage, coverageOf, type Feed, type LogClient } from './coverage.ts';

/** A request from the SQL process to the node. A statement has one read of the log at a time, which `read` begins. */
export type LogAsk =
  | { readonly kind: 'coverage'; readonly tables: readonly string[] }
  | { readonly kind: 'read'; readonly table: string; readonly selection: LogSelection }
  | { readonly kind: 'state'; readonly table: string }
  /** Asks for the first records of an unstored topic. */
  | { readonly kind: 'first'; readonly table: string }
  /** Asks for tables in place of the unstored topics. */
  | { readonly kind: 'store' }
  | { readonly kind: 'next' }
  | { readonly kind: 'stop' };

/** A batch of records, or the reason why the log cannot be read now. */
export type LogReply = LogBatch | { readonly trouble: string };

export type Coverages = ReadonlyMap<string, Coverage | undefined>;

/** Is called a few times a second while a statement reads the log of a table. */
export type OnLogProgress = (table: string, progress: LogProgress) => void;

type Client = LogClient & { table(name: string, signal: AbortSignal): Promise<TableApi> };

/** Runs in the node, and answers the requests of one statement for the log. */
export class LogAnswers {
  /**
   * Returns the time from which --since and --until count back. The first call fixes it. That call must follow the
   * opening of the tables, or they would begin a moment too late for the range.
   */
  readonly nowMs: () => number;
  readonly #client: Client;
  readonly #signal: AbortSignal;
  readonly #onProgress: OnLogProgress | undefined;
  /** Holds the last feed of each table. */
  readonly #feeds = new Map<string, LogFeed>();
  #current: Feed | undefined;

  /** The signal must abort when the statement has ended. */
  constructor(client: Client, nowMs: () => number, signal: AbortSignal, onProgress?: OnLogProgress) {
    this.#client = client;
    this.#onProgress = onProgress;
    this.nowMs = nowMs;
    this.#signal = signal;
  }

  /** Throws `access_denied` if the client's right to a log that the statement has read has changed. */
  checkRights(): void {
    for (const feed of this.#feeds.values()) feed.checkRights();
  }

  async answer(ask: LogAsk): Promise<Coverages | LogReply | LogState | undefined> {
    const { unstored } = this.#client;
    if (ask.kind === 'coverage') return this.#coverages(ask.tables);
    if (ask.kind === 'state') return this.#state(ask.table);
    if (ask.kind !== 'next') await this.#current?.close();
    if (ask.kind === 'store') await unstored!.giveUp();
    if (ask.kind === 'stop' || ask.kind === 'store') return undefined;
    if (ask.kind === 'read') await this.#open(ask.table, ask.selection);
    const batch = ask.kind === 'first' ? unstored!.firstBatchOf(ask.table) : this.#current!.next();
    return batch.catch((error: unknown) => {
      if (!(error instanceof BitacoraError) || error.code === 'access_denied' || this.#signal.aborted) throw error;
      return { trouble: error.detail };
    });
  }

  async #coverages(names: readonly string[]): Promise<Coverages> {
    const client = this.#client;
    client.explored?.keep(names, this.#signal);
    const find = async (name: string): Promise<Coverage | TableApi> =>
      (await client.unstored?.coverageOf(name)) ?? client.table(name, this.#signal);
    const found = await Promise.all(names.map(find));
    return new Map(
      found.map((each, i) => [names[i]!, 'feeds' in each ? coverageOf(client, each, this.nowMs()) : each]),
    );
  }

  async #state(name: string): Promise<LogState | undefined> {
    const { logLimits } = this.#client;
    const { feeds } = await this.#client.table(name, this.#signal);
    return logLimits && logStateOf(feeds.logSource(), logLimits);
  }

  async #open(name: string, selection: LogSelection): Promise<void> {
    const { logLimits, explored, unstored } = this.#client;
    this.#current = await unstored?.openLog(name, selection);
    if (this.#current !== undefined) return;
    if (logLimits === undefined) throw new BitacoraError('topic_unreadable', 'This server does not read the log.');
    const { feeds } = await this.#client.table(name, this.#signal);
    // Under `explore`, the table's `since` comes from a flag, and is already a part of the selection.
    const feed = feeds.openLog(logLimits, selection, { ignoresSince: explored !== undefined, signal: this.#signal });
    feed.onProgress = (progress) => this.#onProgress?.(name, progress);
    this.#current = feed;
    this.#feeds.set(name, feed);
  }
}
