import type { Chunk, ChunkArena } from './chunk-arena.ts';
import type { Entries } from './entries.ts';
import type { EntryCursor } from './entry-layout.ts';

/**
 * The store starts to reclaim memory when dead (overwritten or dropped) entries take this share of the used memory, or
 * sooner if memory is short.
 */
const deadShareUsual = 0.2;
/**
 * When memory is short, the compactor starts at a lower share of dead (overwritten or dropped) entries than
 * `deadShareUsual`, but never below this one. At this share, it already moves about ten bytes for each byte written.
 */
const deadShareMin = 0.05;
/**
 * The compactor aims to reclaim this many bytes of dead entries for each byte written. With a factor of 1, dead memory
 * would stop growing but never shrink.
 */
const reclaimedPerWritten = 1.6;
/**
 * The next three constants limit the step of reclaiming memory that follows a write, so that it usually takes some tens
 * of microseconds. A step examines at most `entriesPerCall` entries, plus one for every `writtenBytesPerEntry` bytes
 * written. It stops once it has moved `movedBytesPerCall` bytes, or more if memory is short. After a write of one MiB,
 * a step takes a millisecond or two. With records that large, reclaiming may fall behind, and more than a fifth of the
 * memory may be dead for a while.
 */
const entriesPerCall = 128;
const writtenBytesPerEntry = 256;
const movedBytesPerCall = 2 * 1024 * 1024;
/** These two limits keep a step of `moveSome` to about a millisecond, even though it packs each value again. */
const entriesPerStep = 512;
const movedBytesPerStep = 64 * 1024;

export interface Room {
  /** The share of the node's memory that is free. It may change at any time. */
  readonly freeShare: number;
}

/** Moves a live entry out of its chunk and marks its old place as dead. */
export type Relocate = (reference: number, entry: EntryCursor) => void;

/**
 * Reclaims the memory of dead entries, which are those that were overwritten or dropped. This is unrelated to Kafka's
 * compaction. The compactor picks the chunk with the largest dead share, and moves its live entries to the current
 * chunk. That frees the old chunk. It works in small steps as entries are written, so no call takes long, and usually
 * at most a fifth of the memory is dead.
 */
export class Compactor {
  readonly #arena: ChunkArena;
  readonly #relocate: Relocate;
  readonly #entry: EntryCursor;
  readonly #deadBytesMin: number;
  readonly #room: Room;
  #chunk: Chunk | undefined;
  #chunkNumber = 0;
  #position = 0;
  #owedBytes = 0;
  /** The chunks that `moveAll` still has to empty, even if few of their bytes are dead. The last one comes next. */
  #due: [number: number, chunk: Chunk][] = [];
  /**
   * After a search finds no chunk worth compacting, the compactor does not search again until this many bytes are dead.
   */
  #deadBytesAtNextLook = 0;

  /**
   * The compactor stays idle until overwritten and dropped entries take `deadBytesMin` bytes. Otherwise it would start
   * whenever a fifth of the memory is dead, and move the four live fifths to reclaim it. A small table that changes all
   * the time would pay that cost constantly, to save very little memory.
   */
  constructor(entries: Entries, relocate: Relocate, deadBytesMin = 0, room: Room = { freeShare: 1 }) {
    this.#room = room;
    this.#deadBytesMin = deadBytesMin;
    this.#arena = entries.arena;
    this.#entry = entries.newCursor();
    this.#relocate = relocate;
  }

  /**
   * Does the step of reclaiming memory that is due after a write. Call it with the size of each entry that was written.
   */
  written(bytes: number): void {
    if (this.#chunk === undefined && this.#due.length === 0 && !this.#isDue()) return;
    this.owe(bytes);
    this.work(entriesPerCall + bytes / writtenBytesPerEntry);
  }

  /**
   * Schedules the work of reclaiming memory for an entry of `bytes` bytes, without doing any yet. Call it when an entry
   * is dropped. After a write, call `written` instead, which schedules such work and also does it.
   */
  owe(bytes: number): void {
    this.#owedBytes += bytes * (reclaimedPerWritten / this.#deadShareMax);
  }

  /**
   * Does one step of reclaiming memory: examines up to `entriesMax` entries and moves the live ones. Stops early if no
   * more work is due, or if it has moved its limit of bytes.
   */
  work(entriesMax: number): void {
    const arena = this.#arena;
    const movedBytesMax = movedBytesPerCall * (deadShareUsual / this.#deadShareMax);
    let movedBytes = 0;
    for (let walked = 0; walked < entriesMax && movedBytes < movedBytesMax && this.#owedBytes > 0; walked += 1) {
      if (this.#chunk === undefined || this.#chunk.isFree) {
        if (!this.#choose()) {
          this.#owedBytes = 0;
          return;
        }
      }
      const chunk = this.#chunk!;
      const entry = this.#entry;
      entry.read(chunk, this.#position);
      // Moving the last live entry frees the chunk, so the reference and the next position are computed first.
      const reference = arena.referenceTo(this.#chunkNumber, this.#position);
      this.#position += entry.bytes;
      this.#owedBytes -= entry.bytes;
      if (entry.isDead) continue;
      movedBytes += entry.bytes + entry.savedBytes;
      this.#relocate(reference, entry);
    }
  }

  /** Begins to move all entries that exist now. */
  moveAll(): void {
    const arena = this.#arena;
    arena.seal();
    this.#due = [];
    for (let number = arena.chunkNumberEnd - 1; number > 0; number -= 1) {
      const chunk = arena.chunkNumbered(number);
      if (chunk !== undefined) this.#due.push([number, chunk]);
    }
  }

  get isMovingAll(): boolean {
    const due = this.#due;
    while (due.length > 0 && due.at(-1)![1].isFree) due.pop();
    return due.length > 0;
  }

  /** Does a step of the work that `moveAll` began. Writes usually do that work, but an idle store has none. */
  moveSome(): void {
    if (!this.isMovingAll) return;
    this.#owedBytes = Math.max(this.#owedBytes, movedBytesPerStep);
    this.work(entriesPerStep);
  }

  clear(): void {
    this.#due = [];
    this.#chunk = undefined;
    this.#owedBytes = 0;
    this.#deadBytesAtNextLook = 0;
  }

  get #deadShareMax(): number {
    return Math.min(deadShareUsual, Math.max(deadShareMin, this.#room.freeShare));
  }

  #isDue(): boolean {
    const { deadBytes, usedBytes } = this.#arena;
    return deadBytes >= usedBytes * this.#deadShareMax && deadBytes >= this.#deadBytesMin;
  }

  #choose(): boolean {
    const { deadBytes, usedBytes } = this.#arena;
    this.#chunk = undefined;
    this.#position = 0;
    if (this.isMovingAll) {
      [this.#chunkNumber, this.#chunk] = this.#due.at(-1)!;
      return true;
    }
    if (!this.#isDue() || deadBytes < this.#deadBytesAtNextLook) return false;
    const number = this.#arena.mostlyDead();
    const chunk = number === undefined ? undefined : this.#arena.chunkNumbered(number);
    if (chunk === undefined || chunk.deadBytes < chunk.end * this.#deadShareMax) {
      this.#deadBytesAtNextLook = deadBytes + usedBytes / 64;
      return false;
    }
    this.#deadBytesAtNextLook = 0;
    this.#chunk = chunk;
    this.#chunkNumber = number!;
    return true;
  }
}
