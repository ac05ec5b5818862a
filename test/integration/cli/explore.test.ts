import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { KafkaClient } from '../../../src/kafka/client.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { loggerTo } from '../../../src/runtime/logger.ts';
import { readOptions } from '../../../src/runtime/options/read-options.ts';
import { nodeConfig } from '../../../src/server/config/config.ts';
import { options } from '../../../src/server/config/options.ts';
import { startExplorer } from '../../../src/server/explore/explorer.ts';
import { tablesMax } from '../../../src/server/explore/open-tables.ts';
import { ask } from '../../support/clients/http-client.ts';
import { EmbeddedBroker } from '../../support/kafka/embedded-broker.ts';
import { kafkaName, type OwnKafka, ownKafka } from '../../support/kafka/kafka.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { createTopic, deleteTopic, produceRaw, withAdmin } from '../../support/kafka/topics.ts';
import { AccessFile, tokenOf } from '../../support/nodes/access-file.ts';
import { failureOf, outputOf, runCli } from '../../support/nodes/cli-process.ts';
import { Explored } from '../../support/nodes/explored.ts';
import { NodeProcess } from '../../support/nodes/node-process.ts';
import { until } from '../../support/until.ts';

const compacted = { config: { 'cleanup.policy': 'compact' } };

describe(`bitacora explore, on ${kafkaName}`, function () {
  this.timeout(120_000);
  let kafka: OwnKafka;
  let folder: string;
  const ends: (() => unknown)[] = [];

  before(async function () {
    kafka = await ownKafka(this);
    folder = await mkdtemp(join(tmpdir(), 'bitacora-explore-'));
    await createTopic(kafka, 'products', { ...compacted, partitions: 3 });
    const products = [1, 2, 3, 1].map((id, at) => ({ key: `p${id}`, value: JSON.stringify({ price: at }) }));
    await produceRaw(kafka, 'products', products);
    await createTopic(kafka, 'clicks');
    await produceRaw(kafka, 'clicks', [{ value: '{"page":"a"}' }, { value: '{"page":"b"}' }]);
    await createTopic(kafka, '_schemas', compacted);
  });

  afterEach(async () => {
    for (const end of ends.splice(0).reverse()) await end();
  });

  after(async () => {
    await kafka?.stop();
    if (folder !== undefined) await rm(folder, { recursive: true });
  });

  async function explore(argv = [kafka.brokerList], environment: Record<string, string> = {}): Promise<Explored> {
    const explored = await Explored.start([...argv, '--port', '0'], environment);
    ends.push(() => explored.process.child.kill('SIGKILL'));
    return explored;
  }

  function startHere(ports: { port?: number; defaultPort: number }) {
    const config = nodeConfig(readOptions(options, [], { BROKER_LIST: kafka.brokerList }).values);
    const parts = { config, connection: config.kafka, registry: undefined, logger: loggerTo() };
    return startExplorer({ ...parts, port: undefined, ...ports });
  }

  /** About this many MiB under different keys. */
  async function filled(topic: string, mebibytes: number): Promise<void> {
    await createTopic(kafka, topic, compacted);
    const value = JSON.stringify({ text: 'x'.repeat(8_180) });
    for (let batch = 0; batch < 2 * mebibytes; batch += 1) {
      const records = Array.from({ length: 64 }, (_, i) => ({ key: `${batch}-${i}`, value }));
      await produceRaw(kafka, topic, records);
    }
  }

  const stateOfKafka = () =>
    withAdmin(kafka, async (admin) => {
      const topics = (await admin.listTopics()).sort();
      const offsets = [];
      for (const topic of ['products', 'clicks']) offsets.push(await admin.fetchTopicOffsets(topic));
      return { topics, offsets, groups: (await admin.listGroups()).groups };
    });

  it('lists, opens, queries and closes topics, and leaves Kafka and the disk as they were', async () => {
    const before = await stateOfKafka();
    const home = await mkdtemp(join(folder, 'home-'));
    const explored = await explore(undefined, { HOME: home, TMPDIR: home, DATA_DIR: home, API_HOST: '0.0.0.0' });
    expect(explored.process.stdout).to.match(/^http:\/\/127\.0\.0\.1:\d+\/#token=bitacora_[\w-]{43}\n$/);
    expect((await explored.ask('GET', '/tables')).json()).to.deep.equal({ mode: 'explore', tables: [] });
    for (const path of [
      '/',
      '/cluster',
      '/metrics',
      '/health/ready',
      '/health/node',
      '/openapi.json',
      '/queries/slow',
    ]) {
      expect((await explored.ask('GET', path)).status, path).to.equal(200);
    }
    for (const path of ['/rpc?key=a', '/rpc/scan?table=products', '/explore/config', '/explore/table?topic=clicks']) {
      expect((await explored.ask('GET', path)).json().code, path).to.equal('table_unknown');
    }

    expect(await explored.read('products')).to.include({ ready: true, keys: 3 });
    const { topics } = (await explored.ask('GET', '/explore/topics')).json() as { topics: Record<string, unknown>[] };
    const [schemas, clicks, products] = ['_schemas', 'clicks', 'products'].map((n) => topics.find((t) => t.name === n));
    expect(schemas).to.include({ kind: 'internal', records: 0, open: false });
    expect(clicks).to.include({ kind: 'log', partitions: 1, records: 2, open: false });
    expect(products).to.include({ kind: 'compacted', partitions: 3, records: 4, open: true });
    expect(products!.bytes).to.be.within(100, 1_000);
    expect((await explored.ask('GET', '/rpc?table=products&key=p1')).json().value).to.deep.equal({ price: 3 });

    const opened = (await explored.open('clicks', { since: '24h' })).json();
    expect(opened.settings).to.include({ rows: 'records', valueFormat: 'json', since: '24h' });
    expect(opened.preview).to.have.length(2);
    expect((await explored.ask('GET', '/explore/table?topic=clicks')).json()).to.deep.equal(opened);
    await explored.settled('clicks');
    const found = await explored.ask('POST', '/rpc/query?table=clicks', { where: { page: 'b' } });
    expect((found.json().entries as { key: string }[]).map(({ key }) => key)).to.deep.equal(['0:1']);

    for (const [method, path, body] of [
      ['PUT', '/rpc?table=products&key=a&value=1'],
      ['DELETE', '/rpc?table=products&key=p1'],
      ['PATCH', '/rpc?table=products&key=p1&ttlMs=5'],
      ['POST', '/rpc/rehome?table=products'],
    ] as [string, string, object?][]) {
      expect((await explored.ask(method, path, body)).json().code, `${method} ${path}`).to.equal('read_only');
    }

    const path = join(folder, 'bitacora.yaml');
    const { text } = await explored.ask('GET', '/explore/config');
    expect(text).to.match(/ {2}products:\n.* {2}clicks:\n.*rows: records\n.*since: 1d\n/s);
    expect(text).not.to.contain('kafkaClientId');
    await writeFile(path, text);
    await outputOf(kafka, ['config', 'check', path]);

    expect(await explored.read('products', { rows: 'records' })).to.include({ keys: 4 });
    await explored.ask('DELETE', '/explore/table?topic=products');
    expect((await explored.tables()).map(({ table }) => table)).to.deep.equal(['clicks']);
    expect(await explored.stop()).to.equal(0);
    expect(await stateOfKafka()).to.deep.equal(before);
    expect(await readdir(home)).to.deep.equal([]);
  });

  it('has a client that sends no request which changes Kafka', async () => {
    const connection = { brokers: [kafka.brokerList], clientId: 'test', tls: undefined, sasl: undefined };
    const logger = loggerTo();
    const client = new KafkaClient({ connection, isReadOnly: true, writeTimeoutMs: 500, clock: systemClock, logger });
    ends.push(() => client.stop());
    const before = await stateOfKafka();
    const failure = (work: Promise<unknown>) => work.then(String, (error) => `${error.detail ?? error.message}`);
    const log = client.topic('clicks');
    const bounds = (await log.ends()).map(({ leaderEpoch: _epoch, ...rest }) => rest);
    expect(bounds).to.deep.equal([{ partition: 0, earliest: 0, end: 2 }]);
    const settings = { partitions: 1, maxMessageBytes: 1_000_000 };
    expect(await failure(client.topic('new').create(settings))).to.contain('does not send CreateTopics');
    expect(await failure(client.deleteRecords('clicks', new Map([[0, 1]])))).to.contain('does not send DeleteRecords');
    const record = { partition: 0, key: Buffer.from('k'), value: Buffer.from('v'), timestampMs: Date.now() };
    expect(await log.append(record).then(String, ({ code }) => code)).to.equal('log_unavailable');
    expect(await stateOfKafka()).to.deep.equal(before);
  });

  it('refuses requests without its token, from other pages and for other hosts, and settings that it cannot use', async () => {
    const explored = await explore();
    await explored.read('products');
    const own = { Authorization: `Bearer ${explored.token}` };
    for (const [method, path] of [
      ['GET', '/explore/topics'],
      ['GET', '/explore/config'],
      ['GET', '/explore/table?topic=products'],
      ['PUT', '/explore/table?topic=clicks'],
      ['DELETE', '/explore/table?topic=products'],
      ['GET', '/tables'],
      ['GET', '/rpc?key=p1'],
      ['GET', '/rpc/query'],
    ] as const) {
      for (const [headers, code] of [
        [{}, 'login_required'],
        [{ Authorization: `Bearer ${explored.token}x` }, 'login_required'],
        [{ ...own, Origin: 'http://shop.example' }, 'origin_not_allowed'],
        [{ ...own, Host: 'shop.example' }, 'host_not_allowed'],
      ] as const) {
        expect((await ask(explored, method, path, { headers })).json().code, `${method} ${path}`).to.equal(code);
      }
    }
    for (const path of ['/health/ready', '/health/node']) {
      expect((await ask(explored, 'GET', path)).text, path).not.to.contain('products');
    }
    for (const [topic, settings, code, detail] of [
      ['', undefined, 'parameter_invalid', 'name of a topic'],
      ['%3Cb%3E', undefined, 'parameter_invalid', 'name of a topic'],
      ['bitacora', undefined, 'table_unknown', 'does not exist'],
      ['products', { row: 'keys' }, 'parameter_unknown', '"row"'],
      ['products', { valueFormat: 'xml' }, 'parameter_invalid', 'json'],
      ['products', { valueFormat: 'registry' }, 'parameter_invalid', '--schema-registry-url'],
      ['products', { since: '1h' }, 'parameter_invalid', 'records'],
      ['products', { types: { price: 'money' } }, 'parameter_invalid', 'epoch_ms'],
      ['products', [], 'request_malformed', 'JSON object'],
    ] as const) {
      const problem = (await explored.open(topic, settings)).json();
      expect(problem.code, JSON.stringify([topic, settings])).to.equal(code);
      expect(problem.detail).to.contain(detail);
    }
    expect(await explored.tables()).to.have.length(1);
  });

  it('takes a free port if its default is in use, and gives the browser a link that works once', async () => {
    const taken = await freePort();
    const other = createServer().listen(taken, '127.0.0.1');
    ends.push(() => other.close());
    const refusal = await startHere({ port: taken, defaultPort: 0 }).catch((error: Error) => error.message);
    expect(refusal).to.equal(`port ${taken} is in use: set --port to another one`);
    const explorer = await startHere({ defaultPort: taken });
    ends.push(() => explorer.stop());
    const link = new URL(explorer.link);
    const once = new URL(explorer.linkForOnce);
    expect(Number(link.port)).not.to.equal(taken);
    const follow = async (path: string) => (await ask({ port: Number(link.port) }, 'GET', path)).headers.location;
    expect(await follow(`${once.pathname}?ticket=other`)).to.equal('/');
    expect(await follow(once.pathname + once.search)).to.equal(`/${link.hash}`);
    expect(await follow(once.pathname + once.search)).to.equal('/');
    expect(await follow(once.pathname)).to.equal('/');
  });

  it('says where it looked if no Kafka responds, and starts none', async () => {
    const port = await freePort();
    const line = await failureOf({ brokerList: '' }, ['explore', `127.0.0.1:${port}`]);
    expect(line).to.contain(`Cannot list the topics at 127.0.0.1:${port}`);
    const twice = await runCli(kafka, ['explore', kafka.brokerList, '--bootstrap-server', kafka.brokerList]);
    expect(twice.stderr).to.contain('remove one');
  });

  it('takes a list of brokers that is longer than the name of a file may be', async () => {
    const explored = await explore([Array(20).fill(kafka.brokerList).join()]);
    expect((await explored.ask('GET', '/explore/topics')).text).to.contain('"clicks"');
  });

  it('closes the least used table when memory is short, but none for a topic that would not fit anyway', async () => {
    await Promise.all([filled('a', 3), filled('b', 3), filled('c', 3), filled('huge', 16)]);
    const explored = await explore([kafka.brokerList, '--memory-max', '12MiB']);
    const names = async () => (await explored.tables()).map(({ table }) => table);
    await explored.read('a');
    await explored.read('b');
    await explored.ask('GET', '/rpc?table=a&key=0-0');
    expect(await explored.read('c')).to.include({ ready: true, keys: 384 });
    expect(await names()).to.deep.equal(['a', 'c']);
    expect((await explored.ask('GET', '/rpc?table=b&key=0-0')).json().code).to.equal('table_unknown');
    await explored.ask('DELETE', '/explore/table?topic=a');

    expect((await explored.open('huge')).json().closed).to.deep.equal(['b']);
    expect((await explored.settled('huge')).reason).to.contain('does not fit into memory');
    expect(await names()).to.deep.equal(['c', 'huge']);
    expect((await explored.ask('GET', '/rpc?table=c&key=0-0')).status).to.equal(200);
    const newest = await explored.read('huge', { rows: 'records' });
    expect(newest.ready).to.equal(true);
    // The oldest records may still be leaving, to make room for the last batch.
    const size = async () => (await explored.tables()).find(({ table }) => table === 'huge')!.keys!;
    await until(async () => (await size()) <= 768, { what: 'the table to fit' });
    expect(await size()).to.be.within(1, 768);
  });

  it('packs a table of keys, but not one of records, which would then take longer to fill', async () => {
    await filled('repetitive', 48);
    const explored = await explore([kafka.brokerList, '--memory-max', '48MiB']);
    expect(await explored.read('repetitive')).to.include({ ready: true, keys: 48 * 128 });
    expect((await explored.read('repetitive', { rows: 'records' })).completeSince).to.match(/^\d{4}-/);
  });

  it(`keeps at most ${tablesMax} tables open`, async () => {
    const topics = Array.from({ length: tablesMax + 1 }, (_, i) => `many-${i}`);
    await withAdmin(kafka, (admin) =>
      admin.createTopics({ topics: topics.map((topic) => ({ topic, numPartitions: 1 })), waitForLeaders: false }),
    );
    const explored = await explore();
    const closed = [];
    for (const topic of topics) closed.push(await until(async () => (await explored.open(topic)).json().closed));
    expect(closed.flat()).to.deep.equal(['many-0']);
    expect(await explored.tables()).to.have.length(tablesMax);
  });

  it('says of an open table that its topic was deleted, does not create it, and goes on', async () => {
    // A node creates a topic of this name wherever it is missing.
    await createTopic(kafka, 'bitacora', compacted);
    const explored = await explore();
    await explored.read('bitacora');
    await explored.read('clicks');
    await deleteTopic(kafka, 'bitacora');
    const refused = await until(async () => (await explored.tables()).find(({ state }) => state === 'refused'));
    expect(refused).to.include({ table: 'bitacora', reason: 'topic "bitacora" no longer exists' });
    expect((await explored.ask('GET', '/rpc/query?table=clicks')).json().entries).to.have.length(2);
    expect((await stateOfKafka()).topics).not.to.include('bitacora');
  });

  it('takes a client.properties, and marks a topic that its login may not read', async () => {
    const access = new AccessFile({ root: ['admin'], ana: ['read:shown', 'write:secret'] });
    const port = await freePort();
    const flags = ['--listeners', `SASL_PLAINTEXT://127.0.0.1:${port}`, '--access-file', access.path];
    const secure = await EmbeddedBroker.launch({ port, flags });
    ends.push(
      () => access.remove(),
      () => secure.stop(),
    );
    const root = { KAFKA_SASL_MECHANISM: 'plain', KAFKA_SASL_USERNAME: 'root', KAFKA_SASL_PASSWORD: tokenOf('root') };
    for (const topic of ['shown', 'secret', 'hidden']) {
      expect((await runCli(secure, ['topics', 'create', topic], '', root)).code).to.equal(0);
    }
    const path = join(folder, 'client.properties');
    const module = 'org.apache.kafka.common.security.plain.PlainLoginModule';
    const lines = [
      `bootstrap.servers=${secure.brokerList}`,
      'security.protocol=SASL_PLAINTEXT',
      'sasl.mechanism=PLAIN',
      `sasl.jaas.config=${module} required username="ana" password="${tokenOf('ana')}";`,
    ];
    await writeFile(path, lines.join('\n'));
    const explored = await explore([path]);
    const { topics } = (await explored.ask('GET', '/explore/topics')).json() as { topics: Record<string, unknown>[] };
    expect(topics.map(({ name, problem, bytes }) => [name, problem, bytes])).to.deep.equal([
      ['secret', 'This login may not read the topic. Ask for the rights Read and Describe on it.', undefined],
      ['shown', undefined, undefined],
    ]);
    for (const topic of ['secret', 'hidden']) {
      expect((await explored.open(topic)).json().code).to.equal('topic_unreadable');
    }
    expect(await explored.read('shown')).to.include({ ready: true });
    expect((await explored.ask('GET', '/explore/config')).text).not.to.contain(tokenOf('ana'));
  });

  it('is mentioned by a node that finds other topics, and has no paths there', async () => {
    const node = await NodeProcess.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: 'products' });
    ends.push(() => node.stop());
    await node.ready();
    await until(() => /this Kafka has \d+ other topics?: \\"bitacora explore\\"/.test(node.output));
    expect((await node.fetch('/explore/topics')).status).to.equal(404);
  });
});
