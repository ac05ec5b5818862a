import type { HeaderList } from '../../kafka/log.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { beats } from '../../store/copies.ts';
import { hasExpired } from '../../store/expiry.ts';
import type { KeyCopy, StoredValue } from '../../store/store.ts';
import type { KeyPlace, KeyWrite, OwnedWrite, Streak, Transaction } from '../protocol/operation.ts';
import {
  amendingRecord,
  endingRecord,
  type HomeRecord,
  homeRecord,
  keptHeaders,
  noCopies,
} from '../protocol/records.ts';
import { topicIdOf } from '../topic-id.ts';
import { beginsWith } from '../view.ts';
import type { QueuedCall } from './call.ts';
import { type Latest, PendingRows } from './pending-rows.ts';
import type { PartitionParts, Tenure } from './tenure.ts';
import { checkSchema, checkValueSize, outsidePrefixes } from './write-checks.ts';

/** A write that Kafka has yet to acknowledge, as later operations see it. */
export class PendingValue implements StoredValue {
  readonly write: KeyWrite;
  readonly record: HomeRecord;
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
  readonly expiresAtMs: number | undefined;
  readonly contentType: string | undefined;

  constructor(write: KeyWrite, record: HomeRecord, offset: number) {
    this.write = write;
    this.record = record;
    this.partition = record.partition;
    this.offset = offset;
    this.timestampMs = record.asOfMs ?? record.timestampMs;
    this.expiresAtMs = write.expiresAtMs;
    this.contentType = write.contentType;
  }

  get name(): string {
    return this.write.key.toString('latin1');
  }

  get value(): Buffer {
    return Buffer.from(this.write.value!);
  }

  get latin1(): string {
    return this.write.value!.toString('latin1');
  }

  isLiveAt(nowMs: number): boolean {
    return this.write.value !== null && !hasExpired(this.expiresAtMs, nowMs);
  }

  copyAt(nowMs: number): KeyCopy {
    const { partition, offset, timestampMs, write } = this;
    return { partition, offset, timestampMs, isTombstone: write.value === null, isLive: this.isLiveAt(nowMs) };
  }
}

/**
 * The table as the operations of one batch see it: the store plus the writes of earlier operations in the batch. It is
 * discarded with its batch.
 */
export class PendingState implements Transaction {
  readonly nowMs: number;
  /** The batch's writes in order, including those that the operation now running has made so far. */
  readonly writes: PendingValue[] = [];
  /**
   * The node's position in the partition when the batch was begun. The batch's first record gets this offset, unless
   * another producer writes first.
   */
  readonly from: number;
  readonly #options: PartitionParts;
  readonly #tenure: Tenure;
  /**
   * The free memory when the batch was begun. It stays valid, because a batch is built synchronously, so the store
   * cannot grow meanwhile.
   */
  readonly #roomBytes: number;
  /**
   * Maps each key to its last write in this batch. It is filled only when an operation reads; `#indexed` says how many
   * of `writes` it covers so far.
   */
  readonly #byName = new Map<string, PendingValue>();
  #indexed = 0;
  /** Finds the other spellings of a key. It is undefined if the table identifies keys by their bytes. */
  readonly #rows: PendingRows<PendingValue> | undefined;
  #job!: QueuedCall;
  readonly #now = (): number => this.nowMs;

  constructor(options: PartitionParts, tenure: Tenure) {
    this.#options = options;
    this.#tenure = tenure;
    this.#roomBytes = options.memory?.roomBytes ?? 0;
    this.from = options.replica.position(options.partition);
    this.nowMs = options.clock.nowMs();
    const index = options.keyIndex();
    this.#rows = index && new PendingRows(index, options.partition, this.writes);
  }

  /** Returns whether the record headers that the job needs are at hand, and starts to fetch the missing ones. */
  hasHeadersFor(job: QueuedCall): boolean {
    const { operation, args, declared } = job.call;
    if (!operation.keepsHeaders?.(args)) return true;
    this.#begin(job);
    return declared.writes.map((key) => this.#headersOf(key)).every((headers) => headers !== undefined);
  }

  /** Runs the job's operation, stores the result or the refusal in the job, and adds its writes to the batch. */
  run(job: QueuedCall): void {
    this.#begin(job);
    job.first = this.writes.length;
    job.hasReadPending = false;
    job.refusal = undefined;
    try {
      if (job.rowNames !== undefined) this.#checkRowTerms();
      job.result = job.call.operation.run(this, job.call.args);
    } catch (error) {
      const bug = (): string => `Operation "${job.call.operation.name}" failed, and nothing was written: ${error}`;
      job.refusal = error instanceof BitacoraError ? error : new BitacoraError('internal', bug(), { cause: error });
      this.undo(job);
    }
    job.count = this.writes.length - job.first;
  }

  /** Takes back the writes of the last job. */
  undo({ first }: QueuedCall): void {
    this.writes.length = first;
    this.#rows?.undone();
    if (this.#indexed <= first) return;
    this.#byName.clear();
    this.#indexed = 0;
  }

  get(key: Buffer, withValue = true): StoredValue | undefined {
    const at = this.#indexOf(key);
    const other = this.#readableInPlaceOf(at);
    if (other !== undefined) {
      if (!other.copy.isLive) return undefined;
      return other.pending ?? this.#options.store.view(other.key, this.#now)?.copy(withValue);
    }
    const pending = this.#pending(at);
    if (pending !== undefined) return pending.isLiveAt(this.nowMs) ? pending : undefined;
    const { elsewhere, call } = this.#job;
    if (elsewhere === undefined && !call.rows?.endedAt?.length) {
      return this.#options.store.view(key, this.#now)?.copy(withValue);
    }
    return this.#copies(at, true)[0]?.found;
  }

  get topicId(): string | undefined {
    return topicIdOf(this.#options.replica.topic);
  }

  get hasMaxAge(): boolean {
    return this.#options.store.maxAgeMs !== undefined;
  }

  get droppedTo(): readonly number[] {
    return this.#options.store.droppedTo;
  }

  last(key: Buffer): KeyCopy | undefined {
    const at = this.#indexOf(key);
    return this.#readableInPlaceOf(at)?.copy ?? this.#pending(at)?.copyAt(this.nowMs) ?? this.#copies(at)[0];
  }

  write(given: OwnedWrite): void {
    const { partition, replica, store, valueBytesMax, memory } = this.#options;
    const partitions = replica.partitions ?? 1;
    const at = this.#indexOf(given.key);
    if (at >= this.#job.call.declared.writes.length) throw new Error('it has not declared that it writes the key');
    const headed = given.keepsHeaders ? this.#withHeaders(given) : given;
    const key = this.#job.rowNames === undefined ? given.key : this.#spellingFor(given, at);
    const write = key === given.key ? headed : { ...headed, key };
    const isRestore = write.restoredAsOfMs !== undefined;
    // The restore of an overrun skips the limits on value size and memory, because it only writes a value again that
    // was in the topic before.
    if (!isRestore && write.value !== null) {
      checkValueSize(write, valueBytesMax);
      checkSchema(write, this.#job.call.rows, this.#options.format);
      const bytes = write.key.length + write.value.length;
      if (bytes > this.#roomBytes) memory?.requireRoom(bytes);
    }
    const { beatsMs = write.beatsMs, author } = this.#job.call;
    let copies = noCopies;
    if (partitions > 1) copies = key === given.key ? this.#copies(at) : store.copies(key, this.nowMs);
    const isAsGiven = beatsMs === write.beatsMs && author === write.author;
    const complete = isAsGiven ? write : { ...write, beatsMs, author };
    let record = homeRecord(complete, partition, copies, this.nowMs);
    if (partitions > 1 && takesOverTime(write, partition)) record = amendingRecord(record, complete);
    if (write.ends !== undefined) {
      const { topic, producerId } = this.#tenure;
      const ending = {
        topicId: topic?.topicId,
        producerId,
        ended: write.ends,
        readTo: this.from,
        isFollowed: isRestore,
      };
      record = endingRecord(record, complete, ending, partitions);
    }
    this.writes.push(new PendingValue(write, record, this.from + this.writes.length));
    if (!this.#tenure.streaks.isEmpty) this.#tenure.streaks.note(this.#rowNameOf(key), write);
  }

  joinStreak(key: Buffer, streak: Streak): Streak {
    return this.#tenure.streaks.join(this.#rowNameOf(key), streak);
  }

  #rowNameOf(key: Buffer): string {
    return this.#options.keyIndex()?.rowNameOf(key) ?? key.toString('latin1');
  }

  #begin(job: QueuedCall): void {
    const { rows, keys } = job.call;
    const index = rows && this.#options.keyIndex();
    this.#job = job;
    job.rowNames = index && keys.map((key) => index.rowNameOf(key) ?? undefined);
  }

  /** Throws if the job's row terms forbid its writes. */
  #checkRowTerms(): void {
    const { rows, declared } = this.#job.call;
    const { astray = [], foundAt = [], writable, readable, isBurial } = rows!;
    for (const key of astray) if (!this.last(key)?.isLive) throw rowHasChanged();
    for (const { key, partition } of foundAt) {
      const last = this.last(key);
      if (last?.isLive && last.partition !== partition && last.partition !== this.#options.partition) {
        throw rowHasChanged();
      }
    }
    if (!isBurial && writable === undefined && readable === undefined) return;
    for (const [at, key] of declared.writes.entries()) {
      const other = this.#latestBesides(at);
      if (!other?.copy.isLive) continue;
      if (isBurial) throw rowHasChanged();
      if (!isAmong(other.key, writable) || !this.#mayRead(key, other)) throw outsidePrefixes();
    }
  }

  /** Returns the bytes for a write. A write that depends on the row's value keeps the bytes that the value has. */
  #spellingFor({ key, value, onlyIf, keepsHeaders }: OwnedWrite, at: number): Buffer {
    const dependsOnValue = !this.#job.isBlind && (onlyIf !== undefined || keepsHeaders || value === null);
    const other = dependsOnValue ? this.#readableInPlaceOf(at) : undefined;
    return other?.copy.isLive ? other.key : key;
  }

  /** Returns the record that the job reads in place of the key's own, because it is the latest of the key's row. */
  #readableInPlaceOf(at: number): Latest<PendingValue> | undefined {
    const { call, rowNames } = this.#job;
    const other = rowNames === undefined || call.rows!.isBurial ? undefined : this.#latestBesides(at);
    if (other === undefined || this.#mayRead(call.keys[at]!, other)) return other;
    return { key: other.key, copy: { ...other.copy, isLive: false } };
  }

  /**
   * Whether the job may use the record of another spelling. It needs no right if its result shows nothing of the key.
   */
  #mayRead(key: Buffer, other: Latest<PendingValue>): boolean {
    const { rows, declared } = this.#job.call;
    return isAmong(other.key, rows!.readable) || !declared.reads.some((each) => each.equals(key));
  }

  /** Returns the latest record of the key's row, if that record has another spelling. */
  #latestBesides(at: number): Latest<PendingValue> | undefined {
    const { call, rowNames } = this.#job;
    const name = rowNames![at];
    if (name === undefined) return undefined;
    const other = this.#rows!.latestBesides(call.keys[at]!, name, () => this.#copies(at)[0], this.nowMs);
    if (other?.pending !== undefined) this.#job.hasReadPending = true;
    return other;
  }

  #withHeaders(write: KeyWrite): KeyWrite {
    const before = this.#headersOf(write.key);
    if (before === undefined) throw new Error('it has not declared that it keeps headers');
    if (before instanceof BitacoraError) throw before;
    if (before.length === 0) return write;
    // The previous author has not made this change, so even a node that records no authors leaves that header out.
    return { ...write, headers: keptHeaders(before, { recordsAuthors: true }, write.headers) };
  }

  #headersOf(key: Buffer): HeaderList | BitacoraError | undefined {
    const found = this.get(key, false);
    if (found instanceof PendingValue) return found.write.headers ?? [];
    return found === undefined || found.hasHeaders === false ? [] : this.#tenure.headers.of(found);
  }

  #indexOf(key: Buffer): number {
    const { keys } = this.#job.call;
    const same = keys.indexOf(key);
    const at = same >= 0 ? same : keys.findIndex((each) => each.equals(key));
    if (at < 0) throw new Error('it uses a key that it has not declared');
    return at;
  }

  #pending(at: number): PendingValue | undefined {
    const { writes } = this;
    if (this.#job.isBlind) throw new Error('it has declared that it reads nothing');
    for (; this.#indexed < writes.length; this.#indexed += 1) {
      const write = writes[this.#indexed]!;
      this.#byName.set(write.name, write);
    }
    const pending = this.#byName.get(this.#job.call.names[at]!);
    if (pending !== undefined) this.#job.hasReadPending = true;
    return pending;
  }

  /** Returns the last record of the key in each partition. The winning copy comes first. */
  #copies(at: number, withValues = false): readonly KeyCopy[] {
    const { call, elsewhere } = this.#job;
    const here = this.#options.store.copies(call.keys[at]!, this.nowMs, withValues);
    const all = elsewhere === undefined ? here : [...here, ...elsewhere[at]!].sort((a, b) => (beats(a, b) ? -1 : 1));
    const end = call.rows?.endedAt?.find(({ key }) => key.equals(call.keys[at]!));
    return end === undefined ? all : all.map((copy) => endedIfBefore(copy, end));
  }
}

/**
 * Whether a write needs a header to keep the time of the record that it amends. The records of one batch share their
 * timestamp anyway, and with `LogAppendTime` only Kafka knows it.
 */
function takesOverTime({ amends }: KeyWrite, partition: number): boolean {
  if (amends instanceof PendingValue) return amends.record.asOfMs !== undefined;
  return amends?.partition === partition;
}

function endedIfBefore(copy: KeyCopy, { partition, offset }: KeyPlace): KeyCopy {
  return copy.partition === partition && copy.offset < offset ? { ...copy, isLive: false, found: undefined } : copy;
}

function isAmong(key: Buffer, prefixes: readonly Buffer[] | undefined): boolean {
  return prefixes?.some((prefix) => beginsWith(key, prefix)) ?? true;
}

function rowHasChanged(): BitacoraError {
  return new BitacoraError('condition_failed', 'The row has just changed, so nothing was written.');
}
