import type { DeclaredFields } from '../formats/declared.ts';
import type { Projection } from '../formats/documents/projection.ts';
import type { RowBytes } from '../formats/documents/shown-row.ts';
import type { Bytes, TableFormat } from '../formats/format.ts';
import type { Document } from '../formats/json/bytes.ts';
import { hasRecordKey } from '../formats/records/record-row.ts';
import type { Filter } from '../query/filter.ts';
import type { BoundView, InnerPath, NamedView } from '../query/named-view.ts';
import type { Place } from '../query/order.ts';
import type { Query } from '../query/query.ts';
import { hasPrefixAt } from '../store/key-run.ts';
import type { Rows } from '../store/rows.ts';
import type { StoredValue } from '../store/store.ts';

/**
 * A query together with the view that restricts its rows. Only `View.ask` creates one, so no query reaches a table
 * without a view.
 */
export interface ViewedQuery extends Query {
  readonly view: View;
  /**
   * The query's nested field paths, such as `a.b`, if the query goes through a named view that shows `a`. Such a path
   * also matches a top-level field with the literal name "a.b", which the view may hide. Indexes and columns are built
   * from whole rows, so a query must not trust them for a row with such a field.
   */
  readonly inner: readonly InnerPath[];
  /** If this is set, the page does not end at the size of its stored rows. The matches beyond that size go here. */
  readonly pinned: PinnedMatches | undefined;
  /** This is set if the result will be updated from later changes. */
  readonly keeper?: Keeper;
  /** The user whose share of working memory the query takes. */
  readonly user?: string | undefined;
}

export interface Keeper {
  /** Is called at the moment whose rows the result shows. If the query begins again, the last call counts. */
  atMoment(): void;
}

export interface PinnedMatches {
  /** Keeps these matches as they are now, in their order. */
  pin(rows: Rows, matches: readonly (readonly [id: number, place: Place])[]): void;
}

type Prefixes = readonly Buffer[];

/**
 * The part of a divided table for which a node asks a holder: the rows in `partitions`, without the keys in `except`.
 * Those keys have one character for each byte.
 */
interface Part {
  readonly partitions: readonly number[] | undefined;
  readonly except: ReadonlySet<string> | undefined;
}

const everyKey = [Buffer.alloc(0)];
const noPaths: readonly InnerPath[] = [];

/**
 * The rows of a table that one client can see. For that client, no other rows exist, whether it reads, scans, queries,
 * watches, writes, or asks for history or included rows. A view comes from key prefixes, from a named view, or from
 * both. Which of these it has is private: other code asks what follows from them.
 */
export class View {
  static readonly all = new View(everyKey);
  /**
   * The client sees a row if its key begins with one of these prefixes. For a key with several spellings, the spelling
   * of its latest record counts. The prefixes are sorted, and none begins with another.
   */
  readonly prefixes: Prefixes;
  /**
   * The prefixes to which the client has the right, in the order of the access file. It is undefined if the client has
   * the right to all keys.
   */
  readonly granted: Prefixes | undefined;
  readonly hasAllKeys: boolean;
  /** In a table of records, a row exists only if the record's own key begins with one of these prefixes. */
  readonly #recordKeys: Prefixes | undefined;
  /** The named view from the configuration file, if any. */
  readonly #named: BoundView | undefined;
  readonly #part: Part | undefined;
  #name: string | undefined;
  #hasRow: ((key: Buffer) => boolean) | undefined;

  /**
   * Returns the rows that exist for a client when it uses one right, such as `write`, in a table that has a row for
   * each key. `granted` has the key prefixes to which the client has that right. `known` has further prefixes whose
   * rows the client can see, such as rows that it may only read. A write needs these to find the row that its key
   * names.
   */
  static ofKeys(granted: Prefixes, known: Prefixes = []): View {
    return granted.some(({ length }) => length === 0)
      ? View.all
      : new View(withoutOverlap([...granted, ...known]), granted);
  }

  /** Returns the view of a table of records. The prefixes apply to each record's own key, not to the key of its row. */
  static ofRecords(granted: Prefixes): View {
    if (granted.some(({ length }) => length === 0)) return View.all;
    return new View(granted.length === 0 ? [] : everyKey, [], withoutOverlap(granted));
  }

  private constructor(prefixes: Prefixes, granted?: Prefixes, recordKeys?: Prefixes, part?: Part, named?: BoundView) {
    this.#named = named;
    this.prefixes = prefixes;
    this.granted = granted;
    this.#recordKeys = recordKeys;
    this.hasAllKeys = prefixes.some(({ length }) => length === 0);
    this.#part = part;
  }

  /**
   * Whether the client may see only some of the table's rows or fields. A response must then reveal nothing about the
   * others, not even through the number of examined rows, the name of the chosen index, or a hint.
   */
  get hidesRows(): boolean {
    return this.granted !== undefined || this.#named !== undefined;
  }

  /**
   * Whether the client may see only some fields of a row. Errors, hints and counts must then say nothing of stored
   * values, and a response must not change with a hidden field.
   */
  get hidesFields(): boolean {
    return this.#named !== undefined;
  }

  /**
   * Whether the planner may use estimates over the whole table. The estimates affect how many rows are examined, and
   * the response reports that number, so it could reveal something about hidden rows. Named views need no exception,
   * because their responses do not report it.
   */
  get mayEstimate(): boolean {
    return this.hasAllKeys && this.granted === undefined;
  }

  /** Whether the client's rows can lie anywhere in the table, because its prefixes apply to the records' own keys. */
  get isScattered(): boolean {
    return this.#recordKeys !== undefined;
  }

  /** The filter that a row's value must pass, if the key alone does not decide whether the row exists. */
  get filter(): Filter | undefined {
    return this.#named?.filter;
  }

  /** Cuts a row to the fields that the client may see. It is undefined if the client may see all. */
  get shownFields(): Projection | undefined {
    return this.#named?.definition.shown;
  }

  /** The fields that `filter` compares with claims of the client's login. */
  get claimedFields(): readonly string[] {
    return this.#named?.definition.claimed ?? [];
  }

  /** The view as the operator has declared it, for messages to the operator. */
  get declaration(): NamedView | undefined {
    return this.#named?.definition;
  }

  get isEmpty(): boolean {
    return this.prefixes.length === 0;
  }

  get hasAllRows(): boolean {
    return this.hasAllKeys && this.#recordKeys === undefined && this.#part === undefined;
  }

  /** A text that identifies the view. Views with equal names have the same rows. */
  get name(): string {
    const texts = (keys: Prefixes | undefined) => keys?.map((key) => key.toString('latin1'));
    this.#name ??= JSON.stringify([
      texts(this.prefixes),
      this.hidesRows,
      texts(this.#recordKeys),
      this.#part && [this.#part.partitions, [...(this.#part.except ?? [])]],
      this.#named?.id,
    ]);
    return this.#name;
  }

  /** Narrows the view to the rows in `partitions`, and leaves out the keys in `except`. */
  inPart({ partitions, except }: Pick<Part, 'partitions'> & { readonly except?: readonly Buffer[] | undefined }): View {
    const part = { partitions, except: except && new Set(except.map((key) => key.toString('latin1'))) };
    return new View(this.prefixes, this.granted, this.#recordKeys, part, this.#named);
  }

  /**
   * Returns a copy of this view in which a key exists only if `hasRow` also accepts it. A key in text form can name
   * several rows: `42` may mean the key `42` or the key `{"id":42}`. A look-up through a named view uses the copy to
   * avoid picking a row that the named view hides.
   */
  keeping(hasRow: (key: Buffer) => boolean): View {
    const view = this.through(this.#named!);
    view.#hasRow = hasRow;
    return view;
  }

  through(named: BoundView): View {
    return new View(this.prefixes, this.granted, this.#recordKeys, this.#part, named);
  }

  /**
   * Restricts a query to this view and to the query's own `prefix`. Throws `parameter_invalid` if the query names a
   * field that a named view hides. The members are copied one by one, because object spread is slow.
   */
  ask(query: Query, pinned?: PinnedMatches): ViewedQuery {
    const { texts, grouping, order, limit, after, isCount, index } = query;
    const narrowed = this.#named?.narrow(query);
    const { filter, fields } = narrowed ?? query;
    const view = texts.prefix?.length ? this.within(texts.prefix) : this;
    return {
      texts,
      filter,
      grouping,
      order,
      fields,
      limit,
      after,
      isCount,
      index,
      view,
      inner: narrowed?.inner ?? noPaths,
      pinned,
    };
  }

  /** Whether the client may see the field. */
  shows(field: string): boolean {
    return this.#named?.definition.shows(field) ?? true;
  }

  /** Narrows a schema's field types to the fields that the client may see. */
  declared(schema: DeclaredFields): DeclaredFields {
    return this.#named?.definition.declared(schema) ?? schema;
  }

  /** Removes the hidden members that a query's `inner` paths could reach. Apply `filter` before this call. */
  withoutDotted(document: Document, inner: readonly InnerPath[]): Document {
    return this.#named?.withoutDotted(document, inner) ?? document;
  }

  /** Whether a row passes `filter`. Returns `lacking` if the value's schema has to be fetched first. */
  hasValue(format: TableFormat, key: Buffer, value: Bytes): boolean | 'lacking' {
    return this.#named?.has(format, key, value) ?? true;
  }

  /** Whether the view has this key. Its row exists for the client only if `seesRecord` and `hasValue` agree. */
  hasKey(key: Buffer): boolean {
    return (
      (this.hasAllKeys || this.prefixes.some((prefix) => beginsWith(key, prefix))) && this.#hasRow?.(key) !== false
    );
  }

  /** Whether the client has the right to all rows whose keys begin with these bytes. */
  grants(keys: Buffer): boolean {
    return this.granted?.some((prefix) => beginsWith(keys, prefix)) ?? true;
  }

  sees(entry: RowBytes & { readonly partition: number }): boolean {
    if (this.#part !== undefined && !isIn(this.#part, entry)) return false;
    if (this.#recordKeys !== undefined) return hasRecordKey(entry.chunk.bytes, entry.valueStart, this.#recordKeys);
    for (const prefix of this.prefixes) if (hasPrefix(entry, prefix)) return true;
    return false;
  }

  /**
   * In a table of records, returns whether the record's own key is within the client's prefixes. In other tables it
   * returns true. The caller must also check the row's key with `hasKey`.
   */
  seesRecord(stored: StoredValue | undefined): boolean {
    return this.#recordKeys === undefined || (stored !== undefined && hasRecordKey(stored.value, 0, this.#recordKeys));
  }

  /**
   * Narrows the view to the keys with this prefix. Do not rename it to `#within`: TypeScript would then compile the
   * static field `all` to use an alias of the class before that alias is set.
   */
  private within(prefix: Buffer): View {
    const both = this.prefixes.flatMap((each) =>
      beginsWith(prefix, each) ? [prefix] : beginsWith(each, prefix) ? [each] : [],
    );
    return new View(both, this.granted, this.#recordKeys, this.#part, this.#named);
  }
}

function isIn({ partitions, except }: Part, entry: RowBytes & { readonly partition: number }): boolean {
  if (partitions?.includes(entry.partition) === false) return false;
  return !except?.has(entry.chunk.bytes.toString('latin1', entry.keyStart, entry.keyEnd));
}

/** Returns the prefixes in order, without those that begin with another prefix. */
export function withoutOverlap(all: Prefixes): Buffer[] {
  const prefixes: Buffer[] = [];
  for (const prefix of all.toSorted(Buffer.compare)) {
    if (prefixes.length === 0 || !beginsWith(prefix, prefixes.at(-1)!)) prefixes.push(prefix);
  }
  return prefixes;
}

export function beginsWith(key: Buffer, prefix: Buffer): boolean {
  return hasPrefixAt(key, 0, key.length, prefix);
}

export function hasPrefix(
  { chunk, keyStart, keyEnd }: Pick<RowBytes, 'chunk' | 'keyStart' | 'keyEnd'>,
  prefix: Buffer,
): boolean {
  return hasPrefixAt(chunk.bytes, keyStart, keyEnd, prefix);
}
