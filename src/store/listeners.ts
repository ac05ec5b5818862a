import type { Copy } from './copies.ts';

/**
 * Receives the changes to one table. Its methods are called synchronously as part of each change, so no reader runs
 * between the change and the call. They may read the store, but must not change it. A buffer is valid only during the
 * call.
 */
export interface Listener {
  /**
   * Called before the row with this id changes. That includes becoming, or ceasing to be, the current spelling of its
   * key. `rowChanged` follows immediately.
   */
  rowChanging?(id: number): void;
  /** The row with this id has changed. If `isNew` is true, the key is new and no `rowChanging` came before. */
  rowChanged?(id: number, isNew: boolean): void;
  /** Called soon after this key's value has expired, unless a record has replaced the value by then. */
  expired?(key: Buffer, id: number): void;
  /**
   * Called when any row may have changed without an event of its own, for example because a changed schema decodes the
   * stored bytes differently. The listener must discard whatever it has derived from rows.
   */
  invalidated?(): void;

  /** Called when a new key has been added to the store. The key's first record may be a tombstone. */
  keyAdded?(key: Buffer, hash: number, timestampMs: number): void;
  /**
   * Called when a record is stored for an existing key, as in an ordinary overwrite or delete. Also called when one
   * copy of a split key is dropped and another remains. `hash` is the key's hash.
   */
  keyRewritten?(hash: number): void;
  keyRemoved?(key: Buffer, hash: number, id: number): void;
  /** The store has applied a batch of records, or done a step of dropping some. Readers may run after this call. */
  batchEnded?(): void;
  /** The store is empty. It may now be filled from a dump, without any call of `keyAdded`. */
  emptied?(): void;

  /**
   * Called when earlier look-ups of rows by decoded key may be outdated, so that the listener should repeat them. The
   * causes are:
   * - The index of decoded keys has become incomplete, because it is being rebuilt or a new key waits for its schema.
   * - The node has seen a new form of key, so a key as a client writes it may now match another row.
   * - A row has got a second spelling, and no row had one before.
   */
  keysChanged?(): void;
  /**
   * A row that the listener follows has got a new spelling. A listener follows a row by passing the row's sort text to
   * `Listeners.add`. The sort text is a form of the decoded key that is the same for all spellings.
   */
  spelled?(): void;

  /**
   * The node has applied a record of the key `buffer[keyStart, keyEnd)`, or Kafka has deleted one. It is called even if
   * the record changed nothing.
   */
  arrived?(buffer: Buffer, keyStart: number, keyEnd: number): void;
  /**
   * The key's value has changed or is gone. `record` is the key's current record, which may be a tombstone. It is
   * undefined if the value has expired, or if Kafka has removed its record, for example by retention.
   */
  changed?(key: string, record: Pick<Copy, 'partition' | 'offset'> | undefined): void;
  /** Called when all rows are about to go away: the store is being cleared, or the table is being stopped. */
  cleared?(): void;
  /** Clients no longer use the table. */
  withdrawn?(): void;
  /** The table's named views were set again, so some may have changed. */
  viewsChanged?(): void;
  /**
   * Another table has replaced this one as the node's default table, which serves requests that name no table. `by`
   * holds the new table's listeners, and `isSameName` says whether both tables have the same name.
   */
  replaced?(by: Listeners, isSameName: boolean): void;
  /** The listener has lost the right to read its keys, and gets no further events. */
  refused?(): void;

  /** Returns whether the store has to keep the key although it has no value. */
  needs?(key: Buffer): boolean;
  /** The memory that the listener uses. It is counted as part of the store's memory. */
  readonly bytes?: number;
}

/**
 * The members of `Listener` that are on the hot path, because the store may access them once per record. Each has its
 * own list of listeners, so that a write visits only the listeners that implement it.
 */
const frequent = [
  'rowChanging',
  'rowChanged',
  'expired',
  'keyAdded',
  'keyRewritten',
  'keyRemoved',
  'batchEnded',
  'arrived',
  'needs',
  'bytes',
] as const satisfies readonly (keyof Listener)[];

type Having<Member extends keyof Listener> = Required<Pick<Listener, Member>>;
type ByMember = { [Member in (typeof frequent)[number]]: readonly Having<Member>[] };

/** Holds all listeners of a table. An event that no listener handles costs a write nothing. */
export class Listeners {
  /**
   * For each frequently called callback, the listeners that implement it. Listeners that follow only certain keys are
   * not included. The arrays are replaced and never modified, so a listener may be removed while a caller loops over an
   * array.
   */
  readonly with = Object.fromEntries(frequent.map((member) => [member, []])) as unknown as ByMember;
  readonly all = new Set<Listener>();
  /**
   * The listeners that implement `changed`. Clients may add thousands at once, so the array `#withChanged` is rebuilt
   * lazily and not at each `add`.
   */
  readonly #changeListeners = new Set<Listener>();
  #withChanged: readonly Listener[] | undefined;
  readonly #byName = new Map<string, Set<Listener>>();

  get withChanged(): readonly Having<'changed'>[] {
    this.#withChanged ??= [...this.#changeListeners];
    return this.#withChanged as Having<'changed'>[];
  }

  /**
   * Adds the listener, and returns a function that removes it.
   *
   * With `names`, the listener follows only certain keys, so that thousands of listeners can wait without slowing each
   * write. It then gets just two events about single keys:
   * - `arrived`, when a record of the key is applied. For this event, name the key by its bytes as latin1.
   * - `spelled`, when the key gets a new spelling. For this event, name the key by its sort text, the decoded form that
   *   all its spellings share.
   */
  add(listener: Listener, names?: readonly string[]): () => void {
    const lists: Record<keyof ByMember, readonly Listener[]> = this.with;
    const members = names === undefined ? frequent.filter((member) => member in listener) : [];
    this.all.add(listener);
    if (names === undefined && 'changed' in listener) {
      this.#changeListeners.add(listener);
      this.#withChanged = undefined;
    }
    for (const member of members) lists[member] = [...lists[member], listener];
    for (const name of names ?? []) this.#byName.set(name, (this.#byName.get(name) ?? new Set()).add(listener));
    return () => {
      if (!this.all.delete(listener)) return;
      if (this.#changeListeners.delete(listener)) this.#withChanged = undefined;
      for (const member of members) lists[member] = lists[member].filter((each) => each !== listener);
      for (const name of names ?? []) {
        const named = this.#byName.get(name);
        if (named?.delete(listener) && named.size === 0) this.#byName.delete(name);
      }
    };
  }

  tell(event: 'invalidated' | 'emptied' | 'keysChanged' | 'cleared' | 'withdrawn' | 'viewsChanged'): void {
    for (const listener of this.all) listener[event]?.();
  }

  endBatch(): void {
    for (const listener of this.with.batchEnded) listener.batchEnded();
  }

  /**
   * Whether any listener may want to be told when a record from Kafka has been applied. If not, the caller need not
   * call `arrived` for each record.
   */
  get awaitArrivals(): boolean {
    return this.#byName.size > 0 || this.with.arrived.length > 0;
  }

  arrived(buffer: Buffer, keyStart: number, keyEnd: number): void {
    for (const listener of this.with.arrived) listener.arrived(buffer, keyStart, keyEnd);
    const named = this.#byName.size > 0 && this.#byName.get(buffer.toString('latin1', keyStart, keyEnd));
    if (named) for (const listener of named) listener.arrived?.(buffer, keyStart, keyEnd);
  }

  spelled(value: string): void {
    const named = this.#byName.size > 0 && this.#byName.get(value);
    if (named) for (const listener of named) listener.spelled?.();
  }
}
