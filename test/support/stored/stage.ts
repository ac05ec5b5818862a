import { readdir, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import type { Message } from 'kafkajs';
import type { Kafka } from '../kafka/kafka.ts';
import { freePort } from '../kafka/ports.ts';
import { createTopic, produceRaw, rawRecords } from '../kafka/topics.ts';
import type { Build, Release } from '../nodes/release.ts';
import type { RunningNode } from '../nodes/running-node.ts';

export type Settings = Record<string, string>;

/** Something that a release stores, and the proof that this version opens it. */
export interface StoredCase<Facts = unknown> {
  /** Names the case's topic and its folder in each archive, so it never changes. */
  readonly name: string;
  readonly title: string;
  /** The first release that stores it. */
  readonly since: Release;
  /** The last one, if later releases store it no longer. */
  readonly upTo?: Release;
  /** If true, the short form of the tests also opens it from every release. */
  readonly isAlwaysOpened?: boolean;
  /** Runs once, with the release. The archive keeps the folder, the topics, and the result as JSON. */
  write(stage: Stage): Promise<Facts>;
  /** Runs in each test, with this version. */
  open(stage: Stage, facts: Facts): Promise<void>;
}

/** Infers the type of the facts. */
export const stored = <Facts>(each: StoredCase<Facts>): StoredCase => each;

export const withSnapshots = { SNAPSHOT_INTERVAL_MS: '600000' };
/** With the newest schema, a node needs the registry, and uses no snapshot of rows that were kept without it. */
export const withOwnSchemas = { BITACORA_NEWEST_SCHEMA: 'false' };

/** The folder, the topic and the nodes of one case, while a release writes it or this version opens it. */
export class Stage {
  /** Runs the nodes and the commands. */
  readonly build: Build;
  /** Has written the data, or writes it now. */
  readonly release: Release;
  readonly kafka: Kafka;
  readonly topic: string;
  readonly folder: string;
  readonly #nodes: RunningNode[] = [];

  constructor(place: Pick<Stage, 'build' | 'release' | 'kafka' | 'topic' | 'folder'>) {
    this.build = place.build;
    this.release = place.release;
    this.kafka = place.kafka;
    this.topic = place.topic;
    this.folder = place.folder;
  }

  path(name: string): string {
    return join(this.folder, name);
  }

  /** Starts a node for the case's topic, and waits until it is ready. `table` has settings that only a file takes. */
  async start(settings: Settings = {}, table?: object): Promise<RunningNode> {
    if (table === undefined) return this.startWithOnly({ ...this.onKafka, ...settings });
    const CONFIG_FILE = this.path('bitacora.json');
    await writeFile(CONFIG_FILE, JSON.stringify({ clusterName: this.topic, tables: { [this.topic]: table } }));
    const { KAFKA_TOPIC: _, ...others } = this.onKafka;
    return this.startWithOnly({ ...others, ...settings, CONFIG_FILE });
  }

  async startWithOnly(settings: Settings): Promise<RunningNode> {
    return ready(await this.launch(settings));
  }

  get onKafka(): Settings {
    return { BROKER_LIST: this.kafka.brokerList, KAFKA_TOPIC: this.topic, KAFKA_PARTITIONS: '3' };
  }

  /** Starts a node with only these settings, and does not wait for it. */
  async launch({ DATA_DIR = this.folder, ...settings }: Settings): Promise<RunningNode> {
    const node = await this.build.start({ DATA_DIR, API_PORT: await this.portForSnapshots(DATA_DIR), ...settings });
    this.#nodes.push(node);
    return node;
  }

  /** Returns a free port. A snapshot's name has the port of its node, so those in the data folder get the new one. */
  async portForSnapshots(dataDir = this.folder): Promise<string> {
    const port = String(await freePort());
    const folder = join(dataDir, 'snapshots');
    for (const name of await readdir(folder).catch(() => [])) {
      await rename(join(folder, name), join(folder, name.replace(/\d+(?=\.snapshot$)/, port)));
    }
    return port;
  }

  command(...argv: string[]): Promise<string> {
    return this.build.command(argv, { BROKER_LIST: this.kafka.brokerList });
  }

  /** Creates the topic, compacted and with one partition. */
  async createWith(records: readonly Message[]): Promise<void> {
    await createTopic(this.kafka, this.topic, { config: { 'cleanup.policy': 'compact' } });
    // Without a partition, kafkajs would spend seconds on hashing long keys.
    const placed = records.map((record) => ({ ...record, partition: 0 }));
    for (let at = 0; at < placed.length; at += 50) await this.produce(placed.slice(at, at + 50));
  }

  produce(records: Message[]): Promise<void> {
    return produceRaw(this.kafka, this.topic, records);
  }

  /** Returns the keys of all records in the topic whose name is that of the case with this suffix. */
  async keysIn(suffix = ''): Promise<string[]> {
    return (await rawRecords(this.kafka, `${this.topic}${suffix}`)).map(({ key }) => String(key));
  }

  /** Returns the only snapshot in the folder, as latin1. */
  async snapshot(): Promise<string> {
    return readFile(await this.snapshotPath(), 'latin1');
  }

  async snapshotPath(): Promise<string> {
    const [name] = await readdir(this.path('snapshots'));
    return join(this.folder, 'snapshots', name!);
  }

  async end(): Promise<void> {
    await Promise.all(this.#nodes.splice(0).map((node) => node.end()));
  }
}

/** Unlike `RunningNode.ready`, this sends no parameter that an old release refuses. */
export async function ready(node: RunningNode): Promise<RunningNode> {
  await node.until(async () => (await node.fetch('/health/ready')).ok);
  return node;
}

export interface Entry {
  readonly key?: string;
  readonly value: unknown;
  readonly partition: number;
}

export async function entriesOf(node: RunningNode): Promise<Entry[]> {
  let entries: Entry[] | undefined;
  await node.until(async () => {
    ({ entries } = (await (await node.fetch('/rpc/scan?consistency=linearizable')).json()) as { entries: [] });
    return entries !== undefined;
  });
  return entries!;
}

/** Makes every kind of write, which leaves 23 rows. The condition gives the topic owners. */
export async function fill(node: RunningNode): Promise<void> {
  const write = async (method: string, query: string, init: RequestInit = {}) =>
    expect((await node.fetch(`/rpc?${query}`, { method, ...init })).status, query).to.equal(200);
  for (let i = 0; i < 20; i += 1) await write('PUT', `key=plain-${i}&value=${i}`);
  await write('PUT', 'key=typed', { body: '{"a":1}', headers: { 'content-type': 'application/json' } });
  await write('PUT', 'key=%FF%00', { body: Buffer.from([0, 255]) });
  await write('PUT', 'key=expiring&value=v&ttlMs=86400000');
  await write('PUT', 'key=lock&value=mine', { headers: { 'if-none-match': '*' } });
  await write('DELETE', 'key=plain-3');
}

/** Checks conditional writes on a table that `fill` has filled. */
export async function expectConditionsHold(node: RunningNode): Promise<void> {
  const etag = (await node.fetch('/rpc?key=lock')).headers.get('etag')!;
  const put = async (headers: Record<string, string>) =>
    (await node.fetch('/rpc?key=lock&value=next', { method: 'PUT', headers })).status;
  const statuses = [await put({ 'if-none-match': '*' }), await put({ 'if-match': etag })];
  expect([...statuses, await put({ 'if-match': etag })]).to.deep.equal([412, 200, 412]);
}

export async function put(node: RunningNode, key: string, value: unknown): Promise<void> {
  const init = { method: 'PUT', body: JSON.stringify(value) };
  const response = await node.fetch(`/rpc?key=${encodeURIComponent(key)}`, init);
  expect(response.status, await response.text()).to.equal(200);
}

/** Writes 20 rows, of which the last are the cheapest. */
export async function putPrices(node: RunningNode): Promise<void> {
  for (let i = 0; i < 20; i += 1) await put(node, `row-${i}`, { price: 19 - i });
}

/** Returns the keys of the cheap rows by price, once the index on that field finds them. */
export async function cheapKeysOf(node: RunningNode, field = 'price'): Promise<string[]> {
  const init = { method: 'POST', body: JSON.stringify({ where: { [field]: { $lt: 3 } }, sort: [field] }) };
  let page: { index?: unknown; entries: { key: string }[] } | undefined;
  await node.until(async () => {
    page = (await (await node.fetch('/rpc/query?consistency=linearizable', init)).json()) as typeof page;
    return Boolean(page?.index);
  });
  return page!.entries.map(({ key }) => key);
}

export async function startOf(node: RunningNode): Promise<unknown> {
  return (await node.tables())[0]!.startedFrom;
}
