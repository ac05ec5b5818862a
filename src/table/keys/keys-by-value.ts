import { hasCode } from '../../runtime/errors.ts';
import { type Consistency, type Deadline, local, sessionAfter } from '../consistency.ts';
import { isKeyLength } from '../key-limits.ts';
import type { Scan } from '../read/scan.ts';
import { inSlicesOfBytes } from '../slices.ts';
import type { View } from '../view.ts';
import type { Watch } from '../watch/watch-filter.ts';
import type { Search } from './key-finder.ts';
import type { RowsToRead } from './keys.ts';
import { type Key, lengthOf, type Row, rowOfBytes } from './row.ts';
import { RowScan } from './row-scan.ts';
import { type WatchedRows, watchRows } from './row-watch.ts';
import { RowWrites } from './row-writes.ts';

/** An estimate of the memory that the key index takes for a key that is a number. */
const indexBytesPerKey = 32;

/**
 * The `Keys` of a table that identifies keys by their decoded values, which producers may spell in several ways. See
 * docs/adr/0025-keys-by-value.md.
 */
export class KeysByValue extends RowWrites {
  override recall(text: Buffer, view: View, { level }: Consistency = local): Buffer | undefined {
    return level === 'local' ? this.finder.recall(text, view)?.key : undefined;
  }

  override recallOrAbsent(text: Buffer): Buffer | undefined {
    return this.finder.recallOrAbsent(text);
  }

  override isCurrent(key: Buffer): boolean {
    const { index } = this.finder;
    if (!index.isBuilt) return !index.wasBuilt;
    return index.hidden === 0 || (index.respelledAs(key)[0]?.key.equals(key) ?? true);
  }

  override get needIndexFirst(): boolean {
    return !this.finder.index.isBuilt && !this.finder.values.areUnique;
  }

  override prepare(hasRoom: (bytes: number) => boolean): string | undefined {
    const { index } = this.finder;
    const { store } = this.options;
    if (index.isBuilt) return undefined;
    // A ready table may not have started the index, because numeric keys need it only for scans in numeric order.
    if (store.keepsOrder && hasRoom(indexBytesPerKey * (store.size.values + store.size.tombstones))) index.build();
    if (index.problem !== undefined) return `the node cannot read its keys yet: ${index.problem}`;
    return index.working === undefined ? undefined : 'the node is indexing its keys';
  }

  override partNames(view: View): readonly (readonly string[])[] | undefined {
    const { values, isWhole } = this.finder;
    if (values.shapes !== undefined || values.areUnique) return values.shapes;
    // The stored keys tell the parts, unless the client may see only some rows: hidden keys must not affect it.
    return isWhole && !view.hidesRows ? [...values.orders.shapes].map(({ names }) => names) : [];
  }

  override async rowsToRead(keys: readonly Key[], view: View, consistency: Consistency): Promise<RowsToRead> {
    const search = { purpose: 'read', consistency, view } as const;
    const texts = keys.filter((key) => !Buffer.isBuffer(key));
    const bytes = keys.filter((key) => Buffer.isBuffer(key));
    const ofTexts = (await inSlicesOfBytes(texts, lengthOf, (slice) => this.finder.find(slice, search))).values();
    const ofBytes = (await inSlicesOfBytes(bytes, lengthOf, (slice) => this.#rowsOfBytes(slice, search))).values();
    const rows = keys.map((key) => (Buffer.isBuffer(key) ? ofBytes : ofTexts).next().value!);
    // Avoid asking Kafka twice where the partitions end. A linearizable `find` has just done that, and has returned the
    // latest record of each row that it found. If it found all rows, it is enough for the read to wait for those
    // records. A row that was not found has no record to wait for, so the read then stays linearizable.
    const hasAsked = consistency.level === 'linearizable' && rows.every(({ spellings }) => spellings.length > 0);
    if (!hasAsked) return { rows, consistency };
    const session = sessionAfter(rows.map(({ spellings }) => spellings[0]!.copy));
    return { rows, consistency: { ...session, deadline: consistency.deadline } };
  }

  /**
   * Finds the rows of keys that are given as bytes. Such a read does not depend on the registry or on the first build
   * of the index: if other spellings cannot be known, it goes by the bytes and by the spellings that are known so far.
   */
  async #rowsOfBytes(keys: readonly Buffer[], search: Search): Promise<readonly Row[]> {
    const { finder } = this;
    const { index } = finder;
    const isLocal = search.consistency.level === 'local';
    const isEarly = isLocal && !index.wasBuilt && finder.gather === undefined;
    if (isEarly || !this.haveSpellings) return keys.map(rowOfBytes);
    const hasValidLength = ({ length }: Buffer): boolean => isKeyLength(length, this.options.format);
    if (!keys.every(hasValidLength)) {
      // A key of an invalid length is read by its bytes. The other keys of the request still find their rows.
      const valid = keys.filter(hasValidLength);
      const rows = (valid.length === 0 ? [] : await this.#rowsOfBytes(valid, search)).values();
      return keys.map((key) => (hasValidLength(key) ? rows.next().value! : rowOfBytes(key)));
    }
    const soFar = async (): Promise<readonly Row[]> => {
      if (finder.gather !== undefined) return keys.map(rowOfBytes);
      await this.options.reads.reach(search.consistency);
      return keys.map((key) => finder.rowSoFar(key, search.view));
    };
    if (index.problem !== undefined) return soFar();
    return finder.find(keys, search).catch((error: unknown) => {
      const isUnknowable = isLocal && (hasCode(error, 'not_caught_up') || hasCode(error, 'partition_unavailable'));
      if (!isUnknowable && !hasCode(error, 'schema_unavailable')) throw error;
      return soFar();
    });
  }

  /**
   * Waits until all stored keys are indexed. A key stays out of the index until its schema has been fetched. Until
   * then, a read could miss its row, or return an older value from another spelling.
   */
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
}
