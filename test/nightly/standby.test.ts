import type { ChildProcess } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { expect } from 'chai';
import { partitioners } from '../../src/kafka/partitioner.ts';
import { countIn, countValue, type Held, MovingClients } from '../support/clients/moving-clients.ts';
import { codeBlocks, stepsOf } from '../support/judges/code-blocks.ts';
import {
  briefJvmFlags,
  type JavaProgram,
  javaConnect,
  killServer,
  logExcerpt,
  spawnServer,
} from '../support/kafka/java.ts';
import { type OwnKafka, orSkip, ownKafka } from '../support/kafka/kafka.ts';
import { abortedTransaction, deleteTopic, rawRecords } from '../support/kafka/topics.ts';
import { outputOf } from '../support/nodes/cli-process.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { eventually, patiently, until } from '../support/until.ts';

const manual = ['docs/CLUSTER.md', 'A standby in another region'] as const;
const topic = 'prices';
const partitions = 3;
/** Each partition has one counter, so the counter's offsets are all those of its partition. */
const keys = Array.from({ length: partitions }, (_, partition) =>
  Array.from({ length: 30 }, (_, i) => `count-${i}`).find(
    (key) => partitioners.murmur2(Buffer.from(key), partitions) === partition,
  ),
) as string[];
const largestValue = 'x'.repeat(1_048_576);
/** Each Kafka of the test has one broker, so it cannot keep the three copies that MirrorMaker asks for. */
const oneCopy = ['', 'offset-syncs.topic.', 'config.storage.', 'offset.storage.', 'status.storage.']
  .map((prefix) => `${prefix}replication.factor = 1\n`)
  .join('');

interface Region {
  readonly kafka: OwnKafka;
  nodes: NodeProcess[];
}

// The table moves from east to west as planned. East then becomes the standby, and west is lost.
describe('a table with two Kafkas and MirrorMaker 2, as the manual has it', function () {
  this.timeout(900_000);
  const [startLine, comparison] = stepsOf(...manual).map(({ command }) => command) as [string, string];
  let connect: JavaProgram;
  let folder: string;
  let east: Region;
  let west: Region;
  let mirror: ChildProcess | undefined;
  let clients: MovingClients;

  const withBrokers = (text: string, from: Region, to: Region): string =>
    text.replaceAll('kafka-1:9092', from.kafka.brokerList).replaceAll('standby-1:9092', to.kafka.brokerList);
  const urlsOf = ({ nodes }: Region): string[] => nodes.map(({ url }) => url);

  /** Starts the region's two nodes with the manual's variables, or restarts them one by one. */
  async function runNodes(region: Region, changed: Record<string, string> = {}): Promise<void> {
    // All nodes run on this machine, so they need neither a public address nor the files with tokens and the secret.
    const variables = [...withBrokers(startLine, region, region).matchAll(/(\w+)=(\S+)/g)].filter(
      ([, name]) => !/^API_HOST$|_FILE$/.test(name!),
    );
    const settings = {
      ...Object.fromEntries(variables.map(([, name, value]) => [name, value])),
      CREATE_TOPIC: 'false',
    };
    for (const i of [0, 1]) {
      const former = region.nodes[i];
      await former?.stop();
      const own = { CLUSTER_SECRET: 'the same in both regions', NODENAME: '127.0.0.1', DATA_DIR: folder };
      region.nodes[i] = await NodeProcess.start({
        ...settings,
        ...own,
        ...(former && { API_PORT: `${former.port}` }),
        ...changed,
      });
      await region.nodes[i].ready();
    }
  }

  async function setUpStandby(from: Region, to: Region, suffix: string): Promise<void> {
    const [settings] = codeBlocks(manual[0], 'properties', manual[1]);
    const path = join(folder, `mirror${suffix}.properties`);
    await writeFile(path, withBrokers(settings!, from, to).replaceAll(/\b(east|west)\b/g, `$1${suffix}`) + oneCopy);
    const args = ['-Xmx384m', ...briefJvmFlags, 'org.apache.kafka.connect.mirror.MirrorMaker', path];
    const logPath = `${path}.log`;
    mirror = await spawnServer(connect, args, { folder, logPath });
    await until(async () => {
      if (mirror!.exitCode !== null) throw new Error(`MirrorMaker ended:\n${await logExcerpt(logPath)}`);
      return (await outputOf(to.kafka, ['topics', 'list'])).split(/\s/).includes(topic);
    }, patiently);
    await runNodes(to);
    await mirrorsSomeWrites(to);
  }

  /** Resolves when each writer has made 20 more writes. */
  async function someWrites(): Promise<void> {
    const goals = keys.map((key) => clients.acknowledged.get(key)!.length + 20);
    await until(() => keys.every((key, i) => clients.acknowledged.get(key)!.length >= goals[i]!), patiently);
  }

  async function mirrorsSomeWrites(standby: Region): Promise<void> {
    await someWrites();
    for (const key of keys) {
      const goal = countIn(clients.acknowledged.get(key)!.at(-1)!);
      await standby.nodes[0]!.until(async () => countIn((await read(standby, key)).value) >= goal);
    }
  }

  async function read({ nodes }: Region, key: string): Promise<Held & { readonly expiresAt?: number }> {
    const response = await nodes[0]!.fetch(`/rpc?key=${key}&consistency=linearizable`);
    return { ...((await response.json()) as Held), topicId: response.headers.get('bitacora-topic-id')! };
  }

  async function put({ nodes }: Region, query: string, body: string, headers = {}): Promise<number> {
    const response = await nodes[0]!.fetch(`/rpc?${query}`, { method: 'PUT', body, headers });
    await response.arrayBuffer();
    return response.status;
  }

  /** Runs the manual's two commands, and compares the last records of their partitions. */
  async function isCopyComplete(): Promise<boolean> {
    const lasts = withBrokers(comparison, east, west)
      .split('\n')
      .map(async (line) => {
        const records = (await outputOf(east.kafka, line.split(' ').slice(1))).split('\n').filter(Boolean);
        return new Map(records.map((text) => JSON.parse(text)).map((each) => [each.partition, { ...each, offset: 0 }]));
      });
    return isDeepStrictEqual(...((await Promise.all(lasts)) as [unknown, unknown]));
  }

  /** Returns the values of each counter in the region's topic, in their order. */
  async function historyIn({ kafka }: Region): Promise<string[][]> {
    const records = await rawRecords(kafka, topic);
    return keys.map((key) => records.filter((each) => `${each.key}` === key).map(({ value }) => `${value}`));
  }

  /** Sends the clients to the region, and returns the acknowledged writes of each counter that its topic lacks. */
  async function switchTo(region: Region, moves: number): Promise<string[][]> {
    clients.urls = urlsOf(region);
    await someWrites();
    const expected = { reads: moves * keys.length, writes: moves * keys.length, watches: moves };
    await eventually(() => expect(clients.refusals).to.deep.equal(expected));
    const { topicId } = await read(region, keys[0]!);
    await until(() => keys.every((key) => clients.watched.get(key)?.endsWith(topicId)));
    expect(clients.wrong).to.deep.equal([]);
    const acknowledged = keys.map((key) => [...clients.acknowledged.get(key)!]);
    const history = await historyIn(region);
    // A write that had replaced another record than the one of its version would leave a gap or a repetition.
    for (const values of history) expect(values.map(countIn)).to.deep.equal([...values.keys()]);
    return acknowledged.map((values, i) => values.filter((value) => !history[i]!.includes(value)));
  }

  before(async function () {
    connect = await orSkip(this, javaConnect());
    folder = await mkdtemp(join(tmpdir(), 'bitacora-standby-'));
    east = { kafka: await ownKafka(this), nodes: [] };
    west = { kafka: await ownKafka(this), nodes: [] };
    await runNodes(east, { READ_ONLY: 'false', CREATE_TOPIC: 'true', KAFKA_PARTITIONS: `${partitions}` });
    expect(await put(east, 'key=large', largestValue)).to.equal(200);
    expect(await put(east, 'key=lock&ttlMs=3600000', 'worker 7', { 'if-none-match': '*' })).to.equal(200);
    await abortedTransaction(east.kafka, topic, [{ key: 'aborted', value: '1' }]);
    for (const key of keys) expect(await put(east, `key=${key}`, countValue(0, 'none'))).to.equal(200);
    clients = new MovingClients(keys, urlsOf(east));
  });

  after(async () => {
    await clients?.stop();
    await killServer(mirror);
    for (const { kafka, nodes } of [east, west].filter(Boolean)) {
      await Promise.all(nodes.map((node) => node.kill()));
      await kafka.stop();
    }
    if (folder !== undefined) await rm(folder, { recursive: true, force: true });
  });

  it('loses no write in a planned move, and keeps its locks', async () => {
    const lock = await read(east, 'lock');
    await setUpStandby(east, west, '');
    await runNodes(east);
    await until(isCopyComplete, patiently);
    await killServer(mirror);
    expect(await isCopyComplete()).to.equal(true);
    await runNodes(west, { READ_ONLY: 'false' });
    clients.urls = urlsOf(west);
    await Promise.all(east.nodes.splice(0).map((node) => node.stop()));

    expect((await switchTo(west, 1)).flat()).to.deep.equal([]);
    expect((await read(west, 'large')).value === largestValue).to.equal(true);
    expect(await read(west, 'aborted')).to.include({ code: 'key_not_found' });
    expect(await read(west, 'lock')).to.include({ value: lock.value, expiresAt: lock.expiresAt });
    expect(await put(west, 'key=lock', 'worker 8', { 'if-none-match': '*' })).to.equal(412);
  });

  it('loses only the writes that were not yet mirrored in a failover, and refuses every old version', async () => {
    await deleteTopic(east.kafka, topic);
    await setUpStandby(west, east, '2');
    // The link between the regions fails shortly before the region does.
    mirror!.kill('SIGSTOP');
    await someWrites();
    await Promise.all([west.kafka.kill(), ...west.nodes.map((node) => node.kill())]);
    await killServer(mirror);
    const mirrored = (await historyIn(east)).map((values) => countIn(values.at(-1)!));
    const unmirrored = keys.map((key, i) =>
      clients.acknowledged.get(key)!.filter((each) => countIn(each) > mirrored[i]!),
    );
    await runNodes(east, { READ_ONLY: 'false' });

    // Another client counts on, until the version that each writer holds is that of the key's record here.
    for (const key of keys) {
      const held = clients.held.get(key)!;
      for (let now = await read(east, key); now.offset < held.offset; now = await read(east, key)) {
        expect(await put(east, `key=${key}`, countValue(countIn(now.value) + 1, now.topicId))).to.equal(200);
      }
      expect(await read(east, key)).to.include({ partition: held.partition, offset: held.offset });
    }
    const total = [...clients.acknowledged.values()].flat().length;
    const lost = await switchTo(east, 2);
    console.log(`${lost.flat().length} of ${total} acknowledged writes were not yet mirrored, and are lost`);
    expect(lost).to.deep.equal(unmirrored);
    expect(lost.flat().length).to.be.at.least(1);
  });
});
