import { type Consistency, type Deadline, local, sessionAfter } from '../consistency.ts';
import type { Scan } from '../read/scan.ts';
import { inSlicesOfBytes } from '../slices.ts';
import type { View } from '../view.ts';
import type { Watch } from '../watch/watch-filter.ts';
import type { RowsToRead } from './keys.ts';
import { type Key, lengthOf, rowOfBytes } from './row.ts';
import { RowScan } from './row-scan.ts';
import { type WatchedRows, watchRows } from './row-watch.ts';
import { RowWrites } from './row-writes.ts';

/** The `Keys` of a table that identifies keys by their decoded values, which producers may spell in several ways. See docs/adr/0025-keys-by-value.md. */
export class KeysByValue extends RowWrites {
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
    // Avoid asking Kafka twice where the partitions end. A linearizable `find` has just done that, and has returned the latest record of each row that it
    // found. If it found all rows, it is enough for the read to wait for those records. A row that was not found has no record to wait for, so the read then
    // stays linearizable.
    const hasAsked = consistency.level === 'linearizable' && rows.every(({ spellings }) => spellings.length > 0);
    if (!hasAsked) return { rows, consistency };
    const session = sessionAfter(rows.map(({ spellings }) => spellings[0]!.copy));
    return { rows, consistency: { ...session, deadline: consistency.deadline } };
  }

  /**
   * Waits until all stored keys are indexed. A key stays out of the index until its schema has been fetched. Until then, a read could miss its row, or return
   * an older value from another spelling.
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
