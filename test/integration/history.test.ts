import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { startBrowser } from '../support/clients/browser.ts';
import { kafkajsClient } from '../support/kafka/client.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { Cluster, type Environment } from '../support/model/cluster.ts';
import { forwardAsPeer } from '../support/model/forwarded.ts';
import { historyAt } from '../support/model/histories.ts';
import { Stage } from '../support/model/stage.ts';
import { Topic } from '../support/model/topic.ts';
import { runCli } from '../support/nodes/cli-process.ts';
import { until } from '../support/until.ts';

describe('the history of a key', function () {
  this.timeout(120_000);
  let stage: Stage;
  let topic: Topic;
  let cluster: Cluster;
  let topics = 0;
  const rights = { app: ['admin'], ana: ['read', 'write'], part: ['history:*/{"a"'], audit: ['read', 'history'] };

  before(async () => {
    stage = await Stage.start();
  });
  after(() => stage.stop());
  beforeEach(async () => {
    topic = await Topic.create(stage, `history-${topics++}`, 2);
  });
  afterEach(async () => {
    await cluster.remove();
    await topic.remove();
  });

  async function start(size: number, more: Environment, hasTokens = true): Promise<void> {
    const environment = { BROKER_LIST: stage.broker.brokerList, KAFKA_TOPIC: topic.name, ...more };
    cluster = new Cluster({ size, shard: size > 1, environment, rights: hasTokens ? rights : undefined });
    await cluster.start([0, 1].slice(0, size));
  }

  it('is what a consumer reads: committed records, through many windows, and after compaction', async () => {
    const kafka = kafkajsClient(stage.broker);
    const producer = kafka.producer({ transactionalId: 'history', idempotent: true, maxInFlightRequests: 1 });
    await producer.connect();
    for (let round = 0; round < 12; round += 1) {
      const transaction = await producer.transaction();
      const others = Array.from({ length: 300 }, (_, i) => ({
        key: `o${i}`,
        value: 'x'.repeat(round > 6 ? 5_000 : 1),
      }));
      const messages = [{ key: 'k', value: round === 4 ? null : `v${round}` }, ...others];
      await transaction.send({ topic: topic.name, messages: messages.map((each) => ({ ...each, partition: 0 })) });
      await (round % 3 === 2 ? transaction.abort() : transaction.commit());
    }
    await producer.disconnect();
    await start(1, {});
    const consumer = kafka.consumer({ groupId: 'history', maxWaitTimeInMs: 50 });
    const read: [number, string | undefined][] = [];
    await consumer.subscribe({ topic: topic.name, fromBeginning: true });
    await consumer.run({
      eachBatch: async ({ batch }) => {
        for (const { key, offset, value } of batch.messages) {
          if (`${key}` === 'k') read.unshift([Number(offset), value?.toString()]);
        }
      },
    });
    await until(() => read[0]?.[1] === 'v10', { what: 'the consumer' }).finally(() => consumer.disconnect());
    const shown = async (limit: number) => {
      const { versions, mayBeCompacted } = await historyAt(cluster.doors(0), { key: 'k', limit });
      return [versions.map(({ offset, value }) => [offset, value]), mayBeCompacted];
    };
    expect(read).to.have.length(8);
    for (const limit of [3, 100]) expect(await shown(limit)).to.deep.equal([read, false]);
    await topic.read();
    await topic.compact();
    expect(await shown(3)).to.deep.equal([read.slice(0, 1), true]);
  });

  it('tells why other partitions and spellings lost, with SHARD, and shows a prefix only its own', async () => {
    const own = '{"a":1,"b":2}';
    const other = '{"b":2,"a":1}';
    const now = Date.now();
    await topic.produce([
      { key: other, value: 'spelled', partition: 0, timestamp: `${now - 30}` },
      { key: own, value: 'wins', partition: 0, timestamp: `${now - 10}` },
      { key: own, value: 'elsewhere', partition: 1, timestamp: `${now - 20}` },
    ]);
    await start(2, { KEY_FORMAT: 'json' });
    const { versions } = await historyAt(cluster.doors(1), { key: other, limit: 1 });
    expect(versions.map(({ value, current, lost }) => [value, current ?? lost])).to.deep.equal([
      ['wins', true],
      ['elsewhere', 'Between partitions the time decides, and the record at offset 1 of partition 0 is 10 ms later.'],
      ['spelled', 'The record at offset 1 of partition 0 comes later, and spells the key with other bytes.'],
    ]);
    const partial = await historyAt(cluster.doors(0, 'part'), { key: own });
    expect(partial.versions.map(({ value }) => value)).to.deep.equal(['wins', 'elsewhere']);
    const status = async (name: string, query: Record<string, string>) =>
      (await cluster.doors(0, name).http('GET', '/rpc/history', { query })).status;
    const mayWrite = async (name: string) =>
      (await cluster.doors(0, name).ok<{ mayWrite: boolean }>('GET', '/rpc/history', { query: { key: own } })).mayWrite;
    expect([await mayWrite('app'), await mayWrite('audit')]).to.deep.equal([true, false]);
    expect(await status('ana', { key: own })).to.equal(403);
    expect(await status('part', { key: '{"c":1}' })).to.equal(403);
    expect(await status('app', { key: own, after: '1.0.0.1-1' })).to.equal(400);
  });

  it('names the author of each kind of write, at the owner and at another node', async () => {
    await start(2, { RECORD_AUTHOR: 'true' });
    const query = { key: 'k' };
    for (const number of [0, 1]) {
      const ana = cluster.doors(number, 'ana');
      const app = cluster.doors(number);
      await ana.ok('PUT', '/rpc', { query: { ...query, value: 1 } });
      await app.ok('PATCH', '/rpc', { query: { ...query, ttlMs: 600_000 } });
      await ana.redis.incr('k');
      await app.redis.eval('return redis.call("INCR", KEYS[1])', 1, 'k');
      await ana.redis.multi().set('k', '1').exec();
      await (await app.avro()).put('k', '2');
      await ana.ok('POST', '/rpc/batch', { query: { atomic: true }, body: { writes: [{ key: 'k', value: '3' }] } });
      await app.ok('DELETE', '/rpc', { query });
    }
    const headers = '[{"name":"bitacora-author","value":"eve"}]';
    expect((await cluster.doors(0).http('PUT', '/rpc', { query: { ...query, value: 1, headers } })).status).to.equal(
      400,
    );
    const { versions } = await historyAt(cluster.doors(0), query);
    const { ports, token } = cluster.doors(1);
    const command = ['dist/cli.js', 'history', 'k', '--limit', '2', '--node', `http://127.0.0.1:${ports.http}`];
    const { stdout } = await promisify(execFile)(process.execPath, command, { env: { BITACORA_TOKEN: token } });
    expect(stdout).to.match(/^\d-\d+\t\S+Z\tapp\tcurrent,deleted\n\d-\d+\t\S+Z\tana\told\t3\n$/);
    expect(versions.map(({ author }) => author).join()).to.equal(Array(8).fill('app,ana').join());
  });

  it('takes the header bitacora-author for its own only with RECORD_AUTHOR, and never keeps it in a change', async () => {
    const query = { key: 'k' };
    const eve = [{ name: 'bitacora-author', value: 'eve' }];
    const change = async () => {
      await cluster.doors(0, 'ana').ok('PATCH', '/rpc', { query: { ...query, ttlMs: 600_000 } });
      const { headers } = await cluster
        .doors(0)
        .ok<{ headers: object[] }>('GET', '/rpc', { query: { ...query, headers: true } });
      return [headers, (await historyAt(cluster.doors(0), query)).versions[0]!.author];
    };
    await start(1, {});
    await cluster.doors(0).ok('PUT', '/rpc', { query: { ...query, value: 1, headers: JSON.stringify(eve) } });
    expect((await historyAt(cluster.doors(0), query)).versions[0]!.author).to.equal('eve');
    expect(await change()).to.deep.equal([[], undefined]);
    await cluster.doors(0).ok('PUT', '/rpc', { query: { ...query, value: 1, headers: JSON.stringify(eve) } });
    await cluster.stop();
    cluster.set({ RECORD_AUTHOR: 'true' });
    await cluster.start([0]);
    expect(await change()).to.deep.equal([[], 'ana']);
  });

  it('shows the headers of each version in their order, without those that nodes make', async () => {
    await start(1, { RECORD_AUTHOR: 'true' });
    const lists = [
      [
        { name: 'cause', value: 'timeout' },
        { name: 'none', value: null },
        { name: 'cause', value: '/w==', encoding: 'base64' },
      ],
      undefined,
      [{ name: 'trace', value: 'a1' }],
    ];
    for (const list of lists) {
      const query = { key: 'k', value: 1, ttlMs: 600_000, headers: JSON.stringify(list) };
      await cluster.doors(0).ok('PUT', '/rpc', { query });
    }
    const { versions } = await historyAt(cluster.doors(0), { key: 'k' });
    expect(versions.map(({ headers }) => headers)).to.deep.equal(lists.toReversed());
  });

  it('escapes and shortens the headers that the command prints', async () => {
    const producer = kafkajsClient(stage.broker).producer();
    await producer.connect();
    const headers = { trace: 'x'.repeat(50_000), 'a\n': '\x1b[2J', many: Array<string>(5_000).fill('') };
    const messages = [{ key: 'k', value: '1', partition: 0, headers }];
    await producer.send({ topic: topic.name, messages }).finally(() => producer.disconnect());
    await start(1, {}, false);
    const { stderr } = await runCli(stage.broker, [
      'history',
      'k',
      '--node',
      `http://127.0.0.1:${cluster.doors(0).ports.http}`,
    ]);
    expect(stderr.length).to.be.below(2_100);
    expect(stderr).to.match(/^0-0 has the headers trace=x+…, a\\n=\\u001b\[2J, many=, .*…\n$/);
  });

  it('counts headers towards the size of a page, and loses no version for it', async () => {
    const producer = kafkajsClient(stage.broker).producer();
    await producer.connect();
    const message = { key: 'k', value: '1', partition: 0, headers: { h: Array<string>(20_000).fill('') } };
    await producer.send({ topic: topic.name, messages: Array(7).fill(message) }).finally(() => producer.disconnect());
    await start(1, {});
    const page = await cluster.doors(0).ok<{ versions: object[] }>('GET', '/rpc/history', { query: { key: 'k' } });
    expect(page.versions.length).to.be.within(1, 5);
    const { versions } = await historyAt(cluster.doors(0), { key: 'k' });
    expect(versions.map(({ offset }) => offset)).to.deep.equal([6, 5, 4, 3, 2, 1, 0]);
  });

  it('does not believe a client that names an author as nodes do', async () => {
    await start(1, { RECORD_AUTHOR: 'true' });
    const doors = cluster.doors(0, 'ana');
    const { partition } = await doors.ok<{ partition: number }>('PUT', '/rpc', {
      query: { key: 'k', value: 1, keepHeaders: true },
    });
    const admin = kafkajsClient(stage.broker).admin();
    const { clusterId } = await admin.describeCluster().finally(() => admin.disconnect());
    const calls = [{ name: 'write', args: [{ key: Buffer.from('k'), value: Buffer.from('2') }], author: 'eve' }];
    const name = `${encodeURIComponent(clusterId)}/${topic.name}`;
    await forwardAsPeer(doors, { topic: name, partition, calls, timeoutMs: 20_000 });
    const { versions } = await historyAt(cluster.doors(0), { key: 'k' });
    expect(versions.map(({ value, author }) => `${value} ${author}`)).to.deep.equal(['2 ana', '1 ana']);
  });

  it("shows Debezium's deletions as such, and the current version first among those of one time", async () => {
    const event = (op: string, after: object | null) =>
      JSON.stringify({ before: null, after, source: { connector: 'postgresql' }, op });
    const timestamp = `${Date.now()}`;
    await topic.produce([
      { key: 'k', value: event('c', { n: 1 }), partition: 1, timestamp },
      { key: 'k', value: event('d', null), partition: 1, timestamp },
      { key: 'k', value: event('c', { n: 2 }), partition: 0, timestamp },
    ]);
    await start(1, { VALUE_FORMAT: 'debezium' });
    const { versions } = await historyAt(cluster.doors(0), { key: 'k' });
    expect(versions.map(({ value, deleted }) => deleted ?? value)).to.deep.equal([{ n: 2 }, true, { n: 1 }]);
    expect(versions[1]!.lost).to.include('a value beats a deletion');
  });

  it('ends a page at 2 MiB, and has the records of a deleted spelling', async () => {
    const own = '{"a":1,"b":2}';
    const other = '{"b":2,"a":1}';
    for (const digit of '1234') await topic.produce([{ key: own, value: digit.repeat(800_000), partition: 0 }]);
    await topic.produce(['5', null].map((value) => ({ key: other, value, partition: 0 })));
    await start(1, { KEY_FORMAT: 'json' });
    const page = await cluster.doors(0).ok<{ versions: object[] }>('GET', '/rpc/history', { query: { key: own } });
    expect(page.versions.length).to.be.within(1, 5);
    const { versions } = await historyAt(cluster.doors(0), { key: own });
    expect(versions.map(({ offset }) => offset)).to.deep.equal([5, 4, 3, 2, 1, 0]);
  });

  it('is refused for a table of records', async () => {
    await start(1, { ROWS: 'records' });
    const { status, text } = await cluster.doors(0).http('GET', '/rpc/history', { query: { key: '0:0' } });
    expect(status).to.equal(400);
    expect(text).to.include('$record.key');
  });

  it('shows changed fields in the console, and restores a version only over the one shown', async function () {
    await start(1, { VALUE_FORMAT: 'json' }, false);
    const doors = cluster.doors(0);
    const query = { key: 'k' };
    const headers = '[{"name":"trace","value":"a1"},{"name":"none","value":null}]';
    const put = (price: number) =>
      doors.ok('PUT', '/rpc', { query: { ...query, headers }, body: { name: 'tea', price } });
    await put(1);
    await put(2);
    const browser = await orSkip(this, startBrowser({ hosts: [] }));
    try {
      const page = await browser.newPage();
      const click = (name: string) => page.getByRole('button', { name, exact: true }).last().click();
      await page.goto(`http://127.0.0.1:${doors.ports.http}/#/keys/${topic.name}?key=k`);
      await click('History');
      expect(await page.locator('.versions dl').first().textContent()).to.equal('price1 → 2');
      expect(await page.getByText('Headers: trace=a1, none=null').count()).to.equal(2);
      await click('Restore this version');
      await put(3);
      await click('Restore');
      await page.getByText('Somebody has changed this key').waitFor();
      await page.locator('.versions li').nth(2).waitFor();
      await click('Restore this version');
      await click('Restore');
      await page.getByText('Restored.').waitFor();
      expect(await doors.ok('GET', '/rpc', { query })).to.deep.include({ value: { name: 'tea', price: 1 } });
      await cluster.stop();
      cluster.set({ READ_ONLY: 'true' });
      await cluster.start([0]);
      await page.reload();
      await click('History');
      await page.locator('.versions li').nth(3).waitFor();
      expect(await page.getByText('Restore this version').count()).to.equal(0);
    } finally {
      await browser.close();
    }
  });
});
