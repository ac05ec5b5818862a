import type { Appended, HeaderList } from '../../kafka/log.ts';
import type { KeyCopy, StoredValue } from '../../store/store.ts';

/**
 * A change that runs at the owner of its keys' partition, where no other write can come between its reads and its writes.
 * Every node knows the operation by its name.
 * Arguments and results are plain data, because they may travel between nodes.
 * If the arguments have a member `beatsMs`, it applies to all writes of the operation.
 */
export interface Operation<Args = never, Result = unknown> {
  readonly name: string;
  /**
   * Returns the operation's keys, which decide its partition and the rights that it needs. `reads` lists the keys whose values the result may reveal. `run`
   * may read the keys in `writes` too.
   */
  keys(args: Args): OperationKeys;
  /** Estimates the size of the arguments, faster than a walk through all their members would. */
  bytesOf?(args: Args): number;
  /** Returns true if `run` reads no key. The operation then need not wait until the owner has read the partition. */
  isBlind?(args: Args): boolean;
  /** Whether a write of `run` may have `keepsHeaders`. The owner then fetches the headers first. */
  keepsHeaders?(args: Args): boolean;
  /**
   * Prefetches what `run` needs to decode a key's value, such as its schema, without blocking other writes. Never rejects. The value may
   * change before `run` reads it.
   */
  prepare?(found: StoredValue): Promise<unknown> | undefined;
  /** Returns whether arguments that came from another node are valid for this operation. */
  accepts(args: unknown): boolean;
  /**
   * Performs the operation. It may be called several times, and only one call takes effect, so it must change nothing but the transaction. If
   * it throws a `BitacoraError`, nothing is written, and the caller gets that error.
   */
  run(transaction: Transaction, args: Args): Result;
}

/** The most bytes that a result may have in addition to one value. */
export const resultBytesMax = 16 * 1024 * 1024;

export interface OperationKeys {
  readonly reads: readonly Buffer[];
  readonly writes: readonly Buffer[];
}

/**
 * An operation's access to the table. Reads see the store, and also earlier writes that Kafka has yet to acknowledge. Writes are made together or not at all.
 */
export interface Transaction {
  /** The present time by the owner's clock. */
  readonly nowMs: number;
  /** Returns the key's value. If `withValue` is false, the bytes of the value may be missing, which saves copying them. */
  get(key: Buffer, withValue?: boolean): StoredValue | undefined;
  /** Returns the key's current record, even if it is a tombstone or has expired. */
  last(key: Buffer): KeyCopy | undefined;
  write(write: KeyWrite): void;
}

export interface KeyWrite {
  readonly key: Buffer;
  /** null deletes the key. */
  readonly value: Buffer | null;
  readonly expiresAtMs?: number | undefined;
  readonly contentType?: string | undefined;
  readonly headers?: HeaderList | undefined;
  /** Whether the record also gets the headers of the present value, except ids and those that `headers` names. */
  readonly keepsHeaders?: boolean | undefined;
  /** The timestamp of another spelling of the key. The record must be dated later to win over that spelling. */
  readonly beatsMs?: number | undefined;
  /** The name of the client, for the record's header. In an operation, the author of the call is used instead. */
  readonly author?: string | undefined;
  /** The expired record that this tombstone ends. Only an operation sets it, at the owner. */
  readonly ends?: KeyCopy | undefined;
  /**
   * Set on the two records that restore an overrun. It is the time by which they compete with copies in other partitions. Only an operation
   * sets it, at the owner.
   */
  readonly restoredAsOfMs?: number | undefined;
}

/** The condition of a write. With `absent`, the key must have no value. With `present`, it must have one. With a version, it must still have that version. */
export type Condition = 'absent' | 'present' | Version;

export type Version = Pick<KeyCopy, 'partition' | 'offset'>;

/** Returns the version of a record as `partition:offset`. */
export function versionOf({ partition, offset }: Version): string {
  return `${partition}:${offset}`;
}

export interface OwnedWrite extends KeyWrite {
  readonly onlyIf?: Condition | undefined;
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
}

/** The name of the operation whose arguments are a `WriteGroup`. Nodes of release 0.1.0 know no other. */
export const writeName = 'write';
