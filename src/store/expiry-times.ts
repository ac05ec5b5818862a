import type { Chunk, ChunkArena } from './chunk-arena.ts';
import type { Entries } from './entries.ts';
import type { EntryCursor } from './entry-layout.ts';

/**
 * Receives the entry of a value that has expired. It must not change the store, and the entry is valid only during the
 * call.
 */
export type ExpiryReport = (entry: EntryCursor) => void;

/** A chunk is divided into *spans* of 4 KiB. An entry belongs to the span in which it begins. */
const spanBits = 12;
const spanMask = (1 << spanBits) - 1;
/** A step ends after it has read this many entries, which takes a millisecond or two if all have expired. */
const entriesPerStep = 500;
/** Skipping this many spans takes about as long as reading one entry. */
const spansPerEntry = 128;

/** Notes where the values that are yet to expire lie in one chunk. */
class Spans {
  /** The lowest time in `dueMs`. */
  nextMs = Number.POSITIVE_INFINITY;
  /** For each span, the earliest expiry that has not been reported. The value may have been overwritten since. */
  readonly dueMs: Float64Array;
  /** For each span, the position of its first value that expires, counted from the start of the span. */
  readonly firsts: Uint16Array;
  /** For each span, the position of its last value that expires, counted from the start of the span. */
  readonly lasts: Uint16Array;

  constructor({ capacity }: Chunk) {
    const count = (capacity >>> spanBits) + 1;
    this.dueMs = new Float64Array(count).fill(Number.POSITIVE_INFINITY);
    this.firsts = new Uint16Array(count);
    this.lasts = new Uint16Array(count);
  }

  get bytes(): number {
    return this.dueMs.byteLength + this.firsts.byteLength + this.lasts.byteLength;
  }
}

/**
 * Finds the values that have expired, without a walk through the store. It keeps the earliest expiry of each small span
 * of the arena, and reads only the spans whose time has come. A chunk without expiring values costs nothing. A queue of
 * keys would take far more memory, and would keep an item for each overwritten value.
 */
export class ExpiryTimes {
  /** No value that is yet to be reported expires before this time. */
  nextMs = Number.POSITIVE_INFINITY;
  bytes = 0;
  readonly #arena: ChunkArena;
  readonly #entries: Entries;
  readonly #chunks = new Map<Chunk, Spans>();

  constructor(entries: Entries) {
    this.#arena = entries.arena;
    this.#entries = entries;
    this.#arena.onFreed = (chunk) => this.#forget(chunk);
  }

  /** Notes the expiry of a new entry. */
  add(reference: number, expiresAtMs: number): void {
    if (!(expiresAtMs < Number.POSITIVE_INFINITY)) return;
    const chunk = this.#arena.chunkOf(reference);
    const position = this.#arena.positionOf(reference);
    const spans = this.#chunks.get(chunk) ?? this.#open(chunk);
    const span = position >>> spanBits;
    const isFirst = spans.dueMs[span] === Number.POSITIVE_INFINITY;
    const at = position & spanMask;
    spans.firsts[span] = isFirst ? at : Math.min(at, spans.firsts[span]!);
    spans.lasts[span] = isFirst ? at : Math.max(at, spans.lasts[span]!);
    spans.dueMs[span] = Math.min(spans.dueMs[span]!, expiresAtMs);
    spans.nextMs = Math.min(spans.nextMs, expiresAtMs);
    this.nextMs = Math.min(this.nextMs, expiresAtMs);
  }

  /** Notes that the compactor has copied a value to another place. Call it before the old entry is released. */
  move(from: number, to: number, expiresAtMs: number): void {
    const dueMs = this.#chunks.get(this.#arena.chunkOf(from))?.dueMs[this.#arena.positionOf(from) >>> spanBits];
    if (dueMs !== undefined && expiresAtMs >= dueMs) this.add(to, expiresAtMs);
  }

  clear(): void {
    this.#chunks.clear();
    this.nextMs = Number.POSITIVE_INFINITY;
    this.bytes = 0;
  }

  /** Reports in steps the values that have expired by `nowMs`. The store may change between the steps. */
  *report(nowMs: number, report: ExpiryReport): Generator<void, void> {
    let work = 0;
    for (const [chunk, spans] of this.#chunks) {
      if (spans.nextMs > nowMs) continue;
      const { dueMs } = spans;
      spans.nextMs = Number.POSITIVE_INFINITY;
      for (let span = 0; span < dueMs.length; span += 1) {
        work += dueMs[span]! <= nowMs ? this.#reportSpan(chunk, spans, span, nowMs, report) : 1 / spansPerEntry;
        spans.nextMs = Math.min(spans.nextMs, dueMs[span]!);
        if (work < entriesPerStep) continue;
        work = 0;
        yield;
        if (!this.#chunks.has(chunk)) break;
      }
      if (spans.nextMs === Number.POSITIVE_INFINITY) this.#forget(chunk);
    }
    this.nextMs = Number.POSITIVE_INFINITY;
    for (const { nextMs } of this.#chunks.values()) this.nextMs = Math.min(this.nextMs, nextMs);
  }

  /** Reports the expired values of one span, and notes its next expiry. Returns how many entries it has read. */
  #reportSpan(
    chunk: Chunk,
    { dueMs, firsts, lasts }: Spans,
    span: number,
    nowMs: number,
    report: ExpiryReport,
  ): number {
    const entry = this.#entries.newCursor();
    const start = span << spanBits;
    let nextMs = Number.POSITIVE_INFINITY;
    let count = 0;
    for (let at = start + firsts[span]!; at <= start + lasts[span]!; at += entry.bytes) {
      entry.read(chunk, at);
      count += 1;
      if (entry.isDead || entry.isTombstone) continue;
      // A value that expired before the span's time was reported earlier.
      if (entry.droppableAtMs > nowMs) nextMs = Math.min(nextMs, entry.droppableAtMs);
      else if (entry.droppableAtMs >= dueMs[span]! && !entry.isBeaten) report(entry);
    }
    dueMs[span] = nextMs;
    return count;
  }

  #open(chunk: Chunk): Spans {
    const spans = new Spans(chunk);
    this.#chunks.set(chunk, spans);
    this.bytes += spans.bytes;
    return spans;
  }

  #forget(chunk: Chunk): void {
    this.bytes -= this.#chunks.get(chunk)?.bytes ?? 0;
    this.#chunks.delete(chunk);
  }
}
