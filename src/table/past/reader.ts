import type { PartitionEnds, RecordSlices } from '../../kafka/log.ts';
import { PartitionReader, type Piece } from '../../kafka/read/partition-reader.ts';
import type { PastProgress } from '../../query/past.ts';
import { type Clock, unlessAborted } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { paced } from '../../runtime/turns.ts';
import type { LogLimits, Meter } from '../log/limits.ts';
import type { LogSource } from '../log/source.ts';
import type { Reservation } from '../memory/allowance.ts';
import { Losses } from './losses.ts';

export interface ReadListener {
  readonly signal: AbortSignal;
  /** Is called a few times a second. The work waits for its promise. */
  onProgress?(progress: PastProgress): Promise<void>;
}

export interface ReaderParts {
  /** The log as `meter` limits it. */
  readonly log: LogSource['log'];
  readonly meter: Meter;
  readonly limits: LogLimits;
  readonly memory: Reservation;
  readonly listener: ReadListener;
  readonly ends: readonly PartitionEnds[];
  /** Returns the memory of the rows and the output that the caller keeps. */
  heldBytes(): number;
  /** Is called after the last visit for each batch. The visits for one batch need not go backwards. */
  onBatchEnd(): void;
  /** Throws if the client's rights have changed. */
  checkRights(): void;
}

/** Gets the records from the index `from` up to `to`. */
export type Visit = (slices: RecordSlices, from: number, to: number) => Promise<void>;

const progressEveryMs = 250;

/**
 * Reads ranges of a topic whole, or fails. It reads each partition backwards, because Kafka's cleaner works forwards:
 * once a record has been found missing, the older ones of its key are missing too. A forward read could see an old
 * value, and then miss its successor.
 */
export class PastReader {
  readonly losses: Losses;
  /** The number of offsets that the caller is going to read, for the progress. */
  offsetsTotal = 0;
  readonly #parts: ReaderParts;
  readonly #clock: Clock;
  readonly #meter: Meter;
  readonly #readers = new Map<number, PartitionReader>();
  readonly #pace = paced();
  #offsetsDone = 0;
  #progressAtMs = 0;

  constructor(parts: ReaderParts) {
    const { meter, limits, ends } = parts;
    this.#parts = parts;
    this.#clock = limits.options.clock;
    this.#meter = meter;
    this.losses = new Losses(ends.map(({ earliest }) => earliest));
  }

  /**
   * Reads the records between two positions. A partition that `from` lacks is read from its beginning. Resolves with
   * whether compaction has removed any. Rejects with `past_too_large`, with the signal's reason, and as `Log` does.
   */
  async read(from: readonly number[], to: readonly number[], visit: Visit): Promise<boolean> {
    const { log, listener } = this.#parts;
    const ranges = to.map((end, partition) => ({
      reader: getOrAdd(this.#readers, partition, () => new PartitionReader(log, partition)),
      range: { from: Math.max(from[partition] ?? 0, this.losses.deletedTo(partition)), to: end },
      isBackward: true,
      isStrict: true,
    }));
    const recover = async (_: number, error: unknown): Promise<never> => {
      throw listener.signal.aborted ? listener.signal.reason : error;
    };
    let hasHoles = false;
    let offsetsLeft = ranges.reduce((sum, { range }) => sum + Math.max(0, range.to - range.from), 0);
    this.#checkBytes(offsetsLeft);
    for await (const [partition, piece] of this.#meter.ahead.pieces(ranges, recover)) {
      offsetsLeft -= piece.to - piece.from;
      this.#checkBytes(offsetsLeft);
      this.losses.note(partition, piece);
      hasHoles ||= piece.hasHoles;
      await this.#examine(piece, visit);
      this.#offsetsDone += piece.to - piece.from;
      const done = this.#offsetsDone;
      await this.tick({ stage: 'reading', done, total: Math.max(this.offsetsTotal, done) });
    }
    return hasHoles;
  }

  /** Call this between steps of long work. It throws if the work has to end, and reports the progress. */
  async tick(progress: PastProgress): Promise<void> {
    const { listener, checkRights } = this.#parts;
    await this.holdMemory();
    listener.signal.throwIfAborted();
    checkRights();
    if (this.#clock.monotonicMs() < this.#progressAtMs) return;
    if (this.#progressAtMs > 0) await listener.onProgress?.(progress);
    this.#progressAtMs = this.#clock.monotonicMs() + progressEveryMs;
  }

  /** Reports the memory that the request holds now, and waits until it may go on. */
  async holdMemory(): Promise<void> {
    const { listener, memory, heldBytes } = this.#parts;
    const room = memory.hold(this.#meter.roomBytes + heldBytes());
    if (room !== undefined) await unlessAborted(room, listener.signal);
  }

  #checkBytes(offsetsLeft: number): void {
    if (offsetsLeft === 0 || !this.#meter.isSpent) return;
    const detail = "The table's log has more bytes than one request may read. Raise BITACORA_LOG_BYTES_MAX.";
    throw new BitacoraError('past_too_large', detail);
  }

  async #examine(piece: Piece, visit: Visit): Promise<void> {
    for (const batch of piece.batches.toReversed()) {
      for (const slices of await batch.open({ freesBytes: true })) {
        const { offsets } = slices;
        let from = 0;
        let to = slices.count;
        while (from < to && offsets[from]! < piece.from) from += 1;
        while (from < to && offsets[to - 1]! >= piece.to) to -= 1;
        if (from < to) await visit(slices, from, to);
        await this.#pace();
      }
      this.#parts.onBatchEnd();
    }
  }
}
