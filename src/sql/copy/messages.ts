import type { FeedBatch, FeedFacts, Moment, RowBatch, RowFeed } from '../../table/api/table-api.ts';

/**
 * A request for rows, from the SQL process to the node. `open` waits until the table meets the statement's consistency level, and returns the feed
 * number that `pull` and `find` need.
 */
export type FeedRequest = { readonly table: string } & (
  | { readonly kind: 'open' }
  | { readonly kind: 'pull'; readonly feed: number; readonly received: number; readonly beginsPass: boolean }
  | { readonly kind: 'find'; readonly feed: number; readonly key: string }
);

/**
 * The node's reply to a `FeedRequest`, with one member for each kind of request. If the feed has ended, that member is undefined, and the SQL process
 * must open a new feed.
 */
export interface FeedReply {
  /** `feed` is the feed's number. A later feed of a table has a higher number. */
  readonly opened?:
    | (FeedFacts & { readonly feed: number; readonly unchanged: ReturnType<RowFeed['unchanged']> })
    | undefined;
  readonly pulled?: FeedBatch | undefined;
  readonly found?: { readonly rows: RowBatch; readonly moment: Moment } | undefined;
}

/** Sends a feed request to the node on behalf of one statement. Rejects if the node throws or the statement is cancelled. */
export type Ask = (request: FeedRequest) => Promise<FeedReply>;
