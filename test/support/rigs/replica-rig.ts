import { pino } from 'pino';
import { recordsFormat } from '../../../src/formats/records/record-format.ts';
import type { RetentionRule } from '../../../src/kafka/follow/retention.ts';
import { partitioners } from '../../../src/kafka/partitioner.ts';
import type { FatalError } from '../../../src/runtime/errors.ts';
import type { Logger } from '../../../src/runtime/logger.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import { type ArenaSizes, ArenaStore } from '../../../src/store/arena-store.ts';
import { keyHash } from '../../../src/store/key-hash.ts';
import { Homes, type PartitionerChoice } from '../../../src/table/homes.ts';
import type { Peers } from '../../../src/table/peers.ts';
import { wholeTable } from '../../../src/table/placement.ts';
import { RecordWindow, type WindowLimits } from '../../../src/table/records/record-window.ts';
import { Replica, type TableHooks } from '../../../src/table/replica/replica.ts';
import { Table, type TableParts } from '../../../src/table/table.ts';
import { FakeClock, settled } from '../fakes/fake-clock.ts';
import { MemoryLog } from '../fakes/memory-log.ts';
import { SteeredLog } from '../fakes/steered-log.ts';

export const maxMessageBytes = 2_000_000;

/** A logger that keeps its lines: `warn: the message`. */
export function keepingLogger(lines: string[]): Logger {
  const write = (json: string) => {
    const { level, msg } = JSON.parse(json) as { level: number; msg: string };
    lines.push(`${pino.levels.labels[level]}: ${msg}`);
  };
  return pino({ level: 'debug' }, { write });
}

export interface ReplicaRigOptions {
  readonly partitions?: number;
  readonly readyLagMaxMs?: number;
  readonly store?: ArenaStore;
  readonly partitioner?: PartitionerChoice;
  readonly clock?: FakeClock;
  readonly log?: SteeredLog;
  readonly recentBytesMax?: number;
  readonly retention?: RetentionRule;
  readonly readOnly?: boolean;
  readonly peers?: Peers;
  /** Makes it a table of records. */
  readonly records?: WindowLimits;
}

/** `sizes`: small where a test wants to see the store full. */
export function testStore({ ordered = true, sizes }: { ordered?: boolean; sizes?: ArenaSizes } = {}): ArenaStore {
  return new ArenaStore({ tombstoneRetentionMs: 0, hash: keyHash([1, 2]), ordered, ...(sizes && { sizes }) });
}

/** A replica over a log, a store and a clock that a test has in hand. */
export class ReplicaRig {
  readonly clock: FakeClock;
  readonly log: SteeredLog;
  readonly store: ArenaStore;
  readonly homes: Homes;
  readonly metrics = new Metrics({ process: false });
  readonly lines: string[] = [];
  readonly fatal: FatalError[] = [];
  readonly replica: Replica;
  /** The table that the replica calls. `table` sets it. */
  hooks: TableHooks | undefined;
  readonly #partitions: number;
  readonly #ofRecords: Pick<TableParts, 'window' | 'format'> | undefined;

  constructor({
    partitions = 1,
    readyLagMaxMs = 10_000,
    store = testStore({ ordered: false }),
    partitioner = 'murmur2',
    clock = new FakeClock(),
    log = new SteeredLog(),
    recentBytesMax,
    retention,
    readOnly = false,
    records,
    peers,
  }: ReplicaRigOptions = {}) {
    this.clock = clock;
    this.log = log;
    log.queues.clock = clock;
    this.#partitions = partitions;
    this.store = store;
    this.homes = new Homes(partitioner, store);
    this.#ofRecords = records && {
      window: new RecordWindow({ ...records, log, store, memory: undefined, clock }),
      format: recordsFormat({ topic: 'test', key: 'auto', value: 'auto', registry: undefined }),
    };
    this.replica = new Replica({
      placement: wholeTable,
      ...this.#ofRecords,
      log: this.log,
      store,
      homes: this.homes,
      settings: { partitions, maxMessageBytes },
      readyLagMaxMs,
      retention,
      readOnly,
      peers,
      ...(recentBytesMax !== undefined && { recentBytesMax }),
      clock: this.clock,
      logger: keepingLogger(this.lines),
      metrics: this.metrics,
      table: () => this.hooks,
      onFatal: (error) => this.fatal.push(error),
    });
  }

  /** A database over the rig's parts. */
  table(limits: Pick<TableParts, 'valueBytesMax' | 'readTimeoutMs' | 'writeTimeoutMs' | 'readOnly' | 'name'>): Table {
    const { log, store, replica, clock } = this;
    const metrics = new Metrics({ process: false });
    const table = new Table({
      placement: wholeTable,
      topic: 'test',
      log,
      store,
      replica,
      homes: this.homes,
      missLookup: 'never',
      ...this.#ofRecords,
      logger: keepingLogger(this.lines),
      clock,
      metrics,
      ...limits,
    });
    this.hooks = table;
    return table;
  }

  /** Makes the topic, so that there may be records before the replica starts. */
  async createTopic(): Promise<void> {
    await this.log.inner.create({ partitions: this.#partitions, maxMessageBytes });
  }

  async run(): Promise<void> {
    await this.replica.run();
    await settled();
  }

  /** Writes as another program does; answers the partition and offset. */
  write(key: string, value: string | null): { partition: number; offset: number } {
    const bytes = Buffer.from(key);
    const partition = this.#partitions === 1 ? 0 : partitioners.murmur2(bytes, this.#partitions);
    const nowMs = this.clock.nowMs();
    return this.log.inner.appendForeign(partition, bytes, value === null ? null : Buffer.from(value), nowMs);
  }

  /** What the replica's own store has under the key. */
  value(key: string): string | undefined {
    return this.store.get(Buffer.from(key), this.clock.nowMs())?.value.toString();
  }

  /** The value of a metric without labels. */
  async metric(name: string): Promise<number | undefined> {
    const line = (await this.metrics.text()).split('\n').find((candidate) => candidate.startsWith(`${name} `));
    return line === undefined ? undefined : Number(line.slice(name.length + 1));
  }

  /** Another topic of the same name, with records under these keys, written now. */
  async topicWith(...keys: string[]): Promise<MemoryLog> {
    const topic = new MemoryLog('topic');
    await topic.create({ partitions: this.#partitions, maxMessageBytes });
    for (const key of keys) topic.appendForeign(0, Buffer.from(key), Buffer.from('new'), this.clock.nowMs());
    return topic;
  }
}
