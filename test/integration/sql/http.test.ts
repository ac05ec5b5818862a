import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { type Kafka, sharedKafka } from '../../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw } from '../../support/kafka/topics.ts';
import { AccessFile, linesOf, tokenOf } from '../../support/nodes/access-file.ts';
import { Explored } from '../../support/nodes/explored.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { procFile, sqlProcessesOf } from '../../support/nodes/sql-processes.ts';
import { until } from '../../support/until.ts';

interface Reply {
  readonly columns: { name: string; type: string }[];
  readonly positions: Record<string, string>;
  readonly rows: unknown[][];
  readonly [member: string]: unknown;
}

describe('SQL over HTTP', function () {
  this.timeout(120_000);
  const fresh = (name: string): string => freshTopicName(name).slice(0, -24);
  const orders = fresh('shop.Orders');
  const people = fresh('people');
  const long = fresh('x'.repeat(70));
  const rights = {
    ana: ['admin'],
    eu: ['sql', `read:${orders}/eu:`],
    plain: ['read'],
    part: ['read', `sql:${orders}`],
  };
  let kafka: Kafka;
  let file: AccessFile;
  let node: InProcessNode;

  function post(body: string | object, { as = 'ana', query = '', headers = {} } = {}): Promise<Response> {
    const text = typeof body === 'string' ? body : JSON.stringify(body);
    const all = { ...headers, authorization: `Bearer ${tokenOf(as)}` };
    return fetch(`${node.url}/rpc/sql${query}`, { method: 'POST', body: text, headers: all });
  }
  const ask = async (...request: Parameters<typeof post>) => (await (await post(...request)).json()) as Reply;
  async function rows(...request: Parameters<typeof post>): Promise<unknown[][]> {
    const reply = await ask(...request);
    expect(reply.rows, JSON.stringify(reply)).to.be.an('array');
    return reply.rows;
  }
  const put = (table: string, key: string, value: object) =>
    node.fetch(`/rpc?table=${table}&key=${key}`, { method: 'PUT', body: JSON.stringify(value) });

  before(async function () {
    kafka = await sharedKafka(this);
    file = new AccessFile(rights);
    const tables = { KAFKA_TOPIC: [orders, people, long].join(), ACCESS_FILE: file.path };
    node = await InProcessNode.start({ BROKER_LIST: kafka.brokerList, READ_TIMEOUT_MS: '60000', ...tables });
    node.token = tokenOf('ana');
    await node.ready();
    await put(orders, 'eu:1', { buyer: 'a', items: 2 });
    await put(orders, 'us:2', { buyer: 'a', items: 3, secret: true });
    await put(people, 'a', { name: 'Ana' });
    await put(long, 'k', { n: 1 });
  });

  after(async () => {
    await node?.end();
    file?.remove();
    expect(sqlProcessesOf(process.pid)).to.deep.equal([]);
  });

  it('starts no process for a list of tables, or for a client without the right', async () => {
    expect(await (await node.fetch('/rpc/sql')).json()).to.deep.equal({
      tables: [orders, people, long].map((name) => ({ name })),
    });
    expect(await ask('select 1', { as: 'plain' })).to.include({ status: 403, code: 'access_denied' });
    expect(node.output).to.include('"name":"plain","right":"sql"');
    expect(sqlProcessesOf(process.pid)).to.deep.equal([]);
  });

  it('joins two tables, in a process that inherits no variables', async () => {
    const sql = `select name, sum(items) as items from "${orders}" join "${people}" p on p._key = buyer where items > $1 group by 1`;
    const reply = await ask({ sql, parameters: [1] });
    expect(reply.rows, JSON.stringify(reply)).to.deep.equal([['Ana', 5]]);
    expect(reply.columns[0]).to.deep.equal({ name: 'name', type: 'text' });
    expect(reply.positions).to.deep.equal({ [orders]: '0:2', [people]: '0:1' });
    const [child, ...others] = sqlProcessesOf(process.pid);
    expect(others).to.deep.equal([]);
    expect(
      procFile(child!, 'environ')
        .split('\0')
        .filter((each) => !/^(NODE_CHANNEL|UV_THREADPOOL_SIZE=|$)/.test(each)),
    ).to.deep.equal(['MALLOC_MMAP_THRESHOLD_=1048576', 'MALLOC_TRIM_THRESHOLD_=2097152']);
  });

  it('writes values as JSON or CSV, with all digits', async () => {
    const sql = `select 9007199254740993 a, 'NaN'::float b, true c, '{\n"x": 1.10}'::json d, timestamptz '2026-07-01 10:00Z' e, null f, '=1,2' g, -1.50 h`;
    const json = await (await post({ sql, zone: 'Europe/Madrid' })).text();
    expect(json.split('\n').slice(1)).to.deep.equal([
      '[9007199254740993,"NaN",true,{ "x": 1.10},"2026-07-01T12:00:00+02:00",null,"=1,2",-1.50]',
      ']}',
      '',
    ]);
    const csv = await (await post(sql, { headers: { accept: 'text/csv' } })).text();
    expect(csv).to.equal(
      `a,b,c,d,e,f,g,h\n9007199254740993,NaN,true,"{\n""x"": 1.10}",2026-07-01T10:00:00Z,,"'=1,2",-1.50\n`,
    );
    expect(await (await post('select 1 n where false', { query: '?format=csv' })).text()).to.equal('n\n');
    expect(await rows('select generate_series(1, 20000)')).to.have.length(20_000);
  });

  it('takes parameters of each kind', async () => {
    const body = `{"sql":"select $1::bigint::text, $2::text, 'a\\"' = any($3), $4::jsonb, $5::int","parameters":[9007199254740993, "'", ["a\\"", null], [1], null]}`;
    expect(await rows(body)).to.deep.equal([['9007199254740993', "'", true, [1], null]]);
    expect(await ask({ sql: 'select 1', zone: '+02:00' })).to.include({ code: 'parameter_invalid' });
    expect(await ask({ sql: 'select 1', params: [] })).to.include({ code: 'parameter_unknown' });
  });

  it('gives errors their place and advice', async () => {
    const unknown = await ask(`select 'é', nam from "${people}"`);
    expect(unknown).to.include({ status: 400, code: 'sql_invalid', sqlState: '42703', position: 13 });
    expect((await ask(`select * from ${orders}`)).hint).to.include(`double quotes: "${orders}"`);
    expect(await ask('select 1 from nothing')).to.include({ sqlState: '42P01', position: 15 });
    expect(await ask(`delete from "${people}"`)).to.include({
      status: 422,
      code: 'sql_unsupported',
      sqlState: '25006',
    });
    expect(await ask('select generate_series(1, 100001)')).to.include({ code: 'sql_limit_exceeded' });
    expect(await ask("select repeat('x', 9000000)")).to.include({ code: 'sql_limit_exceeded' });
    expect(await ask(`select '${'x'.repeat(2 ** 20)}'`)).to.include({ code: 'body_too_large' });
  });

  it('tells of an error after the first rows', async () => {
    const sql = "select n, repeat('x', case n when 20000 then 9000000 else 20 end) from generate_series(1, 20000) n";
    const reply = await ask(sql);
    expect(reply.rows.length).to.be.within(1, 19_999);
    expect(reply.error).to.include({ code: 'sql_limit_exceeded', sqlState: '54000' });
    const csv = await post(sql, { query: '?format=csv' });
    expect(csv.status).to.equal(200);
    expect(await csv.text().catch(() => 'cut')).to.equal('cut');
    // HTTP/1.0 has no end mark, so only a reset shows the failure. curl reports it with the exit code 56.
    const request = ['--http1.0', '--oauth2-bearer', tokenOf('ana'), '--data', sql, `${node.url}/rpc/sql?format=csv`];
    const curl = promisify(execFile)('curl', ['--silent', '--output', '/dev/null', ...request]);
    expect(await curl.catch((error: unknown) => error)).to.include({ code: 56 });
  });

  it('never answers from the empty tables of the catalogue, and lets no statement change the session', async () => {
    const refused = [
      `select table_to_xml('"${people}"', true, true, '')`,
      "select schema_to_xml('public', true, true, '')",
      `select query_to_xml('table "${people}"', true, true, '')`,
      `select * from ts_stat('select to_tsvector(name) from "${people}"')`,
      `select * from pg_class, "${people}"`,
      "select set_config('role', 'none', false)",
      'select lo_create(1)',
      'select setseed(0)',
      'table pg_prepared_statements',
    ];
    for (const text of refused) expect(await ask(text), text).to.include({ sqlState: '0A000' });
    const sizes = `select pg_table_size(relid), pg_relation_size(relid), pg_database_size('bitacora') from pg_stat_user_tables where relname = '${people}'`;
    expect(await rows(sizes)).to.deep.equal([[null, null, null]]);
    await rows({ sql: 'select 1', zone: 'Asia/Tokyo' });
    expect(await rows('show timezone')).to.deep.equal([['UTC']]);
  });

  it('shows columns and keys in the catalogue, and keeps the OID of a table whose columns change', async () => {
    const oid = `select '"${people}"'::regclass::oid`;
    const columns = `select column_name from information_schema.columns where table_name = '${people}' and column_name !~ '^_' order by ordinal_position`;
    const before = await rows(oid);
    expect(await rows(columns)).to.deep.equal([['name']]);
    await put(people, 'b', { name: 'Bo', age: 7 });
    expect(await rows(columns)).to.deep.equal([['name'], ['age']]);
    expect(await rows(oid)).to.deep.equal(before);
    expect(await rows(`select age from "${people}" where name = 'Bo'`)).to.deep.equal([[7]]);
    const keys = `select table_catalog, table_schema, column_name from information_schema.key_column_usage where table_name = '${people}'`;
    expect(await rows(keys)).to.deep.equal([['bitacora', 'public', '_key']]);
    const { tables } = (await (await node.fetch(`/rpc/sql?table=${people}`)).json()) as { tables: Reply[] };
    expect(tables[0]!.columns).to.deep.include({ name: 'name', type: 'text' });
  });

  it('answers a repeated statement from the present rows, also after one that has failed', async () => {
    const oldest = `select max(age) from "${people}" where age > 50`;
    for (const age of [60, 70]) {
      await put(people, 'c', { name: 'Cy', age });
      for (let run = 0; run < 3; run += 1) expect(await rows(oldest)).to.deep.equal([[age]]);
      expect(await ask(`select 1 / (age - ${age}) from "${people}"`)).to.include({ sqlState: '22012' });
      expect(await rows(oldest)).to.deep.equal([[age]]);
    }
  });

  it('finds a table by a name of more than 63 bytes, and by the one that the catalogue shows', async () => {
    const [[shown]] = (await rows("select tablename from pg_tables where tablename like '%xxxxxx%'")) as [[string]];
    for (const name of [long, shown]) {
      const reply = await ask({ sql: `select "${name}".n from "${name}" where _key = $1`, parameters: ['k'] });
      expect(reply).to.deep.include({ rows: [[1]], positions: { [long]: '0:1' } });
    }
  });

  it('reads as consistently as the client asks, in each table', async () => {
    await produceRaw(kafka, long, [{ key: 'l', value: '{"n":2}' }]);
    expect(await rows(`select sum(n) from "${long}"`, { query: '?consistency=linearizable' })).to.deep.equal([[3]]);
    const session = (text: string, position: string) =>
      ask(text, { query: '?consistency=session', headers: { 'Bitacora-Position': position } });
    const both = `select count(*) from "${long}", "${orders}"`;
    expect((await session(both, `0:2@${long},0:1@${orders}`)).rows).to.deep.equal([[4]]);
    expect(await session(both, `0:99@${orders}`)).to.include({ code: 'position_unknown' });
    expect(await session(`table "${long}"`, '0:99')).to.include({ code: 'position_unknown' });
    expect(await session(both, '0:1')).to.include({ code: 'parameter_invalid' });
  });

  it('shows a client only its tables, rows and columns, until it loses the right', async () => {
    const as = { as: 'eu' };
    const own = await ask(`table "${orders}"`, as);
    expect(own.rows, JSON.stringify(own)).to.have.length(1);
    expect(JSON.stringify(own)).not.to.match(/secret|us:2/);
    expect(await rows("select tablename from pg_tables where schemaname = 'public'", as)).to.deep.equal([[orders]]);
    const [hidden, missing] = [people, 'nothing'].map(async (name) =>
      (await (await post(`table "${name}"`, as)).text()).replace(name, ''),
    );
    expect(await hidden).to.equal(await missing);
    expect(node.output).to.include(`"name":"eu","right":"sql","table":"${people}"`);
    expect(await node.metric('bitacora_sql_processes')).to.equal(2);
    file.write(linesOf({ ...rights, eu: ['read'] }));
    await until(async () => (await ask('select 1', as)).code === 'access_denied');
  });

  it('names the missing right to a client that may read the table', async () => {
    const reply = await ask(`table "${people}"`, { as: 'part' });
    expect(reply).to.include({ status: 403, code: 'access_denied' });
    expect(reply.detail).to.include(`"sql:${people}"`);
  });

  it('names a column of several kinds in an error, with an odd row and an expression that works', async () => {
    const values = [
      { Delay: 1, on: true, s: 'a' },
      { Delay: 'NA', on: 'y', s: 7 },
      { Delay: 2, on: true, s: 'a' },
    ];
    // The table's sample takes its first 64 rows, and so misses these values.
    await Promise.all(Array.from({ length: 64 }, (_, i) => put(long, `before${i}`, {})));
    for (const [i, value] of values.entries()) await put(long, `m${i}`, value);
    for (const [column, form, result] of [
      ['"Delay"', 'avg(?)', 1.5],
      ['"Delay"', 'max(?::int)', 2],
      ['"on"', 'bool_and(?)', true],
      ['"s"', 'max(upper(?))', 'A'],
    ] as const) {
      const select = (value: string): string => `select ${form.replace('?', value)} from "${long}"`;
      const hint = String((await ask(select(column))).hint);
      expect(hint).to.include(`The column ${column} of`).and.include('_key "m1"');
      expect(hint.match(/The column/g)).to.have.length(1);
      expect(await rows(select(/case when .* end/.exec(hint)![0]))).to.deep.equal([[result]]);
    }
    expect((await ask(`select avg("Delay") from "${long}"`)).hint).to.include('add { Delay: number } to "types"');
    expect((await ask(`select median(n) from "${long}"`)).hint).to.include('percentile_cont(0.5)');
  });

  it('refuses a name with a line break where it could become a space', async () => {
    await put(long, 'broken', { 'a\nb': 1 });
    for (const sql of [
      `select to_json(s) from (select name as "a\nb" from "${people}") s`,
      `select to_json(s) from "${people}" s(U&"a\\000Ab")`,
      `with "a\nb" as (select 1), "a b" as (select 2) select * from "a\nb", "${people}"`,
      `select to_json(t) from "${long}" t`,
    ]) {
      expect((await ask(sql)).detail, sql).to.include('line break');
    }
    expect(await rows(`select max("a\nb") from "${long}"`)).to.deep.equal([[1]]);
  });

  it('responds to a client that has finished sending, and cancels its statement only when it leaves', async () => {
    const send = (sql: string) => {
      const head = `POST /rpc/sql HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${tokenOf('ana')}\r\n`;
      const socket = connect(node.port, '127.0.0.1');
      return socket.end(`${head}Content-Length: ${sql.length}\r\n\r\n${sql}`);
    };
    expect(await text(send('select 6 * 7')))
      .to.include('HTTP/1.1 200')
      .and.include('[42]');
    const slow = send(`select count(*) from ${Array.from({ length: 40 }, (_, i) => `"${orders}" t${i}`)}`);
    expect(String(await once(slow, 'data'))).to.include('100 Continue');
    expect(await node.metric('bitacora_sql_open_statements')).to.equal(1);
    slow.destroy();
    await until(async () => (await node.metric('bitacora_sql_open_statements')) === 0);
  });

  it('cancels the statement of a client that hangs up', async () => {
    const leaving = new AbortController();
    const body = `select count(*) from ${Array.from({ length: 40 }, (_, i) => `"${orders}" t${i}`)}`;
    const asked = node.fetch('/rpc/sql', { method: 'POST', body, signal: leaving.signal }).catch(() => 'left');
    await until(async () => (await node.metric('bitacora_sql_open_statements')) === 1);
    leaving.abort();
    expect(await asked).to.equal('left');
    await until(async () => (await node.metric('bitacora_sql_open_statements')) === 0);
  });

  it('opens in explore only the topics that a statement names, and leaves no process if explore is killed', async () => {
    const clicks = freshTopicName('clicks');
    await createTopic(kafka, clicks, { partitions: 1 });
    await produceRaw(kafka, clicks, [
      { value: '{"page":"a","old":true}' },
      ...Array(300).fill({ value: '{"page":"a"}' }),
    ]);
    const explored = await Explored.start([kafka.brokerList, '--port', '0']);
    const { child } = explored.process;
    try {
      const run = async (sql: string) => (await explored.ask('POST', '/rpc/sql', { sql })).json();
      const open = async () => (await explored.tables()).map(({ table }) => table);
      expect((await run(`select count(*) from pg_tables where tablename = '${people}'`)).rows).to.deep.equal([[1]]);
      const listed =
        await run(`select relname, attname, atttypid::regtype, reltuples from pg_attribute join pg_class c on c.oid = attrelid
        where relnamespace = 'public'::regnamespace and attname in ('page', 'old')`);
      expect(listed.rows)
        .to.deep.include([clicks, 'page', 'text', 301])
        .and.not.deep.include([clicks, 'old', 'boolean', 301]);
      expect(`${listed.notices}`).to.include('come from a sample of the newest records');
      expect(await open()).to.deep.equal([]);
      expect((await run(`select page, count(*), count(old) from "${clicks}" group by 1`)).rows).to.deep.equal([
        ['a', 301, 1],
      ]);
      const named = await run(`select attname from pg_attribute where attrelid = '"${people}"'::regclass`);
      expect(named.rows).to.deep.include(['name']);
      expect(await open()).to.deep.equal([clicks, people]);
      expect(await run('table nothing')).to.include({ sqlState: '42P01' });
      expect(sqlProcessesOf(child.pid!)).to.have.length(1);
    } finally {
      child.kill('SIGKILL');
    }
    await until(() => sqlProcessesOf(child.pid!).length === 0);
  });
});
