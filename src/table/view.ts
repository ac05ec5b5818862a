import { type Query, withoutOverlap } from '../formats/query/query.ts';
import { hasRecordKey } from '../formats/records/record-row.ts';
import type { EntryCursor } from '../store/entry-layout.ts';
import type { StoredValue } from '../store/store.ts';
import { beginsWith } from './keys/scope.ts';

/** A query, and the rows that exist for it. Only `View.ask` makes one, so no query reaches a table without a view. */
export interface ViewedQuery extends Query {
  readonly view: View;
}

const everyKey = [Buffer.alloc(0)];

/** The rows of a table that exist for a client. */
export class View {
  static readonly all = new View(everyKey, false);
  /** The key of each row begins with one of these. They are in order, and none begins with another. */
  readonly prefixes: readonly Buffer[];
  /** Whether the client must learn nothing of other rows, not even from `examined`, `index` or a hint. */
  readonly isPrivate: boolean;
  /** In a table of records, the record's own key begins with one of these. */
  readonly recordKeys: readonly Buffer[] | undefined;
  /** With SHARD, another node may ask for the rows of some partitions only. */
  readonly #partitions: readonly number[] | undefined;
  #name: string | undefined;

  static ofKeys(prefixes: readonly Buffer[]): View {
    return prefixes.some(({ length }) => length === 0) ? View.all : new View(withoutOverlap(prefixes), true);
  }

  static ofRecords(recordKeys: readonly Buffer[]): View {
    return new View(everyKey, true, withoutOverlap(recordKeys));
  }

  private constructor(
    prefixes: readonly Buffer[],
    isPrivate: boolean,
    recordKeys?: readonly Buffer[],
    partitions?: readonly number[],
  ) {
    this.prefixes = prefixes;
    this.isPrivate = isPrivate;
    this.recordKeys = recordKeys;
    this.#partitions = partitions;
  }

  get hasAllKeys(): boolean {
    return this.prefixes[0]?.length === 0;
  }

  get hasAllRows(): boolean {
    return this.hasAllKeys && this.recordKeys === undefined && this.#partitions === undefined;
  }

  /** Views with equal names are equal. */
  get name(): string {
    const texts = (keys: readonly Buffer[] | undefined) => keys?.map((key) => key.toString('latin1'));
    this.#name ??= JSON.stringify([texts(this.prefixes), this.isPrivate, texts(this.recordKeys), this.#partitions]);
    return this.#name;
  }

  inPartitions(partitions: readonly number[]): View {
    return new View(this.prefixes, this.isPrivate, this.recordKeys, partitions);
  }

  /** Puts the query into this view, narrowed to the query's own `prefix`. */
  ask(query: Query): ViewedQuery {
    const { prefix } = query.texts;
    if (!prefix?.length) return { ...query, view: this };
    const both = this.prefixes.flatMap((each) =>
      beginsWith(prefix, each) ? [prefix] : beginsWith(each, prefix) ? [each] : [],
    );
    return { ...query, view: new View(both, this.isPrivate, this.recordKeys, this.#partitions) };
  }

  sees(entry: EntryCursor): boolean {
    if (this.#partitions?.includes(entry.partition) === false) return false;
    if (this.recordKeys !== undefined) return hasRecordKey(entry.chunk.bytes, entry.valueStart, this.recordKeys);
    for (const prefix of this.prefixes) if (hasPrefix(entry, prefix)) return true;
    return false;
  }

  /** Works like `sees` for a value that was read from a table of records. */
  seesRecord(stored: StoredValue | undefined): boolean {
    return this.recordKeys === undefined || (stored !== undefined && hasRecordKey(stored.value, 0, this.recordKeys));
  }
}

export function hasPrefix({ chunk: { bytes }, keyStart, keyEnd }: EntryCursor, prefix: Buffer): boolean {
  if (keyEnd - keyStart < prefix.length) return false;
  for (let i = 0; i < prefix.length; i += 1) if (bytes[keyStart + i] !== prefix[i]) return false;
  return true;
}
