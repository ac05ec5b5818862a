import { createHash } from 'node:crypto';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { liveResultBytesMax } from '../../runtime/memory-limits.ts';
import { paced } from '../../runtime/turns.ts';
import { limitOf } from '../../runtime/user-limits.ts';
import { type Holding, WorkingMemory } from '../../runtime/working-memory.ts';
import { local, timed } from '../consistency.ts';
import type { Includes } from '../include/includes.ts';
import type { Basics } from '../parts.ts';
import type { Rights } from '../rights.ts';
import type { Table } from '../table.ts';
import { Concerns } from './concerns.ts';
import { KeptStates } from './kept-states.ts';
import { LiveIncludes } from './live-includes.ts';
import { Scheduler } from './scheduler.ts';
import { type LiveRequest, SharedQuery, type Subscription } from './shared-query.ts';
import { type Charge, type User, UserShares } from './user-shares.ts';

const mebibyte = 1024 * 1024;

/** These limits apply to all tables of a node together. docs/QUERIES.md states them. */
const defaultLimits = { queries: 10_000, textBytes: 4 * mebibyte, resultBytes: liveResultBytesMax };

export interface LiveResultsOptions extends Pick<Basics, 'clock'>, Partial<Pick<Basics, 'metrics'>> {
  readonly logger: Pick<Logger, 'error'>;
  readonly memory?: WorkingMemory;
  readonly limits?: Partial<typeof defaultLimits>;
}

/** A table that live queries read, either directly or through includes. */
interface LiveTable {
  /**
   * Identifies the table in the cache keys of live queries. If the node stops serving a table and later serves it
   * again, the table gets a new id, so that new clients do not join the queries that have ended.
   */
  readonly id: number;
  readonly table: Table;
  readonly concerns: Concerns;
  readonly queries: Set<SharedQuery>;
  isWithdrawn: boolean;
}

/**
 * The live queries of one main thread. After a change that may concern a query, its result is updated, or it runs
 * again. See docs/adr/0032-live-results.md.
 */
export class LiveResults {
  readonly #logger: LiveResultsOptions['logger'];
  readonly #limits: typeof defaultLimits;
  readonly #scheduler: Scheduler;
  readonly #tables = new Map<Table, LiveTable>();
  /** The shared queries, by the names that `nameOf` gives them. */
  readonly #queries = new Map<string, { readonly shared: SharedQuery; readonly charge: Charge }>();
  readonly #shares: UserShares;
  readonly #holding: Holding;
  #tableIds = 0;
  readonly #used = { queries: 0, textBytes: 0, resultBytes: 0 };
  /** The tables of a node share one budget, but those of a library may each have their own. */
  readonly #states = new WeakMap<object, KeptStates>();

  constructor({ clock, logger, metrics, limits, memory = new WorkingMemory() }: LiveResultsOptions) {
    const scheduler = new Scheduler(clock);
    this.#scheduler = scheduler;
    this.#logger = logger;
    this.#holding = memory.open('live');
    this.#limits = { ...defaultLimits, ...limits };
    this.#shares = new UserShares(this.#limits);
    metrics?.gauge('bitacora_live_queries', 'Different queries whose results are kept live.', () => this.#used.queries);
    metrics?.counter(
      'bitacora_live_runs_total',
      'Runs of live queries, and updates of their kept results.',
      () => scheduler.runs,
    );
    metrics?.counter(
      'bitacora_live_seconds_total',
      'Time spent on keeping results live. If it grows by 0.25 a second or more, results may come less often than they change.',
      () => scheduler.usedMs / 1_000,
    );
  }

  /**
   * Subscribes a client to a live query. The caller must close the subscription. Rejects with `too_many_live_queries`,
   * `too_many_requests` or `scan_disabled`, or with a scan's error if the consistency cannot be reached. The
   * subscription delivers all other errors as outcomes.
   */
  async subscribe(rights: Rights, request: LiveRequest, includes?: Includes): Promise<Subscription> {
    const { table } = rights;
    const haveRightsChanged = rights.watch();
    const { query, options } = request;
    const needsRun = request.consistency.level !== 'local';
    const { isWhole } = table.placement;
    const first = timed(request.consistency, table);
    if (isWhole && (needsRun || table.indexes === undefined)) await table.scanHere(first);
    for (const each of includes?.tables ?? []) if (each.indexes === undefined) await each.scanHere(local);
    if (includes !== undefined) await includes.reach(first);
    // Choose the consistency for the query's runs. If this node has the whole table, it has reached the requested
    // consistency above, so local reads are enough. With SHARD, every run needs the requested consistency, because it
    // may ask other nodes that are behind.
    const consistency = isWhole ? local : request.consistency;
    const lives = [...new Set([table, ...(includes?.tables ?? [])])].map((each) => this.#liveTable(each));
    const name = nameOf(lives, { ...request, consistency }, includes);
    const entry = rights.client?.entry;
    const user = entry && limitOf(entry, 'live') !== undefined ? entry.name : undefined;
    if (!this.#queries.has(name)) {
      this.#admit(lives, name, user);
      const charge: Charge = { textBytes: name.length, resultBytes: 0, subscriptions: new Map() };
      const added = new SharedQuery({
        table,
        query,
        consistency,
        options,
        scheduler: this.#scheduler,
        logger: this.#logger,
        concerns: lives[0]!.concerns,
        includes:
          includes && new LiveIncludes(includes, (of) => lives.find((each) => each.table === of)!.concerns.included),
        resize: this.#resize.bind(this, charge),
        states: this.#statesOf(table),
        user: entry?.name,
      });
      this.#queries.set(name, { shared: added, charge });
      for (const { queries } of lives) queries.add(added);
    }
    const { shared, charge } = this.#queries.get(name)!;
    const haveIncludesChanged = includes?.watch();
    const isOver = (): boolean =>
      lives.some(({ isWithdrawn }) => isWithdrawn) || haveRightsChanged() || haveIncludesChanged?.() === true;
    this.#shares.count(charge, user, 1);
    return shared.join(request, needsRun, isOver, () => this.#release(lives, name, user));
  }

  #admit(lives: readonly LiveTable[], name: string, user: User): void {
    const used = this.#used;
    const limits = this.#limits;
    let refusal = this.#shares.refusalOfText(user, name.length);
    if (used.queries >= limits.queries) refusal ??= tooMany(`It has ${limits.queries} different ones`);
    if (used.textBytes + name.length > limits.textBytes) {
      refusal ??= tooMany(`Their texts would take more than ${limits.textBytes} bytes`);
    }
    if (refusal !== undefined) {
      for (const live of lives) this.#closeIfIdle(live);
      throw refusal;
    }
    used.queries += 1;
    used.textBytes += name.length;
    this.#holding.add(name.length);
  }

  #resize(charge: Charge, moreBytes: number): void {
    const { resultBytes } = this.#limits;
    if (moreBytes > 0 && this.#used.resultBytes + moreBytes > resultBytes) {
      throw tooMany(`Their results would take more than ${resultBytes} bytes`);
    }
    this.#shares.resize(charge, moreBytes);
    this.#used.resultBytes += moreBytes;
    this.#holding.add(moreBytes);
  }

  #statesOf({ memory, clock }: Table): KeptStates {
    const states = this.#states.get(memory ?? this) ?? new KeptStates(clock, memory);
    this.#states.set(memory ?? this, states);
    return states;
  }

  #liveTable(table: Table): LiveTable {
    const known = this.#tables.get(table);
    // Do not reuse the `LiveTable` of a table that was taken out of service, because its `isWithdrawn` stays true and
    // would end new subscriptions at once. This case arises if a swap is undone while slow clients are still subscribed
    // from before the swap.
    if (known !== undefined && !known.isWithdrawn) return known;
    const queries = new Set<SharedQuery>();
    // Wakes all clients, so that each checks whether its subscription is over.
    const wakeClients = async (): Promise<void> => {
      const pace = paced();
      for (const { listeners } of queries) {
        for (const listener of listeners) {
          listener();
          await pace();
        }
      }
    };
    const withdrawn = (): void => {
      opened.isWithdrawn = true;
      void wakeClients();
    };
    // When the named views change, wake the clients in a microtask. The node updates all of its tables in one
    // synchronous step, and a client must not check its rights before that step has ended.
    const viewsChanged = (): void => queueMicrotask(() => void wakeClients());
    const concerns = new Concerns(table, this.#scheduler, { withdrawn, viewsChanged });
    const isWithdrawn = table.replica.changes.positions.withdrawal !== undefined;
    const opened = { id: this.#tableIds++, table, concerns, queries, isWithdrawn };
    this.#tables.set(table, opened);
    return opened;
  }

  #release(lives: readonly LiveTable[], name: string, user: User): void {
    const { shared, charge } = this.#queries.get(name)!;
    this.#shares.count(charge, user, -1);
    if (shared.listeners.size > 0) return;
    shared.stop();
    this.#queries.delete(name);
    this.#used.queries -= 1;
    this.#used.textBytes -= name.length;
    this.#holding.add(-name.length);
    for (const live of lives) {
      live.queries.delete(shared);
      this.#closeIfIdle(live);
    }
  }

  #closeIfIdle(live: LiveTable): void {
    if (live.queries.size > 0) return;
    live.concerns.stop();
    if (this.#tables.get(live.table) === live) this.#tables.delete(live.table);
  }
}

/**
 * Returns the cache key under which clients share a live query. The client's rights are not part of the key. Rights
 * affect a result only through the query's view and through `includes`, and the key identifies both.
 */
function nameOf(lives: readonly LiveTable[], request: LiveRequest, includes: Includes | undefined): string {
  const { query, consistency, options } = request;
  const positions = consistency.level === 'session' ? [...consistency.positions] : [];
  const keys = [query.texts.prefix?.toString('latin1'), query.view.name];
  const facts = [consistency.level, positions, Object.values(options)];
  // `includes.name` describes the query's joins, and also lists all relations that are configured for the joined
  // tables, so it can be long. Put only its hash into the cache key, because the key's length counts against the node's
  // memory limit for live queries.
  const included = includes && createHash('sha256').update(includes.name).digest('base64');
  return JSON.stringify([lives.map(({ id }) => id), { ...query.texts, prefix: undefined }, keys, facts, included]);
}

function tooMany(why: string): BitacoraError {
  const detail = `This node has too many live queries. ${why}. Ask another node, or try again later.`;
  return new BitacoraError('too_many_live_queries', detail);
}
