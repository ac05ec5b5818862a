import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { connect } from '../../src/client/client.ts';
import { healthEveryMs } from '../../src/cluster/peer.ts';
import { partitioners } from '../../src/kafka/partitioner.ts';
import { goTo, startBrowser } from '../support/clients/browser.ts';
import { EventStream } from '../support/clients/event-stream.ts';
import { type Kafka, orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { runCli } from '../support/nodes/cli-process.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { patientWithPeers } from '../support/nodes/running-node.ts';

const partitions = 12;
const ids = Array.from({ length: 600 }, (_, id) => id);
const homeOf = (key: string) => partitioners.murmur2(Buffer.from(key), partitions);
const orderOf = (id: number) => ({ id, customer: id % 20, total: id, secret: 'hidden' });

/**
 * Stops the node in good order, but sooner. A node that owns partitions waits for its peers' next health check and a
 * margin, to protect forwarded writes. None is under way here, so it waits only for the margin.
 */
async function stopSoon(node: InProcessNode): Promise<void> {
  const { after } = node.clock;
  const marginMs = 500;
  node.clock.after = (ms, callback) => after(ms === healthEveryMs + marginMs ? marginMs : ms, callback);
  await node.stop();
}

describe('a divided table with the placement stable', function () {
  this.timeout(90_000);
  let kafka: Kafka;
  let folder: string;
  let topic: string;
  const nodes: InProcessNode[] = [];

  const settingsOf = (index: number, total: number): Record<string, string> => ({
    ...patientWithPeers,
    BROKER_LIST: kafka.brokerList,
    CONFIG_FILE: join(folder, 'config.json'),
    DATA_DIR: join(folder, `${index}`),
    SNAPSHOT_INTERVAL_MS: '600000',
    SHARD: `bitacora-${index}/${total}`,
    PARTITIONER: 'murmur2',
    ...(nodes[index] && { API_PORT: `${nodes[index].port}`, AVRO_PORT: `${nodes[index].avroPort}` }),
  });
  const allMet = async () => {
    for (const node of nodes) {
      await node.until(async () => {
        const cluster = (await (await node.fetch('/cluster')).json()) as { members: { ready?: boolean }[] };
        return cluster.members.filter(({ ready }) => ready).length === nodes.length;
      });
    }
  };
  const restart = async (index: number, total: number) => {
    if (nodes[index]) await stopSoon(nodes[index]);
    nodes[index] = await InProcessNode.start(settingsOf(index, total));
    await nodes[index].ready();
    await allMet();
  };
  const post = async (node: InProcessNode, path: string, body: object) => {
    const headers = { 'Content-Type': 'application/json' };
    return (await node.fetch(path, { method: 'POST', headers, body: JSON.stringify(body) })).json();
  };
  const sql = async (node: InProcessNode, text: string) => {
    const answer = (await post(node, '/rpc/sql?consistency=linearizable', { sql: text })) as { rows?: unknown[][] };
    return answer.rows?.map((row) => row.map(Number)) ?? answer;
  };
  const put = (node: InProcessNode, key: string, value: object, table = 'orders') =>
    node.fetch(`/rpc?table=${table}&key=${key}`, { method: 'PUT', body: JSON.stringify(value) });
  const questions = async () => {
    const pages = await Promise.all(nodes.map(async (node) => (await node.fetch('/metrics')).text()));
    const counts = pages.join().matchAll(/^bitacora_http_requests_total\{route="\/rpc\/cluster\/keys".* (\d+)$/gm);
    return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
  };
  const step = (kind: string, index: number, total: number) =>
    runCli(kafka, ['config', 'check', '--step', kind], '', settingsOf(index, total));

  before(async function () {
    kafka = await sharedKafka(this);
    folder = mkdtempSync(join(tmpdir(), 'bitacora-divided-'));
    const topics = ['orders', 'customers', 'notes'].map(freshTopicName);
    topic = topics[0]!;
    for (const name of topics) await createTopic(kafka, name, { partitions, config: { 'cleanup.policy': 'compact' } });
    const records = (values: { id: number }[]) =>
      values.map((value) => ({ key: `${value.id}`, value: JSON.stringify(value), partition: homeOf(`${value.id}`) }));
    await produceRaw(kafka, topic, records(ids.map(orderOf)));
    await produceRaw(kafka, topics[1]!, records(ids.slice(0, 20).map((id) => ({ id, region: id % 2 }))));
    const tables = {
      orders: { topic, valueFormat: 'json', indexes: ['customer'] },
      customers: { topic: topics[1], valueFormat: 'json', whole: true },
      notes: { topic: topics[2], sizeMax: '1200KiB' },
    };
    const views = { of_one: { table: 'orders', where: { customer: 1 }, fields: ['id', 'total'] } };
    writeFileSync(join(folder, 'config.json'), JSON.stringify({ clusterName: topic, tables, views }));
    nodes.push(...(await Promise.all([0, 1, 2].map((index) => InProcessNode.start(settingsOf(index, 3))))));
    await Promise.all(nodes.map((node) => node.ready()));
    await allMet();
  });

  after(async () => {
    await Promise.all(nodes.map(stopSoon));
    if (folder !== undefined) rmSync(folder, { recursive: true });
  });

  it('keeps a whole table on every node, and joins it in SQL', async () => {
    for (const node of nodes) {
      const [orders, customers] = await node.tables();
      expect([orders!.keys < ids.length, customers!.keys]).to.deep.equal([true, 20]);
    }
    const joined = 'SELECT region, count(*) FROM orders o JOIN customers c ON c.id = o.customer GROUP BY 1 ORDER BY 1';
    expect(await sql(nodes[0]!, joined)).to.deep.equal([
      [0, 300],
      [1, 300],
    ]);
    for (const id of ids.slice(0, 30)) {
      expect(await sql(nodes[0]!, `SELECT total FROM orders WHERE _key = '${id}'`)).to.deep.equal([[id]]);
    }
    expect(await sql(nodes[0]!, 'SELECT count(*) FROM of_one')).to.deep.equal([[30]]);
  });

  it('answers a look-up in SQL through the indexes of the holders, with the types of all rows', async () => {
    const text = 'SELECT id, total FROM orders WHERE customer = 3 ORDER BY total DESC LIMIT 3';
    for (const node of nodes) {
      expect(await sql(node, text)).to.deep.equal([583, 563, 543].map((id) => [id, id]));
      expect(JSON.stringify(await post(node, '/rpc/sql', { sql: `EXPLAIN ${text}` }))).to.include('index on customer');
    }
    const typeOf = async (node: InProcessNode) => {
      const answer = await post(node, '/rpc/sql?consistency=linearizable', { sql: text });
      return (answer as { columns: { type: string }[] }).columns[1]!.type;
    };
    await put(nodes[0]!, '0', { ...orderOf(0), total: 0.5 });
    for (const node of nodes) expect(await typeOf(node)).to.equal('numeric(4,1)');
    await put(nodes[0]!, '0', orderOf(0));
  });

  it('lets a row at another node decide the type of a column', async () => {
    const kept = new Set((await nodes[0]!.status()).partitions.map(({ partition }) => partition).slice(0, 8));
    const id = ids.find((each) => !kept.has(homeOf(`${each}`)))!;
    const sum = (ids.length * (ids.length - 1)) / 2;
    await put(nodes[1]!, `${id}`, { ...orderOf(id), total: id + 0.5 });
    expect(await sql(nodes[0]!, 'SELECT sum(total) FROM orders')).to.deep.equal([[sum + 0.5]]);
    await put(nodes[1]!, `${id}`, orderOf(id));
  });

  it('continues a watch of all parts at another node, also in the middle of its first list', async () => {
    const seen: string[] = [];
    let after = '';
    const follow = async (node: InProcessNode, query: string, count: number) => {
      const stream = await EventStream.open(node, `parts=all&${query}`, after ? { 'Last-Event-ID': after } : {});
      while (seen.length < count) {
        const { key, id } = await stream.next();
        if (key !== undefined) seen.push(key);
        after = id ?? after;
      }
      await stream.close();
    };
    await follow(nodes[0]!, 'initial=true', 250);
    await follow(nodes[1]!, '', ids.length);
    expect(seen).to.have.members(ids.map(String));
    for (const id of ids.slice(0, 30)) await put(nodes[0]!, `${id}`, orderOf(id));
    await follow(nodes[2]!, '', ids.length + 30);
    expect(seen.slice(ids.length)).to.have.members(ids.slice(0, 30).map(String));
  });

  it('gets the client’s reads at the nodes that keep the keys', async () => {
    const client = await connect({ nodes: nodes.map(({ avroPort }) => `127.0.0.1:${avroPort}`) });
    const readAll = async () => {
      const before = await questions();
      for (const id of ids.slice(0, 120)) expect(JSON.parse(`${(await client.get(`${id}`))!.value}`).id).to.equal(id);
      return (await questions()) - before;
    };
    try {
      expect(await readAll()).to.be.above(10);
      await nodes[0]!.until(async () => (await readAll()) === 0);
      // The session makes the holder wait for the client's own write.
      for (const id of ids.slice(0, 12)) {
        const value = JSON.stringify({ ...orderOf(id), secret: 'new' });
        await client.put(`${id}`, value);
        expect(`${(await client.get(`${id}`))!.value}`).to.equal(value);
      }
    } finally {
      await client.close();
    }
  });

  it('has all its rows counted in the console', async function () {
    const browser = await orSkip(this, startBrowser({ hosts: [] }));
    try {
      const page = await browser.newPage();
      await page.goto(`http://127.0.0.1:${nodes[0]!.port}/#/keys/orders`);
      await page.getByText(`${ids.length} rows`, { exact: true }).waitFor();
      await goTo(page, '#/');
      await page.getByText('on this node', { exact: true }).first().waitFor();
    } finally {
      await browser.close();
    }
  });

  it('gives each partition a share of sizeMax', async () => {
    const keys = ids.map(String);
    const [first, second] = keys.filter((key) => homeOf(key) === 0);
    const statuses = [];
    for (const key of [first!, second!, keys.find((each) => homeOf(each) === 1)!]) {
      statuses.push((await put(nodes[2]!, key, { text: 'x'.repeat(60_000) }, 'notes')).status);
    }
    expect(statuses).to.deep.equal([200, 507, 200]);
  });

  it('asks other nodes only for a stray key, and counts it once', async () => {
    const key = '7';
    const value = JSON.stringify({ ...orderOf(7), total: 1_000_007 });
    await produceRaw(kafka, topic, [{ key, value, partition: (homeOf(key) + 1) % partitions }]);
    for (const node of nodes) {
      await node.until(async () => (await (await node.fetch(`/rpc?key=${key}`)).text()).includes('1000007'));
    }
    // A node hears of another's list of stray keys in a health check, and fetches it once. SQL waits for that.
    const writtenMs = Date.now();
    await nodes[0]!.until(async () => {
      const { members } = (await (await nodes[0]!.fetch('/cluster')).json()) as { members: { lastSeen?: number }[] };
      return members.filter(({ lastSeen = 0 }) => lastSeen > writtenMs).length === nodes.length;
    });
    await sql(nodes[0]!, 'SELECT count(*) FROM orders');
    const kept = (await nodes[0]!.status()).partitions.map(({ partition }) => partition).slice(0, 8);
    const before = await questions();
    for (const id of ids.slice(8, 60).filter((each) => kept.includes(homeOf(`${each}`)))) {
      expect((await nodes[0]!.fetch(`/rpc?key=${id}`)).status).to.equal(200);
    }
    expect(await questions()).to.equal(before);
    expect(await sql(nodes[0]!, 'SELECT count(*), max(total) FROM orders')).to.deep.equal([[600, 1_000_007]]);
  });

  it('grows to four nodes, of which no old one reads the topic again, and shrinks back', async () => {
    const expectAll = async () => {
      for (const node of nodes) expect(await post(node, '/rpc/query', { count: true })).to.include({ count: 600 });
    };
    await restart(3, 4);
    expect(`${(await step('start', 0, 4)).stdout}`).to.include('each partition keeps a copy');
    for (const index of [0, 1, 2]) {
      await restart(index, 4);
      expect((await nodes[index]!.tables())[0]).to.nested.include({ 'startedFrom.place': 'snapshot' });
      await expectAll();
    }
    const kept = await Promise.all(nodes.map(async (node) => (await node.tables())[0]!.keys));
    expect(kept.reduce((a, b) => a + b)).to.be.within(2 * ids.length, 2 * ids.length + 2);
    expect(await sql(nodes[0]!, 'SELECT count(*) FROM orders')).to.deep.equal([[600]]);

    await stopSoon(nodes[2]!);
    const unsafe = await step('stop', 3, 4);
    expect(unsafe.code).to.equal(1);
    expect(unsafe.stdout + unsafe.stderr).to.include('no ready node would keep');
    // The chart gives the pod that is about to go the smaller total too.
    for (const index of [2, 3, 1, 0]) await restart(index, 3);
    expect((await step('stop', 3, 3)).code).to.equal(0);
    await stopSoon(nodes.pop()!);
    await expectAll();
  });
});
