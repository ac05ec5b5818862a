import type { Deadline } from '../deadline.ts';
import { type Consistency, local, sessionAfter } from '../peers.ts';
import type { OwnedWrite } from '../protocol/operation.ts';
import type { Scan } from '../read/scan.ts';
import { fitOneSlice, inSlicesOfBytes } from '../slices.ts';
import type { View } from '../view.ts';
import type { Watch } from '../watch/watch-filter.ts';
import { KeyFinder, type KeyFinderOptions } from './key-finder.ts';
import { Keys, type RowsToRead } from './keys.ts';
import { type Key, type Row, rowOfBytes } from './row.ts';
import type { RowParts } from './row-expiry.ts';
import { RowScan } from './row-scan.ts';
import { type WatchedRows, watchRows } from './row-watch.ts';
import { type FoundRows, type RowChange, type RowRequest, RowWrites } from './row-writes.ts';

/** A key is its value, which producers may spell in several ways. See docs/adr/0025-keys-by-value.md. */
export class KeysByValue extends Keys {
  declare readonly finder: KeyFinder;
  readonly #writes: RowWrites;

  constructor(options: KeyFinderOptions & Omit<RowParts, 'finder'>) {
    super(options, new KeyFinder(options));
    this.#writes = new RowWrites({ ...options, finder: this.finder });
  }

  override recall(text: Buffer, view: View, { level }: Consistency = local): Buffer | undefined {
    return level === 'local' ? this.finder.recall(text, view)?.key : undefined;
  }

  override recallOrAbsent(text: Buffer): Buffer | undefined {
    return this.finder.recallOrAbsent(text);
  }

  override async rowsToRead(keys: readonly Key[], view: View, consistency: Consistency): Promise<RowsToRead> {
    const texts = keys.filter((key) => !Buffer.isBuffer(key));
    const search = { purpose: 'read', consistency, view } as const;
    const found = (await inSlicesOfBytes(texts, lengthOf, (slice) => this.finder.find(slice, search))).values();
    const rows = keys.map((key) => (Buffer.isBuffer(key) ? rowOfBytes(key) : found.next().value!));
    // The search for a stored row has asked Kafka already.
    const hasAsked = consistency.level === 'linearizable' && rows.every(({ spellings }) => spellings.length > 0);
    if (!hasAsked) return { rows, consistency };
    const session = sessionAfter(rows.map(({ spellings }) => spellings[0]!.copy));
    return { rows, consistency: { ...session, deadline: consistency.deadline } };
  }

  /** A key that waits for its schema may be a new row, or the latest spelling of one. */
  override async whole(deadline?: Deadline): Promise<void> {
    if (this.finder.haveSpellings) await this.finder.whole(deadline);
  }

  override scan(): Scan {
    return new RowScan(this.options, this.finder);
  }

  override watch(watch: Watch, rows: WatchedRows): Watch {
    const { finder, options } = this;
    if (finder.values.areUnique) return watch;
    return (request) => watchRows({ ...rows, finder, store: options.store, clock: options.clock, watch }, request);
  }

  override rowsToWrite(changes: readonly RowChange[], view: View): Promise<readonly Row[]> {
    return inSlicesOfBytes(changes, keyLengthOf, (slice) => this.#writes.find(slice, view));
  }

  override write<T>(request: RowRequest<T>, found?: FoundRows): Promise<T> {
    return this.#writes.write(request, found);
  }

  override writeMany<T>(request: RowRequest<T>): Promise<T> {
    if (this.beginsAtOnce(request.changes)) return this.#writes.write(request);
    return Promise.resolve(this.#writes.earlierBegun)
      .then(() => this.rowsToWrite(request.changes, request.view))
      .then((rows) => this.#writes.write(request, { rows, mayBeOld: false }));
  }

  /** The search for the rows of long keys takes several turns. */
  override beginsAtOnce(changes: readonly { readonly key: Key }[]): boolean {
    return fitOneSlice(changes, keyLengthOf);
  }

  override expire(tombstone: OwnedWrite): Promise<void> {
    return this.#writes.expire(tombstone);
  }
}

function lengthOf(key: Key): number {
  return (Buffer.isBuffer(key) ? key : key.text).length;
}

function keyLengthOf({ key }: { readonly key: Key }): number {
  return lengthOf(key);
}
