import type { Appended, HeaderList } from '../../kafka/log.ts';
import type { KeyCopy, StoredValue } from '../../store/store.ts';

/**
 * A change that runs at the owner of its keys' partition, where no other write can come between its reads and its
 * writes. Every node knows the operation by its name. Arguments and results are plain data, because they may travel
 * between nodes.
 *
 * The arguments may have a timestamp `beatsMs`. Every record that the operation writes is then dated later than that,
 * so that it wins over other spellings of its key.
 */
export interface Operation<Args = never, Result = unknown> {
  readonly name: string;
  /**
   * Returns the operation's keys, which decide its partition and the rights that it needs. `reads` lists the keys whose
   * values the result may reveal. `run` may read the keys in `writes` too.
   */
  keys(args: Args): OperationKeys;
  /** Estimates the size of the arguments, faster than a walk through all their members would. */
  bytesOf?(args: Args): number;
  /** Returns true if `run` reads no key. The operation then need not wait until the owner has read the partition. */
  isBlind?(args: Args): boolean;
  /** Returns whether the operation reads no key and deletes nothing. */
  onlyPuts?(args: Args): boolean;
  /**
   * Returns whether `run` may write a record that keeps the Kafka headers of the key's current value. If so, the owner
   * fetches those headers before it calls `run`.
   */
  keepsHeaders?(args: Args): boolean;
  /**
   * Prefetches what `run` needs to decode a key's value, such as its schema, without blocking other writes. Never
   * rejects. The value may change before `run` reads it.
   */
  prepare?(found: StoredValue): Promise<unknown> | undefined;
  /** Returns whether arguments that came from another node are valid for this operation. */
  accepts(args: unknown): boolean;
  /**
   * Performs the operation. It may be called several times, and only one call takes effect, so it must change nothing
   * but the transaction. If it throws a `BitacoraError`, nothing is written, and the caller gets that error.
   */
  run(transaction: Transaction, args: Args): Result;
}

/**
 * Limits the size of an operation's result. A result may exceed this limit by the size of one stored value, so that
 * even the largest value can be returned.
 */
export const resultBytesMax = 16 * 1024 * 1024;

export interface OperationKeys {
  readonly reads: readonly Buffer[];
  readonly writes: readonly Buffer[];
}

/**
 * An operation's access to the table. Reads see the store, and also earlier writes that Kafka has yet to acknowledge.
 * Writes are made together or not at all.
 */
export interface Transaction {
  /** The present time by the owner's clock. */
  readonly nowMs: number;
  /** The id of the topic that the owner has read. */
  readonly topicId?: string | undefined;
  /** Whether the table has `maxAge`. If so, Kafka may still have an old value of a key that counts as absent. */
  readonly hasMaxAge?: boolean;
  /** For each partition, the offset below which `last` may miss a tombstone. */
  readonly droppedTo: readonly number[];
  /**
   * Returns the key's value. If `withValue` is false, the bytes of the value may be missing, which saves copying them.
   */
  get(key: Buffer, withValue?: boolean): StoredValue | undefined;
  /** Returns the key's current record, even if it is a tombstone or has expired. */
  last(key: Buffer): KeyCopy | undefined;
  write(write: KeyWrite): void;
  /** Returns the row's streak with the same terms, or else begins this one. It lasts even if the operation fails. */
  joinStreak?(key: Buffer, streak: Streak): Streak;
}

/** A run of an owner's writes to one row that all pass a test. */
export interface Streak {
  /** The row's record when the streak began. */
  readonly since: Version & { readonly timestampMs: number };
  /** Identifies the test. */
  readonly terms: string;
  admits(write: KeyWrite): boolean;
}

export interface KeyWrite {
  readonly key: Buffer;
  /** null deletes the key. */
  readonly value: Buffer | null;
  readonly expiresAtMs?: number | undefined;
  readonly contentType?: string | undefined;
  readonly headers?: HeaderList | undefined;
  /**
   * Whether the new record keeps the Kafka headers of the key's current value. Headers that hold a message id are not
   * kept, and those in `headers` replace old ones of the same name.
   */
  readonly keepsHeaders?: boolean | undefined;
  /**
   * The new record must get a later timestamp than this, so that it wins over the key's other spellings. Normally this
   * is the latest timestamp among the records of those spellings.
   */
  readonly beatsMs?: number | undefined;
  /**
   * The name of the client that makes this write, for the record's author header. `Transaction.write` ignores this
   * field, and uses the name that was given for the whole operation.
   */
  readonly author?: string | undefined;
  /**
   * The record that this tombstone is meant to replace. Its version goes into a header, so that nodes can detect an
   * overrun. Only an operation at the owner sets this field: on the tombstone of an expiry, and on the one that
   * precedes a restored overrun.
   */
  readonly ends?: KeyCopy | undefined;
  /**
   * Set on the records that restore an overrun: a tombstone, followed by the restored value. This time replaces their
   * timestamp when nodes decide which copy of a split key counts. Only an operation that runs at the owner sets this
   * field.
   */
  readonly restoredAsOfMs?: number | undefined;
  /**
   * The record that this write amends. In the same partition, the new record takes over its time, and so hides no
   * record of another partition that this one would not hide. Only an operation at the owner sets this field.
   */
  readonly amends?: Pick<KeyCopy, 'partition' | 'timestampMs'> | undefined;
}

/**
 * The condition of a write. With `absent`, the key must have no value. With `present`, it must have one. With a
 * version, it must still have that version.
 */
export type Condition = 'absent' | 'present' | ClientVersion;

/**
 * A version as a client has sent it. The optional members distinguish its record from another one at the same offset,
 * as in a recreated topic.
 */
export interface ClientVersion extends Version {
  readonly recordTimestampMs?: number | undefined;
  readonly topicId?: string | undefined;
}

/**
 * A condition that always fails, because no key has this version. It is used for a write that must be refused, so that
 * the owner refuses it with an error that names the key's present version.
 */
export const impossible: Condition = { partition: 0, offset: Number.MAX_SAFE_INTEGER };

export type Version = Pick<KeyCopy, 'partition' | 'offset'>;

/** Returns the version of a record as `partition:offset`. */
export function versionOf({ partition, offset }: Version): string {
  return `${partition}:${offset}`;
}

/** A place in the topic that concerns the row of one of a call's keys. */
export interface KeyPlace extends Version {
  readonly key: Buffer;
}

/**
 * Tells the owner that a call's keys stand for their rows, in whatever spelling these are stored. Without row terms,
 * the owner goes by bytes. See docs/adr/0050-conditions-on-rows.md.
 */
export interface RowTerms {
  /** The call goes to the home of these bytes, instead of the home of its keys. */
  readonly anchor?: Buffer | undefined;
  /** The owner refuses the call with `condition_failed` unless the rows of these keys have a value. */
  readonly astray?: readonly Buffer[] | undefined;
  /**
   * Says where the sender has found the values of rows that are astray. The owner refuses the call with
   * `condition_failed` if such a value has since moved to a partition other than the owner's.
   */
  readonly foundAt?: readonly KeyPlace[] | undefined;
  /** The sender knows that the records of these keys before these places have been deleted or have expired. */
  readonly endedAt?: readonly KeyPlace[] | undefined;
  /** The prefixes of the spellings that the client may read. They are undefined if it may read all. */
  readonly readable?: readonly Buffer[] | undefined;
  /** The prefixes of the spellings that the client may write. They are undefined if it may write all. */
  readonly writable?: readonly Buffer[] | undefined;
  /**
   * Set for the tombstone of an outdated spelling or an expired value. Its condition is about its own bytes, and it
   * also fails if the row has a value under another spelling.
   */
  readonly isBurial?: boolean | undefined;
}

export interface OwnedWrite extends KeyWrite {
  readonly onlyIf?: Condition | undefined;
  /** In a `WriteGroup`, the terms of the first write count for all. */
  readonly rows?: RowTerms | undefined;
}

/** Writes to one partition that are made together or not at all. */
export type WriteGroup = readonly OwnedWrite[];

export interface WrittenRecord extends Appended {
  readonly key: Buffer;
  readonly isDeletion: boolean;
}

/** The outcome of an operation. Kafka has acknowledged its records, and all records that its result depends on. */
export interface Outcome<Result = unknown> {
  readonly result: Result;
  /** The written records, in the order of the writes. */
  readonly records: readonly WrittenRecord[];
}

/** An operation as one node sends it to another. */
export interface NamedCall {
  readonly name: string;
  readonly args: unknown;
  /** The name of the client, for the author header of the written records. */
  readonly author?: string | undefined;
  readonly rows?: RowTerms | undefined;
}

/** The name of the operation whose arguments are a `WriteGroup`. */
export const writeName = 'write';
