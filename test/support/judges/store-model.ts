import type { StoreSize } from '../../../src/store/store.ts';
import type { RecordMeta } from '../rigs/plain-store.ts';

interface Held {
  readonly meta: RecordMeta;
  /** In any encoding; undefined in a tombstone. */
  readonly value: string | undefined;
  /** When the value expires, or when the tombstone was stored. */
  readonly goneAtMs: number;
}

/** What of a value can be compared. */
export interface SeenValue {
  readonly value: string;
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
  readonly expiresAtMs: number | undefined;
  readonly contentType: string | undefined;
}

/** What a store must do, said as plainly as can be: for each key the last record of each partition. */
export class StoreModel {
  /** The copy that wins first. */
  readonly #held = new Map<string, readonly Held[]>();
  tombstoneRetentionMs: number;

  constructor(tombstoneRetentionMs: number) {
    this.tombstoneRetentionMs = tombstoneRetentionMs;
  }

  put(key: string, value: string, meta: RecordMeta): boolean {
    return this.#take(key, { meta, value, goneAtMs: meta.expiresAtMs ?? Number.POSITIVE_INFINITY });
  }

  delete(key: string, meta: RecordMeta, nowMs: number): boolean {
    return this.#take(key, { meta, value: undefined, goneAtMs: nowMs });
  }

  sweep(nowMs: number): void {
    for (const [key, copies] of [...this.#held]) {
      const isAnyLive = copies.some((copy) => isLive(copy, nowMs));
      const kept = copies.filter((copy, i) => {
        const keptMs = copy.value === undefined ? this.tombstoneRetentionMs : 0;
        if (copy.goneAtMs + keptMs > nowMs || rank(copy) > nowMs) return true;
        return isAnyLive && (copy.value !== undefined || i === 0);
      });
      if (kept.length > 0) this.#held.set(key, kept);
      else this.#held.delete(key);
    }
  }

  clear(): void {
    this.#held.clear();
  }

  /** The value; `absent` if the key was deleted or has expired. */
  look(key: string, nowMs: number): SeenValue | 'absent' | undefined {
    const winner = this.#held.get(key)?.[0];
    if (winner === undefined) return undefined;
    if (!isLive(winner, nowMs)) return 'absent';
    const { partition, offset, timestampMs, expiresAtMs, contentType } = winner.meta;
    return { value: winner.value!, partition, offset, timestampMs, expiresAtMs, contentType };
  }

  /** Partition and offset of each copy, the one that wins first. */
  copies(key: string): string[] {
    return (this.#held.get(key) ?? []).map(({ meta }) => `${meta.partition}:${meta.offset}`);
  }

  get keys(): IterableIterator<string> {
    return this.#held.keys();
  }

  live(nowMs: number): Map<string, SeenValue> {
    const live = new Map<string, SeenValue>();
    for (const key of this.#held.keys()) {
      const seen = this.look(key, nowMs);
      if (seen !== undefined && seen !== 'absent') live.set(key, seen);
    }
    return live;
  }

  /** `bytes` is the length of a key or a value in the encoding that is used. */
  size(bytes: (text: string) => number): StoreSize {
    const held = [...this.#held];
    const winners = held.map(([, [winner]]) => winner!);
    return {
      values: winners.filter(({ value }) => value !== undefined).length,
      tombstones: winners.filter(({ value }) => value === undefined).length,
      splitKeys: held.filter(([, copies]) => copies.length > 1).length,
      keyBytes: held.reduce((sum, [key, copies]) => sum + copies.length * bytes(key), 0),
      valueBytes: held.flatMap(([, copies]) => copies).reduce((sum, { value = '' }) => sum + bytes(value), 0),
    };
  }

  #take(key: string, next: Held): boolean {
    const copies = this.#held.get(key) ?? [];
    const old = copies.find(({ meta }) => meta.partition === next.meta.partition);
    if (old !== undefined && old.meta.offset >= next.meta.offset) return false;
    this.#held.set(key, [...copies.filter((copy) => copy !== old), next].sort(byRank));
    return true;
  }
}

function isLive({ value, goneAtMs }: Held, nowMs: number): boolean {
  return value !== undefined && goneAtMs > nowMs;
}

/** From 2109 on, a timestamp is a mistake. */
function rank({ meta: { timestampMs } }: Held): number {
  return timestampMs >= 2 ** 42 ? 0 : timestampMs;
}

/** The latest timestamp first, then values before tombstones, then the higher partition. */
function byRank(a: Held, b: Held): number {
  const isValue = (held: Held) => Number(held.value !== undefined);
  return rank(b) - rank(a) || isValue(b) - isValue(a) || b.meta.partition - a.meta.partition;
}
