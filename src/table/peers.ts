import { createHash } from 'node:crypto';
import type { Path } from '../formats/documents/path.ts';
import { typesText } from '../formats/documents/types/types.ts';
import type { TableFormat } from '../formats/format.ts';
import type { TopicDescription } from '../kafka/log.ts';
import type { QueryTexts } from '../query/query.ts';
import type { BitacoraError } from '../runtime/errors.ts';
import type { KeyCopy, KeyRange, KeyState, StoredValue } from '../store/store.ts';
import type { Consistency } from './consistency.ts';
import type { Placement } from './placement.ts';
import type { NamedCall, Outcome } from './protocol/operation.ts';
import type { ShownTicket } from './protocol/tickets.ts';

export { isNote, shownType } from '../formats/kept/row-note.ts';
export type { StoredValue } from '../store/store.ts';
export { NewTicket, NoOutcome, type ShownTicket, type Ticket } from './protocol/tickets.ts';

/** A table's only interface to other nodes. */
export interface Peers {
  /**
   * Returns the peers that are most likely to know a key of the topic. Peers that have failed repeatedly, or that keep
   * only a part of the topic, are left out.
   */
  reachable(topic: string): readonly Peer[];
  /** How long the node waits for a peer's answer. */
  readonly timeoutMs: number;
  /** `host:port` of this node. */
  readonly ownId: string;
  /** Whether this node's clock differs from those of most other nodes. */
  readonly isClockOff: boolean;
  /**
   * Returns the nodes that can own the partition now, the best first. This node is among them if it keeps the
   * partition. Nodes that know the same peers get the same order.
   */
  ranked(topic: string, partition: number, isKeptHere: boolean): readonly (Peer | 'self')[];
  /**
   * Returns the other nodes that answer for the partitions that they keep of the topic, in the order in which to ask
   * them. Some may not respond. The result is the same object until a node reports its state again.
   */
  holders?(topic: string): readonly Holder[];
  /**
   * Tells users why this node cannot find other nodes. It is undefined if the node can, even if there are no others.
   */
  readonly whyIsolated?: string | undefined;
  /** Returns the ready peers' copies of the topic's partitions, as last reported. It skips peers that send no age. */
  copies?(topic: TopicDescription): readonly PeerCopy[];
  /** Asks the nodes that were not ready for their status again, since one may have become ready meanwhile. */
  recheck?(): void;
}

/** A peer's copy of one partition. The times are on this node's monotonic clock. */
export interface PeerCopy {
  /** The peer's `host:port`. */
  readonly node: string;
  readonly partition: number;
  /** The next offset that the peer will apply. It is infinite if the peer reads another topic of the same name. */
  readonly position: number;
  readonly reportedAtMs: number;
  /** When the copy was last known to be current. */
  readonly currentAtMs: number;
}

/** A node that keeps a table or a part of it. The members describe the node as of its last report. */
export interface Holder {
  /** The node's `host:port`. */
  readonly id: string;
  readonly placement: Placement;
  /** The name of the node's current list of stray keys (see `StrayKeys`), or one of `strayMarks`. */
  readonly strayMark: string;
  /** The age of the node's copy. It is infinite while the node shuts down. */
  readonly ageMs: number;
  /** Whether the node is still sorting its keys or building an index, which makes its queries slow. */
  readonly isBuilding: boolean;
  /** Whether requests skip this holder because it does not respond. */
  readonly isLeftAlone: boolean;
  /**
   * Sends the holder a read or a query for partitions that it keeps. Resolves with undefined if the holder did not
   * respond.
   */
  hold(question: HolderQuestion): Promise<HolderAnswer | BitacoraError | undefined>;
}

/** A request to a holder for keys or values from partitions that the holder keeps. */
export type HolderQuestion<Kind = HolderSubject['kind']> = QuestionBasics & Extract<HolderSubject, { kind: Kind }>;

interface QuestionBasics {
  /**
   * Identifies the topic by its Kafka cluster id and its name. If the table has `keep` settings, a hash of them comes
   * first (see `Replica.memoryName`).
   */
  readonly topic: string;
  /** The topic's id at the asking node. That node does not send it, but ignores an answer with another id. */
  readonly topicId?: string | undefined;
  /** The asking node's `maxAge`. A holder with another `maxAge` refuses, because it would leave out other rows. */
  readonly maxAgeMs?: number | undefined;
  readonly partitions: readonly number[];
  readonly consistency: Consistency;
  readonly keys: readonly Buffer[];
  /** Whether the copies of `keys`, or the matches of `query`, are to come with their values. */
  readonly withValues: boolean;
  /** Asks the holder to answer for further `keys` until their values exceed this size, so that one answer is enough. */
  readonly valueBytesMax?: number | undefined;
  /** How much longer the sender waits for the answer. */
  readonly timeoutMs: number;
}

/** The things that a question can ask for. `kind` is not sent: the holder tells it from the other members. */
export type HolderSubject =
  /** Asks only for the copies of `keys`, and for the holder's positions. */
  | { readonly kind: 'keys' }
  /** Asks for the next changes. The holder returns their keys, and each one's record as its only copy. */
  | { readonly kind: 'watch'; readonly watch: HolderWatch }
  /** Calls a feed of the requested partitions' rows, for SQL. */
  | { readonly kind: 'feed'; readonly feed: HolderFeed }
  /** Asks for the holder's list of stray keys. */
  | { readonly kind: 'strays' }
  /** Runs a query on the requested partitions. The holder returns the keys of the matching rows. */
  | { readonly kind: 'query'; readonly query: HolderQuery }
  /** Several queries for pages that take little work. The holder returns the matches of one after the other. */
  | { readonly kind: 'pages'; readonly pages: readonly HolderPage[] }
  /**
   * Asks the holder under which spellings it stores certain keys. `texts` has keys in the text form that a client sent,
   * and the holder returns each stored key that such a text may refer to. `keys` has keys as bytes, and the holder
   * returns all their stored spellings.
   *
   * The holder may still be fetching the schemas of some stored keys at the timeout. If `needsAllKeys` is set, the
   * request then fails. Otherwise the holder leaves those keys out. Writes and local reads do not set the flag.
   */
  | { readonly kind: 'meant'; readonly meant: Record<'texts' | 'keys', readonly Buffer[]>; needsAllKeys: boolean }
  /** Asks for the keys in this range that have a value. */
  | ({ readonly kind: 'range'; readonly range: KeyRange } & KeySorting);

/** The members that are sent with a key scan that is sorted by decoded keys. */
interface KeySorting {
  /**
   * Keys that are objects are compared field by field, and each list here is an order of field names that the sender
   * has seen in keys. The holder needs these lists to sort keys as the sender does.
   */
  readonly orders?: FieldNames | undefined;
  /**
   * An example of a key that is encoded with a schema. A node decodes keys for sorting only after it has seen such a
   * key. Without the example, a holder that has none in its partitions would sort by plain bytes.
   */
  readonly example?: Buffer | undefined;
}

/**
 * A call to a feed of rows at a holder. The members from `HolderQuery` choose the rows, and only the call that opens
 * the feed needs them.
 */
export interface HolderFeed extends Pick<HolderQuery, 'prefixes' | 'view' | 'except'> {
  /** The sender's random name for the feed. */
  readonly id: string;
  /** The call to make. Its full type is `PartCall`. */
  readonly call: { readonly kind: string };
  /** The sender's formats and types, as text. The holder's own must be the same. */
  readonly reading: string;
}

/** The text by which a client has named a row. It may mean several decoded keys, such as `42` and `{"id":42}`. */
export interface RowText {
  readonly text: Buffer;
  /** How many of the text's exact meanings count, if one of them is stored. Otherwise all meanings count. */
  readonly exactCount: number | undefined;
}

export interface HolderWatch {
  readonly keys:
    | { readonly prefix: Buffer }
    | {
        readonly key: Buffer;
        readonly others: readonly Buffer[];
        /** How the client has named a row. With it, spellings that the holder has dropped are watched too. */
        readonly named?: RowText | undefined;
      };
  /** Where the watch continues: `start`, `now`, or a position as text, with offsets for the requested partitions. */
  readonly after: string;
  readonly where: string | undefined;
  readonly limit: number;
  /** Whether each key lies in one partition, so that the holder's changes are final. */
  readonly isExact: boolean;
  /** The sender's formats and types, as text. The holder's own must be the same if it applies `where`. */
  readonly reading: string;
}

/** A page of changes, without their keys and records. Its positions have the form of `HolderWatch.after`. */
export interface HeldChanges {
  readonly items: readonly {
    gone: KeyState['gone'];
    isUnmatched?: boolean | undefined;
    isIdle?: boolean | undefined;
    position: string;
  }[];
  readonly position: string;
  readonly isCurrent: boolean;
  /**
   * Whether the page is void because `isExact` did not hold: a record outside its key's home was written or removed.
   * The asking node cannot know that if the key no longer counts as stray.
   */
  readonly hasStrays?: boolean | undefined;
}

/** A query for a holder. It has the form that `parseQuery` takes, but with several prefixes. */
export interface HolderQuery extends Pick<QueryTexts, 'sort' | 'limit' | 'after' | 'count'> {
  readonly where: string;
  /** The query's grouping, as JSON. */
  readonly group?: string | undefined;
  /** The current time, against which relative times in `where` are resolved. It is set only if `where` has any. */
  readonly nowMs?: number | undefined;
  readonly prefixes: readonly Buffer[];
  /**
   * The sender's `types` setting for the fields that occur in the query, and its `newestSchema` (see `comparingText`).
   * The holder refuses the query if its own setting differs.
   */
  readonly types?: string | undefined;
  /** The named view through which the client asks. Its filter has the client's claims filled in. */
  readonly view?: { readonly where: string; readonly fields: readonly string[] } | undefined;
  /** The stray keys that a count or groups must leave out, because the sender judges them itself. */
  readonly except?: readonly Buffer[] | undefined;
}

export interface HolderPage extends HolderQuery {
  /** The place in the sort order at which the holder may stop, because the sender has enough matches up to there. */
  readonly until?: string | undefined;
}

/**
 * The part of a holder's query result that has the sort places, counts and groups. The matching keys themselves are in
 * `HolderAnswer.keys`.
 */
export interface HeldMatches {
  /** The place of each key in the sort order, as `Order.format` writes it. */
  readonly places: readonly string[];
  readonly after: string | undefined;
  readonly count: number | undefined;
  /** The intermediate state of each group (see `QueryGroups.stateOf`), for the sender to merge. */
  readonly groups?: readonly string[] | undefined;
  /** The kinds of values that the holder's grouping skipped (`QueryGroups.passedOver`), for the sender's hints. */
  readonly passedOver?: readonly (readonly string[])[] | undefined;
  readonly index: string | undefined;
  readonly examined: number;
  readonly notJson: number;
}

type FieldNames = readonly (readonly string[])[];

export interface HolderAnswer {
  /** How many partitions the topic has. */
  readonly partitions: number;
  /** The holder's applied position in each requested partition, in the order of the request. */
  readonly positions: readonly number[];
  /** The age of the data in this answer (see `AnswerAge`). */
  readonly ageMs: number;
  /** The sum of the first offsets of the requested partitions, which grows when Kafka deletes their old records. */
  readonly dropped: number;
  /** The name of the holder's current list of stray keys (`Holder.strayMark`). */
  readonly strayMark: string;
  /** Says that the holder's memory may show a part of an atomic batch. */
  readonly mayBeTorn?: true | undefined;
  /**
   * For each requested key, its copies in the requested partitions. If the answer would be too large, the list covers
   * only the first keys, but at least one. For a query `withValues`, it has the copy of each match.
   */
  readonly copies: readonly (readonly KeyCopy[])[];
  /**
   * The keys that the holder has found. Depending on the request, they are the keys of a scan in order (`range`), the
   * stored spellings of the given keys (`meant`), the matches of a query (`query`), or its stray keys.
   */
  readonly keys: readonly Buffer[];
  /** The result of `query`. */
  readonly matches?: HeldMatches | undefined;
  /** The result of each query in `pages`, or null for a page that needs a request of its own. */
  readonly pages?: readonly (HeldMatches | null)[] | undefined;
  /** The answer to `feed`. Its `reply` is undefined if the feed has ended. */
  readonly fed?: { readonly reply: unknown } | undefined;
  /** The changes that `watch` has asked for. */
  readonly changes?: HeldChanges | undefined;
  readonly orders?: FieldNames | undefined;
  /** The key after which the range continues, or undefined if the range is complete. */
  readonly after: Buffer | undefined;
}

export interface Peer extends Pick<Holder, 'hold'> {
  /** The peer's `host:port`. */
  readonly id: string;
  /**
   * Asks what the peer has in memory for some keys. `report` gets each key once, and never before this call returns.
   */
  ask(question: PeerQuestion, report: ReportAnswer): void;
  /**
   * Forwards calls to the peer as the owner of the partition. Returns an outcome for each call, or `unsent` if the peer
   * wrote nothing.
   */
  write(request: OwnerCall): Promise<readonly CallOutcome[] | 'unsent'>;
}

export type CallOutcome = Outcome | BitacoraError;

/** Returns the offset after the last record that these calls have written, or 0 if there is none. */
export function endOf(outcomes: readonly CallOutcome[]): number {
  const lastOf = (outcome: CallOutcome) => (outcome instanceof Error ? undefined : outcome.records.at(-1));
  return outcomes.reduce((end, outcome) => Math.max(end, (lastOf(outcome)?.offset ?? -1) + 1), 0);
}

/** Operations that a node forwards to the owner of a partition. */
export interface OwnerCall {
  /** Identifies the topic by its Kafka cluster id and its name (see `topicName`). */
  readonly topic: string;
  readonly partition: number;
  readonly calls: readonly NamedCall[];
  /**
   * The ticket that limits when the owner may run the calls, or null to ask for one. Only calls that the owner makes
   * itself have neither.
   */
  readonly ticket?: ShownTicket | null | undefined;
  /** How long the sender waits. */
  readonly timeoutMs: number;
  /**
   * The sender's callback for the case that the owner has already applied the calls' records. It runs before the
   * outcomes are returned, and is not sent to the owner.
   */
  readonly onApplied?: (() => void) | undefined;
}

/** The most query pages that one request to a holder may ask for. */
export const sharedPagesMax = 64;
/** The most keys that a holder looks up for one request. That is as many as Redis' MGET takes. */
export const heldKeysMax = 10_000;
/** The most keys that one request asks a peer for. */
export const askedKeysMax = 1_000;
/** The most bytes of values and content types in a peer's response to a look-up of many keys. */
export const peekedBytesMax = 2 * 1024 * 1024;
/**
 * The largest value in a peer's response to a look-up of many keys. A larger value gets a request of its own, so that
 * it cannot delay the answers for the other keys.
 */
export const peekedValueBytesMax = 16 * 1024;

/**
 * Receives a peer's answer for one or more keys. `places` has the indexes of those keys in the question. The answer is
 * undefined if the peer does not know, or has sent no valid answer in time.
 */
export type ReportAnswer = (answer: PeerAnswer | undefined, places: readonly number[]) => void;

export interface PeerQuestion {
  /** The keys, with one character for each byte. */
  readonly keys: readonly string[];
  /**
   * Identifies the topic by its Kafka cluster id, its name and a hash of any `keep` settings (see
   * `Replica.memoryName`). An answer about another topic is ignored.
   */
  readonly topic: string;
  /** The topic's id at the asking node. That node ignores an answer with another id. */
  readonly topicId?: string | undefined;
}

export interface PeerAnswer {
  /** The peer's applied position in each partition at the time of the look-up. */
  readonly positions: readonly number[];
  /** Whether the peer has read everything that the topic held when the peer started to read. */
  readonly caughtUp: boolean;
  /** The value, or undefined if the peer found none. */
  readonly value: StoredValue | undefined;
}

/** The result of reading one key. */
export interface Reading {
  /** The partition of the key's latest record, or its home if it has none. */
  readonly partition: number;
  /** How far the answering node had applied the key's partition (`partition`) when it read the key. */
  readonly position: number;
  /** The value, or undefined if the key has none. */
  readonly found: StoredValue | undefined;
  /** Where the answer came from: this node's own memory (`log`), or a peer. */
  readonly source: 'log' | 'peer';
  /** Says that this reading, together with those of other keys, may show a part of an atomic batch. */
  readonly mayBeTorn?: true | undefined;
}

/** Says how much of which topic this node has read, so that a peer can judge how current an answer is. */
export interface Progress extends Omit<PeerAnswer, 'value'> {
  /**
   * Identifies the topic by its Kafka cluster id and its name. If the table has `keep` settings, a hash of them comes
   * first (see `Replica.memoryName`).
   */
  readonly topic: string;
}

/** The result of reading one key from this node's memory for a peer. */
export interface Peeked extends Reading, Progress {}

/**
 * The result of reading many keys from this node's memory for a peer. A key that is in neither `values` nor `skipped`
 * has no value.
 */
export interface PeekedMany extends Progress {
  /** The values, by the indexes of their keys. */
  readonly values: ReadonlyMap<number, StoredValue>;
  /** The indexes of the keys that were refused or have large values. The peer must ask for these one by one. */
  readonly skipped: readonly number[];
}

export const fillsMark = 'newestSchema';

/**
 * Returns a text that names the settings by which a table compares these paths, or undefined if it has none. The nodes
 * of a query with SHARD must have the same.
 */
export function comparingText({ value, versions }: TableFormat, paths: readonly Path[]): string | undefined {
  return [typesText(value.types, paths) ?? [], versions?.fills ? fillsMark : []].flat().join(', ') || undefined;
}

/**
 * Returns the topic's name together with its cluster id, because two Kafka clusters may have topics of the same name.
 */
export function topicName({ clusterId, topic }: Pick<TopicDescription, 'clusterId' | 'topic'>): string {
  return `${encodeURIComponent(clusterId ?? '-')}/${topic}`;
}

/**
 * Returns a prefix that identifies a table's `keep` settings by their hash, or "" if the table has none. Nodes put it
 * before the topic's name in the reads that they send each other. The names must match, so a node takes no values from
 * a peer with other settings.
 */
export function memoryPrefix(kept: string | undefined): string {
  return kept === undefined ? '' : `keep=${createHash('sha256').update(kept).digest('hex').slice(0, 12)};`;
}

/**
 * Removes the hash of the `keep` settings from a topic's name as nodes exchange it. For example,
 * `keep=1a2b;CLUSTER/orders` becomes `CLUSTER/orders`.
 */
export function topicIn(name: string): string {
  return name.replace(/^keep=\w+;/, '');
}
