import type {
  Appended,
  AppendRecord,
  Epoch,
  HeaderList,
  KeyedRecord,
  Log,
  LogReader,
  OnAppended,
  PartitionEnds,
  QueuedWrite,
  ReadFrom,
  ReadHandler,
  RecordHeaders,
  SendOutcome,
  Stretch,
  StretchRequest,
  TopicDescription,
  TopicSettings,
  TransactionHolder,
} from '../../../src/kafka/log.ts';
import { fingerprintOf } from '../../../src/kafka/protocol/fingerprint.ts';
import { RecordRun } from '../../../src/kafka/protocol/record-run.ts';
import { GroupCommit } from '../../../src/kafka/write/group-commit.ts';
import { type Clock, systemClock } from '../../../src/runtime/clock.ts';
import { BitacoraError } from '../../../src/runtime/errors.ts';
import { SliceBuilder } from '../rigs/slice-builder.ts';

interface StoredRecord {
  readonly offset: number;
  readonly timestampMs: number;
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  readonly headers: RecordHeaders | undefined;
}

/** The queues of one process for the operations of owners. Their batches go to `Epoch.send`. */
export class MemoryQueues {
  clock: Clock = systemClock;
  readonly #queues = new Map<number, GroupCommit>();
  readonly #budget = { bytes: 0, bytesMax: 64 * 1024 * 1024 };

  submit(partition: number, write: QueuedWrite): void {
    const sender = { send: () => Promise.reject(new Error('not an owner')), forget: () => {}, probe: async () => {} };
    const limits = { writeTimeoutMs: 10_000, batchBytesMax: 1024 * 1024, batchRecordsMax: 10_000 };
    const queue =
      this.#queues.get(partition) ?? new GroupCommit(sender, { clock: this.clock, ...limits, budget: this.#budget });
    this.#queues.set(partition, queue);
    queue.submit(write);
  }
}

/** Makes `beginAppend` of a log's `append`. */
export function appendEach(
  log: Log,
  records: AppendRecord | RecordRun,
  deadlineMs: number,
  onSettled: OnAppended,
): void {
  const { partition, timestampMs } = records;
  const all =
    records instanceof RecordRun ? records.toList().map((each) => ({ ...each, partition, timestampMs })) : [records];
  for (const [i, record] of all.entries()) {
    const settled = (outcome: Parameters<OnAppended>[0]): void => onSettled(outcome, i, 1);
    log.append(record, deadlineMs).then(settled, settled);
  }
}

interface MemoryPartition {
  records: StoredRecord[];
  end: number;
  /** Compaction may have removed records below this offset. */
  compactedTo?: number;
}

const nothing = Buffer.alloc(0);

/** A log in this process's memory, for unit tests and for nothing that must last. It keeps the contract of `Log`. */
export class MemoryLog implements Log {
  readonly name = 'memory log';
  /** Records that a reader gets at once, at most. */
  batchRecords = 1;
  readonly #topic: string;
  #description: TopicDescription | undefined;
  #partitions: MemoryPartition[] = [];
  #draining = false;
  readonly #wakeReaders = new Set<() => void>();

  constructor(topic: string) {
    this.#topic = topic;
  }

  async run(): Promise<void> {}

  async drain(): Promise<void> {
    this.#draining = true;
  }

  async stop(): Promise<void> {}

  async describe(): Promise<TopicDescription | undefined> {
    return this.#description;
  }

  async create(settings: TopicSettings): Promise<void> {
    if (this.#description !== undefined) return;
    this.#partitions = Array.from({ length: settings.partitions }, () => ({ records: [], end: 0 }));
    this.#description = {
      topic: this.#topic,
      clusterId: undefined,
      topicId: undefined,
      partitions: settings.partitions,
      cleanupPolicy: 'compact',
      deleteRetentionMs: 86_400_000,
      maxMessageBytes: settings.maxMessageBytes,
      minInsyncReplicas: 1,
      replicationFactor: 1,
    };
  }

  async ends(): Promise<readonly PartitionEnds[]> {
    return this.#partitions.map((log, partition) => ({ partition, earliest: 0, end: log.end }));
  }

  async latestEnds(only?: number): Promise<readonly (number | undefined)[]> {
    return (await this.ends()).map(({ partition, end }) => (partition === (only ?? partition) ? end : undefined));
  }

  async highWatermarks(): Promise<readonly number[]> {
    return this.#partitions.map(({ end }) => end);
  }

  async highWatermark(partition: number): Promise<number> {
    return (await this.highWatermarks())[partition]!;
  }

  async transactionHolders(): Promise<ReadonlyMap<number, TransactionHolder>> {
    return new Map();
  }

  async firstOffsetsSince(timesMs: readonly (number | undefined)[]): Promise<readonly (number | undefined)[]> {
    return timesMs.map((timeMs, partition) => {
      if (timeMs === undefined) return undefined;
      const log = this.#partition(partition);
      return log.records.find(({ timestampMs }) => timestampMs >= timeMs)?.offset ?? log.end;
    });
  }

  async append(record: AppendRecord): Promise<Appended> {
    if (this.#draining) throw new BitacoraError('shutting_down', 'The log takes no more records.');
    this.#partition(record.partition);
    const size = record.key.length + (record.value?.length ?? 0);
    if (size > (this.#description?.maxMessageBytes ?? 0)) {
      throw new BitacoraError('value_too_large', `The topic does not take a record of ${size} bytes.`);
    }
    const { key, value, headers, timestampMs } = record;
    return this.#push(record.partition, {
      key: Buffer.from(key),
      value: value && Buffer.from(value),
      headers: headers && new Map([...headers].flatMap(([name, bytes]) => (bytes ? [[name, Buffer.from(bytes)]] : []))),
      timestampMs,
    });
  }

  beginAppend(records: AppendRecord | RecordRun, deadlineMs: number, onSettled: OnAppended): void {
    appendEach(this, records, deadlineMs, onSettled);
  }

  readonly queues = new MemoryQueues();

  submit(partition: number, write: QueuedWrite): void {
    this.queues.submit(partition, write);
  }

  /** By partition, how often it was taken over. */
  readonly epochs = new Map<number, number>();
  /** false: the leader has lost the markers, and takes batches of old epochs. */
  fences = true;
  /** Called before a batch of an owner is appended. It may return another outcome. */
  // biome-ignore lint/suspicious/noConfusingVoidType: most hooks return nothing
  beforeAppend: ((batch: readonly KeyedRecord[]) => SendOutcome | void) | undefined;

  /** Refuses old epochs, and takes a batch that it gets twice for a repetition, as Kafka does. */
  async checkTakeOver(): Promise<void> {}

  async takeOver(partition: number): Promise<Epoch> {
    const producerEpoch = (this.epochs.get(partition) ?? 0) + 1;
    this.epochs.set(partition, producerEpoch);
    this.appendGap(partition, 1);
    const appended = new WeakMap<object, SendOutcome>();
    const send = async (batch: readonly KeyedRecord[]): Promise<SendOutcome> => {
      const instead = appended.get(batch) ?? this.beforeAppend?.(batch);
      if (instead) return instead;
      if (this.fences && producerEpoch < this.epochs.get(partition)!) {
        return { kind: 'rejected', retry: 'anew', error: new BitacoraError('log_rejected', 'There is a newer owner.') };
      }
      try {
        const [first] = await Promise.all(batch.map((record) => this.append({ ...record, partition })));
        appended.set(batch, { kind: 'appended', baseOffset: first!.offset, logAppendTimeMs: undefined });
        return appended.get(batch)!;
      } catch (error) {
        return { kind: 'rejected', retry: 'never', error: error as BitacoraError };
      }
    };
    return { producerId: 1_000, producerEpoch, end: this.#partition(partition).end, send, forget: () => {} };
  }

  async headersAt(partition: number, offset: number): Promise<HeaderList | undefined> {
    const record = this.#partition(partition).records.find((each) => each.offset === offset);
    return record && [...(record.headers ?? [])];
  }

  async fetchStretch({ partition, from, to }: StretchRequest): Promise<Stretch> {
    const record = this.#partition(partition).records.find(({ offset }) => offset >= from && offset < to);
    if (record === undefined) return { first: from, next: to, batches: [], bytes: 0, fetchedBytes: 0, hasHoles: true };
    const { offset, timestampMs, key, value, headers } = record;
    const bytes = Buffer.concat([key ?? nothing, value ?? nothing]);
    const builder = new SliceBuilder(1);
    builder.start(partition, bytes);
    const keyEnd = key?.length ?? 0;
    builder.add(offset, timestampMs, key && bytes.subarray(0, keyEnd), value && bytes.subarray(keyEnd), headers);
    const open = async () => [builder.finish(offset + 1, -1)];
    const batches = [{ baseOffset: offset, nextOffset: offset + 1, count: 1, maxTimestampMs: timestampMs, open }];
    const { length } = bytes;
    return { first: from, next: offset + 1, batches, bytes: length, fetchedBytes: length, hasHoles: offset > from };
  }

  async fingerprintAt(partition: number, offset: number): Promise<string | undefined> {
    const record = this.#partition(partition).records.find((each) => each.offset === offset);
    return record && fingerprintOf({ ...record, producerId: -1 });
  }

  readonly #beside = new Map<string, MemoryLog>();

  beside(suffix: string): MemoryLog {
    if (!this.#beside.has(suffix)) this.#beside.set(suffix, new MemoryLog(`${this.#topic}${suffix}`));
    return this.#beside.get(suffix)!;
  }

  /** The keys of all records, as a consumer sees them. */
  get keys(): string[] {
    return this.#partitions.flatMap(({ records }) => records.map(({ key }) => String(key)));
  }

  addPartitions(count: number): void {
    for (let i = 0; i < count; i += 1) this.#partitions.push({ records: [], end: 0 });
    this.#description = { ...this.#description!, partitions: this.#partitions.length };
  }

  /** A record as another producer may write it: its key may be null. */
  appendForeign(
    partition: number,
    key: Buffer | null,
    value: Buffer | null,
    timestampMs: number,
    headers?: RecordHeaders,
  ): Appended {
    return this.#push(partition, { key, value, timestampMs, headers });
  }

  /**
   * Compacts each partition below the offset in `ends`: drops records that a later one of their key replaces, and
   * tombstones from before `tombstonesSinceMs`.
   */
  compact(ends: readonly number[], tombstonesSinceMs: number): void {
    for (const [partition, log] of this.#partitions.entries()) {
      const cleaned = log.records.filter(({ offset }) => offset < ends[partition]!);
      const last = new Map(cleaned.map((record) => [record.key?.toString('latin1'), record]));
      const kept = [...last.values()].filter(
        ({ value, timestampMs }) => value !== null || timestampMs >= tombstonesSinceMs,
      );
      log.compactedTo = Math.max(log.compactedTo ?? 0, Math.min(log.end, ends[partition]!));
      log.records = [...kept.sort((a, b) => a.offset - b.offset), ...log.records.slice(cleaned.length)];
    }
  }

  /** Offsets that hold nothing a reader sees, as an aborted transaction and its marker leave them. */
  appendGap(partition: number, offsets: number): void {
    this.#partition(partition).end += offsets;
    this.#wake();
  }

  read(from: readonly (ReadFrom | undefined)[], handler: ReadHandler): LogReader {
    const next = from.map((each) => each?.offset);
    const builder = new SliceBuilder();
    let stopped = false;
    let wake = (): void => {};
    const wakeThis = (): void => wake();
    this.#wakeReaders.add(wakeThis);
    const readOnce = async (partition: number, log: MemoryPartition): Promise<void> => {
      const position = next[partition] ?? 0;
      const fresh = log.records.slice(log.records.findLastIndex((record) => record.offset < position) + 1);
      if (position < (log.compactedTo ?? 0)) handler.onHoles?.(partition, log.end);
      for (let taken = 0; taken < fresh.length; ) {
        const batch = fresh.slice(taken, taken + this.batchRecords);
        taken += batch.length;
        const copies = Buffer.concat(batch.flatMap(({ key, value }) => [key ?? nothing, value ?? nothing]));
        builder.start(partition, copies);
        let at = 0;
        const copyOf = (bytes: Buffer | null) => {
          at += bytes?.length ?? 0;
          return bytes && copies.subarray(at - bytes.length, at);
        };
        for (const { offset, timestampMs, key, value, headers } of batch) {
          builder.add(offset, timestampMs, copyOf(key), copyOf(value), headers);
        }
        const end = batch.at(-1)!.offset + 1;
        await handler.onBatch(builder.finish(end, -1));
        if (stopped) return;
        next[partition] = end;
      }
      if (log.end > (next[partition] ?? 0) && log.records.every((record) => record.offset < (next[partition] ?? 0))) {
        next[partition] = log.end;
        handler.onGap(partition, log.end, -1);
      }
    };
    const loop = async (): Promise<void> => {
      while (!stopped) {
        const woken = new Promise<void>((resolve) => {
          wake = resolve;
        });
        for (const partition of next.keys()) {
          const log = next[partition] === undefined ? undefined : this.#partitions[partition];
          if (log !== undefined) await readOnce(partition, log);
        }
        if (!stopped) await woken;
      }
    };
    const done = loop();
    return {
      add: (more) => {
        next.push(...more.map((each) => each?.offset));
        wake();
      },
      stop: () => {
        stopped = true;
        this.#wakeReaders.delete(wakeThis);
        wake();
        return done;
      },
    };
  }

  #wake(): void {
    for (const wake of this.#wakeReaders) wake();
  }

  #push(partition: number, record: Omit<StoredRecord, 'offset'>): Appended {
    const log = this.#partition(partition);
    const offset = log.end;
    log.records.push({ ...record, offset });
    log.end += 1;
    this.#wake();
    return { partition, offset, timestampMs: record.timestampMs };
  }

  #partition(partition: number): MemoryPartition {
    const log = this.#partitions[partition];
    if (log === undefined) throw new BitacoraError('log_unavailable', `There is no partition ${partition}.`);
    return log;
  }
}
