import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { connect } from '../../src/client/client.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic, deleteTopic, freshTopicName } from '../support/kafka/topics.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';

describe('a node with several tables', function () {
  this.timeout(60_000);
  const [profiles, prices, events] = ['profiles', 'prices', 'events'].map(freshTopicName) as [string, string, string];
  let kafka: Kafka;
  let folder: string;
  let port: number;
  let node: InProcessNode;

  const start = async (KAFKA_TOPIC: string, more = {}): Promise<void> => {
    const snapshots = { DATA_DIR: folder, SNAPSHOT_INTERVAL_MS: '60000', API_PORT: String(port) };
    node = await InProcessNode.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC, ...snapshots, ...more });
    await node.ready();
  };
  const get = async (query: string) => (await node.fetch(`/rpc?${query}`)).json();

  before(async function () {
    kafka = await sharedKafka(this);
    folder = await mkdtemp(join(tmpdir(), 'bitacora-tables-'));
    port = await freePort();
    await start(`${profiles},${prices}`);
  });

  after(async () => {
    await node?.end();
    if (folder) await rm(folder, { recursive: true, force: true });
  });

  it('keeps the keys of each apart; a request that names none is for the first', async () => {
    await node.fetch(`/rpc?key=k&value=first`, { method: 'PUT' });
    await node.fetch(`/rpc?table=${prices}&key=k&value=second`, { method: 'PUT' });
    expect(await get('key=k')).to.include({ value: 'first' });
    expect(await get(`table=${profiles}&key=k`)).to.include({ value: 'first' });
    expect(await get(`table=${prices}&key=k`)).to.include({ value: 'second' });
    const scan = await (await node.fetch(`/rpc/scan?table=${prices}`)).json();
    expect((scan as { entries: object[] }).entries).to.have.length(1);
    expect(await get('table=pirces&key=k')).to.include({ code: 'table_unknown', status: 404 });
  });

  it('serves each to the client that names it', async () => {
    const nodes = [`127.0.0.1:${node.avroPort}`];
    for (const [table, value] of [
      [profiles, 'first'],
      [prices, 'second'],
    ] as const) {
      const client = await connect({ nodes, table });
      expect((await client.get('k'))?.value.toString()).to.equal(value);
      await client.put('from-client', value);
      await client.close();
    }
    expect(await get(`table=${prices}&key=from-client`)).to.include({ value: 'second' });
    const stranger = await connect({ nodes, table: 'nobody' });
    const refusal = await stranger.get('k').catch((error: unknown) => error);
    expect(refusal).to.include({ code: 'table_unknown' });
    await stranger.close();
  });

  it('labels the metrics of each', async () => {
    const metrics = await (await node.fetch('/metrics')).text();
    for (const table of [profiles, prices]) expect(metrics).to.include(`bitacora_values{table="${table}"} 2`);
  });

  it('starts each from its own snapshot, and serves the others if the topic of one cannot be used', async () => {
    expect(await node.stop()).to.equal(0);
    await createTopic(kafka, events, { config: { 'cleanup.policy': 'delete' } });
    await start(`${events},${profiles},${prices}`, { DEFAULT_TABLE: events });
    const [unusable, ...others] = await node.tables();
    expect(unusable).to.deep.include({ table: events, state: 'refused', ready: false });
    expect(unusable!.reason).to.include('cleanup.policy');
    expect(others.map(({ table, keys, startedFrom }) => [table, keys, startedFrom])).to.deep.equal(
      [profiles, prices].map((table) => [table, 2, { place: 'snapshot', keys: 2 }]),
    );
    expect(await get(`table=${prices}&key=k`)).to.include({ value: 'second' });
    expect(await get('key=k')).to.include({ status: 503 });
  });

  it('is strictly ready only once all tables are usable, and stays so if a topic goes later', async () => {
    const strict = () => node.fetch('/health/ready');
    const refused = await strict();
    expect([refused.status, (await node.fetch('/health/ready?strict=false')).status]).to.deep.equal([503, 200]);
    expect(((await refused.json()) as { reason: string }).reason).to.match(new RegExp(`^${events}: .*cleanup.policy`));
    await node.stop();
    await start(`${profiles},${prices}`, { DEFAULT_TABLE: profiles });
    await node.until(async () => (await strict()).ok);
    await deleteTopic(kafka, prices);
    await node.until(async () => (await node.tables())[1]!.state === 'refused');
    expect((await strict()).status).to.equal(200);
  });
});
