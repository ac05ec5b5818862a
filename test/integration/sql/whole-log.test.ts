import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { testSeed } from '../../support/generators/seeds.ts';
import { type OwnKafka, ownKafka } from '../../support/kafka/kafka.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { createTopic, keepsOldRecords, produceRaw } from '../../support/kafka/topics.ts';
import { AccessFile, tokenOf } from '../../support/nodes/access-file.ts';
import { runCli } from '../../support/nodes/cli-process.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { Random } from '../../support/protocol/mutations.ts';

interface PgClient {
  connect(): Promise<void>;
  end(): Promise<void>;
  on(event: 'notice', listener: (notice: { message: string }) => void): void;
  query(query: object): Promise<{ rows: (string | null)[][] }>;
}

const pg: { Client: new (options: object) => PgClient } = createRequire(import.meta.url)('pg');
const count = 3_000;
const minuteMs = 60_000;
const firstMs = Math.floor(Date.now() / minuteMs - 3 * count - 60) * minuteMs;
const at = (i: number): string => new Date(firstMs + i * minuteMs).toISOString();

/** Each record is a minute later than the one before, but every 50th is a day late. Only old records are odd. */
function recordOf(i: number) {
  const value = {
    id: i,
    n: i === 700 ? 2.5 : i === 900 ? 5_000_000_000 : i % 11 === 0 ? null : i % 17,
    level: ['info', 'warn', 'error'][i % 3],
    customer: `c${i % 7}`,
    ok: i % 5 === 0 ? undefined : i % 2 === 0,
    code: i === 1_200 ? 'none' : i % 13,
    old: i >= 1_000 && i < 1_010 ? i : undefined,
    pad: 'x'.repeat(1_000),
  };
  const minute = i % 50 === 49 && i > 1_440 ? i - 1_440 : i;
  const timestamp = String(firstMs + minute * minuteMs);
  return { key: `${i % 4 === 0 ? 'eu' : 'us'}:${i}`, value: JSON.stringify(value), partition: i % 3, timestamp };
}

describe('SQL over the whole log', function () {
  this.timeout(60_000);
  const folder = mkdtempSync(join(tmpdir(), 'bitacora-whole-log-'));
  const clients: PgClient[] = [];
  let kafka: OwnKafka;
  let access: AccessFile;
  let node: InProcessNode;
  let port: number;

  async function session(user: string, mode?: string) {
    const options = mode && `-c bitacora.records=${mode}`;
    const client = new pg.Client({ host: '127.0.0.1', port, user, password: tokenOf(user), options });
    const notices: string[] = [];
    client.on('notice', ({ message }) => notices.push(message));
    await client.connect();
    clients.push(client);
    const types = { getTypeParser: () => (text: string) => text };
    const rows = async (text: string, values?: unknown[]) =>
      (await client.query({ text, values, rowMode: 'array', types })).rows;
    const failure = (text: string) =>
      rows(text).then(String, (error) => `${error.code} ${error.message} ${error.hint}`);
    return { rows, failure, notices };
  }

  async function fill(topic: string, total: number): Promise<void> {
    await createTopic(kafka, topic, { partitions: 3, config: keepsOldRecords });
    for (let first = 0; first < total; first += 1_500) {
      const records = Array.from({ length: 1_500 }, (_, i) => recordOf(first + i));
      await produceRaw(kafka, topic, records);
    }
  }

  before(async function () {
    kafka = await ownKafka(this);
    await Promise.all(['whole', 'events', 'moving'].map((topic) => fill(topic, count)));
    await Promise.all(['huge', 'huge2', 'huge3'].map((topic) => fill(topic, 3 * count)));
    await createTopic(kafka, 'customers', { config: { 'cleanup.policy': 'compact' } });
    const customers = [0, 1, 2, 3].map((i) => ({
      key: `c${i}`,
      value: `{"name":"N${i}"}`,
      timestamp: String(firstMs),
    }));
    await produceRaw(kafka, 'customers', customers);
    access = new AccessFile({
      ana: ['read', 'sql', 'history'],
      reader: ['read', 'sql'],
      narrow: ['read', 'sql', 'history:events/eu:'],
      eu: ['read:events/eu:', 'sql', 'history'],
    });
    const small = { rows: 'records', memoryMax: '1MiB' };
    const tables = {
      whole: { rows: 'records', memoryMax: '32MiB' },
      events: small,
      moving: small,
      huge: small,
      customers: {},
    };
    const views = { errors: { table: 'events', where: { level: 'error' }, fields: ['id'] } };
    writeFileSync(join(folder, 'tables.yaml'), JSON.stringify({ tables, views }));
    port = await freePort();
    node = await InProcessNode.start({
      BROKER_LIST: kafka.brokerList,
      CONFIG_FILE: join(folder, 'tables.yaml'),
      ACCESS_FILE: access.path,
      BITACORA_SQL_PORT: String(port),
      BITACORA_LOG_BYTES_MAX: '6MiB',
    });
    node.token = tokenOf('ana');
    await node.ready();
  });

  after(async () => {
    await Promise.all(clients.map((client) => client.end()));
    await node?.end();
    await kafka?.stop();
    access?.remove();
    rmSync(folder, { recursive: true });
  });

  it('gives the results of a table that holds everything', async () => {
    const { rows, notices } = await session('ana', 'complete');
    const random = new Random(testSeed);
    const test = (t: string): string =>
      random.pick([
        `${t}.n ${random.pick(['=', '<>', '<', '>='])} ${random.pick(['3', '2.5', '16'])}`,
        `${t}.level in ('error', 'warn')`,
        `${t}.n not in (1, 2)`,
        `${t}.n = any('{1,2,null}')`,
        `${t}.n is null`,
        `not ${t}.ok`,
        `${t}._timestamp >= '${at(random.below(count))}'`,
        `${t}._timestamp < '${at(random.below(count))}'`,
      ]);
    const where = (t: string): string => `(${test(t)} ${random.pick(['and', 'or'])} ${test(t)})`;
    const forms = [
      () => `select level, count(*), sum(n)::float8 from T a where ${where('a')} group by 1 order by 1`,
      () => `select id from T a where ${where('a')} order by n ${random.pick(['asc', 'desc'])}, id limit 7 offset 2`,
      () =>
        `select count(*), sum(b.id) from T a left join T b on b.id = a.id + 1 and ${where('b')} where ${where('a')}`,
      () =>
        `select name, count(*) from T a join customers c on c._key = customer where ${where('a')} group by 1 order by 1`,
    ];
    const statements = [
      'select count(*) from T',
      `select count(*) from T where _timestamp >= '${at(100)}' and _timestamp < '${at(160)}'`,
      `select count(*) from T where _timestamp < '${at(1_500)}'::date`,
      `select sum(old) from T where _timestamp between '${at(990)}' and '${at(1_005)}'`,
      'select sum(n / 2), pg_typeof(min(n)) from T',
      'select code::text, count(*) from T group by 1 order by 1',
      'select distinct customer from T order by 1 limit 5',
      'select count(*) from (select id from T where n = 3 limit 100) s',
      'select id, _key, _record_key from T order by _timestamp desc nulls last, id limit 3',
      'select id from T where id < 20 order by _timestamp desc nulls last limit 3',
      `select to_jsonb(a) - 'pad' from T a where id = 1001`,
      ...Array.from({ length: 8 }, (_, i) => forms[i % forms.length]!()),
    ];
    for (const text of statements) {
      const expected = await rows(text.replace(/\bT\b/g, 'whole'));
      expect(await rows(text.replace(/\bT\b/g, 'events')), text).to.deep.equal(expected);
    }
    expect(await rows('select count(*) from events where level = $1', ['error'])).to.deep.equal([['1000']]);
    expect(notices.join()).to.not.include('lacks records');
  });

  it('has one now() in the read and in the statement', async () => {
    const { rows } = await session('ana', 'complete');
    const oldest = `'${at(0)}'::timestamptz + (now() - statement_timestamp())`;
    const isEven = `(extract(milliseconds from now())::int % 2)`;
    expect(await rows(`select count(*) from events where _timestamp >= ${oldest}`)).to.deep.equal([[`${count}`]]);
    for (let i = 0; i < 3; i += 1) {
      expect(await rows(`select id - ${isEven} from events where id = ${isEven}`)).to.deep.equal([['0']]);
    }
  });

  it('reads only memory on a node unless the session asks, and shows no other session what it has read', async () => {
    const { rows, failure, notices } = await session('ana');
    expect(await rows('show bitacora.records')).to.deep.equal([['memory']]);
    expect(Number(await rows('select count(*) from events'))).to.be.within(1, count / 2);
    expect(notices.join()).to.include('"events" lacks records');
    await rows(`set bitacora.records = 'log'`);
    expect(await rows('select count(old) from events')).to.deep.equal([['10']]);
    expect(await failure('select olde from events')).to.match(/^42703 .*"events.old"/);
    await rows('reset bitacora.records');
    expect(await failure('select (null::events).old')).to.match(/^42703/);
    expect(await failure('select old from events')).to.match(/^42703/);
    expect(await failure(`set bitacora.records = 'all'`)).to.match(/^0A000 .*'complete'/);
  });

  it('warns or fails beyond the limit on bytes, which a LIMIT and a late bound stay within', async () => {
    const { rows, failure, notices } = await session('ana', 'log');
    expect(Number(await rows('select count(*) from huge'))).to.be.within(1, count);
    expect(notices[0]).to.match(/only the records in memory.* _timestamp.* BITACORA_LOG_BYTES_MAX/);
    await rows(`set bitacora.records = 'complete'`);
    expect(await failure('select count(*) from huge')).to.match(/^54000 .* BITACORA_LOG_BYTES_MAX/);
    expect(await rows(`select id from huge where level = 'warn' limit 5`)).to.have.length(5);
    const late = `select count(*) from huge where _timestamp >= '${at(7_000)}' and id % 50 <> 49`;
    expect(await rows(late)).to.deep.equal([['1960']]);
  });

  it('ends all reads of a REPEATABLE READ transaction at the same offsets', async () => {
    const { rows } = await session('ana', 'complete');
    await rows(`set bitacora.consistency = 'linearizable'`);
    await rows('begin isolation level repeatable read');
    expect(await rows('select count(*) from moving')).to.deep.equal([[`${count}`]]);
    await produceRaw(kafka, 'moving', [recordOf(count)]);
    expect(await rows('select count(*) from moving')).to.deep.equal([[`${count}`]]);
    await rows('commit');
    expect(await rows('select count(*) from moving')).to.deep.equal([[`${count + 1}`]]);
  });

  it('needs the right to the history of all that the token may read, and refuses a view', async () => {
    for (const user of ['reader', 'narrow']) {
      const { rows, failure } = await session(user, 'log');
      expect(await failure('select count(*) from events')).to.match(/^42501 .* history/);
      expect(await failure('select old from events')).to.match(/^42703/);
      expect(await rows(`select count(*) from events where _timestamp >= '${at(count - 10)}'`)).to.deep.equal([['9']]);
    }
    expect(await (await session('ana', 'log')).failure('select count(*) from errors')).to.include('not of a view');
    const { rows } = await session('eu', 'complete');
    expect(await rows('select count(*), max(left(_record_key, 2)) from events')).to.deep.equal([['750', 'eu']]);
  });

  it('answers over three large topics with a broker, within --since and --until', async () => {
    const total = (topic: string): string => `(select count(*) from ${topic}) as ${topic}`;
    const script = `select ${['huge', 'huge2', 'huge3', 'events', 'whole', 'customers'].map(total)}`;
    const flags = ['--since', `events:${at(100)},whole:${at(2_900)}`, '--until', `${at(9_000)},events:${at(200)}`];
    const { stdout, stderr } = await runCli(kafka, [
      'sql',
      '--memory-max',
      '16MiB',
      '--complete',
      '--json',
      ...flags,
      script,
    ]);
    const counts = { huge: 9_000, huge2: 9_000, huge3: 9_000, events: 102, whole: 98, customers: 4 };
    expect(stdout.toString(), stderr).to.equal(`${JSON.stringify(counts)}\n`);
    const empty = await runCli(kafka, ['sql', '--since', '1d', '--until', '2d', 'select 1']);
    expect([empty.code, empty.stderr.includes('must be earlier')]).to.deep.equal([2, true]);
  });
});
