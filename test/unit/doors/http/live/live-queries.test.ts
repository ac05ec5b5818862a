import avsc from 'avsc';
import { expect } from 'chai';
import { tableFormat } from '../../../../../src/formats/formats.ts';
import { SchemaRegistry } from '../../../../../src/formats/registry.ts';
import { framingOf } from '../../../../../src/formats/schema-id.ts';
import { EventStream } from '../../../../support/clients/event-stream.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { registered, scriptedRegistry } from '../../../../support/fakes/scripted-registry.ts';
import { SkippingClock } from '../../../../support/fakes/skipping-clock.ts';
import { AccessFile, tokenOf } from '../../../../support/nodes/access-file.ts';
import { HeldLog, type NodeOptions, startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { silentLogger } from '../../../../support/rigs/kafka-log.ts';
import { until } from '../../../../support/until.ts';

describe('GET /rpc/watch with where and fields', () => {
  const ends: (() => unknown)[] = [];
  let log: HeldLog;
  let node: TestNode;
  let timeMs = 1_600_000_000_000;

  async function start(options: NodeOptions = {}): Promise<void> {
    log = new HeldLog('test');
    await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
    node = await startReadyNode({ log, ...options });
    ends.unshift(() => node.stop());
    await until(() => node.table.store.isOrdered);
  }

  async function watch(parameters: Record<string, string>, headers = {}): Promise<EventStream> {
    const stream = await EventStream.open(node, String(new URLSearchParams(parameters)), headers);
    ends.unshift(() => stream.close().catch(() => {}));
    return stream;
  }

  /** Resolves when the node has the record. */
  async function produce(key: string, value: string | Buffer | null): Promise<void> {
    timeMs += 1;
    const { offset } = log.appendForeign(0, Buffer.from(key), value === null ? null : Buffer.from(value), timeMs);
    await until(() => node.table.store.state(Buffer.from(key), 0)?.record.offset === offset);
  }

  /** The next events, in short. */
  async function events(stream: EventStream, count: number): Promise<string[]> {
    const texts: string[] = [];
    while (texts.length < count) {
      const { event, key, value, reason } = await stream.next();
      texts.push([event, key, reason, JSON.stringify(value)].filter(Boolean).join(' '));
    }
    return texts;
  }

  afterEach(async () => {
    for (const end of ends.splice(0)) await end();
  });

  for (const where of ['{"n":1}', '{"n":{"$in":[0,1]}}', '{"n":{"$lt":2}}', '{"$or":[{"n":1},{"m":1}]}']) {
    it(`sends only what changes the result of ${where}`, async () => {
      await start();
      await produce('a', '{"n":1}');
      await produce('b', '{"n":2}');
      await produce('c', 'no JSON');
      const stream = await watch({ where, initial: 'true' });
      expect(await events(stream, 2)).to.deep.equal(['put a {"n":1}', 'synced']);
      await produce('b', '{"n":3}');
      await produce('c', null);
      await produce('d', '{"n":2}');
      await produce('a', '{"n":2}');
      await produce('a', null);
      await produce('b', '{"n":[5,1.0]}');
      await produce('b', '{"n":1,');
      await produce('d', '{"n":1}');
      await produce('d', null);
      expect(await events(stream, 5)).to.deep.equal([
        'delete a unmatched',
        'put b {"n":[5,1]}',
        'delete b unmatched',
        'put d {"n":1}',
        'delete d deleted',
      ]);
    });
  }

  it('deletes every changed key that does not match after a gap', async () => {
    await start();
    await produce('a', '{"n":1}');
    await produce('quiet', '{"n":2}');
    const plain = await watch({});
    const { id } = await plain.next();
    await produce('a', '{"n":2}');
    await produce('b', '{"n":2}');
    await produce('c', '{"n":1}');
    const stream = await watch({ where: '{"n":1}' }, { 'Last-Event-ID': id! });
    expect(await events(stream, 4)).to.deep.equal([
      'delete a unmatched',
      'delete b unmatched',
      'put c {"n":1}',
      'synced',
    ]);
  });

  it('gives each watcher its own fields, with their digits, and keeps to the key or prefix', async () => {
    await start();
    const whole = await watch({ where: '{"n":1}', prefix: 'a' });
    const part = await watch({ fields: 'big,in.x', key: 'a' }, { Accept: 'text/event-stream' });
    await whole.next();
    await part.nextText();
    await part.nextText();
    await produce('b', '{"n":1}');
    await produce('a', '{"n":1,\n"big":9007199254740993,"in":{"x":"é","y":2}}');
    expect(await whole.nextText()).to.include(
      '"key":"a","value":{"n":1, "big":9007199254740993,"in":{"x":"é","y":2}},',
    );
    expect(await part.nextText()).to.include('data: {"key":"a","value":{"big":9007199254740993,"in":{"x":"é"}},');
    await produce('a', 'no JSON');
    expect(await part.nextText()).to.match(/^event: delete\n.*\ndata: .*"reason":"unmatched"}$/);
  });

  it('goes on for one watcher when another with the same filter leaves', async () => {
    await start();
    const leaving = await watch({ where: '{"n":1}' });
    const staying = await watch({ where: '{"n":1}' });
    await Promise.all([leaving.next(), staying.next()]);
    await leaving.close();
    await until(async () => (await ask(node, 'GET', '/metrics')).text.includes('\nbitacora_watchers 1\n'));
    await produce('a', '{"n":1}');
    expect(await events(staying, 1)).to.deep.equal(['put a {"n":1}']);
  });

  it('keeps to the prefixes of a token', async () => {
    const access = new AccessFile({ ana: ['read:test/a'] });
    ends.push(() => access.remove());
    await start({ accessFile: access.path });
    const login = { Authorization: `Bearer ${tokenOf('ana')}` };
    for (const key of ['a1', 'b1']) await produce(key, '{"n":1}');
    for (const keys of ['', '&prefix=b', '&key=b1']) {
      expect((await ask(node, 'GET', `/rpc/watch?where={"n":1}${keys}`, { headers: login })).status).to.equal(403);
    }
    const stream = await watch({ where: '{"n":1}', prefix: 'a', initial: 'true' }, login);
    expect(await events(stream, 2)).to.deep.equal(['put a1 {"n":1}', 'synced']);
    await produce('b1', '{"n":2}');
    await produce('b2', '{"n":1}');
    await produce('a2', '{"n":1}');
    expect(await events(stream, 1)).to.deep.equal(['put a2 {"n":1}']);
  });

  it('tells of an expired value that has left memory before its tombstone comes', async () => {
    await start();
    const expiresAtMs = Date.now() + 3_600_000;
    const expiry = new Map([['bitacora-expires-at', Buffer.from(String(expiresAtMs))]]);
    const stream = await watch({ where: '{"n":1}' });
    await stream.next();
    log.appendForeign(0, Buffer.from('a'), Buffer.from('{"n":1}'), timeMs, expiry);
    expect(await events(stream, 1)).to.deep.equal(['put a {"n":1}']);
    await until(() => node.table.store.sweep(expiresAtMs + 1, 100) && node.table.store.size.values === 0);
    log.appendForeign(0, Buffer.from('a'), null, Date.now(), expiry);
    await produce('b', '{"n":1}');
    expect(await events(stream, 1)).to.deep.equal(['delete a expired']);
  });

  it('refuses a wrong filter before the stream begins', async () => {
    await start();
    const answer = await ask(node, 'GET', `/rpc/watch?where=${encodeURIComponent('{"n":{"$regex":"a"}}')}`);
    expect(answer.status).to.equal(400);
    expect(answer.json().detail).to.include('"$regex"');
  });

  it('fetches the schemas of former and new values, and compares by their types', async () => {
    const schema = { type: 'record', name: 'Row', fields: [{ name: 'n', type: 'long' }] };
    const server = await scriptedRegistry(
      Object.fromEntries([1, 2, 3].map((id) => [`schemas/ids/${id}`, registered(schema)])),
    );
    const registry = new SchemaRegistry({ url: server.url }, { clock: new SkippingClock(5), logger: silentLogger });
    ends.push(
      () => registry.stop(),
      () => server.stop(),
    );
    const row = (id: number, n: number) =>
      Buffer.concat([framingOf({ id }), avsc.Type.forSchema(schema as avsc.Schema).toBuffer({ n })]);
    await start({ format: tableFormat({ topic: 'test', key: 'string', value: 'registry', registry }) });
    await produce('a', row(1, 7));
    const stream = await watch({ where: '{"n":"7"}' });
    await stream.next();
    await produce('b', row(2, 8));
    await produce('a', row(2, 8));
    await produce('c', row(3, 7));
    expect(await events(stream, 2)).to.deep.equal(['delete a unmatched', 'put c {"n":7}']);
    await produce('d', row(3, 7));
    expect(await events(stream, 1)).to.deep.equal(['put d {"n":7}']);
  });

  it('follows the spelling of a key that counts', async () => {
    await start({ format: tableFormat({ topic: 'test', key: 'json', value: 'json', registry: undefined }) });
    await produce('{"a":1}', '{"n":1}');
    const stream = await watch({ where: '{"n":1}', initial: 'true' });
    expect(await events(stream, 2)).to.deep.equal(['put {"a":1} {"n":1}', 'synced']);
    await produce('{"a": 1}', '{"n":2}');
    expect(await events(stream, 2)).to.deep.equal(['delete {"a":1} deleted', 'delete {"a": 1} unmatched']);
    await produce('{"b":1}', '{"n":2}');
    await produce('{"a": 1}', '{"n":1}');
    expect(await events(stream, 2)).to.deep.equal(['delete {"a":1} deleted', 'put {"a": 1} {"n":1}']);
  });
});
