import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { loadRecord } from '../../../src/kafka/side-topic.ts';
import { EventStream } from '../../support/clients/event-stream.ts';
import { type Kafka, kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw, rawRecords, withAdmin } from '../../support/kafka/topics.ts';
import { AccessFile, tokenOf } from '../../support/nodes/access-file.ts';
import {
  ConfiguredNodes,
  filledTopic,
  settledOn,
  swapTimeoutMs,
  swapUnderReads,
  tableAt,
} from '../../support/nodes/configured-nodes.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { patientWithPeers, type RunningNode } from '../../support/nodes/running-node.ts';
import { RedisClient } from '../../support/redis/redis-rig.ts';
import { until } from '../../support/until.ts';

const json = async (response: Promise<Response>) => (await (await response).json()) as Record<string, unknown>;
const get = (node: RunningNode, query = 'key=k0') => json(node.fetch(`/rpc?${query}`));
const put = (node: RunningNode, query = 'key=w', headers = {}) =>
  json(node.fetch(`/rpc?${query}&value=written`, { method: 'PUT', headers }));
const swapAt = async (node: RunningNode) => (await tableAt(node, 'products'))?.swap;

describe(`tables of a CONFIG_FILE that changes, on ${kafkaName}`, function () {
  this.timeout(180_000);
  let kafka: Kafka;
  let nodes: ConfiguredNodes;
  let old: string;
  let fresh: string;

  beforeEach(async function () {
    kafka = await sharedKafka(this);
    nodes = new ConfiguredNodes(kafka, InProcessNode);
    nodes.readTimeoutMs = swapTimeoutMs;
    old = await filledTopic(kafka, 'old', 10);
    fresh = await filledTopic(kafka, 'new', 10);
  });
  afterEach(() => nodes?.stop());

  const startOne = async (environment = {}) => (await nodes.start({ products: { topic: old } }, environment)).ready();

  const recorded = () =>
    until(async () =>
      (await rawRecords(kafka, `${nodes.clusterName}-members`)).some(({ key }) => String(key).includes('table/')),
    );
  const waitsFor = (node: RunningNode, reason: RegExp) =>
    until(async () => reason.test((await node.status()).reason ?? ''), { what: `${reason}` });

  it('are swapped and swapped back under reads, also with reader threads [release]', async () => {
    await swapUnderReads(kafka, 5_000, [{}, { READ_THREADS: '1' }, {}]);
  });

  it('are swapped and swapped back under reads with SHARD', async () => {
    const shards = [0, 1, 2].map((index) => ({ SHARD: `${index}/3`, REPLICAS: '1', ...patientWithPeers }));
    await swapUnderReads(kafka, 1_000, shards);
  });

  it('take no writes from when one node has the change until all have switched', async () => {
    await nodes.startAll({ products: { topic: old } }, [{}, {}]);
    const [first, second] = nodes.all as [RunningNode, RunningNode];
    const before = await first.fetch('/rpc?key=k0');
    nodes.configure({ products: { topic: fresh } }, 0);
    await until(async () => (await get(first)).value === 'new');
    // At once: the first node switches only when the second knows.
    for (const node of [second, first]) expect(await put(node)).to.include({ status: 503, code: 'swap_in_progress' });
    expect(await get(second)).to.include({ value: 'old' });
    const switched = [`127.0.0.1:${first.port} true`, `127.0.0.1:${second.port} false`];
    expect(await swapAt(first)).to.include({ topic: fresh, state: 'switched' });
    expect((await swapAt(first))!.nodes.map((each) => `${each.id} ${each.switched}`)).to.deep.equal(switched);
    expect(await swapAt(second)).to.include({ topic: fresh, state: 'waiting' });

    nodes.configure({ products: { topic: fresh } }, 1);
    await settledOn(nodes.all, 'products', fresh);
    expect(await put(second, 'key=k0', { 'If-Match': before.headers.get('ETag') })).to.include({ status: 412 });
    const session = { headers: { 'Bitacora-Position': before.headers.get('Bitacora-Position')! } };
    expect(await json(first.fetch('/rpc?key=k0&consistency=session', session))).to.include({ status: 409 });
    // Each node forwards one of these, or none, to the owner, which it finds by the topic.
    for (const [i, node] of nodes.all.entries()) {
      expect(await put(node, `key=w${i}`, { 'If-None-Match': '*' })).to.include({ topic: fresh, key: `w${i}` });
    }
  });

  it('reset watchers and the caches of Redis clients, and remove the old snapshot', async () => {
    const port = await freePort();
    const node = await startOne({ REDIS_PORT: String(port), SNAPSHOT_INTERVAL_MS: '200' });
    const snapshots = () => readdirSync(join(nodes.folder, 'snapshots')).join();
    await node.until(async () => snapshots().includes(old));
    const redis = await RedisClient.open(port);
    await redis.ask('HELLO', 3);
    await redis.ask('CLIENT', 'TRACKING', 'ON');
    await redis.ask('GET', 'k0');
    const watch = await EventStream.open(node, 'prefix=k');
    expect(await watch.next()).to.include({ event: 'synced' });

    nodes.configure({ products: { topic: fresh } });
    const { event, id } = await watch.next();
    expect(event).to.equal('reset');
    expect(await watch.nextText()).to.equal(undefined);
    const events = await EventStream.open(node, 'key=k0', { Accept: 'text/event-stream', 'Last-Event-ID': id! });
    const texts = [await events.nextText(), await events.nextText(), await events.nextText()];
    await events.close();
    expect(texts[1]).to.include('event: reset');
    expect(texts[2]).to.include('"value":"new"').and.include(`"topic":"${fresh}"`);

    await until(() => redis.received.includes('invalidate\r\n_'));
    redis.received = '';
    expect(await redis.ask('GET', 'k0')).to.equal('$3\r\nnew');
    await settledOn([node], 'products', fresh);
    expect(await put(node, 'key=k0')).to.include({ topic: fresh });
    await until(() => redis.received.includes('invalidate\r\n*1\r\n$2\r\nk0'));
    redis.socket.destroy();
    await until(() => !snapshots().includes(old));
    expect(await node.metric('bitacora_values')).to.equal(10);
  });

  it('wait for a topic that does not exist and for the end of its load, also at a start', async () => {
    const node = await startOne();
    const topic = freshTopicName('loaded');
    const compacted = { config: { 'cleanup.policy': 'compact' } };
    const products = { topic, acceptLossOf: old };
    nodes.configure({ products });
    await until(async () => (await swapAt(node))?.reason?.includes('does not exist'));
    expect(await withAdmin(kafka, (admin) => admin.listTopics())).not.to.include(topic);
    await createTopic(kafka, `${topic}-members`, compacted);
    await produceRaw(kafka, `${topic}-members`, [loadRecord('started')]);
    await createTopic(kafka, topic, compacted);
    await produceRaw(kafka, topic, [{ key: 'k0', value: 'half' }]);
    await until(async () => (await swapAt(node))?.reason?.includes('has not finished'));
    const starting = await nodes.start({ products });
    await starting.until(async () => (await starting.status()).reason!.includes('has not finished'));
    expect(await get(node)).to.include({ value: 'old' });
    expect(await get(starting)).to.include({ status: 503 });

    await produceRaw(kafka, topic, [{ key: 'k0', value: 'whole' }]);
    await produceRaw(kafka, `${topic}-members`, [loadRecord('finished')]);
    await starting.ready();
    await settledOn(nodes.all, 'products', topic);
    for (const each of nodes.all) expect(await get(each)).to.include({ value: 'whole' });
  });

  const heldAt = (node: RunningNode, reason: string) =>
    until(
      async () => {
        const { troubles = [] } = (await json(node.fetch('/health/troubles'))) as { troubles?: object[] };
        return troubles.some((each) => ['swap_failed', reason].every((text) => JSON.stringify(each).includes(text)));
      },
      { what: `the trouble "${reason}"` },
    );

  it('are held back at all nodes, also a starting one, while the swap would undo a write', async () => {
    await nodes.startAll({ products: { topic: old } }, [{}, {}]);
    expect(await put(nodes.all[1]!)).to.include({ key: 'w' });
    nodes.configure({ products: { topic: fresh } });
    const running = [...nodes.all];
    const starting = await (await nodes.start({ products: { topic: fresh } })).live();
    for (const node of nodes.all) await heldAt(node, `acceptLossOf: ${old}`);
    for (const node of running) expect(await get(node, 'key=w')).to.include({ value: 'written' });
    expect(await get(starting)).to.include({ status: 503 });

    nodes.configure({ products: { topic: fresh, acceptLossOf: old } });
    await starting.ready();
    await settledOn(nodes.all, 'products', fresh);
    // The setting allows no later swap.
    expect(await put(starting)).to.include({ topic: fresh });
    nodes.configure({ products: { topic: old, acceptLossOf: old } });
    for (const node of nodes.all) await heldAt(node, `acceptLossOf: ${fresh}`);
  });

  it('are held back by a later load into the served topic, but not by the load that has filled it', async () => {
    const load = async (topic: string, value: string) => {
      await createTopic(kafka, `${topic}-members`, { config: { 'cleanup.policy': 'compact' } });
      await produceRaw(kafka, `${topic}-members`, [loadRecord('started')]);
      await produceRaw(kafka, topic, [{ key: 'k0', value }]);
      await produceRaw(kafka, `${topic}-members`, [loadRecord('finished')]);
    };
    const [earlier, later] = [await filledTopic(kafka, '', 0), await filledTopic(kafka, '', 0)];
    await load(earlier, 'earlier');
    await load(later, 'later');
    const node = await (await nodes.start({ products: { topic: old }, other: { topic: later } })).ready();
    await load(old, 'corrected');
    nodes.configure({ products: { topic: fresh }, other: { topic: earlier } });
    await settledOn([node], 'other', earlier);
    await heldAt(node, `acceptLossOf: ${old}`);
    expect(await get(node)).to.include({ value: 'corrected' });
  });

  it('are held back by a write during the load, also when compaction has removed the start of that load', async () => {
    const node = await startOne();
    const startedMs = Date.now() - 1;
    expect(await put(node)).to.include({ key: 'w' });
    await createTopic(kafka, `${fresh}-members`, { config: { 'cleanup.policy': 'compact' } });
    await produceRaw(kafka, `${fresh}-members`, [loadRecord('finished', startedMs)]);
    nodes.configure({ products: { topic: fresh } });
    await until(async () => (await swapAt(node))?.state === 'failed' || (await get(node)).value === 'new');
    expect(await get(node, 'key=w')).to.include({ value: 'written' });
  });

  it('are not held back at a node that was down during a swap which its peers have finished', async () => {
    nodes.isNamed = false;
    const ports = [await freePort(), await freePort()];
    const PEERS = ports.map((port) => `127.0.0.1:${port}`).join();
    const environments = ports.map((port) => ({ API_PORT: String(port), PEERS }));
    await nodes.startAll({ products: { topic: old } }, environments);
    const [first, second] = nodes.all as [RunningNode, RunningNode];
    expect(await put(first)).to.include({ key: 'w' });
    for (const node of [first, second]) await node.stop();
    const restart = async (i: number) => (await nodes.start({ products: { topic: fresh } }, environments[i])).live();
    // A peer that is held back itself is no reason to go on.
    const held = [await restart(0), await restart(1)] as const;
    for (const node of held) await heldAt(node, 'would undo them');
    await held[1].stop();
    nodes.configure({ products: { topic: fresh, acceptLossOf: old } }, 2);
    await held[0].ready();
    const late = await restart(1);
    await until(async () => (await get(late)).value === 'new', { what: () => `the new topic in:\n${late.output}` });
  });

  it('are held back while the new topic is empty, or has at most half of the rows', async () => {
    const node = await startOne();
    const topic = await filledTopic(kafka, 'new', 0);
    const fill = (...keys: string[]) =>
      produceRaw(
        kafka,
        topic,
        keys.map((key) => ({ key, value: 'new' })),
      );
    nodes.configure({ products: { topic } });
    await heldAt(node, 'is empty');
    await fill('k0', 'k0', 'k1', 'k2', 'k3', 'k4');
    await heldAt(node, 'half as many rows');
    expect(await get(node)).to.include({ value: 'old' });
    await fill('k5');
    await settledOn([node], 'products', topic);
  });

  for (const [memory, isNamed] of [
    ['the register', true],
    ['its folder', false],
  ] as const) {
    it(`are held back at the start of a single node that knows the former topic from ${memory}`, async () => {
      nodes.isNamed = isNamed;
      const API_PORT = String(await freePort());
      const environment = () => (isNamed ? {} : { API_PORT, PEERS: `127.0.0.1:${API_PORT}` });
      const before = await startOne(environment());
      expect(await put(before)).to.include({ key: 'w' });
      if (isNamed) await recorded();
      await before.stop();
      const node = await (await nodes.start({ products: { topic: fresh } }, environment())).live();
      await heldAt(node, 'would undo them');
      nodes.configure({ products: { topic: old } });
      await node.until(async () => (await get(node, 'key=w')).value === 'written');
    });
  }

  it('stop a new node whose first table is not the default of the running nodes', async () => {
    await startOne();
    await until(async () =>
      (await rawRecords(kafka, `${nodes.clusterName}-members`)).some(({ key }) => !String(key).startsWith('bitacora/')),
    );
    const added = await nodes.start({ added: { topic: fresh }, products: { topic: old } });
    await until(() => added.output.includes('have gone to "products" at node'), {
      what: () => `the refusal in:\n${added.output}`,
    });
  });

  it('do not create at a start the topic that a swap waits for', async () => {
    const node = await startOne();
    await recorded();
    const topic = freshTopicName('missing');
    const starting = await nodes.start({ products: { topic } });
    await waitsFor(await starting.live(), /does not exist$/);
    await until(async () => (await put(node)).detail?.toString().includes(topic));
    await until(async () =>
      (await rawRecords(kafka, `${nodes.clusterName}-members`)).some(({ value }) => String(value).includes(topic)),
    );
    // Now only Kafka knows of the swap.
    await Promise.all(nodes.all.splice(0).map((each) => each.stop()));
    const last = await nodes.start({ products: { topic } });
    await waitsFor(await last.live(), /does not exist$/);
    expect(await withAdmin(kafka, (admin) => admin.listTopics())).not.to.include(topic);
  });

  it('are swapped by a restart, in a cluster without a name, only when the others take no more writes', async () => {
    const ports = [await freePort(), await freePort()];
    const PEERS = ports.map((port) => `127.0.0.1:${port}`).join();
    nodes.isNamed = false;
    const node = await startOne({ PEERS, API_PORT: String(ports[0]) });
    const restarted = await nodes.start({ products: { topic: fresh } }, { PEERS, API_PORT: String(ports[1]) });
    await restarted.until(async () => (await get(restarted)).value === 'new');
    for (const each of [node, restarted]) expect(await put(each)).to.include({ code: 'swap_in_progress' });
  });

  it('give up at a start the table that was added last, wherever it stands in the file', async () => {
    const served = await filledTopic(kafka, 'x'.repeat(1_000), 3_000);
    const added = await filledTopic(kafka, 'x'.repeat(1_000), 1_500);
    const environment = { MEMORY_MAX: String(4 * 2 ** 20) };
    const before = await (await nodes.start({ products: { topic: served } }, environment)).ready();
    await recorded();
    await before.stop();
    const node = await nodes.start({ added: { topic: added }, products: { topic: served } }, environment);
    const states = async () => (await node.tables()).map(({ state }) => state).join();
    await node.until(async () => /^(serving|refused),(serving|refused)$/.test(await states()));
    expect(await states()).to.equal('refused,serving');
  });

  it('keep the old topic if both do not fit into memory, and take writes again after the rollback', async () => {
    const large = await filledTopic(kafka, 'x'.repeat(1_000), 3_000);
    const node = await startOne({ MEMORY_MAX: '2097152' });
    nodes.configure({ products: { topic: large } });
    await until(async () => (await swapAt(node))?.state === 'failed');
    expect((await swapAt(node))!.reason).to.include('does not fit into memory beside');
    await until(() => node.output.includes(`keeps topic \\"${old}\\"`));
    expect(await get(node)).to.include({ value: 'old' });
    expect(await node.status()).to.include({ status: 'ready' });
    expect(await put(node)).to.include({ code: 'swap_in_progress' });
    nodes.configure({ products: { topic: old } });
    await settledOn([node], 'products', old);
    expect(await put(node)).to.include({ offset: 10 });
  });

  it('open and close, change their settings, and go by their names in the access file', async () => {
    const access = new AccessFile({ ana: ['admin:products', 'admin:prices', 'admin:unfit'] });
    const node = await startOne({ READ_THREADS: '1', ACCESS_FILE: access.path });
    node.token = tokenOf('ana');
    const unfit = freshTopicName('unfit');
    await createTopic(kafka, unfit, { config: { 'cleanup.policy': 'delete' } });
    const products = { topic: old };
    nodes.configure({ products: { ...products, readOnly: true }, prices: { topic: fresh }, unfit: { topic: unfit } });
    await until(async () => (await get(node, 'table=prices&key=k0')).value === 'new');
    await until(async () => (await tableAt(node, 'unfit'))?.state === 'refused');
    expect(await node.status()).to.include({ status: 'ready' });
    expect(await put(node)).to.include({ code: 'read_only' });
    expect(await put(node, 'table=prices&key=w')).to.include({ offset: 10 });

    nodes.configure({ products, prices: { topic: fresh, valueFormat: 'bytes' } });
    await until(async () => (await get(node, 'table=prices&key=k0')).encoding === 'base64');
    expect(await put(node)).to.include({ offset: 10 });

    nodes.configure({ products: { topic: fresh }, prices: products });
    await until(() => node.output.includes('still serves topic'));
    expect(await get(node)).to.include({ value: 'old' });

    const watch = await EventStream.open(node, 'table=prices', { Authorization: `Bearer ${node.token}` });
    await watch.next();
    nodes.configure({ products });
    expect(await watch.nextText()).to.equal(undefined);
    expect(await get(node, 'table=prices&key=k0')).to.include({ code: 'table_unknown' });
    expect(await (await node.fetch('/metrics')).text())
      .to.include('table="products"')
      .and.not.include('table="prices"');
    expect(await node.stop()).to.equal(0);
    access.remove();
  });
});
