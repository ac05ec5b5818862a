import { getOrAdd } from '../../runtime/maps.ts';
import { deferred } from '../../runtime/promises.ts';
import type { OffsetRange, PartitionReader, Piece } from './partition-reader.ts';

/** Asks for the first or the last piece of a range that is not empty. */
export interface PieceOrder {
  readonly reader: PartitionReader;
  readonly range: OffsetRange;
  readonly bytes: number;
  readonly isBackward?: boolean;
  /** See `PartitionReader.last`. */
  readonly isStrict?: boolean;
  /** Is asked when the window has room for the piece. If it returns true, the piece is dropped. */
  readonly isNeedless?: () => boolean;
}

/** An ordered piece. It holds its bytes in the window until the caller takes or drops it. */
export interface Ahead {
  readonly state: 'queued' | 'fetching' | 'arrived' | 'ended';
  /** Settles once the window has had room for the piece, and the fetch has ended. */
  readonly piece: Promise<Piece>;
  /** Fetches the piece even if the window is full, and frees its room when it has arrived. */
  take(): Promise<Piece>;
  drop(): void;
}

export interface ReadAheadOptions {
  /** The size of the window, which may change. It must be above 0. */
  bytesMax(): number;
  /** Is called with each change of the bytes that are under way or have arrived. */
  onChange?(moreBytes: number): void;
}

/** The pieces of one broker. */
interface Line {
  readonly queued: Set<Entry>;
  bytes: number;
}

interface Entry {
  readonly order: PieceOrder;
  readonly line: Line;
  state: Ahead['state'];
  bytes: number;
  isTaken: boolean;
  /** Whether a shared Fetch has had no room for the piece's first batch. */
  isOversized: boolean;
  go(): void;
}

/** The window of a read that has the process to itself. At 50 ms, it carries 640 MiB a second. */
export const windowBytesMax = 32 * 1024 * 1024;
const pieceBytesMin = 16 * 1024;
const pieceBytesMax = 4 * 1024 * 1024;
/** Kafka's default limit for a batch. */
const usualBatchBytesMax = 1024 * 1024;

/**
 * Fetches the pieces of one read before they are needed, within a window of bytes. Pieces that start together share a
 * Fetch. Each broker has an equal part of the window, so a slow one holds up only its partitions. See
 * docs/adr/0063-few-round-trips.md.
 */
export class ReadAhead {
  readonly #options: ReadAheadOptions;
  readonly #lines = new Map<number | undefined, Line>();
  readonly #entries = new Set<Entry>();
  #bytes = 0;
  /** The largest batches that any partition has had so far. */
  #batchBytes = 0;
  #change = deferred();
  #isStartDue = false;
  #isClosed = false;

  constructor(options: ReadAheadOptions = { bytesMax: () => windowBytesMax }) {
    this.#options = options;
  }

  /** Resolves when a fetch has ended, whether or not it has brought its piece. */
  get change(): Promise<void> {
    return this.#change.promise;
  }

  /** Returns the size of a piece at which this many partitions fill the window. */
  pieceBytesFor(partitions: number): number {
    return Math.max(pieceBytesMin, Math.min(pieceBytesMax, this.#options.bytesMax() / (partitions + 3)));
  }

  order(order: PieceOrder): Ahead {
    const line = getOrAdd(this.#lines, order.reader.leader, () => ({ queued: new Set<Entry>(), bytes: 0 }));
    const entry: Entry = { order, line, state: 'queued', bytes: 0, isTaken: false, isOversized: false, go: () => {} };
    this.#entries.add(entry);
    const piece = this.#fetch(entry);
    // The read may end without this piece.
    piece.catch(() => {});
    const drop = (): void => this.#drop(entry);
    const take = (): Promise<Piece> => {
      entry.isTaken = true;
      if (entry.state === 'queued') this.#start(entry);
      return piece.finally(drop);
    };
    return {
      get state() {
        return entry.state;
      },
      piece,
      take,
      drop,
    };
  }

  /** Fetches a piece when the window has room. */
  fetch(order: PieceOrder): Promise<Piece> {
    const { piece, drop } = this.order(order);
    return piece.finally(drop);
  }

  /**
   * Reads whole ranges, and yields their pieces as they arrive, with the index of their range. The pieces of one range
   * keep their order. `recover` may replace a failed piece.
   */
  async *pieces(
    ranges: readonly Omit<PieceOrder, 'bytes'>[],
    recover?: (index: number, error: unknown) => Promise<Piece>,
  ): AsyncGenerator<readonly [index: number, piece: Piece], void> {
    const open = new Map<number, Ahead>();
    let left = ranges.length;
    const orderRest = (index: number, range: OffsetRange): void => {
      open.delete(index);
      if (range.from >= range.to) left -= 1;
      else open.set(index, this.order({ ...ranges[index]!, range, bytes: this.pieceBytesFor(left) }));
    };
    try {
      for (const [index, { range }] of ranges.entries()) orderRest(index, range);
      while (open.size > 0) {
        const arrived = [...open].filter(([, { state }]) => state === 'arrived' || state === 'ended');
        if (arrived.length === 0) await this.change;
        for (let next = arrived.shift(); next !== undefined; next = arrived.shift()) {
          const [index, ahead] = next;
          const piece = await ahead.take().catch((error: unknown) => recover?.(index, error) ?? Promise.reject(error));
          const { range, isBackward } = ranges[index]!;
          orderRest(index, isBackward ? { from: range.from, to: piece.from } : { from: piece.to, to: range.to });
          yield [index, piece];
        }
      }
    } finally {
      for (const ahead of open.values()) ahead.drop();
    }
  }

  /** Frees the window. Pieces that have not started, and later ones, are never fetched. */
  close(): void {
    this.#isClosed = true;
    for (const entry of this.#entries) this.#drop(entry);
  }

  async #fetch(entry: Entry): Promise<Piece> {
    const { reader, range, bytes, isBackward, isStrict = false } = entry.order;
    const beforeAlone = (): Promise<void> => {
      entry.isOversized = true;
      this.#tellChange();
      return this.#turn(entry);
    };
    try {
      await this.#turn(entry);
      const piece = await (isBackward
        ? reader.last(range, bytes, { isStrict, beforeAlone })
        : reader.first(range, bytes, { beforeAlone }));
      this.#batchBytes = Math.max(this.#batchBytes, reader.batchBytes);
      if (entry.state !== 'ended') this.#resize(entry, Math.max(piece.bytes, reader.fetchedBytes));
      return piece;
    } finally {
      if (entry.state !== 'ended') entry.state = 'arrived';
      this.#tellChange();
    }
  }

  /** Waits until the piece may be fetched. Rejects if it is dropped. */
  async #turn(entry: Entry): Promise<void> {
    if (this.#isClosed) this.#drop(entry);
    if (this.#entries.has(entry) && !entry.isTaken) {
      const { promise, resolve } = deferred();
      entry.go = resolve;
      entry.state = 'queued';
      entry.line.queued.add(entry);
      this.#resize(entry, 0);
      await promise;
    }
    if (entry.order.isNeedless?.()) this.#drop(entry);
    if (!this.#entries.has(entry)) throw new Error('the read has ended');
  }

  #start(entry: Entry): void {
    entry.line.queued.delete(entry);
    entry.state = 'fetching';
    this.#resize(entry, this.#costOf(entry));
    entry.go();
  }

  #drop(entry: Entry): void {
    this.#entries.delete(entry);
    entry.line.queued.delete(entry);
    entry.state = 'ended';
    this.#resize(entry, 0);
    entry.go();
  }

  #costOf({ order: { reader, range, bytes }, isOversized }: Entry): number {
    const asked = Math.max(reader.fetchBytesFor(range, bytes), reader.forcedBytes);
    if (!isOversized) return asked;
    return this.#batchBytes > asked ? this.#batchBytes : Math.max(asked, usualBatchBytesMax);
  }

  #resize(entry: Entry, bytes: number): void {
    const moreBytes = bytes - entry.bytes;
    entry.bytes = bytes;
    entry.line.bytes += moreBytes;
    this.#bytes += moreBytes;
    this.#options.onChange?.(moreBytes);
    if (moreBytes > 0 || this.#isStartDue) return;
    this.#isStartDue = true;
    queueMicrotask(() => this.#startQueued());
  }

  #startQueued(): void {
    this.#isStartDue = false;
    const lines = [...this.#lines.values()].filter(({ queued, bytes }) => queued.size > 0 || bytes > 0);
    const bytesMax = this.#options.bytesMax();
    for (const line of lines) {
      // A window that is refilled only when half empty needs few and large requests.
      if (line.bytes > bytesMax / lines.length / 2) continue;
      for (const entry of line.queued) {
        if (this.#bytes >= bytesMax || line.bytes >= bytesMax / lines.length) break;
        this.#start(entry);
      }
    }
  }

  #tellChange(): void {
    this.#change.resolve();
    this.#change = deferred();
  }
}
