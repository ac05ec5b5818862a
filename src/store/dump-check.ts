import { Chunk, granuleBytes } from './chunk-arena.ts';
import { CopyCount } from './copies.ts';
import { EntryCursor } from './entry-layout.ts';
import { IdSet } from './id-set.ts';
import type { KeyHash } from './key-hash.ts';
import { type ModelList, packableBytesMax, unpackPlainly } from './packing/model.ts';
import { labelBytesMax } from './packing/models.ts';
import { slotBytes } from './store-dump.ts';

/**
 * This many zeros are appended to a block's entries, so that reading a damaged varint stops inside the buffer. The
 * padding also covers the fixed-size fields, which have up to 8 bytes each.
 */
const paddingBytes = 64;

/** A fault in a block. `at` is its byte offset in the block's entries, and `what` describes it. */
export interface BlockFault {
  readonly at: number;
  readonly what: string;
}

export interface BlockCounts {
  readonly tombstones: number;
  readonly keyBytes: number;
  readonly valueBytes: number;
}

/** Checks every entry of a dump, block by block: its fields, the hash of its key, its order, its id and its packing. */
export class DumpCheck {
  /** Counts the beaten copies among the entries checked so far. */
  readonly copies = new CopyCount();
  savedBytes = 0;
  readonly #models: ModelList;
  readonly #hash: KeyHash;
  readonly #hasIds: boolean;
  readonly #entry: EntryCursor;
  readonly #idEnd: number | undefined;
  readonly #ids = new IdSet();
  #entries = 0;
  #lastHash = 0;
  /**
   * Detects a key that occurs twice. Entries come sorted by hash, so it holds only the keys seen with the current hash,
   * `#lastHash`.
   */
  #keys = new Set<string>();

  /** All ids must be below `idEnd`. Without `idEnd`, ids must count up from 0 in the order of the entries. */
  constructor(hash: KeyHash, hasIds: boolean, idEnd?: number, models: ModelList = []) {
    this.#models = models;
    this.#idEnd = idEnd;
    this.#hash = hash;
    this.#hasIds = hasIds;
    this.#entry = new EntryCursor(hasIds);
  }

  /** Returns the counts of the block, or its first fault. */
  check(slots: Buffer, entries: Buffer): BlockCounts | BlockFault {
    const chunk = new Chunk(new ArrayBuffer(entries.length + paddingBytes));
    chunk.bytes.set(entries);
    const counts = { tombstones: 0, keyBytes: 0, valueBytes: 0 };
    let position = 0;
    for (let at = 0; at < slots.length; at += slotBytes) {
      const hash = slots.readUInt32LE(at);
      const granule = slots.readUInt32LE(at + 4);
      if (granule * granuleBytes !== position) {
        return { at: position, what: `an entry starts here, but its slot says ${granule * granuleBytes}` };
      }
      const what = this.#entryFault(chunk, position, entries.length, hash);
      if (what !== undefined) return { at: position, what };
      const entry = this.#entry;
      counts.keyBytes += entry.keyEnd - entry.keyStart;
      counts.valueBytes += entry.valueBytes;
      this.savedBytes += entry.savedBytes;
      if (entry.isTombstone && !entry.isBeaten) counts.tombstones += 1;
      if (entry.isBeaten) this.copies.add(hash, entry.keyText);
      position += entry.bytes;
      this.#entries += 1;
    }
    return position === entries.length ? counts : { at: position, what: 'bytes that belong to no entry' };
  }

  #entryFault(chunk: Chunk, position: number, end: number, hash: number): string | undefined {
    const entry = this.#entry;
    try {
      entry.read(chunk, position);
    } catch {
      return 'the entry is cut short';
    }
    const { keyStart, keyEnd, valueEnd, contentTypeStart, contentTypeEnd } = entry;
    // Check `valueEnd` as well as `entry.bytes`, because `entry.bytes` has only 32 bits and may have overflowed.
    if (!(valueEnd <= end && position + entry.bytes <= end && keyEnd >= keyStart)) return 'the entry is cut short';
    if (contentTypeStart >= 0 && contentTypeEnd !== keyStart) {
      return 'the content type does not end where the key starts';
    }
    if (entry.model !== 0 && !this.#unpacks(entry)) return 'the value cannot be unpacked';
    if (entry.isDead) return 'the entry is marked as deleted';
    if (!Number.isSafeInteger(entry.offset)) return 'the offset is too large';
    const idFault = this.#hasIds ? this.#idFault(entry.id) : undefined;
    if (idFault !== undefined) return idFault;
    if ((this.#hash(chunk.bytes, keyStart, keyEnd) ^ Number(entry.isBeaten)) >>> 0 !== hash) {
      return 'the slot’s hash does not match the key';
    }
    if (hash < this.#lastHash) return 'the hashes are out of order';
    if (hash > this.#lastHash) this.#keys.clear();
    this.#lastHash = hash;
    const key = `${entry.isBeaten ? entry.partition : ''} ${entry.keyText}`;
    if (this.#keys.has(key)) return 'the key occurs twice';
    this.#keys.add(key);
    return undefined;
  }

  #unpacks({ model: number, chunk, contentTypeStart, keyStart, keyEnd, valueEnd, valueBytes }: EntryCursor): boolean {
    const model = this.#models[number];
    const labelBytes = keyEnd - (contentTypeStart < 0 ? keyStart : contentTypeStart);
    if (model === undefined || valueBytes > packableBytesMax || labelBytes > labelBytesMax) return false;
    return unpackPlainly(model, chunk.bytes.subarray(keyEnd, valueEnd), valueBytes) !== undefined;
  }

  #idFault(id: number): string | undefined {
    if (this.#idEnd === undefined) {
      return id === this.#entries ? undefined : `the entry has id ${id}, not ${this.#entries}`;
    }
    if (id < 0 || id >= this.#idEnd) return `the entry has id ${id}, but ids end at ${this.#idEnd}`;
    if (this.#ids.has(id)) return `the id ${id} occurs twice`;
    this.#ids.add(id);
    return undefined;
  }
}
