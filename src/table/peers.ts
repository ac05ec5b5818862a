import { createHash } from 'node:crypto';
import type { QueryTexts } from '../formats/query/query.ts';
import type { TopicDescription } from '../kafka/log.ts';
import type { BitacoraError } from '../runtime/errors.ts';
import type { KeyCopy, KeyRange, StoredValue } from '../store/store.ts';
import type { Consistency } from './consistency.ts';
import type { NamedCall, Outcome } from './protocol/operation.ts';
import type { ShownTicket } from './protocol/tickets.ts';
import type { Shard } from './shard.ts';

export { isNote, shownType } from '../formats/kept/row-note.ts';
export type { StoredValue } from '../store/store.ts';
export { NewTicket, NoOutcome, type ShownTicket, type Ticket } from './protocol/tickets.ts';

/** All that a table knows of other nodes. */
export interface Peers {
  /** The nodes that are worth asking now: the most likely to know, without those that have failed again and again. */
  reachable(): readonly Peer[];
  /** A peer that takes longer is not waited for. */
  readonly timeoutMs: number;
  /** `host:port` of this node. */
  readonly ownId: string;
  /** Whether this node's clock differs from those of most other nodes. */
  readonly isClockOff: boolean;
  /** The nodes that can own the partition now, including this one, the best first. Nodes that know the same peers get the same order. */
  ranked(topic: string, partition: number): readonly (Peer | 'self')[];
  /** A node of release 0.1.0 that writes to the topic, `host:port`; undefined: there is none. */
  oldNode(topic: string): string | undefined;
  /** The nodes that keep other parts of the topic, if SHARD is set, in the order in which to ask them. Some may not respond. */
  holders?(topic: string): readonly Holder[];
  /** Why this node cannot meet other nodes, as text for users; undefined if it can, though there may be none. */
  readonly whyIsolated?: string | undefined;
  /** Asks the nodes that were not ready how they are now. One may have started since it was last asked. */
  recheck?(): void;
}

/** A node that keeps a part of a table. */
export interface Holder {
  readonly shard: Shard;
  /** Whether the node has found all keys in their homes. */
  readonly areHomesKept: boolean;
  /** Whether it is not to be asked, because it does not respond. */
  readonly isLeftAlone: boolean;
  /** undefined: the node did not respond. */
  hold(question: SentQuestion): Promise<HolderAnswer | BitacoraError | undefined>;
}

/** Asks for keys, or for what they have, in partitions that the other node keeps. */
export interface HolderQuestion {
  /** From `Replica.memoryName`. */
  readonly topic: string;
  readonly partitions: readonly number[];
  readonly consistency: Consistency;
  readonly keys: readonly Buffer[];
  readonly withValues: boolean;
  /** Asks for the keys in this range that have a value. */
  readonly range?: KeyRange | undefined;
  /** Asks for the stored keys that the texts may mean, and for all spellings of the keys. */
  readonly meant?: { readonly texts: readonly Buffer[]; readonly keys: readonly Buffer[] } | undefined;
  /** Asks for the keys whose values in these partitions match. */
  readonly query?: HolderQuery | undefined;
  /** With `meant`: the node must fail if the time ends while keys wait for their schema. Writes and local look-ups go on without those. */
  readonly needsAllKeys?: boolean | undefined;
  /** With a range by value: the orders of fields that the sender has seen. */
  readonly orders?: FieldNames | undefined;
  /** With a range by value: a key with a schema, since a node that keeps none would take its own keys for mere bytes. */
  readonly example?: Buffer | undefined;
  /** How long the sender still waits. A sender of a release before 0.3.0 does not say. */
  readonly timeoutMs: number | undefined;
}

export type SentQuestion = HolderQuestion & { readonly timeoutMs: number };

/** As `parseQuery` takes it, but with several prefixes. */
export interface HolderQuery extends Pick<QueryTexts, 'sort' | 'limit' | 'after' | 'count'> {
  readonly where: string;
  /** Sent together with `count`, which is all that a node without groups then returns. */
  readonly group?: string | undefined;
  /** Replaces `group` if that has `every`. An older node then returns no groups, which tells that it is too old. */
  readonly rangeGroup?: string | undefined;
  /** The time from which the relative constants of `where` count, if it has any. */
  readonly nowMs?: number | undefined;
  readonly prefixes: readonly Buffer[];
  /** The `typesText` of the fields that the query names. */
  readonly types?: string | undefined;
}

/** What a node says of a query, besides the keys. */
export interface HeldMatches {
  /** For each key, as `Order.format` writes it. */
  readonly places: readonly string[];
  readonly after: string | undefined;
  readonly count: number | undefined;
  /** All groups, as version 1 of `Groups.stateOf` writes them. */
  readonly groups1?: readonly string[] | undefined;
  /** See `Groups.passedOver`. Older nodes do not send it. */
  readonly passedOver?: readonly (readonly string[])[] | undefined;
  /** Repeats that of the question. Older nodes take a relative constant for an object, and do not send it. */
  readonly nowMs?: number | undefined;
  /** Repeats `HolderQuery.types`. Older nodes know no types, and do not send it. */
  readonly types?: string | undefined;
  readonly index: string | undefined;
  readonly examined: number;
  readonly notJson: number;
}

type FieldNames = readonly (readonly string[])[];

export interface HolderAnswer {
  /** How many partitions the topic has. */
  readonly partitions: number;
  /** The applied positions, in the order of the question's partitions. */
  readonly positions: readonly number[];
  /** The node that owns each of them, `host:port`; undefined: none, or not known. */
  readonly owners: readonly (string | undefined)[];
  /** Copies in these partitions for the first keys of the question, at least one. The others did not fit. */
  readonly copies: readonly (readonly KeyCopy[])[];
  /** In the range, in order; or those that are meant, or that match. */
  readonly keys: readonly Buffer[];
  /** Absent although a query was asked: the node is too old. */
  readonly matches?: HeldMatches | undefined;
  readonly orders?: FieldNames | undefined;
  /** Where to continue in the range; undefined: these were all. */
  readonly after: Buffer | undefined;
}

export interface Peer {
  /** `host:port`. */
  readonly id: string;
  /** What the peer has in memory under a key. undefined if it does not know, or does not return in time what a node returns. */
  ask(question: PeerQuestion): Promise<PeerAnswer | undefined>;
  /** Whether it runs release 0.1.0, and so knows neither headers nor other operations than writes. */
  readonly isOld?: boolean;
  /** Forwards calls to the peer as the owner of the partition. Returns an outcome for each; `unsent`: the peer wrote nothing. */
  write(request: OwnerCall): Promise<readonly CallOutcome[] | 'unsent'>;
}

export type CallOutcome = Outcome | BitacoraError;

/** Operations that a node forwards to the owner of a partition. */
export interface OwnerCall {
  /** From `topicName`. */
  readonly topic: string;
  readonly partition: number;
  readonly calls: readonly NamedCall[];
  /** The sender passes null to ask for a ticket. A sender of a release before 0.3.0 omits the member, and its calls run without a ticket. */
  readonly ticket?: ShownTicket | null | undefined;
  /** How long the sender waits. */
  readonly timeoutMs: number;
}

export interface PeerQuestion {
  readonly key: Buffer;
  /** Names the topic as `Replica.memoryName` does: an answer from another topic counts for nothing. */
  readonly topic: string;
}

export interface PeerAnswer {
  /** By partition: the peer's applied position when it looked. */
  readonly positions: readonly number[];
  /** Whether the peer has read everything that the topic held when the peer started to read. */
  readonly caughtUp: boolean;
  /** undefined: not found. */
  readonly value: StoredValue | undefined;
}

/** What one look at a key found. */
export interface Reading {
  /** Of the record by which this is so; the key's home if there is none. */
  readonly partition: number;
  /** The position of the partition at which this is true: the applied position of the node that knew it. */
  readonly position: number;
  /** undefined: there is no value. */
  readonly found: StoredValue | undefined;
  /** Whether this node's own memory told, or a peer. */
  readonly source: 'log' | 'peer';
}

/** What a node has in memory, with what a peer needs to weigh it. */
export interface Peeked extends Reading, Omit<PeerAnswer, 'value'> {
  /** As `Replica.memoryName` writes it. */
  readonly topic: string;
}

/** Two Kafka clusters may have topics of the same name. */
export function topicName({ clusterId, topic }: Pick<TopicDescription, 'clusterId' | 'topic'>): string {
  return `${encodeURIComponent(clusterId ?? '-')}/${topic}`;
}

/** Begins the name of what a node has in memory, before the `topicName`. Nodes that keep other things of a topic's records take no values from each other. */
export function memoryPrefix(kept: string | undefined): string {
  return kept === undefined ? '' : `keep=${createHash('sha256').update(kept).digest('hex').slice(0, 12)};`;
}

/** The `topicName` in a `Replica.memoryName`. */
export function topicIn(name: string): string {
  return name.replace(/^keep=\w+;/, '');
}
