import { firstWhere } from '../../runtime/first-where.ts';
import type { StoredValue } from '../../store/store.ts';

/** A record that memory had until Kafka deleted it. */
export interface Removal {
  /** The key, one character for each byte. */
  readonly name: string;
  /** The record, without its value. */
  readonly record: StoredValue;
  /**
   * True if the dropped record was a tombstone and the key's only copy, so that dropping it changed nothing at this node.
   *
   * The record is still listed, for watchers that come from another node. That node may have read an older value of the key in another partition while it still
   * had the tombstone, and so hidden that value. Its watchers must be sent the value, which counts now.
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
 * Remembers the keys that this node has recently dropped because Kafka's retention deleted their records, so that watchers can be told. No record announces
 * such a deletion. A watcher's position therefore has a second offset for each partition: the watcher knows that all records below it are deleted. See
 * docs/adr/0024-retention.md.
 */
export class Removals {
  readonly #bytesMax: number;
  /** The completed lists of records that this node has dropped because Kafka's retention deleted them, oldest first. */
  #runs: Run[] = [];
  /**
   * While the node is dropping records that Kafka's retention has deleted, this collects them in one list for each partition. A list is discarded if it
   * outgrows the memory limit.
   */
  readonly #open = new Map<number, Run>();
  #bytes = 0;

  constructor(bytesMax = defaultBytesMax) {
    this.#bytesMax = bytesMax;
  }

  /**
   * Starts to list the records of a partition that Kafka's retention has deleted, from offset `from` up to `to`. Call `add` next for each record that the node
   * drops from memory.
   */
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

  /**
   * Call this when the node has dropped all records that Kafka's retention has deleted, and has passed each to `add`. It sorts each partition's list of these
   * records, and makes it available to watchers. `seen` is how far this node has read each partition.
   */
  end(seen: readonly number[] = []): void {
    for (const run of this.#open.values()) {
      run.seen = seen;
      run.removals.sort((a, b) => a.record.offset - b.record.offset);
      // Charge each list (`run`) the memory of one more record, so that empty lists cannot pile up without limit.
      this.#count(run, removalBytes);
      this.#runs.push(run);
    }
    this.#open.clear();
    while (this.#bytes > this.#bytesMax) this.#bytes -= this.#runs.shift()!.bytes;
  }

  /**
   * Returns, for each partition, the offset from which a watcher must be told of the records that Kafka's retention has deleted. Normally that is `starts`, the
   * offsets below which the watcher has been told already.
   *
   * `seen` is how far the watcher has read. If this node applied changes beyond `seen` before it dropped a record, that record may have beaten them, and the
   * watcher would get the dropped record as the key's state. The result is then lower, so that the deletion is reported again.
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
