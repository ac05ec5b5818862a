import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { connect } from '../../src/client/client.ts';
import { startBrowser } from '../support/clients/browser.ts';
import { type Kafka, kafkaName, orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName, produceRaw, rawRecords } from '../support/kafka/topics.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { patientWithPeers } from '../support/nodes/running-node.ts';
import { RedisClient } from '../support/redis/redis-rig.ts';

const kept = {
  traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
  ce_type: 'order.paid',
  __TypeId__: 'com.example.Order',
};
const foreign = { ...kept, ce_id: '7' };

interface Member {
  readonly node: InProcessNode;
  readonly environment: Readonly<Record<string, string>>;
}

/** Each changes a key whose value is 1 and expires. */
const changes: Readonly<Record<string, (member: Member, key: string) => Promise<unknown>>> = {
  patch: ({ node }, key) => write(node, 'PATCH', `key=${key}&ttlMs=600000`),
  async mergePatch({ node }, key) {
    const headers = { 'Content-Type': 'application/merge-patch+json' };
    const response = await node.fetch(`/rpc?key=${key}`, { method: 'PATCH', headers, body: '{"a":1}' });
    expect(response.status, await response.text()).to.equal(200);
  },
  keepHeaders: ({ node }, key) => write(node, 'PUT', `key=${key}&value=2&keepHeaders=true`),
  async avro({ node }, key) {
    const client = await connect({ nodes: [`127.0.0.1:${node.avroPort}`] });
    await client.expire(key, 600_000).finally(() => client.close());
  },
  expire: async (member, key) => expect(await redis(member, 'EXPIRE', key, '600')).to.equal(':1'),
  persist: async (member, key) => expect(await redis(member, 'PERSIST', key)).to.equal(':1'),
  async counter(member, key) {
    expect([await redis(member, 'INCR', key), await redis(member, 'INCRBY', key, '5')]).to.deep.equal([':2', ':7']);
  },
};

async function write(node: InProcessNode, method: string, query: string): Promise<void> {
  const response = await node.fetch(`/rpc?${query}`, { method });
  expect(response.status, await response.text()).to.equal(200);
}

async function redis({ environment }: Member, ...command: string[]): Promise<string> {
  const client = await RedisClient.open(Number(environment.REDIS_PORT));
  return client.ask(...command).finally(() => client.socket.destroy());
}

describe(`headers of other producers, on ${kafkaName}`, function () {
  this.timeout(120_000);
  let kafka: Kafka;
  let folder: string;
  let topic: string;
  let members: Member[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
  });
  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'bitacora-headers-'));
    topic = freshTopicName('headers');
  });
  afterEach(async () => {
    await Promise.all(members.splice(0).map(({ node }) => node.end()));
    await rm(folder, { recursive: true });
  });

  async function settings(more: Record<string, string> = {}): Promise<Record<string, string>> {
    const ports = { API_PORT: String(await freePort()), REDIS_PORT: String(await freePort()) };
    return {
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: topic,
      KAFKA_PARTITIONS: '1',
      DATA_DIR: folder,
      ...ports,
      ...more,
    };
  }

  /** Starts the nodes, and waits until each sees all others ready. */
  async function start(...environments: Readonly<Record<string, string>>[]): Promise<void> {
    members = await Promise.all(
      environments.map(async (environment) => ({ environment, node: await InProcessNode.start(environment) })),
    );
    for (const { node } of members) {
      await node.until(async () => {
        const seen = (await (await node.fetch('/cluster')).json()) as { members: { ready: boolean }[] };
        return seen.members.filter(({ ready }) => ready).length === members.length;
      });
    }
  }

  const read = async (node: InProcessNode, key: string, query = '&consistency=linearizable') =>
    (await (await node.fetch(`/rpc?key=${key}&headers=true${query}`)).json()) as { headers: object[] };

  /** A key for each change through each node. Only one of the nodes can be its owner. */
  const keysOf = (round: string) =>
    members.flatMap((_, i) => Object.keys(changes).map((name) => `${round}-${i}-${name}`));

  async function produce(keys: readonly string[]): Promise<void> {
    const headers = { ...foreign, 'bitacora-expires-at': String(Date.now() + 3_600_000) };
    await produceRaw(
      kafka,
      topic,
      keys.map((key) => ({ key, value: '1', headers })),
    );
    const listed = Object.entries(foreign).map(([name, value]) => ({ name, value }));
    for (const { node } of members) expect((await read(node, keys.at(-1)!)).headers).to.deep.equal(listed);
  }

  async function change(round: string): Promise<void> {
    for (const [i, member] of members.entries()) {
      for (const [name, make] of Object.entries(changes)) await make(member, `${round}-${i}-${name}`);
    }
  }

  /** The headers of each key's last record, as another consumer sees them, without the expiry. */
  async function consumed(): Promise<Record<string, object>> {
    const records = (await rawRecords(kafka, topic)).map(
      ({ key, headers: { 'bitacora-expires-at': _, ...headers } }) => [
        String(key),
        Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, String(value)])),
      ],
    );
    return Object.fromEntries(records);
  }

  const allKept = (keys: readonly string[]) => Object.fromEntries(keys.map((key) => [key, kept]));

  it('stay, except the id, through every change at every node, also after a restart from a snapshot; a PUT replaces them', async () => {
    const snapshots = { SNAPSHOT_INTERVAL_MS: '600000' };
    await start(await settings(snapshots), await settings(snapshots));
    const keys = [...keysOf('live'), ...keysOf('restarted')];
    await produce([...keys, 'bare', 'replaced', 'deleted']);
    await change('live');

    await Promise.all(members.map(({ node }) => node.stop()));
    await start(...members.map(({ environment }) => environment));
    for (const { node } of members) expect((await node.tables())[0]!.startedFrom).to.include({ place: 'snapshot' });
    await change('restarted');
    const own = `headers=${encodeURIComponent('[{"name":"ce_id","value":"8"}]')}`;
    await write(members[0]!.node, 'PUT', 'key=bare&value=2');
    await write(members[1]!.node, 'PUT', `key=replaced&value=2&${own}`);
    await write(members[0]!.node, 'DELETE', `key=deleted&keepHeaders=true&${own}`);
    const written = { bare: {}, replaced: { ce_id: '8' }, deleted: { ...kept, ce_id: '8' } };
    expect(await consumed()).to.deep.equal({ ...allKept(keys), ...written });
  });

  it('stay, and can be read, at nodes that do not keep the key', async () => {
    const parts = { KAFKA_PARTITIONS: '2', PARTITIONER: 'murmur2', REPLICAS: '1' };
    await start(
      await settings({ ...parts, ...patientWithPeers, SHARD: '0/2' }),
      await settings({ ...parts, ...patientWithPeers, SHARD: '1/2' }),
    );
    await produce(keysOf('shard'));
    await change('shard');
    expect(await consumed()).to.deep.equal(allKept(keysOf('shard')));
  });

  it('show in the console, and stay through an edit at every node', async function () {
    const browser = await orSkip(this, startBrowser({ hosts: [] }));
    try {
      await start(await settings(), await settings());
      const keys = members.map((_, i) => `edited-${i}`);
      await produce(keys);
      for (const [i, { node }] of members.entries()) {
        const page = await browser.newPage();
        await page.goto(`${node.url}/#/keys/${topic}?key=${keys[i]}`);
        const shows = (text: string) => page.getByText(text, { exact: true });
        for (const text of [...Object.keys(foreign), ...Object.values(kept)]) await shows(text).waitFor();
        await page.getByRole('button', { name: 'Edit', exact: true }).click();
        await page.locator('#task textarea').fill('2');
        await page.getByRole('button', { name: 'Save', exact: true }).click();
        await shows('Saved.').waitFor();
        await shows('ce_id').waitFor({ state: 'detached' });
        await shows('ce_type').waitFor();
      }
      expect(await consumed()).to.deep.equal(allKept(keys));
    } finally {
      await browser.close();
    }
  });

  it('come back exactly, and can be written back', async () => {
    await start(await settings());
    const { node } = members[0]!;
    const headers = { twice: ['1', 'ü'], binary: Buffer.from([0, 255]), empty: '' };
    await produceRaw(kafka, topic, [{ key: 'from', value: 'v', headers }]);
    const listed = [
      { name: 'twice', value: '1' },
      { name: 'twice', value: 'ü' },
      { name: 'binary', value: 'AP8=', encoding: 'base64' },
      { name: 'empty', value: '' },
    ];
    expect((await read(node, 'from')).headers).to.deep.equal(listed);
    const nothing = { name: 'nothing', value: null };
    for (const [key, given] of Object.entries({ all: [...listed, nothing], null: [nothing] })) {
      await write(node, 'PUT', `key=${key}&value=v&headers=${encodeURIComponent(JSON.stringify(given))}`);
      await write(node, 'PATCH', `key=${key}&ttlMs=600000`);
      expect((await read(node, key, '')).headers).to.deep.equal(given);
    }
    const [from, ...others] = await rawRecords(kafka, topic);
    expect(others[0]!.headers).to.deep.equal({ ...from!.headers, nothing: null });
  });
});
