import { firstWhere } from '../../runtime/first-where.ts';
import { type Holding, WorkingMemory } from '../../runtime/working-memory.ts';
import { rankMs } from '../../store/copies.ts';
import type { KeyCopy, StoredValue } from '../../store/store.ts';

/** A record that this node has dropped from its store, because Kafka's retention deleted it. */
export interface Removal {
  /** The key, one character for each byte. */
  readonly name: string;
  /** The metadata of the dropped record, such as its partition and offset. The value's bytes are not kept. */
  readonly record: StoredValue;
  /**
   * True if the dropped record was a tombstone and the key's only copy, so that the key has no value here before or
   * after the drop. Its row may get one back, under another spelling or at another node: see `WatchedKeys.mayUncover`.
   *
   * Such a removal still matters to a watcher that comes from another node. Suppose that an older value of the key lies
   * in another partition, and that the other node read it while it still had the tombstone. The tombstone hid the
   * value, so the watcher never got it. Now that the tombstone is gone, this node must send the value.
   */
  readonly isIdle?: boolean;
}

/**
 * Whether dropping an idle tombstone may have changed its row. `current` is the record that counts now, and
 * `spellingCount` says how many spellings are left. Among several, any record may decide which of the others counts.
 */
export function mayHaveChanged(
  dropped: StoredValue,
  current: Omit<KeyCopy, 'found'> | undefined,
  spellingCount: number,
): boolean {
  if (spellingCount > 1) return true;
  if (!current?.isLive) return false;
  return dropped.partition !== current.partition && rankMs(dropped.timestampMs) >= rankMs(current.timestampMs);
}

/**
 * The records that were dropped when Kafka moved one partition's first offset from `from` to `to`, in the order of
 * their offsets.
 */
interface Run {
  readonly partition: number;
  readonly from: number;
  readonly to: number;
  readonly removals: Removal[];
  bytes: number;
  /** How far this node had read each partition when it finished dropping these records. */
  seen: readonly number[];
}

const defaultBytesMax = 16 * 1024 * 1024;
/** Memory that a removal takes besides its key. */
const removalBytes = 140;

/**
 * Remembers the keys that this node has recently dropped because Kafka's retention deleted their records, so that
 * watchers can be told. No record announces such a deletion. A watcher's position therefore has a second offset for
 * each partition: the watcher knows that all records below it are deleted. See docs/adr/0024-retention.md.
 */
export class Removals {
  readonly #bytesMax: number;
  /**
   * The records that this node has dropped because Kafka's retention deleted them. There is one `Run` for each time
   * that a partition's first offset moved, oldest first. A run is added when the node has finished dropping its
   * records.
   */
  #runs: Run[] = [];
  /**
   * While the node is dropping records that Kafka's retention has deleted, this collects them in one list for each
   * partition. A list is discarded if it outgrows the memory limit.
   */
  readonly #open = new Map<number, Run>();
  readonly #held: Holding;

  constructor(bytesMax = defaultBytesMax, account = new WorkingMemory()) {
    this.#held = account.open('caches', { giveWay: () => this.clear() });
    this.#bytesMax = bytesMax;
  }

  /**
   * Starts to list the records of a partition that Kafka's retention has deleted, from offset `from` up to `to`. Call
   * `add` next for each record that the node drops from memory.
   */
  begin(partition: number, from: number, to: number): void {
    this.#open.set(partition, { partition, from, to, removals: [], bytes: 0, seen: [] });
  }

  add(removal: Removal): void {
    const run = this.#open.get(removal.record.partition);
    if (run === undefined) return;
    run.removals.push(removal);
    this.#count(run, removalBytes + removal.name.length);
    while (this.#held.bytes > this.#bytesMax && this.#runs.length > 0) this.#held.add(-this.#runs.shift()!.bytes);
    if (this.#held.bytes <= this.#bytesMax) return;
    this.#held.add(-run.bytes);
    this.#open.delete(run.partition);
  }

  /**
   * Finishes the lists of dropped records that `begin` has started, and makes them available to watchers. Call it after
   * the last `add`. `seen` is how far this node has read each partition, which later tells which changes were applied
   * before the drop.
   */
  end(seen: readonly number[] = []): void {
    for (const run of this.#open.values()) {
      run.seen = seen;
      run.removals.sort((a, b) => a.record.offset - b.record.offset);
      // Count a fixed overhead for each list of dropped records (`run`) against the memory limit `#bytesMax`, so that
      // empty lists cannot pile up forever.
      this.#count(run, removalBytes);
      this.#runs.push(run);
    }
    this.#open.clear();
    while (this.#held.bytes > this.#bytesMax) this.#held.add(-this.#runs.shift()!.bytes);
  }

  /**
   * Returns, for each partition, the offset from which a watcher must be told of the records that Kafka's retention has
   * deleted. Normally that is `starts`, the offsets below which the watcher has been told already.
   *
   * The result is below `starts` if a deletion must be reported again. That is so if the watcher, which has read up to
   * `seen`, has yet to get changes that this node applied before it dropped the records. Such a change holds the key's
   * state at that time, which may be the dropped record. It would bring that record back at the watcher.
   */
  untold(starts: readonly number[], seen: readonly number[]): readonly number[] {
    let untold = starts;
    for (let i = this.#runs.length - 1; i >= 0; i -= 1) {
      const { partition, from, seen: then } = this.#runs[i]!;
      if (then.every((position, each) => position <= (seen[each] ?? 0))) break;
      if (from < (untold[partition] ?? 0)) untold = untold.with(partition, from);
    }
    return untold;
  }

  /**
   * Whether every record that was dropped between the offsets `from` and `to` is still listed. Both arrays have one
   * offset for each partition.
   */
  hasAll(from: readonly number[], to: readonly number[]): boolean {
    const reached = [...from];
    for (const run of this.#runs) {
      if (run.from <= reached[run.partition]! && reached[run.partition]! < run.to) reached[run.partition] = run.to;
    }
    return to.every((start, partition) => reached[partition]! >= start);
  }

  /**
   * Yields the dropped records at or after the offset that `starts` gives for their partition. Those of one partition
   * come in the order of their offsets.
   */
  *since(starts: readonly number[]): Generator<Removal, void> {
    for (const { partition, removals } of this.#runs) {
      const first = firstWhere(removals, ({ record }) => record.offset >= starts[partition]!);
      for (let i = first; i < removals.length; i += 1) yield removals[i]!;
    }
  }

  clear(): void {
    this.#runs = [];
    this.#open.clear();
    this.#held.release();
  }

  #count(run: Run, bytes: number): void {
    run.bytes += bytes;
    this.#held.add(bytes);
  }
}
