import { deepStrictEqual } from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { Agent } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { LogReport } from '../src/table/log/report.ts';
import { ask } from '../test/support/clients/http-client.ts';
import type { Kafka } from '../test/support/kafka/kafka.ts';
import { createTopic, deleteTopic, freshTopicName, produceRaw } from '../test/support/kafka/topics.ts';
import { NodeProcess } from '../test/support/nodes/node-process.ts';
import { type Measure, median } from './bench.ts';
import { keyAt } from './keys.ts';
import { type OrderTopic, rareNumber } from './log-orders.ts';
import { useOf } from './process-use.ts';
import { alternate, ratio } from './rounds.ts';

const keys = 1_000;
const lookUpEveryMs = 2;
const lookUpsForMs = 5_000;
const valueAt = (index: number): string => keyAt(index).padEnd(100, 'v');

/** Runs `use` with a node that has the table `keys`, and the newest of these orders in the table `orders`. */
export async function withNode<T>(
  kafka: Kafka,
  orders: OrderTopic,
  use: (node: NodeProcess) => Promise<T>,
): Promise<T> {
  const topic = freshTopicName('bench-log-keys');
  await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
  await produceRaw(
    kafka,
    topic,
    Array.from({ length: keys }, (_, i) => ({ key: keyAt(i), value: valueAt(i) })),
  );
  const folder = await mkdtemp(join(tmpdir(), 'bitacora-bench-log-'));
  const path = join(folder, 'bitacora.json');
  const tables = {
    keys: { topic, readOnly: true },
    orders: { topic: orders.name, rows: 'records', valueFormat: 'json', memoryMax: '16MiB' },
  };
  await writeFile(path, JSON.stringify({ tables }));
  const node = await NodeProcess.start({ BROKER_LIST: kafka.brokerList, CONFIG_FILE: path });
  try {
    await node.until(async () => (await node.tables()).filter(({ ready }) => ready).length === 2);
    return await use(node);
  } finally {
    await node.stop();
    await rm(folder, { recursive: true });
    await deleteTopic(kafka, topic);
  }
}

/** Asks `POST /rpc/log` for the number of matching orders, and returns the last line's result. */
export async function countInLog(node: NodeProcess, query: object): Promise<LogReport & { count: number }> {
  const body = JSON.stringify({ tables: ['orders'], count: true, ...query });
  const { text } = await ask(node, 'POST', '/rpc/log', { body });
  const last = text.trimEnd().split('\n').at(-1)!;
  const { result } = JSON.parse(last) as { result?: LogReport & { count: number } };
  if (result === undefined) throw new Error(`the query over the log has failed: ${last}`);
  return result;
}

/** Measures look-ups on a node that is otherwise idle, and on one that searches the log again and again. */
export async function lookUpMeasures(node: NodeProcess, orders: OrderTopic, rounds: number): Promise<Measure[]> {
  const searchesMs: number[] = [];
  const duringSearches = async (): Promise<number[]> => {
    let isOver = false;
    const search = async (): Promise<void> => {
      const times: number[] = [];
      while (!isOver) {
        const startedMs = performance.now();
        const { count, complete } = await countInLog(node, { where: { $search: rareNumber } });
        deepStrictEqual({ count, complete }, { count: orders.rareIds.length, complete: true });
        times.push(performance.now() - startedMs);
      }
      searchesMs.push(median(times));
    };
    const lookUps = lookUpsUs(node).finally(() => {
      isOver = true;
    });
    return (await Promise.all([lookUps, search()]))[0];
  };
  // The first look-ups warm up the node and the client.
  await lookUpsUs(node);
  const { idle, busy } = await alternate(rounds, { idle: () => lookUpsUs(node), busy: duringSearches });
  const quantiles = Object.entries({ median: 0.5, p99: 0.99 }).flatMap(([name, share]): Measure[] => {
    const [without, during] = [idle, busy].map((all) => all.map((us) => us[Math.floor(share * us.length)]!));
    return [
      { what: `a look-up, ${name}`, unit: 'µs', rounds: without! },
      { what: `a look-up during a search, ${name}`, unit: 'µs', rounds: during! },
      ratio(`a look-up, ${name}: during a search / without`, during!, without!),
    ];
  });
  return [
    ...quantiles,
    { what: "the node's search during look-ups", unit: 'ms', rounds: searchesMs },
    { what: "the node's peak resident memory", unit: 'MB', rounds: [useOf(node.pid).residentMostMb] },
  ];
}

/**
 * Returns the sorted times of look-ups at a steady rate. No look-up waits for the one before, so a pause of the node
 * counts for all that it delays.
 */
async function lookUpsUs(node: NodeProcess): Promise<number[]> {
  const agent = new Agent({ keepAlive: true });
  const lookUp = async (index: number): Promise<number> => {
    const startedMs = performance.now();
    const { text } = await ask(node, 'GET', `/rpc?table=keys&key=${keyAt(index)}`, { agent });
    const us = 1_000 * (performance.now() - startedMs);
    if (!text.includes(valueAt(index))) throw new Error(`a look-up has returned ${text}`);
    return us;
  };
  const times: Promise<number>[] = [];
  for (const endMs = performance.now() + lookUpsForMs; performance.now() < endMs; await sleep(lookUpEveryMs)) {
    times.push(lookUp(times.length % keys));
    // `Promise.all` throws the failure below.
    times.at(-1)!.catch(() => undefined);
  }
  return (await Promise.all(times).finally(() => agent.destroy())).sort((a, b) => a - b);
}
