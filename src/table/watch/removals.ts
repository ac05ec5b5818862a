import { firstWhere } from '../../runtime/first-where.ts';
import type { StoredValue } from '../../store/store.ts';

/** A record that memory had until Kafka deleted it. */
export interface Removal {
  /** The key, one character for each byte. */
  readonly name: string;
  /** The record, without its value. */
  readonly record: StoredValue;
  /**
   * True for a tombstone whose removal changed nothing at this node. At a node that dropped it later, it may have hidden a record that arrived in the
   * meantime, so that node's watchers may still need the key's state.
   */
  readonly isIdle?: boolean;
}

/** The records that were dropped when Kafka moved one partition's first offset from `from` to `to`, in the order of their offsets. */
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
 * Remembers, for watchers, the keys that were recently dropped because Kafka deleted their records. No record announces such a removal, so a
 * watcher's position includes the start of each partition up to which the watcher has been told. See docs/adr/0024-retention.md.
 */
export class Removals {
  readonly #bytesMax: number;
  /** The completed lists of dropped records, oldest first. */
  #runs: Run[] = [];
  /** For each partition, the list of dropped records that is still being filled. A list is discarded if it outgrows the memory limit. */
  readonly #open = new Map<number, Run>();
  #bytes = 0;

  constructor(bytesMax = defaultBytesMax) {
    this.#bytesMax = bytesMax;
  }

  /** Starts a list of dropped records, because the partition's first offset moves from `from` to `to`. Call `add` next for each record that memory drops. */
  begin(partition: number, from: number, to: number): void {
    this.#open.set(partition, { partition, from, to, removals: [], bytes: 0, seen: [] });
  }

  add(removal: Removal): void {
    const run = this.#open.get(removal.record.partition);
    if (run === undefined) return;
    run.removals.push(removal);
    this.#count(run, removalBytes + removal.name.length);
    while (this.#bytes > this.#bytesMax && this.#runs.length > 0) this.#bytes -= this.#runs.shift()!.bytes;
    if (this.#bytes <= this.#bytesMax) return;
    this.#bytes -= run.bytes;
    this.#open.delete(run.partition);
  }

  /** Completes the lists that `begin` has started. Call it when all dropped records have been added. `seen` is how far this node has read each partition. */
  end(seen: readonly number[] = []): void {
    for (const run of this.#open.values()) {
      run.seen = seen;
      run.removals.sort((a, b) => a.record.offset - b.record.offset);
      // Count the list itself toward the memory limit, so that empty lists cannot pile up.
      this.#count(run, removalBytes);
      this.#runs.push(run);
    }
    this.#open.clear();
    while (this.#bytes > this.#bytesMax) this.#bytes -= this.#runs.shift()!.bytes;
  }

  /**
   * Returns, for each partition, the offset from which dropped records must be reported to a watcher. Normally that is the watcher's own `starts`. It is
   * lower if this node dropped records after applying changes that the watcher has not seen. A dropped record may have hidden those changes, so it is
   * reported again, even if another node has reported it.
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

  /** Whether every record that was dropped between the offsets `from` and `to` is still listed. Both arrays have one offset for each partition. */
  hasAll(from: readonly number[], to: readonly number[]): boolean {
    const reached = [...from];
    for (const run of this.#runs)
      if (run.from <= reached[run.partition]! && reached[run.partition]! < run.to) reached[run.partition] = run.to;
    return to.every((start, partition) => reached[partition]! >= start);
  }

  /** Yields the dropped records at or after the offset that `starts` gives for their partition. Those of one partition come in the order of their offsets. */
  *since(starts: readonly number[]): Generator<Removal, void> {
    for (const { partition, removals } of this.#runs) {
      const first = firstWhere(removals, ({ record }) => record.offset >= starts[partition]!);
      for (let i = first; i < removals.length; i += 1) yield removals[i]!;
    }
  }

  clear(): void {
    this.#runs = [];
    this.#open.clear();
    this.#bytes = 0;
  }

  #count(run: Run, bytes: number): void {
    run.bytes += bytes;
    this.#bytes += bytes;
  }
}
