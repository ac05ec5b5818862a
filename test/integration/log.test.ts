import { randomBytes } from 'node:crypto';
import { expect } from 'chai';
import { type LogAnswer, logAnswerOf } from '../support/clients/log-lines.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { setQuotas } from '../support/kafka/quotas.ts';
import {
  abortedTransaction,
  createTopic,
  freshTopicName,
  keepsOldRecords,
  openTransaction,
  produceRaw,
} from '../support/kafka/topics.ts';
import { AccessFile, basic, linesOf } from '../support/nodes/access-file.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { until } from '../support/until.ts';

const dayMs = 86_400_000;

describe('POST /rpc/log', function () {
  this.timeout(120_000);
  let kafka: Kafka;
  let node: InProcessNode;
  let topic: string;
  let access: AccessFile | undefined;

  before(async function () {
    kafka = await sharedKafka(this);
  });
  beforeEach(() => {
    topic = freshTopicName('log');
  });
  afterEach(async () => {
    await node.stop();
    access?.remove();
    access = undefined;
  });

  async function start(more: Record<string, string>): Promise<void> {
    const usual = {
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: topic,
      KAFKA_CLIENT_ID: topic,
      SNAPSHOT_INTERVAL_MS: '0',
    };
    node = await (
      await InProcessNode.start({ ...usual, ...(access && { ACCESS_FILE: access.path }), ...more })
    ).ready();
  }

  /** Writes a week of orders of about 1 kB that cannot be compressed. */
  async function fill(count: number): Promise<void> {
    await createTopic(kafka, topic, { partitions: 2, config: keepsOldRecords });
    const firstMs = Date.now() - 7 * dayMs;
    for (let first = 0; first < count; first += 100) {
      const records = Array.from({ length: 100 }, (_, i) => ({
        key: `${(first + i) % 2 === 0 ? 'eu' : 'us'}:${first + i}`,
        value: JSON.stringify({ number: `ORD-${first + i}.`, noise: randomBytes(700).toString('base64') }),
        timestamp: String(Math.floor(firstMs + ((first + i) * 7 * dayMs) / count)),
      }));
      await produceRaw(kafka, topic, records);
    }
  }

  const send = (body: object, init: RequestInit = {}): Promise<Response> =>
    node.fetch('/rpc/log', { method: 'POST', body: JSON.stringify(body), ...init });

  async function ask(body: object, name?: string): Promise<LogAnswer> {
    const response = await send(body, name === undefined ? {} : { headers: basic(name) });
    return logAnswerOf(response.status, await response.text());
  }

  /** Reads a response until its text has this part, and returns a function that reads the rest. */
  async function readUntil(response: Response, part: string): Promise<() => Promise<LogAnswer>> {
    const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
    let text = '';
    const more = async (): Promise<boolean> => {
      const { value = '', done } = await reader.read();
      text += value;
      return !done;
    };
    while (!text.includes(part)) {
      if (!(await more())) throw new Error(`The response lacks ${part}: ${text.slice(-500)}`);
    }
    return async () => {
      while (await more());
      return logAnswerOf(response.status, text);
    };
  }

  it('finds a record that memory has dropped, while a query from memory keeps its meaning', async () => {
    await fill(20_000);
    await start({ ROWS: 'records', MEMORY_MAX: '16MiB' });
    const where = { $search: 'ord-7.' };
    const fromMemory = await node.fetch('/rpc/query', { method: 'POST', body: JSON.stringify({ where }) });
    expect(await fromMemory.json()).to.deep.include({ entries: [] });
    const found = await ask({ where, fields: ['number'] });
    expect(found.entries.map(({ table, value }) => [table, value])).to.deep.equal([[topic, { number: 'ORD-7.' }]]);
    expect(found).to.include({ complete: true, examined: 20_000 });
    expect((await ask({ tables: ['*-log-*', topic], count: true, until: '6d' })).count).to.be.closeTo(2_857, 5);
  });

  it('counts what an open transaction hides, also if Kafka finds no offset for the time', async () => {
    await createTopic(kafka, topic, { config: keepsOldRecords });
    await produceRaw(kafka, topic, [{ value: '{"n":1}', timestamp: String(Date.now() - dayMs) }]);
    await abortedTransaction(kafka, topic, [{ value: '{"n":2}' }]);
    await start({ ROWS: 'records' });
    const open = await openTransaction(kafka, topic, [{ value: '{"n":3}' }]);
    await produceRaw(kafka, topic, [{ value: '{"n":4}' }]);
    const hidden = await ask({ since: '1h' });
    expect([hidden.entries, hidden.complete, hidden.gaps!.map(({ code }) => code)]).to.deep.equal([
      [],
      false,
      ['hidden'],
    ]);
    await open.commit();
    const all = await until(async () => ((await ask({ count: true })).complete ? ask({}) : undefined));
    expect(all.entries.map(({ value }) => value.n)).to.deep.equal([4, 3, 1]);
  });

  it('shows the earlier values and deletions of a table of keys, without the headers of nodes', async () => {
    await start({ CREATE_TOPIC: 'true' });
    await node.fetch('/rpc?key=a&ttlMs=600000', { method: 'PUT', body: '{"n":1}' });
    await node.fetch('/rpc?key=a', { method: 'DELETE' });
    const { entries } = await ask({ fields: ['n', '$record.key', '$record.headers'] });
    const $record = { key: 'a', headers: {} };
    expect(entries.map(({ value }) => value)).to.deep.equal([{ $record }, { n: 1, $record }]);
  });

  it('refuses what it cannot honour', async () => {
    await fill(100);
    await start({ ROWS: 'records' });
    const bodies = [
      { prefix: 'eu' },
      { include: ['customer'] },
      { since: 'yesterday' },
      { since: '1d', until: '2d' },
      { tables: [] },
      { tables: 'orders' },
      { tables: ['a b'] },
      { oldestFirst: true, count: true },
      { readToEnd: 'yes' },
      { after: 'nonsense' },
    ];
    for (const body of bodies) {
      expect(await ask(body), JSON.stringify(body)).to.include({ status: 400, code: 'parameter_invalid' });
    }
    for (const name of ['other', 'other*']) expect(await ask({ tables: [name] })).to.include({ code: 'table_unknown' });
  });

  it('needs the right history, keeps to its prefixes, and ends when they change', async () => {
    await fill(2_000);
    access = new AccessFile({ reader: ['read'], eu: ['read', 'history:*/eu:'] });
    await start({ ROWS: 'records', BITACORA_LOG_BYTES_PER_SECOND: '64KiB', SINCE: '1h' });
    expect(await ask({}, 'reader')).to.include({ status: 403 });
    expect(await ask({ tables: ['*'] }, 'reader')).to.include({ code: 'table_unknown' });
    const own = await ask({}, 'eu');
    expect(own.entries.map(({ value }) => (value.$record as { key: string }).key)).to.deep.equal(
      [1998, 1996, 1994, 1992, 1990].map((n) => `eu:${n}`),
    );
    expect([own.gaps!.map(({ code }) => code), own.bytes]).to.deep.equal([['table_since'], undefined]);
    await node.stop();
    await start({ ROWS: 'records', BITACORA_LOG_BYTES_PER_SECOND: '64KiB' });
    const rest = await readUntil(await send({ limit: 10_000 }, { headers: basic('eu') }), '"entry"');
    access.write(linesOf({ eu: ['read'] }));
    expect(await rest()).to.include({ code: 'access_denied' });
  });

  it('frees its place when the client leaves, and tells a client what is left when the node stops', async () => {
    await fill(2_000);
    await start({ ROWS: 'records', BITACORA_LOG_BYTES_PER_SECOND: '64KiB' });
    const leaving = new AbortController();
    for (let i = 0; i < 4; i += 1) {
      await readUntil(await send({ count: true }, { signal: leaving.signal }), '"progress"');
    }
    expect(await ask({ count: true })).to.include({ status: 503, code: 'too_many_log_queries' });
    leaving.abort();
    await until(async () => (await node.metric('bitacora_watchers')) === 0);
    const rest = await readUntil(await send({ count: true, interim: true }), '"count":');
    const [answer] = await Promise.all([rest(), node.stop()]);
    expect([answer.gaps!.map(({ code }) => code), answer.complete]).to.deep.equal([['cancelled'], false]);
    expect(answer.count).to.equal(answer.offsetsDone);
  });

  it('ends a page of large entries by its size, and cancels the query of a client that reads nothing', async () => {
    await createTopic(kafka, topic, { partitions: 1, config: keepsOldRecords });
    const value = JSON.stringify({ text: 'x'.repeat(512 * 1024) });
    for (let i = 0; i < 40; i += 1) await produceRaw(kafka, topic, [{ value }]);
    await start({ ROWS: 'records' });
    const page = await ask({});
    expect([page.entries.length, typeof page.after]).to.deep.equal([32, 'string']);
    const { after } = node.clock;
    node.clock.after = (delayMs, action) => after.call(node.clock, delayMs === 60_000 ? 200 : delayMs, action);
    try {
      const unread = await send({});
      await until(async () => (await node.metric('bitacora_watchers')) === 0);
      expect(await unread.text().catch(() => 'cut')).to.equal('cut');
    } finally {
      node.clock.after = after;
    }
  });

  it('pauses while Kafka throttles the node, so that its table still follows the topic', async () => {
    await fill(8_000);
    await start({ ROWS: 'records', MEMORY_MAX: '16MiB', KAFKA_CLIENT_ID: `${topic}-quota` });
    await setQuotas(kafka, `${topic}-quota`, { consumer_byte_rate: 1_000_000 });
    const leaving = new AbortController();
    await until(async () => {
      const response = await send({ count: true }, { signal: leaving.signal });
      return readUntil(response, 'consumer_byte_rate').catch(() => undefined);
    });
    await produceRaw(kafka, topic, [{ value: '{"fresh":true}' }]);
    const fresh = () => node.fetch(`/rpc/query?count=true&where=${encodeURIComponent('{"fresh":true}')}`);
    await until(async () => ((await (await fresh()).json()) as { count: number }).count === 1);
    leaving.abort();
  });
});
