import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { Postgres } from '../support/debezium/postgres.ts';
import { runCount, testCount } from '../support/generators/counts.ts';
import { testSeed } from '../support/generators/seeds.ts';
import { orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { Random } from '../support/protocol/mutations.ts';
import { wrapped } from '../support/samples/connect-records.ts';
import { drawUntidy, pathStatements } from '../support/sql/paths.ts';

interface PgClient {
  connect(): Promise<void>;
  end(): Promise<void>;
  query(query: object): Promise<{ rows: string[][] }>;
}

type Session = (text: string, values?: unknown[]) => Promise<string[][]>;

const pg: { Client: new (options: object) => PgClient } = createRequire(import.meta.url)('pg');
const random = new Random(testSeed);
/** The first hundred rows of each kind travel whole, and only later ones as vectors. */
const rowCount = 600;
const oddValues: Record<number, string> = {
  500: String.raw`{"a":"x","z":[{"y":"\u0000"}]}`,
  501: String.raw`{"a":"x","\ud800":1}`,
};

const plainRow = (id: number): string =>
  `{"id":${id},"data":${drawUntidy(random)},"odd":${oddValues[id] ?? '{"a":"y"}'}}`;
const withSchema = (id: number, type: object, data: unknown): string =>
  wrapped(
    [
      { field: 'id', type: 'int32' },
      { field: 'data', ...type },
    ],
    JSON.stringify({ id, data }),
  );
const time = { type: 'int64', name: 'org.apache.kafka.connect.data.Timestamp', optional: true };
const struct = {
  type: 'struct',
  fields: [
    { field: 'a', ...time },
    { field: 'b', type: 'array', items: time },
  ],
};
const kinds: Record<string, { settings: object; rowOf(id: number): string }> = {
  plain: { settings: {}, rowOf: plainRow },
  declared: { settings: { types: { 'data.a.a': 'number', 'data.b.a': 'time' } }, rowOf: plainRow },
  typed: {
    settings: { valueFormat: 'connect' },
    rowOf: (id) =>
      id % 2 === 0
        ? withSchema(id, { type: 'string', name: 'io.debezium.data.Json' }, drawUntidy(random))
        : withSchema(id, struct, { a: id % 3 === 0 ? null : id, b: [id] }),
  },
};

// Each kind has three tables with the same records. PostgreSQL gets the whole values from `whole`. The statements run
// on `copy`, whose values are never copied whole, and on `log`, whose records do not fit into memory.
describe('paths into JSON, compared with PostgreSQL', function () {
  this.timeout(600_000);
  const stops: (() => unknown)[] = [];
  let ours: Session;
  let theirs: Session;

  async function session(options: object): Promise<Session> {
    const client = new pg.Client({ host: '127.0.0.1', user: 'postgres', ...options });
    await client.connect();
    stops.push(() => client.end());
    const types = { getTypeParser: () => String };
    return async (text, values) => (await client.query({ text, values, rowMode: 'array', types })).rows;
  }

  before(async function () {
    const postgres = await orSkip(this, Postgres.launch());
    stops.push(() => postgres.stop());
    await postgres.sql("CREATE DATABASE judge TEMPLATE template0 LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'");
    theirs = await session({ port: postgres.port, database: 'judge' });
    const kafka = await sharedKafka(this);
    const tables: Record<string, object> = {};
    for (const [kind, { settings, rowOf }] of Object.entries(kinds)) {
      const records = Array.from({ length: rowCount }, (_, id) => ({
        key: 'k'.repeat(2_000),
        value: rowOf(id),
        headers: { h: `${id % 3}` },
        partition: 0,
      }));
      for (const way of ['whole', 'copy', 'log']) {
        const topic = freshTopicName(way);
        await createTopic(kafka, topic, { partitions: 1 });
        for (let at = 0; at < rowCount; at += 200) await produceRaw(kafka, topic, records.slice(at, at + 200));
        tables[`${kind}_${way}`] = { topic, rows: 'records', ...settings, ...(way === 'log' && { memoryMax: '1MiB' }) };
      }
    }
    const view = { table: 'plain_whole', where: { id: { $gt: 5 } }, fields: ['id', 'data.a'] };
    const folder = mkdtempSync(join(tmpdir(), 'bitacora-paths-'));
    stops.push(() => rmSync(folder, { recursive: true }));
    const CONFIG_FILE = join(folder, 'tables.json');
    writeFileSync(CONFIG_FILE, JSON.stringify({ tables, views: { view_whole: view, view_copy: view } }));
    const port = await freePort();
    const node = await InProcessNode.start({
      BROKER_LIST: kafka.brokerList,
      CONFIG_FILE,
      BITACORA_SQL_PORT: `${port}`,
    });
    stops.push(() => node.end());
    await node.ready();
    ours = await session({ port });
  });

  after(async () => {
    for (const stop of stops.reverse()) await stop();
  });

  /** Runs statements on the columns `id` and `column` of a table `t`. Returns PostgreSQL's rows or SQLSTATEs. */
  async function compare(kind: string, column: string, texts: readonly string[]): Promise<unknown[]> {
    const rows = await ours(`select id, ${column} from ${kind}_whole`);
    const lists = [0, 1].map((i) => rows.map((row) => row[i]));
    await theirs('drop table if exists t');
    await theirs(`create table t as select * from unnest($1::int[], $2::json[]) rows(id, ${column})`, lists);
    const outcomeOf = (run: Session, text: string) =>
      run(text).then(
        (found) => found.map((row) => JSON.stringify(row)).sort(),
        (error: { code: string }) => error.code,
      );
    const outcomes: unknown[] = [];
    for (const text of texts) {
      outcomes.push(await outcomeOf(theirs, text));
      for (const way of kind === 'view' ? ['copy'] : ['whole', 'copy', 'log']) {
        const own = text.replace(/\bt\b/g, `${kind}_${way}`);
        expect(await outcomeOf(ours, own), own).to.deep.equal(outcomes.at(-1));
      }
    }
    return outcomes;
  }

  for (const kind of [...Object.keys(kinds), 'view']) {
    it(`gives the same results in a table of the kind "${kind}", with TEST_SEED=${testSeed}`, async () => {
      const outcomes = await compare(kind, 'data', [
        `select id, data->'a'->>'b', data#>'{b,b}', data->>'é' from t`,
        `select id, data->>'a', data->'b', data->'a'->>'a', data#>'{a,a}', data#>>'{b,a}', data->'b'->>-1 from t`,
        ...Array.from({ length: runCount(testCount(10)) }, () => pathStatements(random)).flat(),
      ]);
      expect(outcomes.filter((outcome) => !Array.isArray(outcome))).to.deep.equal([]);
    });
  }

  it('reads a path beside a text that SQL cannot hold', async () => {
    const texts = [
      `select count(*) from t where odd->>'a' = 'y' and id = 500`,
      `select odd->'a' from t where id = 501`,
      `select count(case when id < 500 then odd->>'a' end) from t`,
    ];
    expect(await compare('plain', 'odd', texts)).to.deep.equal([['["0"]'], ['["\\"x\\""]'], ['["500"]']]);
  });

  it('fills a limit if the path is compared with NULL', async () => {
    const text = `select id from t where odd->>'a' = null or id > 550 order by id limit 2`;
    expect(await compare('plain', 'odd', [text])).to.deep.equal([['["551"]', '["552"]']]);
  });

  it('finds the first and the newest matches of a path beside the whole value', async () => {
    const text = `select id, odd from t where odd->>'a' = 'y' and id > 590`;
    const outcomes = await compare('declared', 'odd', [`${text} limit 2`]);
    expect(outcomes[0]).to.have.length(2);
    const newest = `${text.replace(' t ', ' declared_log ')} order by _timestamp desc nulls last, id desc limit 1`;
    expect(await ours(newest)).to.deep.equal([['599', '{"a":"y"}']]);
  });

  it('drops no row early that a comparison with a text lets pass', async () => {
    const is = (text: string): string => `_headers->>'h' = '${text}'`;
    const conditions = [is('1'), is(''), is('11'), `${is('1')} or id < 6`, `${is('1')} and id < 6`, `not ${is('1')}`];
    const outcomes = await compare('plain', '_headers', [
      ...conditions.map((condition) => `select count(*) from t where ${condition}`),
      `select (select count(*) from t where ${is('1')}) + (select count(*) from t where ${is('2')})`,
    ]);
    expect(outcomes.flat()).to.deep.equal([200, 0, 0, 204, 2, 400, 400].map((count) => `["${count}"]`));
  });

  it('rounds and refuses texts that do not fit a numeric as they are', async () => {
    const texts = ['', '.5', '.005', '99.994', '99.995', '000'].map(
      (end) => `select ('-9' || left(_headers->>'h', 0) || '${end}')::numeric(5,2) from t where id = 1`,
    );
    const fitting = ['-9.00', '-9.50', '-9.01', '-999.99'].map((text) => `["${text}"]`);
    expect((await compare('plain', '_headers', texts)).flat()).to.deep.equal([...fitting, '22003', '22003']);
  });

  it('takes no constant for a column that was not stored', async () => {
    const text = `select 'uncopied_column' || id from t where id = 1`;
    expect(await compare('plain', 'data', [text])).to.deep.equal([['["uncopied_column1"]']]);
  });

  it('follows paths through lateral joins, windows, rows and casts', async () => {
    const outcomes = await compare('plain', 'data', [
      `select id, s.d->>'a' from t left join lateral (select data d where id % 2 = 0) s on true`,
      `select id, lag(d->>'a') over (order by id) from (select id, data from t) s(id, d)`,
      `select data->>'a' from (select distinct on (id % 7) data from t order by id % 7, id) s`,
      `with w as materialized (select data from t) select count(*) from w where exists (select data from w limit 1)`,
      `select count(*) from (select distinct data::text from t) s`,
      `select (row(data)).f1->>'a', data::text::json->'b', coalesce(data)->'a', (select data)->>'b' from t`,
      `select e->>'a' from t, json_array_elements(json_build_array(data->'a', data->'b')) e`,
      `select json_array_elements(json_build_array(data))->'a'->>'b' from t`,
      `select json_agg(data order by id)->3->>'a', (select x.data from t x where id = 9)->'a'->'a' from t`,
    ]);
    expect(outcomes.every(Array.isArray)).to.equal(true);
  });

  it('reads headers, and shows a condition on a path in EXPLAIN', async () => {
    const text = `select count(*) from t where _headers->>'h' = '1'`;
    expect(await compare('plain', '_headers', [text])).to.deep.equal([['["200"]']]);
    const lines = await ours(`explain ${text.replace(' t ', ' plain_log ')}`);
    expect(lines.join()).to.include('on the log').and.to.include(`Condition: "_headers" ->> 'h'`);
  });

  it('reads whole values beside paths, more paths than get columns, and pinned tables', async () => {
    const texts = [
      `select id, data->'a'->>(id % 2), data::jsonb->'b'->>'a', data#>>'{b,-1}' from t`,
      `select data->>'a' from (select * from t) s where data->>'b' = 'a'`,
      `select (select data from t where id = 400), data->>'a', data from t where data->>'b' = 'a'`,
      `select data->>'a' from (select data from t union all select data->'b' from t) s`,
      `select ${Array.from({ length: 70 }, (_, i) => `data->>${-i}`)} from t where data->>'a' is null`,
    ];
    const outcomes = await compare('plain', 'data', texts);
    expect(outcomes.every(Array.isArray)).to.equal(true);
    await ours('begin isolation level repeatable read');
    await compare('declared', 'data', pathStatements(random)).finally(() => ours('rollback'));
  });
});
