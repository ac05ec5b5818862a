import { recordsFormat } from '../../../src/formats/records/record-format.ts';
import { KafkaClient } from '../../../src/kafka/client.ts';
import type { Log } from '../../../src/kafka/log.ts';
import type { WritableCodec } from '../../../src/kafka/protocol/compress.ts';
import { compressedBatch, type NewBatch, type NewRecord } from '../../../src/kafka/protocol/record-batch.ts';
import { type Clock, systemClock } from '../../../src/runtime/clock.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import type { LogLimitsOptions } from '../../../src/table/log/limits.ts';
import {
  LogLimits,
  type LogListener,
  type LogSource,
  type LogTexts,
  type NamedSource,
  parseLogRequest,
  runLogQuery,
} from '../../../src/table/log/log-query.ts';
import { Allowance } from '../../../src/table/memory/allowance.ts';
import { openTable } from '../../../src/table/open-table.ts';
import type { Table } from '../../../src/table/table.ts';
import { ScriptedCluster } from '../fakes/kafka/scripted-cluster.ts';
import { until } from '../until.ts';
import { silentLogger } from './kafka-log.ts';

export const minuteMs = 60_000;
export const hourMs = 60 * minuteMs;
/** The records of these tests begin long before the present. */
export const startMs = Date.UTC(2026, 0, 1);

export function recordOf(value: unknown, timestampMs: number, key: string | null = null): NewRecord {
  const text = typeof value === 'string' ? value : JSON.stringify(value);
  return { key: key === null ? null : Buffer.from(key), value: Buffer.from(text), timestampMs };
}

/** One topic on scripted brokers, which a test fills with any batches, and reads with the product's own client. */
export class ScriptedTopic implements NamedSource {
  readonly name: string;
  readonly cluster: ScriptedCluster;
  readonly log: Log;
  /** The members in which the source differs from the usual one. */
  source: Partial<LogSource> = {};
  readonly #client: KafkaClient;
  readonly #format = recordsFormat({ topic: 'scripted', key: 'auto', value: 'auto', registry: undefined });
  /** The offset and the timestamp of each record, by partition. */
  readonly #times: [offset: number, timestampMs: number][][];
  #table: Table | undefined;

  static async start(name: string, partitions: number, brokers = 1): Promise<ScriptedTopic> {
    return new ScriptedTopic(name, await ScriptedCluster.start({ partitions, brokers }));
  }

  private constructor(name: string, cluster: ScriptedCluster) {
    this.name = name;
    this.cluster = cluster;
    const brokers = [`127.0.0.1:${cluster.brokers[0]!.port}`];
    const connection = { brokers, clientId: name, tls: undefined, sasl: undefined };
    this.#client = new KafkaClient({ connection, writeTimeoutMs: 10_000, clock: systemClock, logger: silentLogger });
    this.log = this.#client.topic(cluster.topic);
    this.#times = cluster.partitions.map(() => []);
    for (const [number, partition] of cluster.partitions.entries()) {
      const placeOf = partition.offsetOf.bind(partition);
      partition.leader = number % cluster.brokers.length;
      partition.offsetOf = (timeMs) =>
        timeMs < 0 ? placeOf(timeMs) : (this.#times[number]!.find(([, ms]) => ms >= timeMs)?.[0] ?? -1);
    }
  }

  async append(number: number, batch: NewBatch, codec?: WritableCodec): Promise<void> {
    const partition = this.cluster.partitions[number]!;
    const base = batch.baseOffset ?? partition.endOffset;
    for (const [i, { offsetDelta = i, timestampMs }] of batch.records.entries()) {
      this.#times[number]!.push([base + offsetDelta, timestampMs]);
    }
    partition.append(batch);
    const { bytes, lastOffset } = partition.batches.pop()!;
    partition.batches.push({ bytes: codec === undefined ? bytes : await compressedBatch(bytes, codec), lastOffset });
  }

  /** Call this after a partition has been truncated. */
  forgetTimesFrom(number: number, end: number): void {
    this.#times[number] = this.#times[number]!.filter(([offset]) => offset < end);
  }

  /** Appends records to a partition in batches of 20. */
  async fill(partition: number, count: number, make: (i: number) => NewRecord): Promise<void> {
    for (let first = 0; first < count; first += 20) {
      await this.append(partition, {
        records: Array.from({ length: Math.min(20, count - first) }, (_, i) => make(first + i)),
      });
    }
  }

  open(): LogSource {
    return { log: this.log, format: this.#format, ...this.source };
  }

  /** Opens a table that holds all records. */
  async table(): Promise<Table> {
    const table = openTable({
      topic: this.cluster.topic,
      log: this.#client.topic(this.cluster.topic),
      format: this.#format,
      records: { sinceMs: undefined, bytesMax: undefined },
      retention: { isAllowed: true },
      partitions: 1,
      partitioner: 'murmur2',
      ordered: true,
      valueBytesMax: 20_000_000,
      readTimeoutMs: 60_000,
      writeTimeoutMs: 30_000,
      readyLagMaxMs: 30_000,
      clock: systemClock,
      logger: silentLogger,
      metrics: new Metrics({ process: false }),
      onFatal: (error) => {
        throw error;
      },
    });
    this.#table = table;
    await table.run();
    await until(() => table.isReadyHere);
    return table;
  }

  async stop(): Promise<void> {
    await this.#table?.stop();
    await this.#client.stop();
    await this.cluster.stop();
  }
}

/** Returns limits with the least memory that a node can have. */
export function logLimits(options: Partial<LogLimitsOptions> = {}, clock: Clock = systemClock): LogLimits {
  const usual = { bytesMax: 2 ** 40, bytesPerSecond: undefined, allowance: new Allowance(0), clock };
  return new LogLimits({ ...usual, ...options });
}

export interface LogEntry {
  readonly table: string;
  readonly key: string;
  readonly value: Record<string, unknown>;
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
}

/** Runs one query over the log. `where` and `group` may be objects. */
export async function askLog(
  sources: readonly NamedSource[],
  { where, group, ...texts }: Omit<LogTexts, 'where' | 'group'> & { where?: object | string; group?: object | string },
  {
    limits = logLimits(),
    nowMs = Date.now(),
    ...listener
  }: Partial<LogListener> & { limits?: LogLimits; nowMs?: number } = {},
) {
  const json = (given: object | string | undefined) => (typeof given === 'object' ? JSON.stringify(given) : given);
  const request = parseLogRequest({ ...texts, where: json(where), group: json(group) }, nowMs);
  const lines: string[] = [];
  const result = await runLogQuery(limits, sources, request, {
    signal: new AbortController().signal,
    ...listener,
    async onMatch(match) {
      lines.push(await match.json(request.query.fields));
      await listener.onMatch?.(match);
    },
  });
  const entries = lines.map((line): LogEntry => JSON.parse(line));
  return { ...result, lines, entries, gaps: result.report.gaps.map(({ code }) => code) };
}

/** Returns the topic with batches that only the plain code can open. */
export function withoutBlocks(topic: ScriptedTopic): NamedSource {
  const source = topic.open();
  const fetchStretch: Log['fetchStretch'] = async (request) => {
    const stretch = await topic.log.fetchStretch(request);
    for (const batch of stretch?.batches ?? []) Object.assign(batch, { stored: undefined });
    return stretch;
  };
  const memberOf = (log: Log, name: keyof Log): unknown =>
    typeof log[name] === 'function' ? log[name].bind(log) : log[name];
  const log = new Proxy(topic.log, {
    get: (real, name: keyof Log) => (name === 'fetchStretch' ? fetchStretch : memberOf(real, name)),
  });
  return { name: topic.name, open: () => ({ ...source, log }) };
}
