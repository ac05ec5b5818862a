import type { LogFn } from 'pino';
import { HttpServer, nodeVariant } from '../../../src/doors/http/http-server.ts';
import { keepAliveTimeoutMs } from '../../../src/doors/http/transport/response-writer.ts';
import type { ServerTls } from '../../../src/doors/tls.ts';
import { plain, type TableFormat } from '../../../src/formats/format.ts';
import type {
  Appended,
  AppendRecord,
  LogReader,
  PartitionEnds,
  ReadFrom,
  ReadHandler,
} from '../../../src/kafka/log.ts';
import { type Partitioner, partitioners } from '../../../src/kafka/partitioner.ts';
import { Access } from '../../../src/node/access.ts';
import { Tables } from '../../../src/node/tables.ts';
import type { NamedView } from '../../../src/query/named-view.ts';
import { type Clock, systemClock } from '../../../src/runtime/clock.ts';
import { Services } from '../../../src/runtime/lifecycle.ts';
import type { Logger } from '../../../src/runtime/logger.ts';
import type { IssuerSettings } from '../../../src/runtime/logins/settings.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import type { WorkingMemory } from '../../../src/runtime/working-memory.ts';
import type { Share } from '../../../src/store/share.ts';
import { MemoryBudget } from '../../../src/table/memory/memory-budget.ts';
import { openTable } from '../../../src/table/open-table.ts';
import type { MissLookupPolicy } from '../../../src/table/read/lookup.ts';
import type { Table } from '../../../src/table/table.ts';
import { countedWork } from '../fakes/counted-work.ts';
import { MemoryLog } from '../fakes/memory-log.ts';
import { until } from '../until.ts';
import { self, staticPeers } from './peers.ts';

/** A memory log whose answers and whose reading a test can hold back. */
export class HeldLog extends MemoryLog {
  /** In place of the log's own append, while set. */
  appendInstead: ((record: AppendRecord, deadlineMs?: number) => Promise<Appended>) | undefined;
  /** In place of the log's own ends, while set. */
  endsInstead: (() => Promise<readonly PartitionEnds[]>) | undefined;
  appends = 0;
  #batchesLeft = Number.POSITIVE_INFINITY;
  #letGo: () => void = () => {};

  /** From now on the reader gets this many more batches (records), and then waits. */
  holdAfter(batches: number): void {
    this.#batchesLeft = batches;
  }

  release(): void {
    this.#batchesLeft = Number.POSITIVE_INFINITY;
    this.#letGo();
  }

  override append(record: AppendRecord, deadlineMs?: number): Promise<Appended> {
    this.appends += 1;
    return this.appendInstead === undefined ? super.append(record) : this.appendInstead(record, deadlineMs);
  }

  override ends(): Promise<readonly PartitionEnds[]> {
    return this.endsInstead === undefined ? super.ends() : this.endsInstead();
  }

  override read(from: readonly ReadFrom[], handler: ReadHandler): LogReader {
    const reader = super.read(from, {
      ...handler,
      onBatch: async (slices) => {
        while (this.#batchesLeft <= 0) {
          await new Promise<void>((resolve) => {
            this.#letGo = resolve;
          });
        }
        this.#batchesLeft -= 1;
        await handler.onBatch(slices);
      },
      onGap: (partition, nextOffset, leaderEpoch) => handler.onGap(partition, nextOffset, leaderEpoch),
      onDisturbance: (reason) => handler.onDisturbance(reason),
      onLineageLost: (reason) => handler.onLineageLost(reason),
    });
    return {
      add: (more) => reader.add(more),
      stop: () => {
        this.release();
        return reader.stop();
      },
    };
  }
}

/** The wall clock stands where a test puts it; time-outs go by the real one, and work is counted. */
export class SetClock implements Clock {
  wallMs = 1_700_000_000_000;
  workMs = countedWork();
  nowMs(): number {
    return this.wallMs;
  }
  monotonicMs(): number {
    return systemClock.monotonicMs();
  }
  after(delayMs: number, callback: () => void): () => void {
    return systemClock.after(delayMs, callback);
  }
}

export interface NodeOptions {
  log?: HeldLog;
  /** The name of the table, whose topic is `test`. */
  name?: string;
  /** Tables of other test nodes, which this one serves too. */
  otherTables?: readonly Table[];
  views?: readonly NamedView[];
  partitions?: number;
  valueBytesMax?: number;
  readTimeoutMs?: number;
  writeTimeoutMs?: number;
  idleTimeoutMs?: number;
  /** Other nodes, `host:port`. */
  peers?: readonly string[];
  peerTimeoutMs?: number;
  missLookup?: MissLookupPolicy;
  maxAgeMs?: number;
  share?: Share;
  /** Whether the node keeps its keys in order; `unfinished`: it would, and comes to no end. `on` by default. */
  orderedIndex?: 'on' | 'off' | 'unfinished';
  format?: TableFormat;
  indexes?: readonly (readonly string[])[];
  memory?: MemoryBudget;
  /** The account of the HTTP door. */
  workingMemory?: WorkingMemory;
  snapshots?: { readonly path: string; readonly intervalMs: number };
  host?: string;
  /** true by default. */
  anyHost?: boolean;
  hasShortWay?: boolean;
  allowedOrigins?: readonly string[];
  accessFile?: string;
  /** Give the `TestIssuer` the time of the node's clock. */
  issuers?: readonly IssuerSettings[];
  tls?: ServerTls;
  clusterSecret?: string;
  /** 0, any free port, but for a test of a port that is taken. */
  port?: number;
}

export interface TestNode {
  readonly log: HeldLog;
  readonly clock: SetClock;
  readonly table: Table;
  readonly http: HttpServer;
  readonly metrics: Metrics;
  readonly partitioner: Partitioner;
  readonly port: number;
  /** What was logged at the levels warn, error and fatal. */
  readonly complaints: string[];
  stop(): Promise<void>;
}

export const version = '0.0.0-test';

/**
 * Brings up the HTTP server over a memory log, at any free port; the topic is made by the node unless the log has it.
 */
export async function startNode(options: NodeOptions = {}): Promise<TestNode> {
  const { log = new HeldLog('test'), partitions = 1, valueBytesMax = 1024, orderedIndex = 'on' } = options;
  const { readTimeoutMs = 30_000, writeTimeoutMs = 30_000, peerTimeoutMs: timeoutMs = 30_000 } = options;
  const clock = new SetClock();
  const metrics = new Metrics();
  const complaints: string[] = [];
  const logger = listeningLogger(complaints);
  const cluster = staticPeers({ clock, metrics, logger, timeoutMs, valueBytesMax }, options.peers);
  const table = openTable({
    topic: 'test',
    name: options.name ?? 'test',
    format: options.format ?? plain,
    log,
    partitions,
    partitioner: 'murmur2',
    records: options.format?.hasRecords ? { sinceMs: undefined, bytesMax: undefined } : undefined,
    indexes: options.indexes,
    snapshots: options.snapshots,
    ordered: orderedIndex !== 'off',
    peers: cluster,
    missLookup: options.missLookup ?? 'always',
    maxAgeMs: options.maxAgeMs,
    share: options.share,
    ...(options.memory !== undefined && { memory: options.memory }),
    valueBytesMax,
    readTimeoutMs,
    writeTimeoutMs,
    readyLagMaxMs: 30_000,
    clock,
    logger,
    metrics,
    onFatal: (error) => complaints.push(error.message),
  });
  if (orderedIndex === 'unfinished') table.store.buildIndex = () => true;
  const { host = '127.0.0.1', port = 0, anyHost = true, allowedOrigins = [], clusterSecret } = options;
  if (options.views !== undefined) table.views = new Map(options.views.map((view) => [view.name, view]));
  const tables = new Tables([table, ...(options.otherTables ?? [])]);
  if (options.workingMemory !== undefined) tables.memory = options.workingMemory;
  const { memory = new MemoryBudget(2 ** 30) } = options;
  const facts = { version, settings: { PARTITIONER: 'murmur2' }, maxMessageBytes: valueBytesMax, memory };
  const parts = { tables, cluster, identity: self, facts, clock, logger, metrics };
  const { accessFile: path, issuers } = options;
  const access =
    path === undefined ? undefined : new Access({ ...parts, path, issuers, clusterSecret, nodeId: self.id });
  const variant = { ...nodeVariant(tables), hasShortWay: options.hasShortWay ?? true };
  const http = new HttpServer({
    ...parts,
    variant,
    access,
    tls: options.tls,
    idleTimeoutMs: options.idleTimeoutMs ?? keepAliveTimeoutMs,
    host,
    port,
    anyHost,
    allowedOrigins,
  });
  const peers = { name: 'peers', run: async () => {}, stop: () => cluster.stop() };
  const services = new Services([table, peers, ...(access === undefined ? [] : [access]), http], logger);
  try {
    await services.run();
  } catch (error) {
    await services.stop();
    throw error;
  }
  const stop = () => {
    log.release();
    return services.stop();
  };
  return { log, clock, table, http, metrics, partitioner: partitioners.murmur2, port: http.port, complaints, stop };
}

/** A node that has caught up with an empty topic. */
export async function startReadyNode(options: NodeOptions = {}): Promise<TestNode> {
  const node = await startNode(options);
  await until(() => node.table.status().ready);
  return node;
}

function listeningLogger(complaints: string[]): Logger {
  const quiet: LogFn = () => {};
  const note = (...parts: unknown[]) => void complaints.push(parts.map(textOf).join(' '));
  const levels = { trace: quiet, debug: quiet, info: quiet, warn: note, error: note, fatal: note };
  return { ...levels, child: () => listeningLogger([]) } as unknown as Logger;
}

function textOf(part: unknown): string {
  if (typeof part === 'string') return part;
  const { err } = part as { err?: unknown };
  return err === undefined ? JSON.stringify(part) : String(err);
}
