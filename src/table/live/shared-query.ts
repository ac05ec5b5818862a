import type { Place } from '../../query/order.ts';
import { queryAt } from '../../query/query.ts';
import { Backoff } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { paced } from '../../runtime/turns.ts';
import { type Consistency, timed } from '../consistency.ts';
import { PinnedRows } from '../execute/pinned-rows.ts';
import type { QueryResult } from '../execute/result.ts';
import { typeHints } from '../execute/typed-fields.ts';
import { cutPage, type PageOptions, type QueryPage } from '../query-page.ts';
import { inSteps } from '../steps.ts';
import type { Table } from '../table.ts';
import type { ViewedQuery } from '../view.ts';
import type { Concerns, Kept } from './concerns.ts';
import { Content } from './content.ts';
import type { RowEvent } from './kept-forms.ts';
import { KeptResult } from './kept-result.ts';
import type { KeptStates } from './kept-states.ts';
import type { LiveIncludes } from './live-includes.ts';
import { ScheduledJob, type Scheduler } from './scheduler.ts';

/** The result of a run. All clients of a query get the same object, so a door can encode it once. */
export type LiveOutcome = { readonly content: Content } & (
  | { readonly page: QueryPage; readonly error?: undefined }
  | { readonly page?: undefined; readonly error: BitacoraError }
);

/** One client of a live query. It has no queue: a client that is slow takes only the latest outcome. */
export interface Subscription {
  /**
   * Returns the latest outcome if it differs from the one taken before. Returns `over` if the table was closed or
   * swapped, or the client's rights have changed, so the client has to ask again.
   */
  take(): LiveOutcome | 'over' | undefined;
  /**
   * Returns whether there is an outcome to take. It costs much less than `take`, because it does not check the rights.
   */
  hasNews(): boolean;
  close(): void;
}

export interface LiveRequest {
  readonly query: ViewedQuery;
  /** The consistency of the first result. Later results are never older than the first. */
  readonly consistency: Consistency;
  readonly options: PageOptions;
  /**
   * A callback that is called when the subscription may have a new result or error for the client to `take`. It must
   * not throw. A result may be ready before the first call, so the client must also try `take` right after subscribing.
   */
  readonly onNews: () => void;
  /**
   * Whether the client has several live queries, and collects all their results whenever one has changed. If so, other
   * queries that are due get a chance to run before the client is notified.
   */
  readonly gathers?: boolean;
}

export interface SharedQueryParts extends Omit<LiveRequest, 'onNews' | 'gathers'> {
  readonly table: Table;
  readonly concerns: Concerns;
  readonly includes: LiveIncludes | undefined;
  readonly scheduler: Scheduler;
  readonly logger: Pick<Logger, 'error'>;
  /**
   * Notes that the kept result takes this many bytes more, or fewer. Throws `too_many_live_queries` or
   * `too_many_requests` if there is no room.
   */
  resize(moreBytes: number): void;
  readonly states: KeptStates;
  /** The user whose turn the query's runs take. */
  readonly user: string | undefined;
}

/**
 * A query runs again at this interval if its result can change without a write at this node: with SHARD, or if it uses
 * `$now`.
 */
const intervalMs = 1_000;
/** A result that was too large to keep is tried again once in this many runs. */
const keepAgainRuns = 100;
const retryMsMin = 100;
const retryMsMax = 5_000;
/** The objects of an entry or a group take about this many bytes. */
const itemBytes = 300;

/** One live query and its latest result. Clients that send the same query with the same rights share it. */
export class SharedQuery implements Kept {
  /** The query, with its `$now` constants resolved for the beginning of the latest run. */
  query: ViewedQuery;
  horizon: Place | undefined;
  /** Has one function for each client, which is called after a run whose outcome may be new to that client. */
  readonly listeners = new Set<() => void>();
  /** A counter that grows each time that the result may have changed. */
  #version = 0;
  /** The value that the change counter `#version` had at the start of the last completed run. */
  #outcomeVersion = -1;
  #outcome: LiveOutcome | undefined;
  #outcomeBytes = 0;
  /**
   * How many changes the table had seen (`Concerns.changes`) when the current result was stored. If the table has
   * changed since then, the result's hints may be stale.
   */
  #outcomeChanges = 0;
  #isOutdated = false;
  /** Whether a client has joined since the last run began, and waits for its first result. */
  #hasNewcomers = false;
  #hasWithheld = false;
  #gatheringClients = 0;
  #isStopped = false;
  #cancelTimer: (() => void) | undefined;
  readonly #parts: SharedQueryParts;
  readonly #job: ScheduledJob;
  /** This is undefined if the result can only be computed by running the query. */
  readonly #kept: KeptResult | undefined;
  /** The value of `Concerns.notJsonChanges` when the query last ran. */
  #notJsonChanges = 0;
  readonly #backoff = new Backoff(retryMsMin, retryMsMax);

  constructor(parts: SharedQueryParts) {
    this.#parts = parts;
    const { table, query, includes } = parts;
    this.query = query;
    this.#job = new ScheduledJob(() => this.#run(), parts.user);
    const canKeep = includes === undefined && table.placement.isWhole && !query.filter.isRelative;
    this.#kept = canKeep ? new KeptResult(table, query, parts.states) : undefined;
    parts.concerns.add(this);
    this.outdate();
  }

  /** Whether the result can change without a write at this node. */
  get #isAging(): boolean {
    const { table, includes } = this.#parts;
    return !table.placement.isWhole || includes?.areDivided === true || this.query.filter.isRelative;
  }

  get tellsOfUndecoded(): boolean {
    return this.#outcome?.page?.hints.some(({ code }) => code === 'values_undecoded') ?? false;
  }

  /**
   * Subscribes a client. Its results include all writes that this node applied before the call. `needsRun` forces a new
   * run, so that the first result also reports the current positions. Closing the subscription calls `left`.
   */
  join({ onNews, gathers }: LiveRequest, needsRun: boolean, isOver: () => boolean, left: () => void): Subscription {
    const { concerns, includes } = this.#parts;
    const { page, error } = this.#outcome ?? {};
    // Hints can go stale while the result stays the same, because they also depend on rows that are not in the result,
    // even rows of included tables.
    const hasOldHints = !!page?.hints.length && (includes !== undefined || concerns.changes !== this.#outcomeChanges);
    if (needsRun || this.#isAging || error !== undefined || hasOldHints) this.outdate();
    this.#hasNewcomers ||= this.#outcomeVersion < this.#version;
    const version = this.#version;
    let taken: Content | undefined;
    const hasNews = (): boolean => {
      if (this.#outcomeVersion < version) return false;
      const { content } = this.#outcome!;
      if (content.equals(taken)) taken = content;
      return taken !== content;
    };
    const listener = (): void => {
      onNews();
      if (hasNews()) queueMicrotask(() => hasNews() && taken?.shrink());
    };
    this.listeners.add(listener);
    if (gathers) this.#gatheringClients += 1;
    return {
      hasNews,
      take: () => {
        if (!this.listeners.has(listener) || isOver()) return 'over';
        if (!hasNews()) return undefined;
        taken = this.#outcome!.content;
        return this.#outcome;
      },
      close: () => {
        if (!this.listeners.delete(listener)) return;
        if (gathers) this.#gatheringClients -= 1;
        left();
      },
    };
  }

  outdate(): void {
    this.#kept?.drop();
    if (this.#isStopped || (this.#isOutdated && !this.#job.isLight)) return;
    this.#parts.concerns.disarm(this);
    this.#parts.includes?.disarm();
    this.#request(false);
  }

  hear(eventOf: () => RowEvent | undefined): void {
    const event = this.#kept?.isListening ? eventOf() : undefined;
    if (event === undefined || !this.#kept!.note(event)) this.outdate();
    else if (!this.#isOutdated) this.#request(true);
  }

  #request(isLight: boolean): void {
    this.#isOutdated = true;
    this.#version += 1;
    this.#cancelTimer?.();
    this.#parts.scheduler.request(this.#job, isLight);
  }

  stop(): void {
    const { concerns, includes, scheduler, resize } = this.#parts;
    this.#isStopped = true;
    this.#kept?.drop();
    this.#cancelTimer?.();
    concerns.remove(this);
    includes?.forget();
    scheduler.cancel(this.#job);
    resize(-this.#outcomeBytes);
  }

  async #run(): Promise<boolean> {
    const { table, concerns, includes } = this.#parts;
    const version = this.#version;
    const hasNewcomers = this.#hasNewcomers;
    const before = this.#outcome;
    const { isLight } = this.#job;
    this.#isOutdated = false;
    this.#hasNewcomers = false;
    this.query = queryAt(this.query, table.clock.nowMs());
    // `horizon` is the place in the sort order beyond which changes to rows are ignored. Clear it, because the new page
    // may end elsewhere. Then start to listen for changes before the query runs, so that a change during the run causes
    // another run.
    if (!isLight) {
      this.horizon = undefined;
      concerns.arm(this);
      includes?.arm(() => this.outdate());
    }
    const pinned = this.query.view.hidesFields ? new PinnedRows(table.working.account, this.#parts.user) : undefined;
    let outcome: LiveOutcome | undefined;
    try {
      outcome = await this.#compute(isLight, hasNewcomers, pinned);
      if (this.#isStopped) return false;
      if (outcome === undefined) {
        this.#hasNewcomers ||= hasNewcomers;
        return false;
      }
      this.#keep(outcome);
    } catch (error) {
      if (this.#isStopped) return false;
      includes?.forget();
      this.#kept?.drop();
      outcome = this.#failure(error);
      this.#keep(outcome);
    } finally {
      pinned?.release();
    }
    this.#outcomeVersion = version;
    this.#planNextRun(outcome);
    if (outcome !== before || this.#hasNewcomers) {
      const pace = paced();
      if (this.#gatheringClients > 0) await this.#parts.scheduler.letOthersRun(this.#job);
      for (const listener of this.listeners) {
        listener();
        const turn = pace();
        if (turn !== undefined) await turn;
      }
    }
    return !table.placement.isWhole && outcome.error === undefined;
  }

  /**
   * Runs the query. If the result equals the cached one, it returns the cached object, unless `renews` is set to get
   * fresh hints and positions for a new client. Returns undefined if rows changed during the run and left the page
   * short, or if the kept state does not tell the result; the query then runs again.
   */
  async #compute(isLight: boolean, renews: boolean, pinned: PinnedRows | undefined): Promise<LiveOutcome | undefined> {
    const { table, options, includes } = this.#parts;
    const { query } = this;
    const consistency = timed(this.#parts.consistency, table);
    const { deadline } = consistency;
    const result = await (isLight ? this.#update() : this.#query(consistency, pinned));
    if (result === undefined) {
      this.outdate();
      return undefined;
    }
    this.horizon = result.horizon;
    // A row can stop matching after the running query has put it on the page. The page then has fewer entries than the
    // limit, although more matches exist. Withhold such a page once and run the query again, so that a top-20 list does
    // not flicker.
    const matches = result.entries.length + (pinned?.size ?? 0);
    const isShort = result.after !== undefined && (result.groups ?? result.more) === undefined && matches < query.limit;
    this.#hasWithheld = isShort && this.#isOutdated && !this.#hasWithheld;
    if (this.#hasWithheld) return undefined;
    const inclusion = await includes?.begin(deadline);
    // Pass the options to `cutPage` one by one, because `...options` would take about 5% of the time of a fast query.
    const { lengthMax, showsKeys } = options;
    const cut = { lengthMax, showsKeys, isLive: true, isKept: this.#kept?.isListening, deadline, pinned };
    const page = this.#evened(await inSteps(cutPage(table, query, result, cut, inclusion)));
    const content = Content.of(table, query, page, options);
    const isSameTopic = page.topicId === this.#outcome?.page?.topicId;
    if (!renews && isSameTopic && content.equals(this.#outcome?.content)) return this.#outcome;
    // The result will be sent, so add the hints that need a sample of the table's rows, if the client wants them
    // (`explains`). This comes after the check for an unchanged result, because sampling takes longer than many
    // queries.
    if (!options.explains) return { content, page };
    if (page.entries.length > 0) {
      const unmatched = inclusion && query.after === undefined ? await inSteps(inclusion.hints()) : [];
      const ofTypes = query.after === undefined ? typeHints(table, query, result.examined) : [];
      if (ofTypes.length + unmatched.length === 0) return { content, page };
      return { content, page: { ...page, hints: [...page.hints, ...ofTypes, ...unmatched] } };
    }
    return {
      content,
      page: {
        ...(await inSteps(cutPage(table, query, result, { ...options, deadline }))),
        included: page.included,
        examined: page.examined,
      },
    };
  }

  #update(): Promise<QueryResult | undefined> | undefined {
    return this.#parts.concerns.notJsonChanges === this.#notJsonChanges ? this.#kept!.update() : undefined;
  }

  /** Runs the query. Its state is kept from the second run on, so that a result that never changes takes no memory. */
  async #query(consistency: Consistency, pinned: PinnedRows | undefined): Promise<QueryResult> {
    const { table, concerns } = this.#parts;
    const query = pinned ? { ...this.query, pinned } : this.query;
    if (this.#kept?.isUnfit && this.#job.runs % keepAgainRuns === 0) this.#kept.isUnfit = false;
    const kept = this.#outcome?.page === undefined || this.#kept?.isUnfit ? undefined : this.#kept;
    this.#notJsonChanges = concerns.notJsonChanges;
    const run = async (): Promise<QueryResult> => (await kept?.build(consistency)) ?? table.query(query, consistency);
    return table.queryLog.measure(this.query, true, run);
  }

  /**
   * A kept result reports how many rows its last run has examined, and at least its matches. A client with hidden rows
   * gets only the matches after the first result, because those rows may cause a run.
   */
  #evened(page: QueryPage): QueryPage {
    if (this.#kept === undefined || this.#outcome === undefined) return page;
    const matches = page.count ?? (this.query.view.hidesRows ? page.groupedRows : undefined) ?? page.entries.length;
    const examined = this.query.view.hidesRows ? matches : Math.max(matches, page.examined);
    return examined === page.examined ? page : { ...page, examined };
  }

  #keep(outcome: LiveOutcome): void {
    const { includes, resize } = this.#parts;
    const isSame = outcome === this.#outcome;
    // A query with joins (`includes`) also takes memory to remember the rows that it has looked up in other tables.
    // The memory for those rows can change while the result stays the same, so such a query is always measured again.
    if (isSame && includes === undefined) return;
    const bytes = outcome.page === undefined ? 0 : bytesOf(outcome.page) + (includes?.bytes ?? 0);
    resize(bytes - this.#outcomeBytes);
    this.#outcomeBytes = bytes;
    if (isSame) return;
    this.#outcome = outcome;
    this.#outcomeChanges = this.#parts.concerns.changes;
  }

  #failure(cause: unknown): LiveOutcome {
    const isKnown = cause instanceof BitacoraError;
    if (!isKnown) this.#parts.logger.error({ err: cause }, 'a live query failed');
    const error = isKnown ? cause : new BitacoraError('internal', 'See the log of the node.', { cause });
    // Compare only the error's code, because its text may differ with each attempt, and clients should get the same
    // error only once.
    return { content: new Content([error.code]), error };
  }

  /**
   * Sets a timer for the next run if the result can change unnoticed: by the clock, at other nodes, or after a failure.
   */
  #planNextRun({ page }: LiveOutcome): void {
    const { table, concerns } = this.#parts;
    const { clock } = table;
    if (page !== undefined) this.#backoff.reset();
    if (this.#isOutdated) return;
    let waitMs = intervalMs;
    if (page === undefined) {
      // Ignore changes until the timer starts the next attempt. Otherwise, while a table is being loaded, each record
      // would start an attempt.
      concerns.disarm(this);
      waitMs = this.#backoff.nextMs();
    } else if (!this.#isAging) return;
    this.#cancelTimer = clock.after(waitMs, () => this.outdate());
  }
}

/** Estimates the memory of a page. Its JSON counts twice, because a door keeps an encoded copy. */
function bytesOf({ entries, groups = [] }: QueryPage): number {
  let bytes = itemBytes * (entries.length + groups.length);
  for (const { key, stored, json, included } of entries) {
    bytes += 2 * (key.length + json.length + (included?.json.length ?? 0)) + stored.latin1.length;
  }
  for (const json of groups) bytes += 2 * json.length;
  return bytes;
}
