import type { Feed, TableApi } from '../../table/api/table-api.ts';
import type { Consistency } from '../../table/consistency.ts';
import type { FeedReply, FeedRequest } from './messages.ts';

/** Gives one statement access to its tables, and says how current each must be. */
export interface Reach {
  table(name: string): Promise<TableApi>;
  consistency(name: string): Consistency;
  /** Called with the age of a divided table's oldest part, if the response has to report that age. */
  onStale?(name: string, staleMs: number): void;
}

interface OpenFeed {
  readonly number: number;
  readonly rows: Feed;
  /**
   * Resolves when the SQL process's latest request for rows of this table has been handled. The next request waits for
   * that, because the request of a cancelled statement may still be running.
   */
  lastCall: Promise<unknown>;
}

/**
 * Runs in the node, and answers one SQL process's requests for rows. For each table it keeps a feed, which sends all
 * rows first, and changed rows later.
 */
export class Feeds {
  readonly #feeds = new Map<string, OpenFeed>();
  #count = 0;
  #isClosed = false;

  async answer(request: FeedRequest, reach: Reach): Promise<FeedReply> {
    if (request.kind === 'open') return this.#open(request.table, reach);
    const feed = this.#feeds.get(request.table);
    if (feed?.number !== request.feed) return {};
    const reply = feed.lastCall.then(() => replyOf(feed.rows, request));
    const forget = (): void => {};
    feed.lastCall = reply.then(forget, forget);
    return reply;
  }

  /** Stops listening to all tables, because the child has ended. */
  close(): void {
    this.#isClosed = true;
    for (const { rows } of this.#feeds.values()) rows.close();
    this.#feeds.clear();
  }

  async #open(name: string, reach: Reach): Promise<FeedReply> {
    const { feeds } = await reach.table(name);
    await feeds.reach(reach.consistency(name));
    const facts = await feeds.facts();
    if (this.#isClosed) return {};
    let feed = this.#feeds.get(name);
    const rows = feeds.open(feed?.rows);
    if (rows !== feed?.rows) {
      feed?.rows.close();
      feed = { number: ++this.#count, rows, lastCall: Promise.resolve() };
      this.#feeds.set(name, feed);
    }
    if ((await rows.prepare?.()) === false) return this.#open(name, reach);
    if (rows.staleMs !== undefined) reach.onStale?.(name, rows.staleMs);
    return { opened: { ...facts, feed: feed.number, unchanged: rows.unchanged() } };
  }
}

async function replyOf(rows: Feed, request: Exclude<FeedRequest, { kind: 'open' }>): Promise<FeedReply> {
  if (request.kind === 'pull') return { pulled: await rows.pull(request.received, request.beginsPass, request.needs) };
  if (request.kind === 'repeat') return { repeated: await rows.repeat(request.ids, request.wanted) };
  const { sought } = request;
  return { found: await ('key' in sought ? rows.find(sought.key) : rows.first(sought.rowCount)) };
}
