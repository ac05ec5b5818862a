// The options and results of the client's methods. client.ts exports all of them, so each is part of the package's API.
import type { Aggregates, GroupBy, Where } from '../query/javascript.ts';
import type { Bytes, OnlyIf } from './arguments.ts';
import type { TlsOptions } from './connection.ts';

export interface ConnectOptions {
  /** `host:port` of the Avro sockets of one or more nodes. The client uses the first that it can reach. */
  readonly nodes: readonly string[];
  /**
   * The timeout of a call, including the time to find a node. The default of 15,000 is longer than a node's default
   * timeout for Kafka, so that the node can report the outcome of a write before the client gives up.
   */
  readonly timeoutMs?: number;
  /** The name of a table that the nodes serve. By default, the first one that each node serves. */
  readonly table?: string;
  /** The access token. It is needed if the nodes have an `ACCESS_FILE`. */
  readonly token?: string;
  /** Turns on TLS. Pass `true`, or options of Node's `tls.connect`, such as `ca`, `cert` and `key`. */
  readonly tls?: TlsOptions | boolean;
  /** The client always refuses `onlyIf: undefined`. */
  readonly strictConditions?: true;
  /** There is one set of defaults, so this option changes nothing. */
  readonly defaults?: '0.5';
}

/** The metadata of a stored value. `partition` and `offset` locate its record in Kafka, and identify its version. */
export interface Version {
  readonly partition: number;
  readonly offset: number;
  /**
   * The topic that holds the record, or absent if the topic has the table's name. A table's topic can change, so
   * `partition` and `offset` identify a version only together with the topic.
   */
  readonly topic?: string;
  /**
   * The topic's id, which distinguishes it from other topics of the same name. The property is not enumerable, so copy
   * it explicitly if you copy a version.
   */
  readonly topicId?: string;
  readonly timestampMs: number;
  readonly expiresAtMs: number | undefined;
  readonly contentType: string | undefined;
}

export interface Entry extends Version {
  readonly value: Buffer;
  /** The value came from the node's own copy of the topic (`log`), or from another node (`peer`). */
  readonly source: 'log' | 'peer';
}

/**
 * How recent the result of a read must be.
 * - `session` (default): no older than anything that this client has read or written, on any node.
 * - `local`: whatever the node has.
 * - `linearizable`: includes everything that was in Kafka when the node received the call.
 */
export type Consistency = 'session' | 'local' | 'linearizable';

export interface ReadOptions {
  readonly consistency?: Consistency;
  /**
   * The maximum age of the data, in milliseconds. A node whose data is older asks Kafka first. If the node cannot do
   * so, the client tries the other nodes, and then rejects with `too_stale`.
   */
  readonly maxStaleMs?: number | undefined;
}

/** A scan returns the keys that are within all of these bounds, in byte order. */
export interface ScanRange extends ReadOptions {
  readonly prefix?: Bytes;
  /** The start of the range, inclusive. */
  readonly from?: Bytes;
  /** The end of the range, exclusive. */
  readonly to?: Bytes;
  /** The start of the range, exclusive. To continue a scan, pass its last key. */
  readonly after?: Bytes;
  /** The most entries to return. Unlimited by default. */
  readonly limit?: number;
}

export interface ScannedKey extends Version {
  readonly key: Buffer;
}

export interface ScannedEntry extends ScannedKey {
  readonly value: Buffer;
}

export interface CountOptions extends ReadOptions {
  /** The filter. Without one, every value that is JSON matches. */
  readonly where?: Where;
  /** Only keys that begin with this prefix match. */
  readonly prefix?: Bytes;
}

export interface QueryOptions extends CountOptions {
  /** The fields to sort by. A leading minus, as in `-price`, sorts descending. Ties are sorted by key. */
  readonly sort?: readonly string[];
  /** Return only these fields of each value. */
  readonly fields?: readonly string[];
  /** The most entries to return. Unlimited by default. */
  readonly limit?: number;
}

export interface GroupOptions<By extends string = string, Values extends Aggregates = Aggregates>
  extends CountOptions,
    GroupBy<By, Values> {
  /**
   * The fields of `by` and names of `values` to sort by. A leading minus, as in `-worth`, sorts descending. Ties are
   * sorted by the fields of `by`.
   */
  readonly sort?: readonly string[];
  /** The most groups to return. Unlimited by default. */
  readonly limit?: number;
}

export interface Match<T = unknown> extends ScannedKey {
  /**
   * The parsed value, which is not checked against `T`. A number that JavaScript would round is a string with all its
   * digits.
   */
  readonly value: T;
  /** The value as JSON text. */
  readonly json: string;
}

export interface WriteOptions {
  /** `applied` (default): resolve when reads at the node see the write. `logged`: resolve as soon as Kafka has it. */
  readonly wait?: 'applied' | 'logged';
  /** Write only if the key meets this condition. Otherwise the call rejects with `condition_failed`. */
  readonly onlyIf?: OnlyIf;
}

export interface PutOptions extends WriteOptions {
  /** The value expires after this many milliseconds. */
  readonly ttlMs?: number;
  readonly contentType?: string;
}

/** One of several writes. A value of null deletes the key. */
export interface Write {
  readonly key: Bytes;
  readonly value: Bytes | null;
  readonly ttlMs?: number;
  readonly contentType?: string;
  readonly onlyIf?: OnlyIf;
}

export interface ManyWriteOptions extends Pick<WriteOptions, 'wait'> {
  /** Make all writes or none. The keys must belong to one partition: see `PARTITIONER=murmur2-tag`. */
  readonly atomic?: boolean;
}

export interface Written {
  readonly partition: number;
  readonly offset: number;
  /**
   * The topic that holds the record, or absent if the topic has the table's name. A table's topic can change, so
   * `partition` and `offset` identify a version only together with the topic.
   */
  readonly topic?: string;
  /**
   * The topic's id, which distinguishes it from other topics of the same name. The property is not enumerable, so copy
   * it explicitly if you copy a version.
   */
  readonly topicId?: string;
  readonly timestampMs: number;
  /** Whether reads at the node see the write already. */
  readonly applied: boolean;
}
