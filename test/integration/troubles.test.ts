import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { closeSync, mkdirSync, openSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'chai';
import { Agent, request } from 'undici';
import { partitioners } from '../../src/kafka/partitioner.ts';
import { BatchColumns } from '../../src/kafka/read/batch-columns.ts';
import { loadRecord } from '../../src/kafka/side-topic.ts';
import { type TroubleCode, troubleTable } from '../../src/runtime/troubles.ts';
import { ArenaStore } from '../../src/store/arena-store.ts';
import { snapshotPath } from '../../src/store/snapshot/snapshot-file.ts';
import { TestIssuer } from '../support/fakes/issuer.ts';
import { registered, scriptedRegistry } from '../support/fakes/scripted-registry.ts';
import { EmbeddedBroker } from '../support/kafka/embedded-broker.ts';
import { freePort } from '../support/kafka/ports.ts';
import { openTransaction, produceRaw } from '../support/kafka/topics.ts';
import { linesOf, tokenOf } from '../support/nodes/access-file.ts';
import { Certificates } from '../support/nodes/certificates.ts';
import { filledTopic, settledOn } from '../support/nodes/configured-nodes.ts';
import type { InProcessNode } from '../support/nodes/in-process-node.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import type { RunningNode } from '../support/nodes/running-node.ts';
import { skip, TroubleStage } from '../support/nodes/trouble-stage.ts';
import { until } from '../support/until.ts';

const small = { MEMORY_MAX: '4MiB' };
const large = 'x'.repeat(100_000);

async function put(node: RunningNode, key: string, body = 'v'): Promise<number> {
  return (await node.fetch(`/rpc?key=${key}`, { method: 'PUT', body })).status;
}

async function remove(node: RunningNode, keys: number): Promise<void> {
  for (let i = 0; i < keys; i += 1) await node.fetch(`/rpc?key=k${i}`, { method: 'DELETE' });
}

/** Returns the variables of two nodes that know each other. */
async function pair(): Promise<[Record<string, string>, Record<string, string>]> {
  const a = String(await freePort());
  const b = String(await freePort());
  const PEERS = `127.0.0.1:${a},127.0.0.1:${b}`;
  return [
    { API_PORT: a, PEERS },
    { API_PORT: b, PEERS },
  ];
}

/** Switches to a broker that needs a login. */
async function secure(stage: TroubleStage): Promise<void> {
  await stage.ownBroker(['--access-file', stage.write('broker.txt', linesOf({ node: ['admin'], shop: ['admin'] }))]);
  stage.login = { KAFKA_SASL_MECHANISM: 'plain', KAFKA_SASL_USERNAME: 'node', KAFKA_SASL_PASSWORD: tokenOf('node') };
}

/** Each story causes its trouble, sees it, follows the advice, and sees it go. */
const stories: Record<TroubleCode, (stage: TroubleStage) => Promise<void>> = {
  async kafka_unreachable(stage) {
    await stage.ownBroker();
    const node = await stage.start({ KAFKA_TOPIC: 'a,b' });
    await stage.broker.shutDown();
    await stage.sees(node);
    await stage.broker.start();
    await stage.seesItGo(node);
  },

  async topic_missing(stage) {
    const node = await stage.start();
    await stage.run('topics', 'delete', stage.topic);
    await stage.sees(node, stage.topic);
    await stage.createTopic();
    await stage.seesItGo(node);
  },

  async topic_unavailable(stage) {
    await secure(stage);
    const other = `${stage.topic}-other`;
    const grant = (...rights: string[]) => stage.write('broker.txt', linesOf({ node: ['admin'], shop: rights }));
    const login = { KAFKA_SASL_USERNAME: 'shop', KAFKA_SASL_PASSWORD: tokenOf('shop') };
    const node = await stage.start({ ...login, KAFKA_TOPIC: `${other},${stage.topic}` });
    grant(`admin:${other}`);
    expect((await stage.sees(node, stage.topic)).problem).to.include('TOPIC_AUTHORIZATION_FAILED');
    grant('admin');
    await stage.seesItGo(node);
  },

  async topic_unusable(stage) {
    const node = await stage.start();
    await stage.run(
      'topics',
      'alter',
      stage.topic,
      '--config',
      'cleanup.policy=delete',
      '--config',
      'retention.ms=86400000',
    );
    // A node reads the settings of its topic once a minute.
    skip(node, 60_000);
    const { problem } = await stage.sees(node, stage.topic);
    await stage.run(.../run "bitacora (.*?)"/.exec(problem)![1]!.split(' '));
    await stage.seesItGo(node);
  },

  async past_not_kept(stage) {
    const keeping = (keepPast: string) => stage.configure({ tables: { [stage.topic]: { keepPast } } });
    // The node has no trouble at first, because it creates the topic with the setting.
    const node = await stage.start(keeping('1h'));
    keeping('30d');
    const { problem, advice } = await stage.sees(node, stage.topic);
    expect(problem).to.match(/for 30 days, .* after 1 hour/);
    expect(node.output.split('set to keep its past')).to.have.length(2);
    await stage.run(.../Run "bitacora (.*?)"/.exec(advice)![1]!.split(' '));
    skip(node, 60_000);
    await stage.seesItGo(node);
  },

  async records_unreadable(stage) {
    await stage.ownBroker();
    await stage.createTopic();
    await produceRaw(stage.broker, stage.topic, [{ key: 'k', value: 'sound' }]);
    const files = readdirSync(stage.broker.dataDir, { recursive: true, encoding: 'utf8' });
    const segment = join(
      stage.broker.dataDir,
      files.find((name) => name.includes(stage.topic) && name.endsWith('.log'))!,
    );
    const sound = readFileSync(segment, 'latin1');
    const restartWith = async (content: string): Promise<void> => {
      await stage.broker.shutDown();
      writeFileSync(segment, content, 'latin1');
      await stage.broker.start();
    };
    await restartWith(sound.replace('sound', 'wrong'));
    const node = await stage.launch();
    await stage.sees(node, stage.topic);
    await restartWith(sound);
    await stage.seesItGo(node);
  },

  async schema_unavailable(stage) {
    const schema = registered({ type: 'record', name: 'R', fields: [{ name: 'n', type: 'int' }] }, { id: 1 });
    const registry = await scriptedRegistry({ 'schemas/ids/1': schema });
    stage.onEnd(() => registry.stop());
    const node = await stage.start({ SCHEMA_REGISTRY_URL: registry.url, VALUE_FORMAT: 'registry', KEEP: 'rows' });
    registry.isDown = true;
    await produceRaw(stage.broker, stage.topic, [{ key: 'k', value: Buffer.of(0, 0, 0, 0, 1, 14) }]);
    await stage.sees(node, stage.topic);
    registry.isDown = false;
    await stage.seesItGo(node);
  },

  async table_waits(stage) {
    const side = `${stage.topic}-members`;
    for (const topic of [stage.topic, side]) await stage.createTopic(topic);
    await produceRaw(stage.broker, side, [loadRecord('started')]);
    const node = await stage.launch(stage.configure({ tables: { prices: { topic: stage.topic } } }));
    expect((await stage.sees(node, 'prices')).problem).to.include('has not finished');
    await produceRaw(stage.broker, side, [loadRecord('finished')]);
    await stage.seesItGo(node);
  },

  async catching_up(stage) {
    // A named pipe in place of the snapshot is a disk that hangs until the test lets it go on.
    await stage.createTopic();
    const apiPort = await freePort();
    const path = snapshotPath(stage.folder, { topic: stage.topic, nodename: '127.0.0.1', apiPort });
    mkdirSync(dirname(path), { recursive: true });
    execFileSync('mkfifo', [path]);
    const node = await stage.launch({ API_PORT: String(apiPort), SNAPSHOT_INTERVAL_MS: '600000' });
    try {
      await stage.sees(node, stage.topic);
    } finally {
      const pipe = openSync(path, 'r+');
      rmSync(path);
      closeSync(pipe);
    }
    await stage.seesItGo(node);
  },

  async transaction_open(stage) {
    const node = await stage.start();
    const transaction = await openTransaction(stage.broker, stage.topic, [{ key: 'k', value: 'v' }]);
    stage.onEnd(() => transaction.abort().catch(() => {}));
    await until(async () => (await stage.read(node, '/tables')).includes('hiddenOffsets'));
    skip(node, 5_000);
    expect((await stage.sees(node, stage.topic)).problem).to.include(transaction.transactionalId);
    await stage.run('transactions', 'abort', transaction.transactionalId);
    await stage.seesItGo(node);
  },

  async table_too_large(stage) {
    const topic = await filledTopic(stage.broker, large, 50);
    const tables = { KAFKA_TOPIC: `${stage.topic},${topic}` };
    const node = await stage.launch({ ...tables, ...small });
    expect((await stage.sees(node, topic)).problem).to.match(/needs about \d MiB/);
    await node.end();
    await stage.seesItGo(await stage.launch({ ...tables, MEMORY_MAX: '16MiB' }));
  },

  async reading_went_back(stage) {
    const node = await stage.start();
    const { next } = BatchColumns.prototype;
    BatchColumns.prototype.next = function (this: BatchColumns, countMax) {
      const records = next.call(this, countMax);
      if (records?.buffer.includes('misplaced')) records.offsets[0] = -1;
      return records;
    };
    try {
      await produceRaw(stage.broker, stage.topic, [{ key: 'k', value: 'misplaced' }]);
      expect((await stage.sees(node, stage.topic)).problem).to.match(/partition \d+ went back from offset 0 to -1/);
    } finally {
      BatchColumns.prototype.next = next;
    }
    await stage.seesItGo(node);
  },

  async table_failed(stage) {
    const tables = { KAFKA_TOPIC: `${stage.topic}-other,${stage.topic}` };
    const node = await stage.start(tables);
    // This is what V8 throws when the machine has no more memory.
    const { put } = ArenaStore.prototype;
    ArenaStore.prototype.put = () => {
      throw new RangeError('Array buffer allocation failed');
    };
    try {
      await produceRaw(stage.broker, stage.topic, [{ key: 'k', value: 'v' }]);
      await stage.sees(node, stage.topic);
    } finally {
      ArenaStore.prototype.put = put;
    }
    await node.end();
    await stage.seesItGo(await stage.launch(tables));
  },

  async table_empty(stage) {
    await stage.createTopic();
    await produceRaw(stage.broker, stage.topic, [{ key: '', value: 'v' }]);
    const node = await stage.launch();
    await stage.sees(node, stage.topic);
    await produceRaw(stage.broker, stage.topic, [{ key: 'k', value: 'v' }]);
    await stage.seesItGo(node);
  },

  async table_full(stage) {
    const limit = (sizeMax: string) => stage.configure({ tables: { [stage.topic]: { sizeMax } } });
    const node = await stage.start(limit('1MiB'));
    for (let i = 0; i <= 10; i += 1) expect(await put(node, `k${i}`, large)).to.equal(i < 10 ? 200 : 507);
    expect(await put(node, 'small')).to.equal(200);
    await stage.sees(node, stage.topic);
    await remove(node, 1);
    await stage.seesItGo(node);
    expect(await put(node, 'k', large + large)).to.equal(507);
    await stage.sees(node, stage.topic);
    limit('2MiB');
    await stage.seesItGo(node);
  },

  async memory_full(stage) {
    const node = await stage.start(small);
    let keys = 0;
    await until(async () => (await put(node, `k${keys++}`, large)) === 507, { pause: () => {} });
    await stage.sees(node);
    await remove(node, keys);
    await stage.seesItGo(node);
    expect(await put(node, 'k', large)).to.equal(200);
  },

  async memory_low(stage) {
    const node = await stage.start(small);
    for (let i = 0; i < 34; i += 1) expect(await put(node, `k${i}`, large)).to.equal(200);
    await stage.sees(node);
    await remove(node, 10);
    await stage.seesItGo(node);
  },

  async packing_lost(stage) {
    await stage.createTopic();
    const fill = async (count: number, valueAt: (i: number) => Buffer | string) => {
      for (let from = 0; from < count; from += 100) {
        const records = Array.from({ length: 100 }, (_, i) => ({
          key: `k${(from + i) % 8_000}`,
          value: valueAt(from + i),
        }));
        await produceRaw(stage.broker, stage.topic, records);
      }
    };
    await fill(8_000, (i) => `{"id":${i},"text":"${'a usual text '.repeat(400)}"}`);
    const node = await stage.start({ MEMORY_MAX: '48MiB' });
    await node.until(async () => (await node.metric('bitacora_memory_used_bytes')) < 2 ** 23);
    await fill(2_500, () => randomBytes(5_000));
    await stage.sees(node, stage.topic);
    await fill(2_500, (i) => `{"id":${i},"text":"${'a usual text '.repeat(400)}"}`);
    await stage.seesItGo(node);
  },

  async index_lost(stage) {
    await stage.createTopic();
    const row = (i: number) => ({ key: `k${i}`, value: JSON.stringify({ secret: `${i}${'x'.repeat(200)}${i}` }) });
    for (let from = 0; from < 10_000; from += 2_000) {
      await produceRaw(
        stage.broker,
        stage.topic,
        Array.from({ length: 2_000 }, (_, i) => row(from + i)),
      );
    }
    const file = stage.configure({ tables: { [stage.topic]: { indexes: ['secret'] } } });
    const node = await stage.launch({ ...small, ...file });
    expect(JSON.stringify(await stage.sees(node, stage.topic))).not.to.include('secret');
    await node.end();
    const roomy = await stage.launch({ ...file, MEMORY_MAX: '16MiB' });
    await roomy.until(async () => /"indexes":.*"state":"ready"/.test(await stage.read(roomy, '/tables')));
    await stage.seesItGo(roomy);
  },

  async snapshots_fail(stage) {
    const obstacle = stage.write('snapshots', 'a file where the folder should be');
    const node = await stage.launch({ SNAPSHOT_INTERVAL_MS: '100' });
    await stage.sees(node, stage.topic);
    rmSync(obstacle);
    await stage.seesItGo(node);
  },

  async snapshot_kept(stage) {
    const variables = { API_PORT: String(await freePort()), SNAPSHOT_INTERVAL_MS: '600000' };
    const first = await stage.start(variables);
    expect(await put(first, 'k')).to.equal(200);
    await first.end();
    await stage.run('topics', 'delete', stage.topic);
    await stage.createTopic();
    const node = await stage.launch(variables);
    const [path] = /\S+\.kept-\d+/.exec((await stage.sees(node, stage.topic)).problem)!;
    await stage.run('snapshot', 'load', path, '--topic', stage.topic);
    rmSync(path);
    await stage.seesItGo(node);
    expect((await node.fetch('/rpc?key=k&consistency=linearizable')).status).to.equal(200);
  },

  async writes_fail(stage) {
    await secure(stage);
    const node = await stage.start();
    const grant = async (right: string, status: (status: number) => boolean): Promise<void> => {
      stage.write('broker.txt', linesOf({ node: [right] }));
      await until(async () => status(await put(node, 'k')));
    };
    await grant('read', (status) => status !== 200);
    expect((await stage.sees(node, stage.topic)).problem).to.include('AUTHORIZATION_FAILED');
    await grant('admin', (status) => status === 200);
    await stage.seesItGo(node);
    await stage.run('topics', 'alter', stage.topic, '--config', 'max.message.bytes=2000');
    // A conditional write gives the table owners.
    await node.fetch('/rpc?key=first&value=v', { method: 'PUT', headers: { 'If-None-Match': '*' } });
    expect([await put(node, 'k', large), await put(node, 'k')]).to.deep.equal([413, 200]);
    expect((await stage.sees(node, stage.topic)).problem).to.include('max.message.bytes');
    await stage.run('topics', 'alter', stage.topic, '--config', 'max.message.bytes=2000000');
    expect(await put(node, 'k', large)).to.equal(200);
    await stage.seesItGo(node);
  },

  async writes_stopped(stage) {
    const node = await stage.start(stage.configure({ tables: { prices: { topic: stage.topic } } }));
    stage.configure({ tables: { prices: { topic: `${stage.topic}-new` } } });
    await until(async () => (await stage.read(node, '/tables')).includes('does not exist'));
    await stage.seesItGo(node);
    skip(node, 61_000);
    expect((await stage.sees(node, 'prices')).problem).to.include('does not exist');
    await stage.createTopic(`${stage.topic}-new`);
    await settledOn([node], 'prices', `${stage.topic}-new`);
    await stage.seesItGo(node);
  },

  async swap_failed(stage) {
    const node = await stage.start({ ...small, ...stage.configure({ tables: { prices: { topic: stage.topic } } }) });
    stage.configure({ tables: { prices: { topic: await filledTopic(stage.broker, large, 50) } } });
    await stage.sees(node, 'prices');
    stage.configure({ tables: { prices: { topic: stage.topic } } });
    await stage.seesItGo(node);
  },

  async stray_keys(stage) {
    await stage.createTopic(stage.topic, 2);
    const node = await stage.start({ SHARD: '0/1', PARTITIONER: 'murmur2' });
    const partition = 1 - partitioners.murmur2(Buffer.from('lost'), 2);
    await produceRaw(stage.broker, stage.topic, [{ key: 'lost', value: 'v', partition }]);
    expect((await stage.sees(node, stage.topic)).problem).to.include(`key "lost" has a value at offset`);
    await node.fetch('/rpc?key=lost', { method: 'DELETE' });
    expect(await put(node, 'lost')).to.equal(200);
    await stage.seesItGo(node);
  },

  async shard_missing(stage) {
    await stage.createTopic(stage.topic, 2);
    const [a, b] = await pair();
    const node = await stage.launch({ ...a, SHARD: '0/2', REPLICAS: '1' });
    await stage.sees(node, stage.topic);
    await stage.launch({ ...b, SHARD: '1/2', REPLICAS: '1' });
    await stage.seesItGo(node);
  },

  async config_file_ignored(stage) {
    const node = await stage.start(stage.configure({ tables: { [stage.topic]: {} } }));
    stage.configure({ tables: { [stage.topic]: { hunter2: true } } });
    expect(JSON.stringify(await stage.sees(node))).not.to.include('hunter2');
    expect(node.output).to.include('hunter2');
    stage.configure({ tables: { [stage.topic]: {} } });
    await stage.seesItGo(node);
  },

  async restart_needed(stage) {
    const tables = { [stage.topic]: {} };
    const node = await stage.start(stage.configure({ tables }));
    const file = stage.configure({ tables, readTimeoutMs: 9_000 });
    expect((await stage.sees(node)).problem).to.include('readTimeoutMs');
    await node.end();
    await stage.seesItGo(await stage.launch(file));
  },

  async access_file_ignored(stage) {
    const node = await stage.launch({ ACCESS_FILE: stage.write('access.txt', linesOf({ ops: [], gone: ['write'] })) });
    const putAs = async (name: string): Promise<number> => {
      const headers = { authorization: `Bearer ${tokenOf(name)}` };
      return (await fetch(`${node.url}/rpc?key=k&value=v`, { method: 'PUT', headers })).status;
    };
    node.token = tokenOf('ops');
    await node.ready();
    stage.write('access.txt', `${linesOf({ ops: [] })}hunter2\n`);
    expect(JSON.stringify(await stage.sees(node))).not.to.include('hunter2');
    expect(await putAs('gone')).to.equal(401);
    stage.write('access.txt', linesOf({ ops: [] }));
    await stage.seesItGo(node);
  },

  async audit_log_fails(stage) {
    const path = stage.write('audit.log', '');
    const node = await stage.launch({ BITACORA_AUDIT_LOG: path });
    const search = async (): Promise<string> =>
      (await fetch(`${node.url}/rpc/log`, { method: 'POST', body: '{}' })).text();
    await node.ready();
    rmSync(path);
    mkdirSync(path);
    await search();
    await stage.sees(node);
    expect(await search()).to.include('audit_unavailable');
    rmSync(path, { recursive: true });
    await stage.seesItGo(node);
    expect(await search()).to.include('"complete":true');
  },

  async certificate_ignored(stage) {
    const certificates = new Certificates();
    stage.onEnd(() => certificates.remove());
    await certificates.make('node');
    const pem = certificates.text('node.pem');
    const dispatcher = new Agent({ connect: { ca: pem } });
    stage.onEnd(() => dispatcher.close());
    stage.read = async ({ port }, path) =>
      (await request(`https://127.0.0.1:${port}${path}`, { dispatcher })).body.text();
    stage.login = { NODE_EXTRA_CA_CERTS: certificates.path('node.pem') };
    const API_TLS_KEY_FILE = certificates.path('node.key');
    const node = await stage.start({ API_TLS_CERT_FILE: stage.write('node.pem', pem), API_TLS_KEY_FILE });
    stage.write('node.pem', pem.slice(0, 200));
    await stage.sees(node);
    stage.write('node.pem', pem);
    await stage.seesItGo(node);
  },

  async credentials_ignored(stage) {
    await secure(stage);
    const KAFKA_SASL_PASSWORD_FILE = stage.write('password', tokenOf('node'));
    const { KAFKA_SASL_PASSWORD: _, ...variables } = await stage.variables({ KAFKA_SASL_PASSWORD_FILE });
    // Only the program renews credentials.
    const node = await NodeProcess.start(variables);
    stage.onEnd(() => node.end());
    await node.ready();
    stage.write('password', '');
    await stage.sees(node);
    stage.write('password', tokenOf('node'));
    await stage.seesItGo(node);
  },

  async issuer_keys_unavailable(stage) {
    const issuer = await TestIssuer.start();
    stage.onEnd(() => issuer.stop());
    const issuers = { acme: { url: issuer.url, audience: issuer.audience } };
    const accessFile = stage.write('access.txt', `${linesOf({ ops: [] })}users jwt:acme/sub read\n`);
    issuer.isDown = true;
    const node = await stage.launch(stage.configure({ accessFile, issuers, tables: { [stage.topic]: {} } }));
    node.token = tokenOf('ops');
    await stage.sees(node);
    issuer.isDown = false;
    const headers = { authorization: `Bearer ${issuer.token()}` };
    await until(async () => (await fetch(`${node.url}/tables`, { headers })).ok);
    await stage.seesItGo(node);
  },

  async shutting_down(stage) {
    const [a, b] = await pair();
    const [node] = [await stage.start(a), await stage.start(b)];
    // An owner keeps its port open until its peers have noticed that it stops. Holding its timers prolongs that wait.
    await node.fetch('/rpc?key=k&value=v', { method: 'PUT', headers: { 'If-None-Match': '*' } });
    await node.until(async () => (await stage.read(node, '/cluster')).match(/"ready":true/g)?.length === 2);
    const release = holdTimers(node);
    const ended = node.end();
    await stage.sees(node).finally(release);
    await ended;
    await stage.seesItGo(await stage.launch(a));
  },
};

/** Keeps the node's new timers from starting until the returned function is called. */
function holdTimers({ clock }: InProcessNode): () => void {
  const { after } = clock;
  const held = new Set<() => void>();
  clock.after = (delayMs, callback) => {
    let cancel = (): void => void held.delete(start);
    const start = (): void => {
      cancel = after(delayMs, callback);
    };
    held.add(start);
    return () => cancel();
  };
  return () => {
    clock.after = after;
    for (const start of held) start();
  };
}

describe('the troubles of a node', () => {
  let broker: EmbeddedBroker;
  let stage: TroubleStage;

  before(async () => {
    broker = await EmbeddedBroker.launch();
  });

  afterEach(() => stage.end());

  after(() => broker.stop());

  for (const code of Object.keys(troubleTable) as TroubleCode[]) {
    it(`${code} is shown, and goes when its advice is followed`, async () => {
      stage = new TroubleStage(code, broker);
      expect(stories, 'every code needs a story').to.have.property(code);
      await stories[code](stage);
      expect(stage.steps.slice(-2), 'the story sees its trouble come and go').to.deep.equal(['seen', 'gone']);
    });
  }
});
