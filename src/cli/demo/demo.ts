// Runs the parts of `bitacora demo`: a broker, an ordinary node, and the shop, which writes to both.

import { writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { embeddedBroker } from '../../broker/config.ts';
import { HostedBroker } from '../../broker/hosted-broker.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { pause, systemClock } from '../../runtime/clock.ts';
import { createLogger } from '../../runtime/logger.ts';
import { readOptions } from '../../runtime/options/read-options.ts';
import { npxFolder } from '../../runtime/package-file.ts';
import { listen } from '../../runtime/port.ts';
import { type Config, nodeConfig } from '../../server/config/config.ts';
import { readWithFile } from '../../server/config/config-file.ts';
import { options } from '../../server/config/options.ts';
import { createNode } from '../../server/node.ts';
import type { NewRecord } from '../kafka/record-json.ts';
import { RecordWriter } from '../kafka/record-writer.ts';
import { createTopic } from '../kafka/topics.ts';
import { sell } from './sell.ts';
import { Shop, type Write, weekMs } from './shop.ts';
import { tourOf } from './tour.ts';

export interface DemoOptions {
  /** An empty folder for all files of the demo. */
  readonly folder: string;
  /** The console's port. If it is undefined, the demo takes `defaultPort`, or any free port if that is taken. */
  readonly port: number | undefined;
  readonly defaultPort: number;
  readonly signal: AbortSignal;
  onReady(addresses: { readonly url: string; readonly brokerList: string }): Promise<void>;
}

const host = '127.0.0.1';
const orderEveryMs = 1_500;
const terminal = false;
const logLevel = 'error';
const logger = createLogger(logLevel, { terminal });

const tables = {
  orders: {
    valueFormat: 'json',
    relations: { customer: { table: 'customers', key: 'customer_id' }, product: { table: 'products', key: 'sku' } },
  },
  customers: { valueFormat: 'json' },
  products: { valueFormat: 'json' },
  logs: { valueFormat: 'json', rows: 'records', types: { at: 'time' }, columns: ['at', 'level', 'service'] },
};
type Topic = keyof typeof tables;

/**
 * Runs the demo until `signal` aborts, and then stops its node and its broker. It does not wait for an order that is
 * still being written, so the caller must end the process.
 */
export async function runDemo({ folder, port, defaultPort, signal, onReady }: DemoOptions): Promise<void> {
  const apiPort = await (port === undefined ? freePort(defaultPort).catch(() => freePort(0)) : freePort(port));
  const stops: (() => Promise<void>)[] = [];
  try {
    const brokerPort = await freePort(0);
    const broker = brokerIn(folder, brokerPort);
    stops.push(() => broker.stop());
    await broker.run();
    const brokerList = `${host}:${brokerPort}`;
    const config = await configOf(folder, brokerList, apiPort);
    const shop = new Shop(systemClock.nowMs());
    for (const topic of Object.keys(tables) as Topic[]) await fill(config.kafka, topic, shop[topic]);
    if (signal.aborted) return;

    const failure = new AbortController();
    const demo = tourOf(shop, config.nodeId, npxFolder());
    // The variables of OpenTelemetry are meant for the user's real programs.
    const node = createNode(config, logger, (error) => failure.abort(error), { demo, environment: {} });
    stops.push(() => node.stop());
    await node.run();
    const ending = AbortSignal.any([signal, failure.signal]);
    while (!node.tables.status().ready && !ending.aborted) await pause(systemClock, 20, ending);
    const orders = await writerOf(config.kafka, 'orders');
    const url = `http://${config.nodeId}`;
    if (!ending.aborted) await onReady({ url, brokerList });
    while (!ending.aborted) {
      const order = shop.nextOrder(systemClock.nowMs());
      await orders.add([recordOf(order)]);
      await sell(url, order.row, ending).catch((error: Error) => {
        if (!ending.aborted) logger.error(`the stock may lack the sale ${order.key}: ${error.message}`);
      });
      await pause(systemClock, orderEveryMs, ending);
    }
    failure.signal.throwIfAborted();
  } finally {
    for (const stop of stops.reverse()) await stop();
  }
}

/** Returns a broker that fails if its port is taken. A node would join the broker that has the port. */
function brokerIn(folder: string, brokerPort: number): HostedBroker {
  const defaults = readOptions(options, [], {}).values;
  const own = embeddedBroker({ ...defaults, dataDir: folder, brokerPort, brokerFlush: 'none' });
  return new HostedBroker({ input: { options: own, logLevel, terminal }, clock: systemClock, logger });
}

/** Returns the node's configuration. It reads no variable, because the user's may name a real Kafka or data folder. */
async function configOf(folder: string, brokerList: string, apiPort: number): Promise<Config> {
  const path = join(folder, 'bitacora.json');
  const ports = { apiPort, avroPort: await freePort(0) };
  // The shop is small, and its questions need SQL even on a small machine.
  const sql = { sqlProcessesMax: 1 };
  await writeFile(
    path,
    JSON.stringify({
      brokerList,
      dataDir: folder,
      ...ports,
      ...sql,
      snapshotIntervalMs: 0,
      tables,
    }),
  );
  const { values, file } = readWithFile(options, ['--config-file', path], {});
  return { ...nodeConfig(values, file), peers: [] };
}

/** Returns the port if it is free, or any free port for 0. The configuration needs each port before it is opened. */
async function freePort(port: number): Promise<number> {
  const server = createServer();
  await listen(server, { host, port, portOption: '--port', name: 'HTTP server', logger });
  const { port: found } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return found;
}

async function fill(connection: KafkaConnection, topic: Topic, writes: readonly Write<object>[]): Promise<void> {
  // The old values of rows must stay for the undo, and the oldest logs are as old as Kafka's default retention.
  const configs = Object.entries(
    topic === 'logs' ? { 'retention.ms': '-1' } : { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': `${weekMs}` },
  );
  await createTopic(connection, { topic, partitions: 1, replicationFactor: 1, configs }, (line) => logger.error(line));
  const writer = await writerOf(connection, topic);
  try {
    await writer.add(writes.map(recordOf));
    await writer.finish();
  } finally {
    await writer.close();
  }
}

function writerOf(connection: KafkaConnection, topic: Topic): Promise<RecordWriter> {
  return RecordWriter.open({ connection, topic, partitioner: 'murmur2' });
}

function recordOf({ atMs, key, row, release }: Write<object>): NewRecord {
  return {
    key: key === undefined ? null : Buffer.from(key),
    value: Buffer.from(JSON.stringify(row)),
    headers: new Map(release === undefined ? [] : [['release', [Buffer.from(release)]]]),
    partition: undefined,
    timestampMs: atMs,
  };
}
