import type { Clock } from '../../runtime/clock.ts';
import { type Holding, WorkingMemory } from '../../runtime/working-memory.ts';
import type { BatchHeader } from '../protocol/record-batch.ts';

/** A batch with its records unpacked. */
export interface OpenBatch {
  readonly header: BatchHeader;
  readonly bytes: Buffer;
}

interface Fetching {
  readonly offset: number;
  readonly batch: Promise<OpenBatch | undefined>;
}

const keptMs = 5_000;
const keptBytesMax = 8 * 1024 * 1024;
/** A smaller batch costs less to fetch again than to keep or to wait for. */
const largeBytesMin = 16 * 1024;
/** After each wait in vain, a look-up tolerates this many times as many fetches beside its own. */
const impatience = 4;

/** Lets look-ups of single records share the large batches that contain them, since Kafka sends only whole ones. */
export class RecentBatches {
  readonly #clock: Clock;
  /** The oldest comes first. Each has the name of its partition, and the function that cancels its expiry. */
  readonly #kept = new Map<OpenBatch, { readonly name: string; cancel(): void }>();
  readonly #fetching = new Map<string, Set<Fetching>>();
  readonly #held: Holding;

  constructor(clock: Clock, account = new WorkingMemory()) {
    this.#clock = clock;
    this.#held = account.open('caches', { giveWay: () => this.#clear() });
  }

  /**
   * Returns the batch that has the offset, or else the result of `fetch`. `name` identifies the partition. Only with
   * `mayKeep` is it sure to change whenever the offset may get another record.
   */
  async at(name: string, offset: number, mayKeep: boolean, fetch: () => Fetching['batch']): Fetching['batch'] {
    const hasOffset = ({ header }: OpenBatch): boolean => header.baseOffset <= offset && offset <= header.lastOffset;
    // Records that lie further apart than the last batches were long probably share none.
    let span = Number.POSITIVE_INFINITY;
    for (let tolerated = 1; ; tolerated *= impatience) {
      for (const [batch, kept] of this.#kept) if (kept.name === name && hasOffset(batch)) return batch;
      const near = [...(this.#fetching.get(name) ?? [])].filter((each) => Math.abs(each.offset - offset) < span);
      if (near.length < tolerated) break;
      const batches = await Promise.all(near.map(({ batch }) => batch.catch(() => undefined)));
      const found = batches.find((batch) => batch !== undefined && hasOffset(batch));
      if (found !== undefined) return found;
      span = Math.max(
        ...batches.map((batch) => (isLarge(batch) ? batch!.header.lastOffset - batch!.header.baseOffset : 0)),
      );
    }
    const all = this.#fetching.get(name) ?? new Set();
    const fetching = { offset, batch: fetch() };
    this.#fetching.set(name, all.add(fetching));
    try {
      const batch = await fetching.batch;
      if (mayKeep && isLarge(batch)) this.#keep(name, batch!);
      return batch;
    } finally {
      all.delete(fetching);
      if (all.size === 0) this.#fetching.delete(name);
    }
  }

  #keep(name: string, batch: OpenBatch): void {
    this.#kept.set(batch, { name, cancel: this.#clock.after(keptMs, () => this.#forget(batch)) });
    this.#held.add(batch.bytes.length);
    for (const oldest of this.#kept.keys()) if (this.#held.bytes > keptBytesMax) this.#forget(oldest);
  }

  #forget(batch: OpenBatch): void {
    this.#kept.get(batch)!.cancel();
    this.#kept.delete(batch);
    this.#held.add(-batch.bytes.length);
  }

  #clear(): void {
    for (const { cancel } of this.#kept.values()) cancel();
    this.#kept.clear();
  }
}

function isLarge(batch: OpenBatch | undefined): boolean {
  return batch !== undefined && batch.bytes.length >= largeBytesMin;
}
