import type { Feed, FeedBatch, FeedFacts, FeedNeeds, FoundRows, ListedBatch } from '../../table/api/table-api.ts';

/**
 * A request from the SQL process to the node for a table's rows. The node sends them through a *feed*: first all rows,
 * and later the changed ones. `open` waits until the table meets the statement's consistency level, and returns the
 * feed's number. The other requests need that number.
 */
export type FeedRequest = { readonly table: string } & (
  | { readonly kind: 'open' }
  | {
      readonly kind: 'pull';
      readonly feed: number;
      readonly received: number;
      readonly beginsPass: boolean;
      readonly needs?: FeedNeeds | undefined;
    }
  | { readonly kind: 'repeat'; readonly feed: number; readonly ids: Int32Array; readonly wanted: FeedNeeds }
  | { readonly kind: 'find'; readonly feed: number; readonly sought: Sought }
);

/** Asks for the rows with one key, or for the first rows of a table. */
export type Sought = { readonly key: string } | { readonly rowCount: number };

/**
 * The node's reply to a `FeedRequest`. Only the member that matches the kind of the request is set.
 * If that member is undefined too, the node has ended the feed, and the SQL process must send `open` again.
 */
export interface FeedReply {
  /**
   * The reply to `open`. The node has opened a feed, which sends a table's rows and then their changes. `feed` is the
   * id by which later requests name that feed. Each new feed for the table has a higher id.
   */
  readonly opened?:
    | (FeedFacts & { readonly feed: number; readonly unchanged: ReturnType<Feed['unchanged']> })
    | undefined;
  readonly pulled?: FeedBatch | undefined;
  readonly repeated?: ListedBatch | undefined;
  readonly found?: FoundRows | undefined;
}

/**
 * Sends a feed request to the node on behalf of one statement. Rejects if the node throws or the statement is
 * cancelled.
 */
export type Ask = (request: FeedRequest) => Promise<FeedReply>;
