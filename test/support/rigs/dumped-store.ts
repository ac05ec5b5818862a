import type { ArenaStore } from '../../../src/store/arena-store.ts';
import type { KeyHash } from '../../../src/store/key-hash.ts';
import type { StoreDump } from '../../../src/store/store-dump.ts';
import type { DumpTotals } from '../../../src/store/store-restore.ts';

interface KeptBlock extends Pick<DumpTotals, 'tombstones' | 'keyBytes' | 'valueBytes'> {
  readonly count: number;
  readonly slots: Buffer;
  readonly entries: Buffer;
}

/** A dump that is kept in memory. */
export class DumpedStore {
  readonly blocks: readonly KeptBlock[];
  readonly keyOrder: Buffer[] = [];
  readonly #idEnd: number | undefined;
  readonly #copies: Pick<DumpTotals, 'beaten' | 'splitKeys'>;

  /** `between` is called after each step. */
  constructor(dump: StoreDump, between: () => void = () => {}) {
    const blocks: KeptBlock[] = [];
    while (!dump.isDone) {
      for (const block of dump.step()) {
        const { count, tombstones, keyBytes, valueBytes } = block;
        const slots = Buffer.from(block.slots);
        const entries = Buffer.from(block.entries);
        blocks.push({ count, tombstones, keyBytes, valueBytes, slots, entries });
        dump.reuse(block);
      }
      between();
    }
    this.#idEnd = dump.idEnd;
    for (const piece of dump.parts[0]?.pieces ?? []) {
      this.keyOrder.push(piece);
      between();
    }
    dump.close();
    this.blocks = blocks;
    this.#copies = dump.copies;
  }

  get totals(): DumpTotals {
    const sum = (name: 'count' | 'tombstones' | 'keyBytes' | 'valueBytes') =>
      this.blocks.reduce((total, block) => total + block[name], 0);
    const entries = sum('count');
    const { beaten, splitKeys } = this.#copies;
    const bytes = { keyBytes: sum('keyBytes'), valueBytes: sum('valueBytes') };
    return { entries, tombstones: sum('tombstones'), beaten, splitKeys, idEnd: this.#idEnd, ...bytes };
  }

  restoreTo(store: ArenaStore, hash: KeyHash): void {
    const restore = store.restore(hash, this.totals);
    while (!restore.prepare());
    for (const { count, slots, entries } of this.blocks) {
      const place = restore.reserve(count, entries.length);
      if (place === undefined) throw new Error('a block has no place');
      entries.copy(place.bytes);
      if (!restore.add(place, slots)) throw new Error('the slots of a block do not fit it');
    }
    for (const _ of restore.freeIds());
    if (this.#idEnd !== undefined) restore.useKeyOrder(this.keyOrder);
    restore.finish();
  }
}
