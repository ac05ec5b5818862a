import { KafkaError } from '../../kafka/protocol/errors.ts';
import type { BatchHeader } from '../../kafka/protocol/record-batch.ts';
import { writeInt64 } from '../../kafka/protocol/wire.ts';
import { crc32c } from '../../runtime/crc32c.ts';
import type { ActiveProducer, Marker } from './log-types.ts';

/**
 * A recently appended batch of an idempotent producer. It is remembered in order to detect a duplicate if the producer
 * retries.
 */
interface SeenBatch {
  readonly firstSequence: number;
  readonly lastSequence: number;
  readonly baseOffset: number;
  readonly lastOffset: number;
  readonly timestampMs: number;
}

/** The state of a producer in this partition. */
export interface ProducerEntry {
  readonly producerId: number;
  epoch: number;
  /**
   * The producer's most recent batches in its current epoch, oldest first. They are kept to detect duplicates when the
   * producer retries.
   */
  batches: SeenBatch[];
  lastTimestampMs: number;
  /** When the producer last wrote, by the clock of this machine. */
  seenMs: number;
  coordinatorEpoch: number;
  /** The first offset of the open transaction, or undefined if none is open. */
  currentTxnFirstOffset: number | undefined;
}

/** The offsets of a transaction that has ended. If it was aborted, they go into the segment's transaction index. */
export interface CompletedTransaction {
  readonly producerId: number;
  readonly firstOffset: number;
  /** The offset of the marker that ended the transaction. */
  readonly lastOffset: number;
}

type PlacedMarker = Omit<Marker, 'commit'>;

/**
 * How many batches to remember for each producer. This is Kafka's limit of requests in flight
 * (`max.in.flight.requests.per.connection`).
 */
const batchesMax = 5;
const sequenceMax = 0x7fff_ffff;

/**
 * The format version of a `.snapshot` file, which stores the producers' state. The file has the version (2 bytes), a
 * CRC of the rest (4 bytes), the number of entries (4 bytes), and then the entries.
 */
const snapshotVersion = 1;
const snapshotHeaderBytes = 10;
/**
 * The size of one producer's entry in a `.snapshot` file. The fields, with their sizes in bytes, are: producerId (8),
 * epoch (2), lastSequence (4), lastOffset (8), offsetDelta (4), timestamp (8), coordinatorEpoch (4),
 * currentTxnFirstOffset (8).
 */
const entryBytes = 46;

/**
 * Tracks the producers of one partition: their last sequence numbers and their open transactions (KIP-98). An unknown
 * producer may start with any sequence number, since its earlier records may have been deleted.
 */
export class ProducerStates {
  readonly #entries = new Map<number, ProducerEntry>();
  /** The first offset of each open transaction by producer id, oldest first. */
  readonly #open = new Map<number, number>();

  /** The start of the oldest open transaction. */
  get firstOpenOffset(): number | undefined {
    return this.#open.values().next().value;
  }

  get size(): number {
    return this.#entries.size;
  }

  *active(): IterableIterator<ActiveProducer> {
    for (const entry of this.#entries.values()) {
      const { producerId, epoch, batches, lastTimestampMs, coordinatorEpoch, currentTxnFirstOffset } = entry;
      yield {
        producerId,
        producerEpoch: epoch,
        lastSequence: batches.at(-1)?.lastSequence ?? -1,
        lastTimestampMs,
        coordinatorEpoch,
        currentTxnStartOffset: currentTxnFirstOffset ?? -1,
      };
    }
  }

  /**
   * Checks a batch against its producer's state. Returns the earlier batch if this one is a duplicate, or undefined if
   * it may be appended. Otherwise throws a `KafkaError` INVALID_PRODUCER_EPOCH, OUT_OF_ORDER_SEQUENCE_NUMBER or
   * INVALID_TXN_STATE. `checksSequence` is false for the broker's own batches, which have no sequence numbers.
   */
  check(header: BatchHeader, checksSequence: boolean): SeenBatch | undefined {
    const entry = this.#entries.get(header.producerId);
    if (entry === undefined) return undefined;
    const firstSequence = header.baseSequence;
    if (checksSequence && header.producerEpoch === entry.epoch) {
      const lastSequence = plusSequence(firstSequence, header.count - 1);
      const seen = entry.batches.find(
        (batch) => batch.firstSequence === firstSequence && batch.lastSequence === lastSequence,
      );
      if (seen !== undefined) return seen;
    }
    checkEpoch(entry, header.producerEpoch);
    if (checksSequence) checkSequence(entry, header.producerEpoch, firstSequence);
    if (entry.currentTxnFirstOffset !== undefined && !header.isTransactional) {
      throw new KafkaError(
        'INVALID_TXN_STATE',
        `Producer ${entry.producerId} has an open transaction, but the batch is not transactional.`,
      );
    }
    return undefined;
  }

  /** Updates the producer's state. Call this after appending the batch. */
  add(header: BatchHeader, seenMs: number): void {
    const entry = this.#entryOf(header.producerId, header.producerEpoch);
    if (header.baseSequence >= 0) {
      entry.batches.push({
        firstSequence: header.baseSequence,
        lastSequence: plusSequence(header.baseSequence, header.lastOffset - header.baseOffset),
        baseOffset: header.baseOffset,
        lastOffset: header.lastOffset,
        timestampMs: header.maxTimestampMs,
      });
      if (entry.batches.length > batchesMax) entry.batches.shift();
    }
    entry.lastTimestampMs = header.maxTimestampMs;
    entry.seenMs = seenMs;
    if (header.isTransactional && entry.currentTxnFirstOffset === undefined) this.#begin(entry, header.baseOffset);
  }

  /**
   * Throws a `KafkaError` INVALID_PRODUCER_EPOCH or TRANSACTION_COORDINATOR_FENCED if the marker's producer or
   * coordinator epoch is outdated.
   */
  checkMarker({ producerId, producerEpoch, coordinatorEpoch }: PlacedMarker): void {
    const entry = this.#entries.get(producerId);
    if (entry === undefined) return;
    checkEpoch(entry, producerEpoch);
    if (coordinatorEpoch < entry.coordinatorEpoch) {
      throw new KafkaError(
        'TRANSACTION_COORDINATOR_FENCED',
        `Coordinator epoch ${coordinatorEpoch} of producer ${producerId} is older than ${entry.coordinatorEpoch}.`,
      );
    }
  }

  /**
   * Updates the producer's state for an appended marker. Returns the transaction that the marker ends, or undefined if
   * none was open.
   */
  addMarker(
    marker: PlacedMarker & { readonly timestampMs: number },
    offset: number,
    seenMs: number,
  ): CompletedTransaction | undefined {
    const entry = this.#entryOf(marker.producerId, marker.producerEpoch);
    const firstOffset = entry.currentTxnFirstOffset;
    entry.coordinatorEpoch = marker.coordinatorEpoch;
    entry.lastTimestampMs = marker.timestampMs;
    entry.seenMs = seenMs;
    entry.currentTxnFirstOffset = undefined;
    this.#open.delete(entry.producerId);
    return firstOffset === undefined ? undefined : { producerId: entry.producerId, firstOffset, lastOffset: offset };
  }

  /**
   * Whether this is the producer's last batch. Compaction must keep that batch, because a restart reads the producer's
   * state from it.
   */
  isLastOf(header: BatchHeader): boolean {
    const entry = this.#entries.get(header.producerId);
    if (entry === undefined) return false;
    const last = entry.batches.at(-1);
    return last === undefined
      ? header.isControl && header.producerEpoch === entry.epoch
      : header.lastOffset === last.lastOffset;
  }

  /** Forgets producers that have not written since `beforeMs` and have no open transaction. */
  expire(beforeMs: number): void {
    for (const entry of this.#entries.values()) {
      if (entry.seenMs < beforeMs && entry.currentTxnFirstOffset === undefined) this.#entries.delete(entry.producerId);
    }
  }

  /** Encodes the state in the format of Kafka's `.snapshot` files, which have only the last batch of each producer. */
  snapshot(): Buffer {
    const buffer = Buffer.alloc(snapshotHeaderBytes + this.#entries.size * entryBytes);
    buffer.writeInt16BE(snapshotVersion, 0);
    buffer.writeInt32BE(this.#entries.size, 6);
    let at = snapshotHeaderBytes;
    for (const entry of this.#entries.values()) {
      const last = entry.batches.at(-1);
      writeInt64(buffer, entry.producerId, at);
      buffer.writeInt16BE(entry.epoch, at + 8);
      buffer.writeInt32BE(last?.lastSequence ?? -1, at + 10);
      writeInt64(buffer, last?.lastOffset ?? -1, at + 14);
      buffer.writeInt32BE(last === undefined ? 0 : last.lastOffset - last.baseOffset, at + 22);
      writeInt64(buffer, entry.lastTimestampMs, at + 26);
      buffer.writeInt32BE(entry.coordinatorEpoch, at + 34);
      writeInt64(buffer, entry.currentTxnFirstOffset ?? -1, at + 38);
      at += entryBytes;
    }
    buffer.writeUInt32BE(crc32c(buffer.subarray(6)), 2);
    return buffer;
  }

  /**
   * Decodes a `.snapshot` file, or returns undefined if it is damaged. `nowMs` becomes the time of each producer's last
   * write.
   */
  static parse(buffer: Buffer, nowMs: number): ProducerStates | undefined {
    if (buffer.length < snapshotHeaderBytes || buffer.readInt16BE(0) !== snapshotVersion) return undefined;
    const count = buffer.readInt32BE(6);
    if (buffer.length !== snapshotHeaderBytes + count * entryBytes) return undefined;
    if (buffer.readUInt32BE(2) !== crc32c(buffer.subarray(6))) return undefined;
    const states = new ProducerStates();
    const opened: ProducerEntry[] = [];
    for (let at = snapshotHeaderBytes; at < buffer.length; at += entryBytes) {
      const entry = entryFrom(buffer, at, nowMs);
      states.#entries.set(entry.producerId, entry);
      if (entry.currentTxnFirstOffset !== undefined) opened.push(entry);
    }
    opened.sort((one, other) => one.currentTxnFirstOffset! - other.currentTxnFirstOffset!);
    for (const { producerId, currentTxnFirstOffset } of opened) states.#open.set(producerId, currentTxnFirstOffset!);
    return states;
  }

  #begin(entry: ProducerEntry, firstOffset: number): void {
    entry.currentTxnFirstOffset = firstOffset;
    this.#open.set(entry.producerId, firstOffset);
  }

  #entryOf(producerId: number, epoch: number): ProducerEntry {
    let entry = this.#entries.get(producerId);
    if (entry === undefined) {
      entry = {
        producerId,
        epoch,
        batches: [],
        lastTimestampMs: -1,
        seenMs: 0,
        coordinatorEpoch: -1,
        currentTxnFirstOffset: undefined,
      };
      this.#entries.set(producerId, entry);
    } else if (entry.epoch !== epoch) {
      entry.epoch = epoch;
      entry.batches = [];
    }
    return entry;
  }
}

function entryFrom(buffer: Buffer, at: number, nowMs: number): ProducerEntry {
  const lastSequence = buffer.readInt32BE(at + 10);
  const lastOffset = Number(buffer.readBigInt64BE(at + 14));
  const offsetDelta = buffer.readInt32BE(at + 22);
  const timestampMs = Number(buffer.readBigInt64BE(at + 26));
  const firstOffset = Number(buffer.readBigInt64BE(at + 38));
  const last: SeenBatch = {
    firstSequence: plusSequence(lastSequence, -offsetDelta),
    lastSequence,
    baseOffset: lastOffset - offsetDelta,
    lastOffset,
    timestampMs,
  };
  return {
    producerId: Number(buffer.readBigInt64BE(at)),
    epoch: buffer.readInt16BE(at + 8),
    batches: lastSequence < 0 ? [] : [last],
    lastTimestampMs: timestampMs,
    seenMs: nowMs,
    coordinatorEpoch: buffer.readInt32BE(at + 34),
    currentTxnFirstOffset: firstOffset < 0 ? undefined : firstOffset,
  };
}

function checkEpoch({ producerId, epoch }: ProducerEntry, producerEpoch: number): void {
  if (producerEpoch >= epoch) return;
  throw new KafkaError(
    'INVALID_PRODUCER_EPOCH',
    `Epoch ${producerEpoch} of producer ${producerId} is older than ${epoch}.`,
  );
}

function checkSequence(
  { producerId, epoch, batches }: ProducerEntry,
  producerEpoch: number,
  firstSequence: number,
): void {
  const lastSequence = producerEpoch === epoch ? (batches.at(-1)?.lastSequence ?? -1) : -1;
  if (firstSequence === plusSequence(lastSequence, 1)) return;
  throw new KafkaError(
    'OUT_OF_ORDER_SEQUENCE_NUMBER',
    `Sequence ${firstSequence} of producer ${producerId} in epoch ${producerEpoch} does not follow ${lastSequence}.`,
  );
}

/**
 * Adds to a sequence number. Sequences wrap around from 2^31 - 1 to 0, and -1 stands for the number before the first.
 */
function plusSequence(sequence: number, delta: number): number {
  const sum = sequence + delta;
  if (sum > sequenceMax) return sum - sequenceMax - 1;
  return sum < 0 ? sum + sequenceMax + 1 : sum;
}
