import type { KeptRow, RecordKind } from '../../formats/format.ts';
import { isFailure } from '../../formats/kept/row-note.ts';
import type { SeenSchemas } from '../../formats/versions/seen-schemas.ts';
import { excessiveHeaders, type RecordHeaders, type RecordSlices } from '../../kafka/log.ts';
import { FatalError, rootMessage } from '../../runtime/errors.ts';
import { endMsOf, readTime } from '../../store/expiry.ts';
import type { RecordView, Store } from '../../store/store.ts';
import type { Homes } from '../homes.ts';
import { type KeyRules, keyBytesMax, takesEmptyKey } from '../key-limits.ts';
import type { Decoding } from '../kind.ts';
import { readEnding } from '../protocol/ending.ts';
import { isReserved } from '../protocol/old-records.ts';
import { type Authorship, contentTypeOf, hasForeignHeaders, recordAt } from '../protocol/records.ts';
import type { Agings } from '../watch/agings.ts';
import type { Changes } from '../watch/changes.ts';
import type { FirstRecords } from './first-records.ts';
import type { Overruns } from './overruns.ts';
import type { Tombstones } from './tombstones.ts';
import type { UnavailableColumns } from './unavailable-columns.ts';

/** A record whose timestamp is more than this far in the future counts as `misdated`: its producer's clock is wrong. */
const aheadMsMax = 3_600_000;

/**
 * A value that passed `maxAge` more than this long ago is not stored at all. One that passed it more recently is
 * stored, because watchers may have got it from another node.
 */
const longAgedMs = 60_000;

/** How many records' keys are hashed and prefetched in the store at once. */
const groupRecords = 256;

/**
 * A reusable buffer into which a record's key and its decoded row are copied side by side. If they do not fit, a new
 * buffer is allocated.
 */
const scratch = Buffer.allocUnsafeSlow(64 * 1024);
/** The most UTF-8 bytes that one UTF-16 code unit of a string can take. */
const utf8BytesMax = 3;

/**
 * Counts what became of the records so far. Each record is counted once, and may also count as `undecodable` or
 * `misdated`.
 */
export class ApplyCounters {
  applied = 0;
  /** Records that were not newer than the stored one, because they were read twice. */
  superseded = 0;
  withoutKey = 0;
  /** Debezium's events for `TRUNCATE`, which have no key. */
  truncations = 0;
  /** Records with a key of more than `keyBytesMax` bytes. */
  keyTooLong = 0;
  /** Records with headers of more than 256 KiB. */
  headersTooLong = 0;
  /** Debezium records that hold no row, such as heartbeats. They are applied as tombstones. */
  notRows = 0;
  /**
   * The number of records that could not be decoded, in a table that stores decoded rows instead of the records' bytes
   * (`keep: rows`).
   */
  undecodable = 0;
  /** Records with a timestamp more than an hour in the future. */
  misdated = 0;
  /** Values that were dropped because Kafka had deleted their records. */
  vanished = 0;
  /** How often memory was cleared to read the topic again. */
  rebuilds = 0;
}

export interface ApplyContext extends Authorship {
  readonly store: Store;
  readonly homes: Homes;
  readonly partitions: number;
  /**
   * False if the node does not keep the partition. It then applies only the records that nodes write for each other.
   */
  readonly isKept?: boolean;
  /** Returns whether to keep a key, if the table holds only a sample of its topic. A tombstone has `valueBytes` -1. */
  readonly isSampled?: ((buffer: Buffer, keyStart: number, keyEnd: number, valueBytes: number) => boolean) | undefined;
  readonly decoding?: Decoding | undefined;
  readonly format?: KeyRules;
  readonly counters: ApplyCounters;
  readonly firstRecords: FirstRecords;
  readonly overruns?: Overruns | undefined;
  readonly unavailable?: UnavailableColumns | undefined;
  readonly seen?: SeenSchemas | undefined;
  readonly topicId?: string | undefined;
  /** This is undefined while nobody watches the table. */
  readonly changes?: Changes | undefined;
  readonly agings?: Agings | undefined;
  /** Says how to treat the rows that `maxAge` or `keepWhere` leaves out. It is undefined without these settings. */
  readonly leftOut?: LeftOut | undefined;
}

export interface LeftOut {
  readonly tombstones: Pick<Tombstones, 'mayHide' | 'omit'>;
  /** Whether every record that yields no row must be stored as a tombstone, even if it hides nothing. */
  readonly needsTombstones: boolean;
  /** Whether the table has `keepWhere`. Most deletions then concern keys that the table does not have. */
  readonly isFiltered: boolean;
}

/**
 * Applies records to the store. Every node comes to the same result, because the result depends only on the records and
 * the store. `nowMs` is noted as the time at which tombstones were applied.
 */
export function applyRecords(context: ApplyContext, slices: RecordSlices, nowMs: number): void {
  const { store, homes, partitions, isKept = true, decoding, counters, firstRecords, changes, seen, leftOut } = context;
  const { partition, count, buffer, offsets, timestampsMs, keyStarts, keyLengths, valueStarts, valueLengths } = slices;
  const record = emptyRecord(buffer, partition);
  const keyBytesMin = takesEmptyKey(context.format) ? 0 : 1;
  const isWatched = homes.watches(partitions);
  const isFirstWatched = firstRecords.watches(partition);
  const { awaitArrivals } = store.listeners;
  const hashes = new Int32Array(Math.min(groupRecords, count));
  let lastHeaders: RecordHeaders | undefined;
  let asOfMs: number | undefined;
  let contentType: string | undefined;
  for (let i = 0; i < count; i += 1) {
    if (isKept && i % groupRecords === 0) touchGroup(store, slices, i, hashes);
    const keyLength = keyLengths[i]!;
    if (keyLength < keyBytesMin) {
      if (isTruncation(decoding, slices, i)) counters.truncations += 1;
      else counters.withoutKey += 1;
      continue;
    }
    if (keyLength > keyBytesMax) {
      counters.keyTooLong += 1;
      continue;
    }
    const headers = slices.headers?.get(i);
    if (headers === excessiveHeaders) {
      counters.headersTooLong += 1;
      continue;
    }
    // The shifts turn doubles into integers. V8 would otherwise compile the whole store for positions that are doubles.
    const keyStart = keyStarts[i]! >>> 0;
    const keyEnd = keyStart + keyLength;
    if (isReserved(buffer, keyStart, keyEnd)) {
      const { key, value, offset } = recordAt(slices, i);
      homes.records.applied(
        { partition, offset, timestampMs: timestampsMs[i]!, key, value: value ?? undefined },
        partitions,
        slices,
      );
      counters.applied += 1;
      continue;
    }
    if (!isKept || context.isSampled?.(buffer, keyStart, keyEnd, valueLengths[i]!) === false) continue;
    if (isWatched) homes.applied(buffer.subarray(keyStart, keyEnd), partition);
    if (timestampsMs[i]! > nowMs + aheadMsMax) counters.misdated += 1;
    record.hash = hashes[i % groupRecords]!;
    record.buffer = buffer;
    record.keyStart = keyStart;
    record.keyEnd = keyEnd;
    record.offset = offsets[i]!;
    // The headers are parsed only when they change. Records with the same headers share one object, so comparing
    // identities is enough.
    if (headers !== lastHeaders) {
      lastHeaders = headers;
      asOfMs = headers && readTime(headers, 'asOf');
      record.expiresAtMs = headers && readTime(headers, 'expiresAt');
      contentType = headers && contentTypeOf(headers);
      record.hasHeaders = headers !== undefined && hasForeignHeaders(headers, context);
    }
    record.timestampMs = asOfMs ?? timestampsMs[i]!;
    record.valueStart = valueStarts[i]! >>> 0;
    record.valueEnd = record.valueStart + valueLengths[i]!;
    record.contentType = contentType;
    seen?.note(buffer, record.valueStart, record.valueEnd, contentType, record);
    const endMs = store.maxAgeMs !== undefined && valueLengths[i]! >= 0 ? ageEndOf(record, store) : undefined;
    const isAged = endMs !== undefined && endMs <= nowMs - longAgedMs;
    if (isAged) context.agings?.passOver(endMs);
    const hasValue = valueLengths[i]! >= 0 && !isAged;
    const row = !hasValue ? 'deletion' : decoding === undefined ? 'row' : decoded(context, decoding, record);
    const isUnmatched = typeof row === 'object' && row.isLeftOut === true;
    if (typeof row === 'object') keepRow(record, row, counters);
    // Apply a record that holds no row, such as a Debezium heartbeat, as a deletion. Like any record, it makes
    // compaction remove the earlier records of its key, so the store must drop the key's value too.
    const isDeletion = row === 'deletion' || row === 'other' || isUnmatched;
    if (endMs !== undefined && endMs <= nowMs && !isDeletion) context.agings?.addLate(record, endMs);
    if (isFirstWatched) firstRecords.applied(record);
    if (valueLengths[i]! < 0 && headers !== undefined) {
      const ending = readEnding(headers, context.topicId, slices);
      if (ending !== undefined) context.overruns?.applying(buffer.subarray(keyStart, keyEnd), record, ending);
    }
    const mayOmit = leftOut?.needsTombstones === false && (isAged || (isDeletion && leftOut.isFiltered));
    const isOmitted = mayOmit && leftOut.tombstones.omit(record);
    const key = isOmitted ? undefined : changes && buffer.subarray(keyStart, keyEnd);
    const before = key && changes!.before(key, nowMs);
    let changed = isOmitted;
    if (!isDeletion) changed = store.put(record);
    else if (!isOmitted && !isAged && !isUnmatched) changed = store.delete(record, nowMs);
    else if (!isOmitted) changed = leaveOut(context, record, isAged, nowMs);
    if (row === 'other') counters.notRows += 1;
    else if (changed) counters.applied += 1;
    else counters.superseded += 1;
    if (changed && key !== undefined) changes!.applied(key, record, before);
    if (awaitArrivals) store.listeners.arrived(buffer, keyStart, keyEnd);
  }
  store.listeners.endBatch();
}

/** Returns the time at which the record's value becomes older than `maxAge`. */
function ageEndOf({ timestampMs }: RecordView, store: Store): number {
  return endMsOf({ timestampMs, expiresAtMs: undefined }, store.maxAgeMs);
}

/**
 * Stores a tombstone in place of a value that is older than `maxAge` or does not match `keepWhere`. The tombstone of an
 * aged value may be dropped at once, because any value that it hides has aged too. The tombstone of an unmatched value
 * stays for good if it may hide another value, because Kafka keeps the unmatched record for good.
 */
function leaveOut({ store, leftOut }: ApplyContext, record: RecordView, isAged: boolean, nowMs: number): boolean {
  const { expiresAtMs } = record;
  let sinceMs = nowMs - store.tombstoneRetentionMs;
  if (!isAged) sinceMs = leftOut!.tombstones.mayHide(record) ? Number.POSITIVE_INFINITY : nowMs;
  // Clear the expiry for this call, or the tombstone would count as one that a node has written.
  record.expiresAtMs = undefined;
  record.isLeftOut = true;
  const changed = store.delete(record, sinceMs);
  record.isLeftOut = false;
  record.expiresAtMs = expiresAtMs;
  return changed;
}

/**
 * Decodes the record's value. Returns the row to store, or else the kind of the record, such as `deletion`. It also
 * counts the columns for which Debezium sent a placeholder instead of a value.
 */
function decoded({ unavailable }: ApplyContext, decoding: Decoding, record: RecordView): KeptRow | RecordKind {
  const value = record.buffer.subarray(record.valueStart, record.valueEnd);
  const row = decoding.rowOf(value, record.contentType);
  if (decoding.unavailableIn !== undefined && row !== 'deletion' && row !== 'other') {
    unavailable?.add(decoding.unavailableIn(value, record.contentType, row));
  }
  return row;
}

/** Returns whether a record without a key is a truncation event, which says that the database has emptied the table. */
function isTruncation(decoding: Decoding | undefined, slices: RecordSlices, i: number): boolean {
  const start = slices.valueStarts[i]!;
  const length = slices.valueLengths[i]!;
  if (decoding?.isTruncation === undefined || length < 0) return false;
  const headers = slices.headers?.get(i);
  return decoding.isTruncation(slices.buffer.subarray(start, start + length), headers && contentTypeOf(headers));
}

/** Replaces the record's value with its decoded row. */
function keepRow(record: RecordView, { value, note }: KeptRow, counters: ApplyCounters): void {
  const { buffer, keyStart, keyEnd } = record;
  const keyLength = keyEnd - keyStart;
  const fits = keyLength + utf8BytesMax * value.length <= scratch.length;
  const to = fits ? scratch : Buffer.allocUnsafe(keyLength + Buffer.byteLength(value));
  buffer.copy(to, 0, keyStart, keyEnd);
  record.buffer = to;
  record.keyStart = 0;
  record.keyEnd = keyLength;
  record.valueStart = keyLength;
  record.valueEnd = keyLength + (typeof value === 'string' ? to.write(value, keyLength) : value.copy(to, keyLength));
  record.contentType = note;
  if (isFailure(note)) counters.undecodable += 1;
}

/**
 * Hashes the keys of the next group of records, from the index `first` on, into `hashes`. It then has the store
 * prefetch the memory for these keys, so that applying them is faster.
 */
function touchGroup(store: Store, slices: RecordSlices, first: number, hashes: Int32Array): void {
  const { count, buffer, keyStarts, keyLengths } = slices;
  const groupCount = Math.min(groupRecords, count - first);
  for (let i = 0; i < groupCount; i += 1) {
    const keyStart = keyStarts[first + i]! >>> 0;
    const keyLength = keyLengths[first + i]!;
    hashes[i] = keyLength > keyBytesMax ? 0 : store.hashOf(buffer, keyStart, keyStart + keyLength);
  }
  store.touch(hashes, groupCount);
}

/**
 * Returns a blank record. It is written as a literal, because V8 is slower to fill an object that was made by spreading
 * another.
 */
export function emptyRecord(buffer: Buffer, partition: number): RecordView {
  return {
    buffer,
    keyStart: 0,
    keyEnd: 0,
    valueStart: 0,
    valueEnd: 0,
    partition,
    offset: 0,
    timestampMs: 0,
    expiresAtMs: undefined,
    contentType: undefined,
    hasHeaders: false,
    isLeftOut: false,
    hash: undefined,
  };
}

/** Converts an error of the store into a `FatalError` that says why a record could not be applied. */
export function storeFailure(error: unknown): FatalError {
  if (error instanceof FatalError) return error;
  // V8 throws this error when the system has no more memory.
  const isFull = error instanceof RangeError && /allocation failed/i.test(error.message);
  const what = isFull ? 'the topic does not fit into the memory of this machine' : 'a record could not be applied';
  return new FatalError(`${what}: ${rootMessage(error)}`, { cause: error });
}
