import type { Table } from '../src/table/table.ts';
import { MemoryLog } from '../test/support/fakes/memory-log.ts';
import { built } from './built.ts';
import { keyAt } from './keys.ts';

export interface NodeTask {
  readonly keys: number;
  readonly valueBytes: number;
  /** Other nodes, `host:port`. */
  readonly peers?: readonly string[];
  /** false: the node never gets to read its log, and has to ask the others. */
  readonly reads?: boolean;
}

export interface BenchNode {
  readonly table: Table;
  readonly port: number;
}

const host = '127.0.0.1';

/** A node without Kafka: everything that a read comes by is the real thing, over a log in memory. */
export async function startNode({ keys, valueBytes, peers: list = [], reads = true }: NodeTask): Promise<BenchNode> {
  const { Tables } = await built<typeof import('../src/node/tables.ts')>('node/tables.js');
  const { openTable } = await built<typeof import('../src/table/open-table.ts')>('table/open-table.js');
  const { HttpServer } = await built<typeof import('../src/doors/http/http-server.ts')>('doors/http/http-server.js');
  const { systemClock: clock } = await built<typeof import('../src/runtime/clock.ts')>('runtime/clock.js');
  const { Cluster } = await built<typeof import('../src/cluster/cluster.ts')>('cluster/cluster.js');
  const { StaticMembership } = await built<typeof import('../src/cluster/membership/static-membership.ts')>(
    'cluster/membership/static-membership.js',
  );
  const { createLogger } = await built<typeof import('../src/runtime/logger.ts')>('runtime/logger.js');
  const { Metrics } = await built<typeof import('../src/runtime/metrics.ts')>('runtime/metrics.js');

  const logger = createLogger('error', { terminal: false });
  const metrics = new Metrics();
  const log = new MemoryLog('bench');
  await log.create({ partitions: 1, maxMessageBytes: 1_048_576 });
  for (let i = 0; i < keys; i += 1) {
    const value = Buffer.alloc(valueBytes, 'v');
    await log.append({ partition: 0, key: Buffer.from(keyAt(i)), value, timestampMs: clock.nowMs() });
  }
  if (!reads) log.read = () => ({ add: () => {}, stop: async () => {} });
  const self = { id: `${host}:0`, instance: 'bench' };
  const membership = new StaticMembership(list);
  const valueBytesMax = 1_048_576;
  const cluster = new Cluster({ membership, self, timeoutMs: 250, valueBytesMax, clock, logger, metrics });
  await membership.join(self);
  const table = openTable({
    topic: 'bench',
    log,
    partitions: 1,
    partitioner: 'murmur2',
    ordered: false,
    peers: cluster,
    valueBytesMax,
    readTimeoutMs: 5_000,
    writeTimeoutMs: 10_000,
    readyLagMaxMs: 30_000,
    clock,
    logger,
    metrics,
    onFatal: (error) => {
      throw error;
    },
  });
  await table.run();
  const isUp = () => table.status().state === (reads ? 'serving' : 'catching-up');
  while (!isUp()) await new Promise((resolve) => setTimeout(resolve, 10));
  const api = {
    host,
    port: 0,
    identity: self,
    access: undefined,
    anyHost: false,
    allowedOrigins: [],
    facts: { version: 'bench', settings: {}, maxMessageBytes: 0, memory: { usedBytes: 0, bytesMax: 0 } },
  };
  const http = new HttpServer({ ...api, tables: new Tables([table]), cluster, clock, logger, metrics });
  await http.run();
  return { table, port: http.port };
}
