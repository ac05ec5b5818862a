import { BitacoraError } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { local } from '../consistency.ts';
import { checkReading, viewOf } from '../execute/held-answers.ts';
import type { HolderFeed } from '../peers.ts';
import type { Table } from '../table.ts';
import type { ListedBatch } from './listed-rows.ts';
import { type FeedBatch, type FoundRows, RowFeed } from './row-feed.ts';
import type { FeedNeeds } from './vector-batch.ts';

/** A call of a `RowFeed`, as plain JSON. */
export type PartCall =
  | { readonly kind: 'open' | 'unchanged' | 'close' }
  | {
      readonly kind: 'pull';
      readonly received: number;
      readonly beginsPass: boolean;
      readonly needs?: FeedNeeds | undefined;
    }
  | { readonly kind: 'repeat'; readonly ids: readonly number[]; readonly needs: FeedNeeds }
  | { readonly kind: 'find'; readonly text: string }
  | { readonly kind: 'first'; readonly count: number };

export interface PartReplies {
  readonly open: { readonly unchanged: ReturnType<RowFeed['unchanged']> };
  readonly unchanged: PartReplies['open'];
  readonly close: undefined;
  readonly pull: FeedBatch;
  readonly repeat: ListedBatch;
  readonly find: FoundRows;
  readonly first: FoundRows;
}

interface HeldFeed {
  readonly rows: RowFeed;
  lastCall: Promise<unknown>;
  cancelEnd(): void;
}

/** A feed is closed if the node that opened it has not called it for this long, because that node may be gone. */
const idleMsMax = 600_000;
const feedsMax = 1_000;
const byTable = new WeakMap<Table, HeldFeeds>();

/** Keeps feeds of this node's partitions of one table open, for the SQL processes of this node and of other nodes. */
export class HeldFeeds {
  readonly #table: Table;
  readonly #feeds = new Map<string, HeldFeed>();

  static of(table: Table): HeldFeeds {
    return getOrAdd(byTable, table, () => new HeldFeeds(table));
  }

  private constructor(table: Table) {
    this.#table = table;
    table.replica.stopping.addEventListener('abort', () => {
      for (const id of this.#feeds.keys()) this.#close(id);
    });
  }

  /**
   * Runs a call on a feed. Resolves with undefined if the feed has ended. A `pull` or `repeat` waits for the previous
   * one, which may still be running if its sender has given up.
   */
  async answer(asked: HolderFeed, partitions: readonly number[]): Promise<PartReplies[PartCall['kind']] | undefined> {
    const { id } = asked;
    const call = asked.call as PartCall;
    if (call.kind === 'open') await this.#open(asked, partitions);
    const feed = this.#feeds.get(id);
    if (feed === undefined) return undefined;
    feed.cancelEnd();
    feed.cancelEnd = this.#table.clock.after(idleMsMax, () => this.#close(id));
    const reply = await (call.kind === 'pull' || call.kind === 'repeat'
      ? this.#inTurn(feed, call)
      : replyOf(feed.rows, call));
    if (reply === undefined) this.#close(id);
    return reply;
  }

  #inTurn(feed: HeldFeed, call: PartCall): ReturnType<typeof replyOf> {
    const reply = feed.lastCall.then(() => replyOf(feed.rows, call));
    feed.lastCall = reply.catch(() => {});
    return reply;
  }

  async #open({ id, reading, ...rows }: HolderFeed, partitions: readonly number[]): Promise<void> {
    const table = this.#table;
    (await table.scanHere(local, 'bytes')).check();
    checkReading(table, reading);
    this.#close(id);
    if (this.#feeds.size >= feedsMax || table.replica.stopping.aborted) {
      throw new BitacoraError(
        'partition_unavailable',
        `A node feeds up to ${feedsMax} SQL processes. Try again later.`,
      );
    }
    const feed = new RowFeed(table, viewOf(table, partitions, rows), undefined);
    this.#feeds.set(id, { rows: feed, lastCall: Promise.resolve(), cancelEnd: () => {} });
  }

  #close(id: string): void {
    const feed = this.#feeds.get(id);
    feed?.cancelEnd();
    feed?.rows.close();
    this.#feeds.delete(id);
  }
}

async function replyOf(rows: RowFeed, call: PartCall): Promise<PartReplies[PartCall['kind']] | undefined> {
  if (call.kind === 'pull') return rows.pull(call.received, call.beginsPass, call.needs);
  if (call.kind === 'repeat') return rows.repeat(Int32Array.from(call.ids), call.needs);
  if (call.kind === 'find') return rows.find(call.text);
  if (call.kind === 'first') return rows.first(call.count);
  return call.kind !== 'close' && rows.isOpen ? { unchanged: rows.unchanged() } : undefined;
}
