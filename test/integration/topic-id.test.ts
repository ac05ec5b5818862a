import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { Redis } from 'ioredis';
import { askNode } from '../../src/cli/node-request.ts';
import { connect } from '../../src/client/client.ts';
import { openTable } from '../../src/embed/embed.ts';
import { connect as connectWeb } from '../../src/web/web.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic, freshTopicName } from '../support/kafka/topics.ts';
import { Twins } from '../support/kafka/twins.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { current } from '../support/nodes/release.ts';
import { until } from '../support/until.ts';

const idHeader = 'bitacora-topic-id';
const rejection = (promise: Promise<unknown>) =>
  promise.then(
    (value) => expect.fail(`got ${JSON.stringify(value)}`),
    (error) => error,
  );

// The new topic has the same keys, offsets and timestamps as the old one, so only its id tells it apart.
describe('a node whose topic was replaced by another of the same name', function () {
  this.timeout(120_000);
  let kafka: Kafka;
  let twins: Twins;
  let folder: string;
  let node: NodeProcess;
  let old: Awaited<ReturnType<typeof remember>>;
  let newId: string;
  let redisPort: number;
  const other = freshTopicName('other');

  const send = (path: string, topicId: string, init: RequestInit = {}) =>
    node.fetch(path, { ...init, headers: { [idHeader]: topicId, ...init.headers } });
  const post = (body: object): RequestInit => ({
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  });
  const json = async (path: string, init?: RequestInit) => JSON.parse(await (await node.fetch(path, init)).text());

  const sortedLog = async (after?: string, tables = [twins.topic]) => {
    const response = await node.fetch('/rpc/log', post({ tables, sort: ['n'], limit: 1, after }));
    return JSON.parse((await response.text()).trim().split('\n').at(-1)!);
  };

  const commandPage = (sameTopic: object) =>
    askNode(
      { node: node.url, table: undefined, token: undefined, json: false },
      { path: '/scan', query: {}, sameTopic },
    );

  /** Collects all that clients keep of the first topic. */
  async function remember() {
    const { headers } = await node.fetch('/rpc?key=a');
    const client = await connect({ nodes: [`127.0.0.1:${node.avroPort}`] });
    const web = connectWeb({ url: node.url }).table<{ n: number }>();
    const scan = client.scan();
    for (let i = 0; i < 1_000; i += 1) await scan.next();
    const watch = (await node.fetch('/rpc/watch')).body!.getReader();
    const { id: watchId } = JSON.parse(Buffer.from((await watch.read()).value!).toString());
    await watch.cancel();
    const live = await new Promise<object>((resolve) => {
      const stop = web.live({ limit: 1 }, ({ entries }) => {
        stop();
        resolve(entries[0]!);
      });
    });
    const entries = { client: (await client.get('a'))!, web: (await web.get('a'))!, live };
    const redis = new Redis(redisPort);
    await redis.watch('b');
    const library = await openTable({ brokers: kafka.brokerList.split(','), topic: twins.topic });
    const loop = library.entries();
    await loop.next();
    // These writes give the sessions positions that the new topic lacks.
    await client.put('z', '{}');
    await web.put('z', { n: 0 });
    const { after } = await json('/rpc/query?limit=1');
    const sortedAfter: string = (await sortedLog()).result.after;
    const afterBoth: string = (await sortedLog(undefined, [twins.topic, other])).result.after;
    const command = {};
    await commandPage(command);
    return {
      sortedAfter,
      afterBoth,
      command,
      id: headers.get(idHeader)!,
      etag: headers.get('etag')!,
      after,
      watchId,
      client,
      web,
      scan,
      entries,
      redis,
      library,
      loop,
    };
  }

  before(async function () {
    kafka = await sharedKafka(this);
    twins = await Twins.create(kafka, ['a', 'b', ...Array.from({ length: 1_000 }, (_, i) => `k${i}`)]);
    folder = mkdtempSync(join(tmpdir(), 'bitacora-topic-id-'));
    const CONFIG_FILE = join(folder, 'config.json');
    const views = { shown: { table: twins.topic, fields: ['n'], update: { fields: ['n'], nested: ['n'] } } };
    await createTopic(kafka, other, { config: { 'cleanup.policy': 'compact' } });
    const tables = { [twins.topic]: { valueFormat: 'json' }, [other]: { valueFormat: 'json' } };
    writeFileSync(CONFIG_FILE, JSON.stringify({ tables, views }));
    redisPort = await freePort();
    node = await NodeProcess.start({
      BROKER_LIST: kafka.brokerList,
      REDIS_PORT: String(redisPort),
      CONFIG_FILE,
      DATA_DIR: folder,
      READ_THREADS: '1',
    });
    await node.ready();
    old = await remember();
    await twins.replace();
    await node.until(async () => (await json('/rpc?key=a')).value.n === 2);
    await node.ready();
    newId = (await node.fetch('/rpc?key=missing')).headers.get(idHeader)!;
  });

  after(async () => {
    old?.redis.disconnect();
    await Promise.all([old?.client.close(), old?.library.close()]);
    await node?.end();
    rmSync(folder, { recursive: true, force: true });
  });

  const session = { headers: { 'bitacora-position': '0:1' } };
  const reads: readonly [string, RequestInit?][] = [
    ['/rpc?key=a'],
    ['/rpc?key=a&consistency=session', session],
    ['/rpc?key=a&table=shown'],
    ['/rpc/scan?after=a'],
    ['/rpc/query?limit=1'],
    ['/rpc/batch', post({ keys: ['a'] })],
    ['/rpc/live', post({ queries: { first: { limit: 1 } } })],
    ['/rpc/watch'],
    ['/rpc/history?key=a'],
    ['/rpc/past?key=a&asOf=0:1'],
    ['/rpc/undo', post({ since: '0:1', until: '0:2' })],
  ];
  for (const [path, init] of reads) {
    it(`answers ${path} with the new id, and refuses the old one`, async () => {
      const accepted = await send(path, newId, init);
      await accepted.body!.cancel();
      expect([accepted.status, accepted.headers.get(idHeader)]).to.deep.equal([200, newId]);
      const refused = await send(path, old.id, init);
      expect([refused.status, refused.headers.get(idHeader)]).to.deep.equal([409, newId]);
      expect(refused.headers.get('bitacora-position')).to.match(/^0:100\d$/);
    });
  }

  it('refuses a statement of SQL with the old id', async () => {
    const statement = post({ sql: `select n from "${twins.topic}" where _key = 'a'` });
    const responses = [await send('/rpc/sql', newId, statement), await send('/rpc/sql', old.id, statement)];
    expect(responses.map(({ status, headers }) => `${status} ${headers.get(idHeader)}`)).to.deep.equal([
      `200 ${newId}`,
      `409 ${newId}`,
    ]);
  });

  it('names the new id in a reader thread, and when it takes no writes', async () => {
    const plain = await NodeProcess.start({
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: twins.topic,
      READ_THREADS: '1',
      READ_ONLY: 'true',
    });
    try {
      await plain.ready();
      await until(async () => {
        expect((await plain.fetch('/rpc?key=a')).headers.get(idHeader)).to.equal(newId);
        return (await plain.metric('bitacora_reader_thread_reads_total', 'protocol="http"')) > 0;
      });
      expect((await plain.fetch('/rpc?key=a', { headers: { [idHeader]: old.id } })).status).to.equal(409);
      const { status, headers } = await plain.fetch('/rpc?key=a', { method: 'PUT', body: '{}' });
      expect([status, headers.get(idHeader)]).to.deep.equal([403, newId]);
    } finally {
      await plain.end();
    }
  });

  it('refuses every write with the old id, and writes nothing', async () => {
    const version = { 'if-match': old.etag };
    const patch = {
      method: 'PATCH',
      body: '{"n":9}',
      headers: { ...version, 'content-type': 'application/merge-patch+json' },
    };
    const writes: readonly [string, RequestInit][] = [
      ['/rpc?key=a', { method: 'PUT', body: '{}', headers: version }],
      ['/rpc?key=a', { method: 'PUT', body: '{}' }],
      ['/rpc?key=a', { method: 'DELETE', headers: { 'if-match': '*' } }],
      ['/rpc?key=a', patch],
      ['/rpc?key=a&table=shown', patch],
      ['/rpc/batch', post({ writes: [{ key: 'a', value: {} }] })],
      ['/rpc/batch?atomic=true', post({ writes: [{ key: 'a', value: {}, ifMatch: old.etag }] })],
    ];
    for (const [path, init] of writes) {
      const { status, headers } = await send(path, old.id, init);
      expect([status, headers.get(idHeader)], `${init.method} ${path}`).to.deep.equal([412, newId]);
    }
    const batch = await send('/rpc/batch', old.id, post({ writes: [{ key: 'a', value: {}, ifMatch: old.etag }] }));
    expect(await batch.json()).to.have.nested.property('written[0].status', 412);
    expect(await json('/rpc?key=a&consistency=linearizable')).to.deep.include({ value: { n: 2 }, offset: 0 });
  });

  it('compares the timestamp of a version, and neither its form nor its checksum', async () => {
    const put = async (tag: string) =>
      (await node.fetch('/rpc?key=k0', { method: 'PUT', body: '{}', headers: { 'if-match': `"${tag}"` } })).status;
    expect(await put(`0-2-${twins.timestampMs + 1}-json`)).to.equal(412);
    expect(await put(`0-2-${twins.timestampMs}-~${old.id}`)).to.equal(412);
    expect(await put(`0-2-${twins.timestampMs}-text-123`)).to.equal(200);
    const set = (version: string) => current.command(['set', 'k1', '{}', '--if-version', version, '--node', node.url]);
    expect(String(await rejection(set(`0-3-${twins.timestampMs + 1}`)))).to.include(
      'another record at the same offset',
    );
    await set(`0-3-${twins.timestampMs}`);
  });

  it('refuses the cursor of a query and the id of a watch', async () => {
    expect(await json(`/rpc/query?limit=1&after=${old.after}`)).to.include({ code: 'position_unknown' });
    expect((await node.fetch('/rpc/watch', { headers: { 'last-event-id': old.watchId } })).status).to.equal(410);
    const refused = await sortedLog(old.sortedAfter);
    expect(refused.error ?? refused).to.include({ code: 'position_gone' });
    expect(await sortedLog((await sortedLog()).result.after)).to.have.property('result');
    const { after } = await json('/rpc/query?limit=1');
    // The second cursor has no topic id, as with a Kafka that has none.
    for (const cursor of [after, '1..0.YQ']) {
      expect(await json(`/rpc/query?limit=1&after=${cursor}`)).to.have.nested.property('entries[0].key', 'b');
    }
  });

  it('refuses the cursor of a sorted query over the logs of several tables', async () => {
    const both = [twins.topic, other];
    const refused = await sortedLog(old.afterBoth, both);
    expect(refused.error ?? refused).to.include({ code: 'position_gone' });
    const { after } = (await sortedLog(undefined, both)).result;
    for (const tables of [both, [twins.topic]]) expect(await sortedLog(after, tables)).to.have.property('result');
  });

  it('refuses the next page of a command', async () => {
    expect(await rejection(commandPage(old.command))).to.include({ code: 'position_unknown' });
  });

  it('aborts a transaction of Redis that has watched a key', async () => {
    expect(await old.redis.multi().set('b', '{}').exec()).to.equal(null);
  });

  it('ends a loop of the library', async () => {
    await until(() => old.library.has('a') && !old.library.has('z'));
    const finish = async () => {
      for await (const _ of old.loop);
    };
    expect(await rejection(finish())).to.include({ code: 'position_unknown' });
  });

  it('lets the TypeScript client go on, but without its versions and its scan', async () => {
    const { client, entries, scan } = old;
    expect(await rejection(scan.next())).to.include({ code: 'position_unknown' });
    const refusal = await rejection(client.put('a', '{}', { onlyIf: entries.client }));
    expect(refusal).to.deep.include({ code: 'condition_failed', current: { partition: 0, offset: 0 } });
    const entry = (await client.get('k2'))!;
    expect([String(entry.value), entry.topicId]).to.deep.equal(['{"n":2}', newId]);
    const { offset } = await client.put('k2', '{}', { onlyIf: await client.put('k2', '{}', { onlyIf: entry }) });
    // Programs of 0.5.0 may put a new offset into an old entry.
    await client.put('k2', '{}', { onlyIf: { ...entry, offset } });
  });

  it('lets the web client go on, but without its versions', async () => {
    const { web, entries } = old;
    for (const onlyIf of [entries.web, entries.live as typeof entries.web]) {
      expect(await rejection(web.put('a', { n: 9 }, { onlyIf }))).to.include({ code: 'condition_failed' });
    }
    expect(await rejection(web.query({ after: old.after }))).to.include({ code: 'position_unknown' });
    const entry = (await web.get('k3'))!;
    expect([entry.value, entry.topicId]).to.deep.equal([{ n: 2 }, newId]);
    const { offset } = await web.put('k3', { n: 4 }, { onlyIf: await web.put('k3', { n: 3 }, { onlyIf: entry }) });
    await web.put('k3', { n: 5 }, { onlyIf: { ...entry, offset } });
  });
});
