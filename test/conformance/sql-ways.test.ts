import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { Postgres } from '../support/debezium/postgres.ts';
import { runCount, testCount } from '../support/generators/counts.ts';
import { testSeed } from '../support/generators/seeds.ts';
import { type Kafka, orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { AccessFile, linesOf, tokenOf } from '../support/nodes/access-file.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { Random } from '../support/protocol/mutations.ts';
import { drawLookUp, drawRow, indexes, zones } from '../support/sql/look-ups.ts';
import { until } from '../support/until.ts';

interface PgClient {
  connect(): Promise<void>;
  end(): Promise<void>;
  query(query: object): Promise<{ fields: { name: string; dataTypeID: number }[]; rows: string[][] }>;
}

const pg: { Client: new (options: object) => PgClient } = createRequire(import.meta.url)('pg');
const rightsTo = (prefix: string) => [
  'sql',
  ...['read', 'history'].map((right) => (prefix ? `${right}:*/${prefix}` : right)),
];
const columns = '_key, n, price, s, at, ok';

// Two topics get the same records. Memory holds all of `whole`, on which the node or DuckDB answers. It holds only the
// newest of `cut`, so that the log answers.
describe('each way of a statement, compared with PostgreSQL', function () {
  this.timeout(1_200_000);
  const count = runCount(testCount(400));
  const topics = [freshTopicName('whole'), freshTopicName('cut')];
  const written: { _key: string; key: string; row: string }[] = [];
  const stops: (() => unknown)[] = [];
  let kafka: Kafka;

  after(async () => {
    for (const stop of stops.reverse()) await stop();
  });

  async function session(options: object) {
    const client = new pg.Client({ host: '127.0.0.1', user: 'postgres', ...options });
    await client.connect();
    stops.push(() => client.end());
    const types = { getTypeParser: () => String };
    return (text: string, values?: unknown[]) => client.query({ text, values, rowMode: 'array', types });
  }

  async function write(key: string, row: string): Promise<void> {
    const partition = written.length % 2;
    written.push({ _key: `${partition}:${Math.floor(written.length / 2)}`, key, row });
    await Promise.all(topics.map((topic) => produceRaw(kafka, topic, [{ key, value: row, partition }])));
  }

  it(`gives the same result for ${count} generated statements, with TEST_SEED=${testSeed}`, async function () {
    const random = new Random(testSeed);
    const postgres = await orSkip(this, Postgres.launch());
    stops.push(() => postgres.stop());
    await postgres.sql("CREATE DATABASE judge TEMPLATE template0 LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'");
    const theirs = await session({ port: postgres.port, database: 'judge', options: '-c timezone=UTC' });
    kafka = await sharedKafka(this);
    for (const topic of topics) await createTopic(kafka, topic, { partitions: 2 });
    const writeSome = (): Promise<void> => write(random.pick(['a', 'b']), drawRow(random));
    for (let i = 0; i < 60; i += 1) await writeSome();
    // Only an old record has this scale, and the next ones push all of these out of the memory of `cut`.
    await write('a', '{"price":0.125}');
    for (let i = 0; i < 14; i += 1) await write('c', JSON.stringify({ pad: 'x'.repeat(100_000) }));
    for (let i = 0; i < 6; i += 1) await writeSome();

    const folder = mkdtempSync(join(tmpdir(), 'bitacora-ways-'));
    const access = new AccessFile({ app: rightsTo(''), part: rightsTo('a') });
    stops.push(
      () => rmSync(folder, { recursive: true }),
      () => access.remove(),
    );
    const table = { rows: 'records', types: { at: 'time' }, indexes };
    const tables = { whole: { ...table, topic: topics[0] }, cut: { ...table, topic: topics[1], memoryMax: '1MiB' } };
    const views = {
      chosen: {
        table: 'whole',
        where: { ok: { $ne: false } },
        mayLack: ['ok'],
        fields: ['n', 'price', 's', 'at', 'ok'],
      },
    };
    writeFileSync(join(folder, 'tables.json'), JSON.stringify({ tables, views }));
    const port = await freePort();
    const node = await InProcessNode.start({
      BROKER_LIST: kafka.brokerList,
      CONFIG_FILE: join(folder, 'tables.json'),
      ACCESS_FILE: access.path,
      BITACORA_SQL_PORT: `${port}`,
    });
    stops.push(() => node.end());
    node.token = tokenOf('app');
    await node.ready();
    const options = '-c bitacora.records=complete -c bitacora.consistency=linearizable';
    const sessionOf = (name: string) => session({ port, password: tokenOf(name), options });
    const sessions = { app: await sessionOf('app'), part: await sessionOf('part') };
    const prefixes = { app: '', part: 'a' };
    expect((await sessions.app('explain select n from cut')).rows[0]![0]).to.include('on the log');

    /** Gives PostgreSQL the rows that the token may read, with the types that the node has listed for them. */
    async function fill(user: 'app' | 'part', name: string): Promise<void> {
      const listed = await sessions[user](`select attname, format_type(atttypid, atttypmod) from pg_attribute
        where attrelid = '${name}'::regclass and attname = any('{${columns}}')`);
      const rows = written
        .filter(({ key, row }) => key.startsWith(prefixes[user]) && !(name === 'chosen' && row.includes('"ok":false')))
        .map(({ _key, row }) => `{"_key":"${_key}","row":${row.replace('.0000005Z', 'Z')}}`);
      const values = listed.rows.map(
        ([field, type]) => `coalesce(j->>'${field}', j->'row'->>'${field}')::${type} "${field}"`,
      );
      await theirs(`drop table if exists ${name}`);
      await theirs(`create table ${name} as select ${values} from json_array_elements($1) j`, [`[${rows}]`]);
    }

    const surprises = ['"n":5000000000', '"fresh":1', '"price":0.0625', '"n":0.5'];
    const choices = {
      tables: ['whole', 'whole', 'whole', 'chosen'],
      lists: [columns, '_key, s as text, price', 'at, n, n'],
      keys: ['0:1', '1:2', '0:30', '1:40', 'none'],
    };
    let succeeded = 0;
    for (let i = 0; i < count; i += 1) {
      if (random.below(3) === 0) await writeSome();
      if (i % 10 === 9) await write(random.pick(['a', 'b']), `{${surprises[Math.floor(i / 10) % surprises.length]}}`);
      if (i === Math.floor(count / 2)) {
        prefixes.part = 'b';
        access.write(linesOf({ app: rightsTo(''), part: rightsTo('b') }));
        const keyOf = async () => (await sessions.part('select max(_record_key) from whole')).rows[0]![0];
        await until(async () => (await keyOf().catch(String)) === 'b');
      }
      const user = random.pick(['app', 'part'] as const);
      const { text, parameters } = drawLookUp(random, choices);
      const isOfView = text.includes('from chosen');
      await theirs('reset timezone');
      await fill(user, isOfView ? 'chosen' : 'whole');
      const zone = random.pick(zones);
      for (const run of [theirs, sessions[user]]) await run(`set timezone = '${zone}'`);
      const outcomeOf = (run: typeof theirs, own: string) =>
        run(own, parameters).then(
          ({ fields, rows }) => ({
            columns: fields.map(({ name, dataTypeID }) => `${name} ${dataTypeID}`),
            rows: text.includes('order by') ? rows : rows.map((row) => JSON.stringify(row)).sort(),
          }),
          (error: { code: string }) => error.code,
        );
      const expected = await outcomeOf(theirs, text);
      const ways = {
        'the node': text,
        'a copy': `with unused as (select) ${text}`,
        ...(!isOfView && { 'the log': text.replace('from whole', 'from cut') }),
      };
      for (const [way, own] of Object.entries(ways)) {
        const what = `${way}, for ${user} in ${zone}: ${own} with ${JSON.stringify(parameters)}`;
        expect(await outcomeOf(sessions[user], own), what).to.deep.equal(expected);
      }
      if (typeof expected !== 'string') succeeded += 1;
    }
    expect(succeeded / count).to.be.above(0.8);
    expect((await node.metric('bitacora_sql_direct_total')) / count).to.be.within(0.4, 1);
  });
});
