import { expect } from 'chai';
import { NamedView } from '../../../src/query/named-view.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import { messagesOf } from '../../../src/sql/notice.ts';
import { Pins, type SqlClient, SqlService } from '../../../src/sql/service.ts';
import { SqlError } from '../../../src/sql/sql-error.ts';
import type { Statement } from '../../../src/sql/statement.ts';
import { TableApi } from '../../../src/table/api/table-api.ts';
import { linearizable } from '../../../src/table/consistency.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { Random } from '../../support/protocol/mutations.ts';
import { CopiedTopic, readerOf, type TopicOptions } from '../../support/rigs/copy-rig.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';
import { until } from '../../support/until.ts';

const types = { at: 'time', shipped: 'time', clean: 'time', logged: 'time', took: 'duration' } as const;
const orders = [
  { at: '2026-03-01T10:00:00.123456789Z', shipped: '2026-03-02T08:00:00+02:00', logged: '28/Feb/2026:10:00:00 +0000' },
  { at: '2026-03-02T10:00:00.5Z', shipped: '', logged: '01/Mar/2026:10:00:00 +0000' },
  { at: '2026-03-02T10:00:00Z', shipped: '2026-03-02T07:00:00Z', took: '1.500s' },
].map((row, n) => JSON.stringify({ ...row, n, clean: '2026-01-01 00:00:00,5 UTC' }));

describe('statements of release 0.3.0', function () {
  this.timeout(120_000);
  const options = { signal: new AbortController().signal, consistency: () => linearizable };
  const topics = new Map<string, CopiedTopic>();
  let sql: SqlService;
  let notices: readonly string[] = [];

  function apiOf(name: string): TableApi {
    const { table } = topics.get(name)!;
    return new TableApi(
      table,
      name === 'shared' ? readerOf('k') : undefined,
      undefined,
      undefined,
      table.views.get(name),
    );
  }
  const client: SqlClient = {
    rights: () => 'all',
    view: (name) => (topics.get(name)?.table.views.has(name) ? apiOf(name) : undefined),
    tables: async () => [...topics.keys()].map((name) => ({ name, isOpen: true })),
    table: async (name) => apiOf(name),
    openTable: apiOf,
  };

  async function open(
    name: string,
    values: readonly string[],
    settings: TopicOptions = { types },
  ): Promise<CopiedTopic> {
    const topic = new CopiedTopic(name, settings);
    topics.set(name, topic);
    await topic.table.run();
    await until(() => topic.table.isReadyHere);
    for (const [i, value] of values.entries()) topic.write(`k${i}`, value);
    return topic;
  }

  /** Returns the rows as one text, or the SQLSTATE of the error. */
  async function run(text: string, more: Partial<Statement> = {}, pins?: Pins): Promise<string> {
    try {
      const result = await sql.run(client, { text, ...more }, { ...options, pins });
      notices = messagesOf(result.notices);
      return (await result.next())?.join(';') ?? '';
    } catch (error) {
      if (error instanceof SqlError) return error.fault.state;
      throw error;
    }
  }

  before(async () => {
    const limits = { processesMax: 1, bytesMax: undefined, tablesBytesMax: 0, timeoutMs: 60_000, idleMs: 600_000 };
    sql = new SqlService({
      ...limits,
      clock: new FakeClock(),
      logger: silentLogger,
      metrics: new Metrics({ process: false }),
    });
    await open('t', orders);
    await open('strict', orders, { types, table: { strictColumns: true } });
    await open('padded', ['{"at":""}', '{"at":"2026-03-02T10:00:00Z"}', '{"at":"2026-03-02T10:00:00.000Z"}']);
    await open('counters', ['9', '10', 'hello'], {});
    await open('quoted', ['9', '"10"', 'hello'], {});
  });

  after(async () => {
    await sql?.stop();
    for (const { table } of new Set(topics.values())) await table.stop();
  });

  for (const [text, expected] of Object.entries({
    "select n from t where shipped <> '' order by n": '0;2',
    "select shipped from t where _key = 'k0' and shipped <> ''": '2026-03-02T08:00:00+02:00',
    "select at, extract(year from clean) from t where at like '%789Z'": '2026-03-01T10:00:00.123456789Z,2026',
    "select n from t order by nullif(shipped, '')::timestamptz": '0;2;1',
    "select n from t where shipped like '%' order by at": '0;2;1',
    'select left(at, 10), count(*) from t group by 1 order by 1': '2026-03-01,1;2026-03-02,2',
    "select max(split_part(at, 'T', 1)) from t": '2026-03-02',
    "select min(to_timestamp(logged, 'DD/Mon/YYYY'))::date from t": '2026-02-28',
    "select sum(rtrim(took, 's')::float) from t": '1.5',
    "select coalesce(took, 'never') from t limit 1": 'never',
    "select _key from t where shipped = '' union select 'a' order by 1": 'a;k1',
    "select n from t where at <> '' and at in ('2026-03-01T10:00:00.123456789Z', 'never')": '0',
    "select count(distinct at), count(distinct logged) from t where shipped <> ''": '2,1',
    "select count(distinct left(shipped, 10)) from t where shipped <> ''": '1',
    "select count(*) from t where shipped <> '' group by case shipped when '' then 'no' else 'yes' end": '2',
    "select count(_value) from t, counters where shipped = ''": '3',
    'select sum(_value), count(*) from counters': '19,2',
    'select _value from counters order by 1 desc': '10;9',
  })) {
    it(`run with a notice: ${text}`, async () => {
      expect(await run(text)).to.equal(expected);
      expect(notices[0]).to.include('as bitacora 0.3.0 did');
    });
  }

  it('read a column as text although one text was cut inside an emoji', async () => {
    const rows = ['b', 'a\ud83d', 'c1'].map((msg) => JSON.stringify({ msg }));
    for (const strictColumns of [false, true]) {
      const name = `cut_${strictColumns}`;
      await open(name, rows, { table: { strictColumns } });
      expect(await run(`select msg from ${name} where msg <> 'c1' order by msg`)).to.equal('a\ufffd;b');
      expect(notices[0]).to.include('the type text');
      expect(await run(`select msg from ${name} where _key = 'k0'`)).to.equal('"b"');
    }
  });

  for (const [text, state] of Object.entries({
    "select n from strict where shipped <> ''": '22007',
    "select n from t where at = '2026-03-x'": '22007',
    'select left(clean, 4) from t': '42883',
    "select n from t where shipped <> '' order by shipped": '22007',
    "select n from t where shipped <> '' and shipped > '2026-03-02T07'": '22007',
    "select max(nullif(shipped, '')) from t": '22007',
    'select rank() over (order by lower(at)) from t': '42883',
    'select n from t order by left(at, 22)': '42883',
    'select n from t order by left(shipped, 13)': '42883',
    'select n from t order by left(logged, 11)': '42883',
    "select 'a' union select trim(at) from t order by 1": '42883',
    "with w as (select trim(at) x, n from t) select n from w where (x, n) > ('2026', 1)": '42883',
    "select '2026' > all (select trim(at) from t)": '42883',
    "select n from t where shipped <> '' and at = '2026-03-02 10:00:00+00'": '22007',
    "select n from t where nullif(shipped, '') in ('2026-03-02T06:00:00Z', '2026-03-02T07:00:00Z')": '22007',
    "select a.n from t a join t b on a.at = b.logged where a.at <> ''": '22007',
    "select n from t where at in (select logged from t where logged <> '')": '22007',
    "select at from t except select logged from t where logged <> ''": '22007',
    "select count(distinct at) from padded where at <> ''": '22007',
    "select count(*) from padded where at <> '' group by at": '22007',
    "select at from padded where at <> '' and at = any ('{2026-03-02T10:00:00Z}')": '22007',
    "select at from padded where at <> '' union select 'a' union all select 'b'": '22007',
    'select count(distinct trim(at)) from padded': '42883',
    'select sum(_value) from quoted': '42883',
  })) {
    it(`keep their error: ${text}`, async () => expect(await run(text)).to.equal(state));
  }

  it('leave other statements and the catalogue with the present types', async () => {
    await run("select n from t where shipped <> ''");
    const type = "select udt_name from information_schema.columns where table_name = 't' and column_name = 'shipped'";
    expect(await run(type)).to.equal('timestamptz');
    expect(await run('select min(shipped), count(shipped) from t')).to.equal('2026-03-02 06:00:00+00,2');
    expect(await run('select count(_value) from counters')).to.equal('3');
  });

  it('are prepared and explained', async () => {
    for (const [where, value] of [
      ['at like $1', '%.5Z'],
      ['shipped = $1', ''],
    ] as const) {
      const text = `select n from t where _key = 'k1' and ${where}`;
      const { parameterTypes } = await sql.describe(client, { text }, options);
      expect(await run(text, { parameterTypes, parameters: [value] })).to.equal('1');
    }
    expect(await run("explain select n from t where shipped = ''")).to.include('DuckDB');
  });

  for (const [condition, isChecked] of Object.entries({
    'at = any ($1)': true,
    "at = any ('{TIME}')": true,
    'at in (select unnest($1::text[]))': true,
    "case at when 'TIME' then true end": true,
    "at in (values ('TIME'), ('never'))": true,
    "(n, at) in (select 2, 'TIME')": true,
    'array_position($1, at) > 0': true,
    'array[at] && $1': true,
    'at collate "C" = \'TIME\'': true,
    "at = upper('TIME')": false,
    "trim(at) = 'TIME'": false,
    "at = any (string_to_array('TIME', ','))": false,
    'at = _key': false,
  })) {
    it(`miss no time that is spelled differently: ${condition}`, async () => {
      const find = (time: string): Promise<string> =>
        run(`select n from t where at <> '' and ${condition.replace('TIME', time)}`, {
          parameters: condition.includes('$1') ? [`{${time}}`] : [],
        });
      expect(await find('2026-03-02T11:00:00+01:00')).to.equal('22007');
      expect(await find('2026-03-02T10:00:00Z')).to.equal(isChecked ? '2' : '22007');
    });
  }

  it('say how to find a row by a time with nanoseconds', async () => {
    const time = '2026-03-01T10:00:00.123456789Z';
    for (const [condition, ...parameters] of [
      [`at = '${time}'`],
      [`_key = 'k0' and at = '${time}'`],
      ["_key = 'k0' and at = $1", time],
    ]) {
      await run(`select n from t where ${condition}`, { parameters });
      expect(notices.join(), condition).to.include('first six decimals');
    }
    expect(await run(`select n from t where at = '${time.replace('789', '')}'`)).to.equal('0');
    expect(notices.join()).not.to.include('first six decimals');
  });

  it('keep the type of times if only a cut text needs another', async () => {
    await open('cut_beside', [JSON.stringify({ msg: 'a\ud83d', at: '2026-03-01T10:00:00.123456789Z' })]);
    expect(await run("select at from cut_beside where msg like 'a%'")).to.equal('2026-03-01 10:00:00.123456+00');
    expect(await run("select extract(year from at) from cut_beside where msg like 'a%'")).to.equal('2026');
  });

  it('round a constant as PostgreSQL does', async () => {
    const time = "timestamptz '2026-03-02T06:59:59.9999999Z'";
    const text = `select n, ${time} from t where shipped = ${time} and at > ${time}`;
    expect(await run(text)).to.equal('2,2026-03-02 07:00:00+00');
  });

  it('compare a time with a parameter only if that is spelled as the rows are', async () => {
    const text = "select n from t where at <> '' and at = $1";
    expect(await run(text, { parameters: ['2026-03-02T10:00:00Z'] })).to.equal('2');
    expect(await run(text, { parameters: ['2026-03-02T10:00:00.000Z'] })).to.equal('22007');
  });

  it('see the pinned rows in a transaction, and later writes outside it', async () => {
    const topic = await open('pinned', orders);
    const text = "select n from pinned where shipped = '' order by n";
    const pins = new Pins();
    await run('select count(*) from pinned', {}, pins);
    topic.write('k0', '{"n":0,"shipped":""}');
    expect([await run(text), await run(text, {}, pins)]).to.deep.equal(['0;1', '1']);
    pins.close();
  });

  for (const isPinned of [false, true]) {
    it(`find one time with nanoseconds among many rows${isPinned ? ', in a transaction' : ''}`, async () => {
      const name = `many_${isPinned}`;
      const rowOf = (n: number): string => `{"n":${n},"at":"2026-03-01T10:00:00${n === 2_501 ? '.000000001' : ''}Z"}`;
      await open(
        name,
        Array.from({ length: 3_000 }, (_, n) => rowOf(n)),
      );
      const pins = isPinned ? new Pins() : undefined;
      expect(await run(`select count(*) from ${name} where at like '%:00Z'`, {}, pins)).to.equal('2999');
      expect(await run(`select n from ${name} where at like '%1Z'`, {}, pins)).to.equal('2501');
      pins?.close();
    });
  }

  it(`show the written texts while rows and types change, with TEST_SEED=${testSeed}`, async () => {
    const random = new Random(testSeed);
    const topic = await open('changing', ['{"at":""}']);
    const model = new Map([['k0', '']]);
    for (let n = 0; n < 30; n += 1) {
      const key = random.pick(['k1', 'k2']);
      const at = random.pick(['', 'NA', '2026-03-01', '2026-03-01T10:00:00.123456789+01:00', undefined]);
      topic.write(key, at === undefined ? null : JSON.stringify({ at, n }));
      if (at === undefined) model.delete(key);
      else model.set(key, at);
      await run(`select max(${random.pick(['at', 'n', '_version'])}) from changing`);
      const expected = [...model].filter(([, text]) => text !== '').sort();
      expect(await run("select _key, at from changing where at <> '' order by 1")).to.equal(expected.join(';'));
    }
  });

  it('depend only on the rows that the client may read', async () => {
    const topic = await open('shared', orders);
    topic.write('foreign', '{"shipped":"","clean":""}');
    topics.set('v', topic);
    topic.table.views = new Map([
      ['v', new NamedView({ name: 'v', where: '{"n":1}', fields: ['shipped', 'clean'], relations: [] })],
    ]);
    for (const name of ['shared', 'v']) {
      expect(await run(`select _key from ${name} where shipped = ''`)).to.equal('k1');
      expect(await run(`select _key from ${name} where clean = ''`)).to.equal('22007');
    }
  });
});
