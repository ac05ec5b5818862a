import type {
  Appended,
  AppendRecord,
  Epoch,
  HeaderList,
  Log,
  LogReader,
  OnAppended,
  PartitionEnds,
  QueuedWrite,
  ReadFrom,
  ReadHandler,
  RecordRun,
  Stretch,
  StretchRequest,
  TopicDescription,
  TopicSettings,
  TransactionHolder,
} from '../../../src/kafka/log.ts';
import { BitacoraError } from '../../../src/runtime/errors.ts';
import { appendEach, MemoryLog, MemoryQueues } from './memory-log.ts';

/** A memory log to which a test does what happens to logs: outages, other settings, a topic deleted or made anew. */
export class SteeredLog implements Log {
  readonly name = 'steered log';
  /** Questions and appends are not answered. */
  down = false;
  /** The topic is not there any more. */
  deleted = false;
  /** Laid over what the topic says of itself. */
  describedAs: Partial<TopicDescription> = {};
  /** Records at the end of each partition that belong to an open transaction. */
  uncommitted = 0;
  /** Whose transaction it is, if Kafka says so. */
  holder: TransactionHolder | undefined;
  /** Offsets below are no longer there. */
  earliest = 0;
  /** The same for single partitions. */
  starts: readonly number[] = [];
  readonly asked = { describe: 0, create: 0, ends: 0, highWatermarks: 0 };
  #inner: MemoryLog;
  #held = false;
  #reading: { positions: (number | undefined)[]; handler: ReadHandler; reader: LogReader | undefined } | undefined;

  constructor(inner = new MemoryLog('topic')) {
    this.#inner = inner;
  }

  get inner(): MemoryLog {
    return this.#inner;
  }

  async run(): Promise<void> {}

  async drain(): Promise<void> {}

  async stop(): Promise<void> {}

  async describe(): Promise<TopicDescription | undefined> {
    this.asked.describe += 1;
    this.#answers();
    const description = this.deleted ? undefined : await this.#inner.describe();
    if (description === undefined) return undefined;
    return { ...description, ...this.describedAs };
  }

  async create(settings: TopicSettings): Promise<void> {
    this.asked.create += 1;
    this.#answers();
    await this.#inner.create(settings);
  }

  async ends(): Promise<readonly PartitionEnds[]> {
    this.asked.ends += 1;
    this.#answers();
    if (this.deleted) throw new BitacoraError('log_unavailable', 'There is no such topic');
    const { earliest, starts, uncommitted } = this;
    return (await this.#inner.ends()).map(({ partition, end }) => {
      return { partition, earliest: starts[partition] ?? earliest, end, highWatermark: end + uncommitted };
    });
  }

  async latestEnds(only?: number): Promise<readonly (number | undefined)[]> {
    return (await this.ends()).map(({ partition, end }) => (partition === (only ?? partition) ? end : undefined));
  }

  async highWatermarks(): Promise<readonly number[]> {
    this.asked.highWatermarks += 1;
    this.#answers();
    return (await this.#inner.highWatermarks()).map((end) => end + this.uncommitted);
  }

  async highWatermark(partition: number): Promise<number> {
    return (await this.highWatermarks())[partition]!;
  }

  async transactionHolders(partitions: readonly number[]): Promise<ReadonlyMap<number, TransactionHolder>> {
    this.#answers();
    return new Map(partitions.flatMap((partition) => (this.holder === undefined ? [] : [[partition, this.holder]])));
  }

  async firstOffsetsSince(timesMs: readonly (number | undefined)[]): Promise<readonly (number | undefined)[]> {
    this.#answers();
    return this.#inner.firstOffsetsSince(timesMs);
  }

  async append(record: AppendRecord): Promise<Appended> {
    this.#answers();
    return this.#inner.append(record);
  }

  beginAppend(records: AppendRecord | RecordRun, deadlineMs: number, onSettled: OnAppended): void {
    appendEach(this, records, deadlineMs, onSettled);
  }

  readonly queues = new MemoryQueues();

  submit(partition: number, write: QueuedWrite): void {
    this.queues.submit(partition, write);
  }

  checkTakeOver(): Promise<void> {
    return this.#inner.checkTakeOver();
  }

  takeOver(partition: number): Promise<Epoch> {
    return this.#inner.takeOver(partition);
  }

  async headersAt(partition: number, offset: number): Promise<HeaderList | undefined> {
    this.#answers();
    return this.#inner.headersAt(partition, offset);
  }

  async fetchStretch(request: StretchRequest): Promise<Stretch | undefined> {
    this.#answers();
    return this.#inner.fetchStretch(request);
  }

  async fingerprintAt(partition: number, offset: number): Promise<string | undefined> {
    this.#answers();
    return offset < this.earliest ? undefined : this.#inner.fingerprintAt(partition, offset);
  }

  /** The side topic as this process sees it. */
  side!: SteeredLog;

  beside(suffix: string): Log {
    this.side ??= new SteeredLog(this.#inner.beside(suffix));
    return this.side;
  }

  read(from: readonly (ReadFrom | undefined)[], handler: ReadHandler): LogReader {
    this.#reading = { positions: from.map((each) => each?.offset), handler, reader: undefined };
    this.#start();
    return {
      add: (more) => {
        this.#reading?.positions.push(...more.map((each) => each?.offset));
        this.#reading?.reader?.add(more);
      },
      stop: async () => {
        await this.#halt();
        this.#reading = undefined;
      },
    };
  }

  get isRead(): boolean {
    return this.#reading !== undefined;
  }

  /** A reader gets nothing until it is released. */
  async holdReader(): Promise<void> {
    this.#held = true;
    await this.#halt();
  }

  releaseReader(): void {
    this.#held = false;
    this.#start();
  }

  /** The topic is made anew: `inner` stands in its place, and a reader goes on in it from where it is. */
  async remake(inner: MemoryLog): Promise<void> {
    await this.#halt();
    this.#inner = inner;
    this.#start();
  }

  /** Lets a test deliver records itself while the reader is held. */
  get handler(): ReadHandler {
    return this.#reading!.handler;
  }

  /** The reader reports a gap, whatever its position. If it is held, it later goes on behind the gap. */
  reportGap(partition: number, nextOffset: number): void {
    if (this.#reading !== undefined) this.#reading.positions[partition] = nextOffset;
    this.#reading?.handler.onGap(partition, nextOffset, -1);
  }

  loseLineage(reason: string): void {
    this.#reading?.handler.onLineageLost(reason);
  }

  reportUnreadable(partition: number, reason: string): void {
    this.#reading?.handler.onUnreadable?.(partition, reason);
  }

  disturb(reason: string): void {
    this.#reading?.handler.onDisturbance(reason);
  }

  #start(): void {
    const reading = this.#reading;
    if (this.#held || reading === undefined || reading.reader !== undefined) return;
    const { positions, handler } = reading;
    reading.reader = this.#inner.read(
      positions.map((offset) => (offset === undefined ? undefined : { offset, leaderEpoch: -1 })),
      {
        onBatch: async (slices) => {
          await handler.onBatch(slices);
          positions[slices.partition] = slices.nextOffset;
        },
        onGap: (partition, nextOffset, leaderEpoch) => {
          positions[partition] = nextOffset;
          handler.onGap(partition, nextOffset, leaderEpoch);
        },
        onHoles: (partition, end) => handler.onHoles?.(partition, end),
        onDisturbance: (reason) => handler.onDisturbance(reason),
        onLineageLost: (reason) => handler.onLineageLost(reason),
      },
    );
  }

  async #halt(): Promise<void> {
    const reader = this.#reading?.reader;
    if (this.#reading !== undefined) this.#reading.reader = undefined;
    await reader?.stop();
  }

  #answers(): void {
    if (this.down) throw new BitacoraError('log_unavailable', 'The log does not answer');
  }
}
