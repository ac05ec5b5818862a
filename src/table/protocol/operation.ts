import type { Appended, HeaderList } from '../../kafka/log.ts';
import type { KeyCopy, StoredValue } from '../../store/store.ts';

/**
 * A change that runs at the owner of its keys' partition, where no other write can come between its reads and its writes. Every node has
 * it under its name. Arguments and results are plain data: they may travel between nodes. If the arguments have a member `beatsMs`, it
 * counts for all writes of the operation.
 */
export interface Operation<Args = never, Result = unknown> {
  readonly name: string;
  /** Decides the partition and the rights. `reads` are the keys whose values the result may show; `run` may look at both kinds. */
  keys(args: Args): OperationKeys;
  /** Returns about the size of the arguments, faster than a walk through all their members would. */
  bytesOf?(args: Args): number;
  /** Whether `run` looks at no key. It then need not wait until the owner has read the partition. */
  isBlind?(args: Args): boolean;
  /** Whether a write of `run` may have `keepsHeaders`. The owner then fetches the headers first. */
  keepsHeaders?(args: Args): boolean;
  /**
   * Gets what `run` needs to understand the value of a key, such as its schema, while other writes go on. Never rejects. The key may have
   * another value when `run` looks.
   */
  prepare?(found: StoredValue): Promise<unknown> | undefined;
  /** Checks arguments from another node. */
  accepts(args: unknown): boolean;
  /**
   * May run several times, of which one counts, so it must change nothing but the transaction. If it throws a `BitacoraError`, nothing
   * is written, and the caller gets that error.
   */
  run(transaction: Transaction, args: Args): Result;
}

/** Limits what a result may have besides one value. */
export const resultBytesMax = 16 * 1024 * 1024;

export interface OperationKeys {
  readonly reads: readonly Buffer[];
  readonly writes: readonly Buffer[];
}

/** Shows the writes of earlier operations that Kafka has yet to acknowledge, then the store. Its writes are made together or not at all. */
export interface Transaction {
  /** By the owner's clock. */
  readonly nowMs: number;
  /** `withValue` false: the bytes of the value may be missing, which saves copying them. */
  get(key: Buffer, withValue?: boolean): StoredValue | undefined;
  /** The record that counts for the key, even if it is a tombstone or has expired. */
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
  /** Also give the record the headers of the present value, except ids and those that `headers` names. */
  readonly keepsHeaders?: boolean | undefined;
  /** The time of another spelling of the key, which the record has to beat. */
  readonly beatsMs?: number | undefined;
  /** The name of the client, for the record's header. In an operation, that of the call counts. */
  readonly author?: string | undefined;
  /** The record that this tombstone of an expiry is meant for. Only an operation sets it, at the owner. */
  readonly ends?: KeyCopy | undefined;
  /** Marks the two records of a restore, and is the time that counts for them. Only an operation sets it, at the owner. */
  readonly restoredAsOfMs?: number | undefined;
}

/** What must be true of the key: it has no value, it has any value, or it has the value of this record. */
export type Condition = 'absent' | 'present' | Version;

export type Version = Pick<KeyCopy, 'partition' | 'offset'>;

/** Names a record. */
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

/** Kafka has acknowledged the records, and all that the result depends on. */
export interface Outcome<Result = unknown> {
  readonly result: Result;
  /** In the order of the writes. */
  readonly records: readonly WrittenRecord[];
}

/** An operation as one node sends it to another. */
export interface NamedCall {
  readonly name: string;
  readonly args: unknown;
  /** See `KeyWrite`. */
  readonly author?: string | undefined;
}

/** The name of the operation whose arguments are a `WriteGroup`. Nodes of release 0.1.0 know no other. */
export const writeName = 'write';
