import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import type { SwapStatus } from '../../../src/node/tables.ts';
import { testSeed } from '../generators/seeds.ts';
import type { Kafka } from '../kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw } from '../kafka/topics.ts';
import { Random } from '../protocol/mutations.ts';
import { until } from '../until.ts';
import { NodeProcess, type TableStatus } from './node-process.ts';
import type { NodeKind, RunningNode } from './running-node.ts';

export type TablesInFile = Record<string, Record<string, unknown>>;

/** A node keeps the former topic of a swap for its READ_TIMEOUT_MS, so a test that waits for that needs a short one. */
export const swapTimeoutMs = '5000';

/** The nodes of one cluster, each with a CONFIG_FILE of its own. */
export class ConfiguredNodes<N extends RunningNode = RunningNode> {
  readonly all: N[] = [];
  readonly folder = mkdtempSync(join(tmpdir(), 'bitacora-configured-'));
  readonly clusterName = freshTopicName('cluster');
  /** Whether the files have the name. */
  isNamed = true;
  /** A loaded machine must not make a read fail. */
  readTimeoutMs = '60000';
  readonly #kafka: Kafka;
  readonly #kind: NodeKind<N>;

  constructor(kafka: Kafka, kind: NodeKind<N>) {
    this.#kind = kind;
    this.#kafka = kafka;
  }

  async start(tables: TablesInFile, environment: Record<string, string> = {}) {
    const number = this.all.length;
    this.configure(tables, number);
    const own = { CONFIG_FILE: this.#fileOf(number), DATA_DIR: this.folder, READ_TIMEOUT_MS: this.readTimeoutMs };
    const node = await this.#kind.start({ BROKER_LIST: this.#kafka.brokerList, ...own, ...environment });
    this.all.push(node);
    return node;
  }

  /** Starts a node for each environment, and waits until each knows the others. */
  async startAll(tables: TablesInFile, environments: readonly Record<string, string>[]): Promise<void> {
    for (const environment of environments) await this.start(tables, environment);
    for (const node of this.all) {
      await node.until(async () => {
        const { members } = (await (await node.fetch('/cluster')).json()) as { members: { ready: boolean }[] };
        return members.filter(({ ready }) => ready).length === environments.length;
      });
    }
  }

  /** Changes the files of the nodes with these numbers, or of all. */
  configure(tables: TablesInFile, ...numbers: number[]): void {
    for (const number of numbers.length > 0 ? numbers : this.all.keys()) {
      const file = this.#fileOf(number);
      writeFileSync(
        `${file}.new`,
        `${JSON.stringify({ ...(this.isNamed && { clusterName: this.clusterName }), tables })}\n`,
      );
      renameSync(`${file}.new`, file);
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.all.map((node) => node.end()));
    rmSync(this.folder, { recursive: true, force: true });
  }

  #fileOf(number: number): string {
    return join(this.folder, `${number}.json`);
  }
}

export async function tableAt(node: RunningNode, name: string) {
  const tables = (await node.tables()) as (TableStatus & { topic?: string; swap?: SwapStatus })[];
  return tables.find(({ table }) => table === name);
}

/** Waits until the nodes serve the topic, and the swap is over. */
export async function settledOn(nodes: readonly RunningNode[], name: string, topic: string, timeoutMs = 60_000) {
  for (const node of nodes) {
    const isSettled = async () => {
      const table = await tableAt(node, name);
      return table?.topic === topic && table.swap === undefined;
    };
    await until(isSettled, { timeoutMs });
  }
}

/** Makes a topic in which the keys `k0`, `k1`… all have the value. */
export async function filledTopic(kafka: Kafka, value: string, keys: number, partitions = 1): Promise<string> {
  const topic = freshTopicName('swap');
  await createTopic(kafka, topic, { partitions, config: { 'cleanup.policy': 'compact' } });
  const atOnce = Math.max(1, Math.min(20_000, Math.floor(700_000 / (value.length + 20))));
  for (let from = 0; from < keys; from += atOnce) {
    const records = Array.from({ length: Math.min(atOnce, keys - from) }, (_, i) => ({ key: `k${from + i}`, value }));
    await produceRaw(kafka, topic, records);
  }
  return topic;
}

/** Reads at a node in every way, one read after the other, and notes each change of the value that it sees. */
export class Reader {
  readonly seen: string[] = [];
  reads = 0;
  readonly #done: Promise<unknown>;
  #isOver = false;

  constructor(node: RunningNode, keys: number, pauseMs: number) {
    this.#done = this.#read(node, keys, pauseMs).catch((error: Error) => this.seen.push(error.message));
  }

  async end(): Promise<string[]> {
    this.#isOver = true;
    await this.#done;
    return this.seen;
  }

  async #read(node: RunningNode, keys: number, pauseMs: number): Promise<void> {
    const random = new Random(testSeed);
    const key = () => `k${random.below(keys)}`;
    const headers = { 'Content-Type': 'application/json' };
    const ways = [
      () => node.fetch(`/rpc?key=${key()}`),
      () => node.fetch(`/rpc?key=${key()}&consistency=linearizable`),
      () => node.fetch(`/rpc?key=${key()}`),
      () => node.fetch(`/rpc/scan?from=${key()}&limit=20`),
      () =>
        node.fetch('/rpc/batch', { method: 'POST', headers, body: JSON.stringify({ keys: [key(), key(), key()] }) }),
    ];
    for (; !this.#isOver; this.reads += 1) {
      const response = await ways[this.reads % ways.length]!();
      const text = await response.text();
      const values = new Set([...text.matchAll(/"value":"(\w+)"/g)].map(([, value]) => value!));
      expect(response.ok && values.size === 1 && !text.includes('"code"'), text).to.equal(true);
      const [value] = values;
      if (value !== this.seen.at(-1)) this.seen.push(value!);
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  }
}

/** Swaps a table at three nodes that are being read, and swaps it back. Returns how many reads were made. */
export async function swapUnderReads(kafka: Kafka, keys: number, environments: Record<string, string>[]) {
  const nodes = new ConfiguredNodes(kafka, NodeProcess);
  nodes.readTimeoutMs = swapTimeoutMs;
  const old = await filledTopic(kafka, 'old', keys, 3);
  const fresh = await filledTopic(kafka, 'new', keys, 3);
  let readers: Reader[] = [];
  try {
    await nodes.startAll({ products: { topic: old } }, environments);
    for (const node of nodes.all) await node.until(async () => (await node.fetch('/rpc/scan')).ok);
    readers = nodes.all.map((node) => new Reader(node, keys, 2));
    for (const [topic, value] of [
      [fresh, 'new'],
      [old, 'old'],
    ] as const) {
      nodes.configure({ products: { topic } });
      await settledOn(nodes.all, 'products', topic, 300_000);
      // Until the former topic is closed, which reads must not notice either.
      for (const node of nodes.all) {
        await until(async () =>
          (await node.status()).partitions.every((each) => (each as { topic?: string }).topic === topic),
        );
      }
      for (const { seen } of readers) expect(seen.at(-1)).to.equal(value);
    }
    for (const reader of readers) expect(await reader.end()).to.deep.equal(['old', 'new', 'old']);
    return readers.reduce((sum, { reads }) => sum + reads, 0);
  } finally {
    await Promise.all(readers.map((reader) => reader.end()));
    await nodes.stop();
  }
}
