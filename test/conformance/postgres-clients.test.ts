import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { goProgram } from '../support/conformance/go-program.ts';
import { run, runWell } from '../support/conformance/program.ts';
import { pythonWith } from '../support/conformance/python.ts';
import { briefJvmFlags, javaProgram } from '../support/kafka/java.ts';
import { type Kafka, orSkip } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { produceRaw } from '../support/kafka/topics.ts';
import { Explored } from '../support/nodes/explored.ts';
import type { InProcessNode } from '../support/nodes/in-process-node.ts';
import { BothServers } from '../support/postgres-clients/both-servers.ts';
import { dashboards } from '../support/postgres-clients/dashboards.ts';
import { WireClient, wire } from '../support/postgres-clients/wire-client.ts';
import { until } from '../support/until.ts';

const folderOfClients = new URL('../support/postgres-clients/', import.meta.url);
const pathOf = (name: string): string => fileURLToPath(new URL(name, folderOfClients));
const pgjdbc = { name: 'pgjdbc', version: '42.7.15', megabytes: 2, pomPath: pathOf('jdbc/pom.xml') };
const { parse, bind, describe: ask, execute, close, sync } = wire;
const columns = 'id, customer, amount, placed, paid, due, ref, big, weight, details';
const endless = 'select sum(a.id + b.id + c.id + d.id + e.id) from orders a, orders b, orders c, orders d, orders e';
const urlOf = (port: number): string => `postgresql://postgres@127.0.0.1:${port}/postgres`;
const awkward = String.raw`values (E'a\tb\nc\rd\\e\b\f\x0b\x01', 'é,"|;'''), ('', null), ('\N', 'NA'), ('\.', ' ^]-$& ')`;

/** A step is a simple query, or messages that end with Sync. */
const conversations: Record<string, (string | Buffer[])[]> = {
  'texts with several statements, and the places of errors': [
    '',
    ' ; ',
    '-- ping',
    '/* nothing */',
    "select 'é'; select count(*) from orders; values (1), (null)",
    "select '🙂';\n select nothing from orders; select 2",
    'select 1; selec',
    'select from orders limit 2',
    [parse('  select 1 + nothing', 'a'), sync],
  ],
  'transactions and savepoints': [
    'commit',
    'savepoint a',
    'begin',
    'begin',
    'savepoint a',
    'select 1 / 0',
    'select 1',
    '',
    'release a',
    [parse('select 1'), sync],
    'rollback to b',
    'rollback to a',
    'release a',
    'rollback to a',
    'commit',
    'commit and chain',
    'start transaction read only, isolation level read uncommitted',
    'show transaction isolation level',
    'end',
    'show transaction_isolation',
    'begin; commit and chain',
    'discard all',
    'abort',
    'begin; select 1 / 0; commit',
    'rollback',
    'begin read write; select count(*) from orders; commit',
  ],
  'what pools send to reset a connection': [
    'select pg_advisory_unlock_all(); close all; unlisten *; reset all',
    'set session authorization default; discard sequences; discard temp',
  ],
  'what asyncpg, pgAdmin and Sequelize send first': [
    "select current_setting('jit') <> '', set_config('jit', 'off', false)",
    "select set_config('bytea_output', 'hex', false) from pg_show_all_settings() where name = 'bytea_output'",
    "SET client_min_messages TO warning; SET TIME ZONE INTERVAL '+00:00' HOUR TO MINUTE;",
    'select min(placed) from orders',
    "set time zone interval '-03:00' hour to minute; select min(placed), min(placed)::date from orders",
  ],
  settings: [
    "set time zone 'europe/madrid'",
    'select min(placed) from orders',
    "set timezone = 'nowhere'",
    "begin; set local timezone = 'Asia/Tokyo'",
    'select min(placed) from orders',
    'commit',
    'show timezone',
    "set application_name = 'lost'; select 1 / 0",
    "set local application_name = 'lost'",
    'show application_name',
    'begin; set statement_timeout = 120000; savepoint a',
    "set statement_timeout = '1.5h'; show statement_timeout",
    'rollback to a; commit; show statement_timeout',
    "set statement_timeout = 'soon'",
    'set datestyle = iso, dmy',
    "select '01/02/2026'::date",
    'set client_min_messages = error',
    'commit',
    'reset datestyle',
    'reset all',
    'commit',
  ],
  set_config: [
    "select set_config('TimeZone', 'europe/madrid', false), 1, pg_catalog.set_config('application_name', 'a' || 'b', false)",
    "select set_config('application_name', 'report', false) as name, current_setting('application_name')",
    "select min(placed) from orders; select current_setting('timezone'), current_setting('nothing.here', true)",
    [
      parse('select set_config($1, $2, $3)'),
      bind({ values: ['statement_timeout', '120000', 'f'] }),
      ask('P'),
      execute(),
      sync,
    ],
    "show statement_timeout; select current_setting('statement_timeout')",
    "select set_config('timezone', 'Asia/Tokyo', true)",
    "begin; select set_config('timezone', 'CET', false), set_config('timezone', 'Asia/Tokyo', true); savepoint a",
    "select set_config('timezone', 'UTC', false); rollback to a; select min(placed) from orders",
    'commit; show timezone',
    "select set_config('timezone', 'UTC', false); select 1 / 0",
    "select set_config('timezone', 'UTC', false) where false",
    [parse("select set_config('timezone', 'nowhere', false)"), bind(), execute(), sync],
    "show timezone; select pg_catalog.set_config('search_path', '', false); select count(*) from public.orders",
    'select count(*) from orders',
    'set jit = on; set row_security = off; set synchronize_seqscans to off; show jit; select count(*) from public.orders',
    "set jit = 'perhaps'",
  ],
  'isolation levels': [
    'begin isolation level repeatable read, read only; savepoint a; select count(*) from orders',
    "reset all; select current_setting('transaction_isolation')",
    'release a; set transaction isolation level read committed',
    'rollback',
    'begin; show timezone; set transaction isolation level repeatable read; commit and chain; show transaction_isolation',
    'commit; begin; select 1; set transaction isolation level repeatable read',
    'rollback; begin; savepoint a; set transaction isolation level repeatable read',
    "rollback; begin; set default_transaction_isolation = 'repeatable read'; show transaction_isolation; commit",
    'show transaction_isolation; select count(*) from orders',
  ],
  'COPY in text and CSV': [
    `copy (select ${columns} from orders order by id) to stdout`,
    `copy /* ( */ ((select ${columns} from orders where id < 9) order by id) to stdout with csv header`,
    'copy loose to stdout (header); copy public . "loose" (_version, _key) to stdout (format csv, header 1)',
    'copy (select from orders limit 2) to stdout (header off)',
    ...[
      '',
      "(delimiter '|', null 'NA', header true, encoding 'utf-8')",
      "using delimiters '^' with null as ''",
      "(delimiter E'\\x01')",
      '(format csv)',
      "csv header delimiter ';' null 'NA' quote '''' escape '\\'",
      "(format csv, force_quote *, header, quote '$')",
      'with csv force quote column2',
    ].map((options) => `copy (${awkward}) to stdout ${options}`),
    `copy (select column1 "a,b" from (${awkward}) v) to stdout csv header`,
    [
      parse('copy (select id from orders where id < 4 order by 1) to stdout'),
      ask('S'),
      bind({ formats: [1] }),
      ask('P'),
      execute('', 1),
      sync,
    ],
  ],
  'COPY in binary form': [
    `copy (select ${columns}, placed::time, decode(md5(customer), 'hex'), placed - due, array[id], null from orders order by id) to stdout (format "binary");`,
    'copy (select a.id from orders a, orders b where b.id < 30 order by 1 offset 1) to stdout with binary',
    'copy binary loose to stdout',
    [
      parse("copy (select 1::smallint, 'é', time '24:00') to stdout (format binary)", 'c'),
      bind({ statement: 'c' }),
      execute(),
      sync,
    ],
  ],
  'mistakes in COPY': [
    "select 'é'; copy ( select nothing from orders) to stdout",
    ...['nothing', 'orders (nothing)', 'orders (orders)', 'orders (id, id)'].map((table) => `copy ${table} to stdout`),
    ...[
      "delimiter 'ab'",
      "delimiter 'n'",
      "null E'\\n'",
      "quote '\"'",
      'force_quote *',
      "format csv, quote ','",
      "format csv, escape 'é'",
      "format binary, null ''",
      'format binary, header',
      'header 2',
      'header match',
      'format csv, force_quote (nothing)',
    ].map((options) => `copy (select id from orders) to stdout (${options})`),
  ],
  'statements and portals': [
    [parse(`select ${columns} from orders where id = $1 and customer <> $2`, 'one'), ask('S', 'one'), sync],
    [
      bind({ statement: 'one', values: [Buffer.of(0, 0, 0, 1), 'x'], formats: [1] }),
      ask('P'),
      execute(),
      execute(),
      sync,
    ],
    [bind({ statement: 'one', values: ['2', null] }), execute(), parse('select 1', 'one'), sync],
    [
      parse('select id, id from orders where id < $1 order by 1', '', [20]),
      bind({ values: ['3'], formats: [0, 1] }),
      execute(),
      sync,
    ],
    [parse(''), bind(), ask('S'), ask('P'), execute(), parse('select 1; select 2'), sync],
    [parse('show timezone'), ask('S'), parse('begin'), bind(), ask('P'), execute(), sync],
    [parse('select id from orders where id <= 4 order by id'), bind({ portal: 'p' }), execute('p', 2), sync],
    [execute('p', 2), execute('p', 2), sync],
    'commit',
    [execute('p'), sync],
    [
      close('S', 'one'),
      close('S', 'none'),
      close('P', 'none'),
      bind({ statement: 'one' }),
      execute(),
      wire.query('select 1'),
      sync,
    ],
    [parse('select 1', 'two'), sync],
    'deallocate two',
    'deallocate two',
    'discard all',
    [ask('S', 'two'), sync],
  ],
  'binary forms': [
    [
      parse(`select ${columns}, -amount, amount * 0, placed::timestamp from orders order by id`),
      bind({ formats: [1] }),
      execute(),
      sync,
    ],
    "set timezone = 'America/St_Johns'",
    ...Object.entries({
      numeric: 'NaN,Infinity,-Infinity,0,0.000,-0.00001,10000,-12345.678900,1e40,1e-40,0.5,100000000.00000001',
      float8: 'NaN,Infinity,-Infinity,-0,1e-320,1.7976931348623157e308,0.1',
      bigint: '-9223372036854775808,9223372036854775807',
      date: 'infinity,-infinity,4713-01-01 BC,0001-02-29 BC,0099-12-31,1900-03-01,5874897-12-31',
      timestamp: 'infinity,-infinity,0044-03-15 12:00:01.5 BC,1999-12-31 23:59:59.999999,294276-12-31 23:59:59.000001',
      timestamptz: '0044-03-15 12:00Z BC,1800-01-01Z,2026-07-01 01:02:03.04Z',
      interval: '1 day,NULL',
    }).map(([type, values]) => `declare c binary cursor for select unnest('{${values}}'::${type}[]); fetch all c`),
  ],
  cursors: [
    'declare c cursor for select 1',
    'begin',
    'declare c no scroll cursor for select id, customer from orders order by id',
    'fetch 0 c',
    'fetch c',
    'fetch 2 from c',
    'move 400 in c',
    'fetch absolute 450 c',
    'fetch relative 3 c',
    [ask('P', 'c'), parse('fetch 3 c'), ask('S'), bind({ formats: [1] }), ask('P'), execute('', 2), execute(), sync],
    'savepoint a',
    'declare d binary cursor for select 7',
    'fetch d',
    'fetch prior from c',
    'rollback to a',
    'fetch d',
    'rollback',
    'declare held cursor with hold for select id from orders order by id; declare c cursor for select 1',
    'fetch c',
    'begin; fetch held; rollback',
    'move 497 held; fetch all held; fetch held',
    'close held',
    'close held',
    'begin; declare c cursor for select nothing from orders',
    'rollback; close all',
  ],
};

describe('clients of PostgreSQL, beside a real one with the same rows', function () {
  this.timeout(180_000);
  const servers = new BothServers();
  const { alike, topics } = servers;
  let kafka: Kafka;
  let node: InProcessNode;
  let port: number;
  const clients: WireClient[] = [];

  const connected = async (to = port): Promise<WireClient> => {
    clients.push(await WireClient.start(to, { TimeZone: 'UTC' }));
    return clients.at(-1)!;
  };

  const psql = (url: string, ...commands: string[]) =>
    run(servers.real.psql[0]!, ['-X', url, ...commands.flatMap((command) => ['-c', command])], {
      env: { PGTZ: 'UTC' },
    });

  before(async function () {
    await servers.start(this);
    ({ kafka, node, port } = servers);
  });

  afterEach(() => {
    for (const client of clients.splice(0)) client.socket.destroy();
  });

  after(() => servers.stop());

  it('psql shows tables, columns, rows and errors', async () => {
    const commands = ['\\dt', '\\d', '\\d orders', '\\di', `select ${columns} from orders order by id limit 8`];
    const { stdout, stderr } = await alike((to) => psql(urlOf(to), ...commands, 'select 1;\nselect nope from orders'));
    expect(stdout).to.match(/public \| orders \| table.*amount +\| numeric\(10,2\).*PRIMARY KEY.*Zoë.*\(8 rows\)/s);
    expect(stderr).to.include('LINE 2: select nope from orders');
    const more = await psql(urlOf(port), '\\l', '\\d+ orders', '\\dt+', '\\dn', '\\du', '\\df', '\\conninfo');
    expect(more.stderr).to.equal('');
    expect(more.stdout).to.match(/List of databases.* bitacora +\| postgres \| UTF8/s);
  });

  it('node-postgres reads values, with parameters and prepared statements', async () => {
    const { Client } = createRequire(import.meta.url)('pg');
    const [first] = await alike(async (to) => {
      const client = new Client({ connectionString: urlOf(to), statement_timeout: 100_000 });
      await client.connect();
      try {
        const text = `select ${columns} from orders where id = any($1) and placed > $2 order by id`;
        const results = [];
        for (const more of [{}, { name: 'some' }, { name: 'some', rows: 2 }]) {
          const { rows, rowCount, command } = await client.query({ text, values: [[1, 2, 7], new Date(0)], ...more });
          results.push({ rows, rowCount, command });
        }
        const { code, position } = await client.query('select $1::int, nothing', [1]).catch((error: Error) => error);
        return [...results, { code, position }];
      } finally {
        await client.end();
      }
    });
    expect(first).to.deep.nested.include({
      rowCount: 3,
      'rows[0].amount': '38.01',
      'rows[0].details.box': { size: 1 },
    });
  });

  for (const [title, steps] of Object.entries(conversations)) {
    it(`get the same messages for ${title}`, async () => {
      await alike(async (to) => {
        const client = await connected(to);
        const lines = [];
        for (const [index, step] of steps.entries()) {
          const answer = typeof step === 'string' ? await client.query(step) : await client.ask(...step);
          lines.push(`${index} ${typeof step === 'string' ? step : ''}: ${answer.join(' | ')}`);
        }
        return lines;
      });
    });
  }

  for (const [program, statements] of Object.entries(dashboards)) {
    it(`get the same rows for statements of the kinds that ${program} sends`, async () => {
      const lines = await alike(async (to) => {
        const client = await connected(to);
        const lines = [];
        for (const [text, ...values] of statements.map((each) => (typeof each === 'string' ? [each] : each))) {
          const answer = await client.ask(parse(text!), bind({ values }), ask('P'), execute(), sync);
          lines.push(...answer.map((line) => (line.startsWith('E') ? `${line} ${client.fault.M} in ${text}` : line)));
        }
        return lines;
      });
      expect(lines.filter((line) => line.startsWith('E'))).to.deep.equal([]);
    });
  }

  it('[release] psycopg, SQLAlchemy and pandas', async function () {
    const python = await orSkip(this, pythonWith('psycopg[binary]==3.3.9', 'sqlalchemy==2.1.9', 'pandas==3.1.1'));
    const { stdout } = await alike((to) => runWell(python, [pathOf('use.py'), urlOf(to)]));
    expect(stdout).to.include("Decimal('38.01')").and.include('chunks [200, 200, 100]');
  });

  it('[release] pgx', async function () {
    const program = await orSkip(this, goProgram(new URL('pgx/', folderOfClients)));
    const { stdout } = await alike((to) => runWell(program, [urlOf(to)]));
    expect(stdout).to.include('"amount":38.01').and.include('error 42703 8 E');
  });

  it('[release] JDBC, with its metadata and a fetch size', async function () {
    const { java, classPath } = await orSkip(this, javaProgram(pgjdbc));
    const args = [...briefJvmFlags, '-cp', classPath, pathOf('jdbc/JdbcClient.java')];
    const { stdout } = await alike((to) =>
      runWell(java, [...args, `jdbc:postgresql://127.0.0.1:${to}/postgres?user=postgres`]),
    );
    expect(stdout).to.include('column amount numeric 10 2').and.include('fetched 125250');
  });

  it('hear at the start of the settings that PostgreSQL in the process has', async () => {
    const client = new WireClient(port);
    clients.push(client);
    const reported = (await client.ask(wire.start({ user: 'any' }))).filter((line) => line.startsWith('S '));
    expect(reported).to.have.length(15);
    for (const [, name, ...value] of reported.map((line) => line.split(' '))) {
      expect((await client.query(`show ${name}`))[1], name).to.equal(`D ${value.join(' ')}`);
    }
  });

  it('can cancel a statement, or limit its time', async () => {
    const client = await connected();
    const answer = client.query(endless);
    await until(async () => (await node.metric('bitacora_sql_open_statements')) > 0);
    await client.cancel();
    expect(await answer).to.deep.equal(['E ERROR 57014', 'Z I']);
    expect(await client.query(`set statement_timeout = 50; ${endless}`)).to.deep.equal([
      'C SET',
      'E ERROR 57014',
      'Z I',
    ]);
    expect(await client.query('select count(*) from orders')).to.include('D 500');

    await client.query('reset all');
    client.socket.write(wire.query('copy (select a.id from orders a, orders b, orders c, orders d) to stdout binary'));
    await client.read(/^d/);
    await client.cancel();
    expect((await client.read(/^Z/)).slice(-2)).to.deep.equal(['E ERROR 57014', 'Z I']);
    expect(await node.metric('bitacora_sql_open_statements')).to.equal(0);
  });

  it('find an estimate of the rows, but no pages', async () => {
    const client = await connected();
    const text = `select reltuples, relpages, n_live_tup from pg_class join pg_stat_user_tables on relid = oid where oid = 'orders'::regclass`;
    expect(await client.query(text)).to.include('D 500 0 500');
  });

  it('[release] lose no SQL process, whenever a statement is canceled', async () => {
    const client = await connected();
    for (let round = 0; round < 100; round += 1) {
      const answer = await client.query(`set statement_timeout = ${1 + (round % 25)}; ${endless}`);
      expect(answer).to.include('E ERROR 57014');
      expect(await client.query('select count(*) from orders')).to.include('D 500');
    }
  });

  it('are refused what cannot be honoured, with advice', async () => {
    const client = await connected();
    for (const [text, state, hint] of [
      ['insert into orders (id) values (1)', '25006', 'write to the topic'],
      ['create temporary table t (a int)', '25006', 'use WITH'],
      ['begin isolation level serializable', '0A000', 'REPEATABLE READ'],
      ["set default_transaction_isolation = 'serializable'", '0A000', 'REPEATABLE READ'],
      ["set transaction snapshot '1-1'", '0A000', 'SELECT'],
      ["set transaction_timeout = '1s'", '0A000', 'statement_timeout'],
      ['declare c scroll cursor with hold for select 1', '0A000', 'forward'],
      ["set bitacora.consistency = 'session'", '0A000', 'linearizable'],
      ["set client_encoding = 'latin1'", '0A000', 'UTF8'],
      ['copy orders from stdin', '25006', 'write to the topic'],
      ['copy (delete from orders returning id) to stdout', '25006', 'write to the topic'],
      ["copy orders to '/dev/null'", '0A000', '\\copy'],
      ["copy orders to program 'true'", '0A000', '\\copy'],
      ["copy orders to stdout (encoding 'latin1')", '0A000', 'UTF8'],
      ['copy orders to stdout (freeze)', '0A000', 'delimiter'],
      ["select set_config('timezone', null, false)", '0A000', 'RESET'],
      ["select set_config('datestyle', 'German', false)", '0A000', 'ISO'],
      ["select set_config('client_encoding', 'latin1', false)", '0A000', 'UTF8'],
      ["select set_config('role', 'none', false)", '55P02', 'statement_timeout'],
      ["select set_config('bitacora.own_settings', '{}', false)", '55P02', 'statement_timeout'],
      ["select real_set_config('role', 'none', false)", '0A000', 'only reads'],
      ["set work_mem = '1GB'", '55P02', 'statement_timeout'],
    ]) {
      expect(await client.query(text!), text).to.deep.equal([`E ERROR ${state}`, 'Z I']);
      expect(client.fault.H, text).to.include(hint);
    }
    expect(await client.query("select set_config('timezone', 'CET', false) from orders")).to.include(
      'E ERROR 0A000 at 8',
    );
    // A driver that got no parameters for a write would complain of their number, and never show the advice.
    const write = parse('insert into orders (id) values ($1)');
    expect(await client.ask(write, ask('S'), sync)).to.deep.equal(['E ERROR 25006', 'Z I']);
    expect(await client.query(`set search_path = '${'x'.repeat(1_001)}'`)).to.deep.equal(['E ERROR 54000', 'Z I']);
    expect(await client.query('begin read write; delete from orders')).to.deep.equal([
      'C BEGIN',
      'E ERROR 25006',
      'Z E',
    ]);
  });

  it('never decode rows by the types from before a column has widened', async () => {
    const client = await connected();
    await client.query("set bitacora.consistency = 'linearizable'");
    const write = (value: string) => produceRaw(kafka, topics.loose, [{ key: 'a', value }]);
    const text = 'select n from loose';
    await write('{"n":1}');
    await client.ask(parse(text, 'described'), ask('S', 'described'), parse(text, 'plain'), sync);
    await client.ask(parse(text, 'PGBOUNCER_1'), parse(text, 'PGBOUNCER_2'), ask('S', 'PGBOUNCER_2'), sync);
    await client.query(`declare c cursor with hold for ${text}`);
    await write('{"n":1.5}');
    const runs = (statement: string, ...more: Buffer[]) => client.ask(bind({ statement }), ...more, execute(), sync);
    for (const [name, ...more] of [['described'], ['described', ask('P')], ['plain']] as const) {
      expect(await runs(name, ...more)).to.deep.equal(['2', 'E ERROR 0A000', 'Z I']);
      expect(client.fault).to.include({ M: 'cached plan must not change result type', R: 'RevalidateCachedQuery' });
    }
    expect(await runs('plain', ask('P'))).to.deep.equal(['2', 'T n:1700', 'D 1.5', 'C SELECT 1', 'Z I']);
    expect(await client.query('fetch c')).to.include('D 1');

    // A pooler passes on only the Describe of a client that prepares again. Its other clients still have the old types.
    const runsInBinary = (...first: Buffer[]) =>
      client.ask(...first, bind({ statement: 'described', formats: [1] }), execute(), sync);
    expect(await client.ask(ask('S', 'described'), sync)).to.include('T n:1700');
    expect(await runsInBinary()).to.include('E ERROR 0A000');
    expect(await runsInBinary(ask('S', 'described'))).to.include('C SELECT 1');
    expect(await runsInBinary()).to.include('E ERROR 0A000');
    expect(await runs('described')).to.include('E ERROR 0A000');
    expect(await runs('plain')).to.include('D 1.5');
    // JDBC describes only its first portal, and PgBouncer prepares a statement on further connections by itself.
    expect(await runs('PGBOUNCER_1', ask('P'))).to.include('D 1.5');
    expect(await runs('PGBOUNCER_1')).to.include('E ERROR 0A000');
    const further = await connected();
    const runsThere = (statement: string) => further.ask(parse(text, statement), bind({ statement }), execute(), sync);
    expect(await runsThere('PGBOUNCER_2')).to.include('E ERROR 0A000');
    for (const name of ['PGBOUNCER_3', 'described']) expect(await runsThere(name)).to.include('D 1.5');

    const list = "select atttypid from pg_attribute where attrelid = 'loose'::regclass";
    const copy = 'copy loose (n) to stdout binary';
    await client.query(list);
    await write('{"n":"many"}');
    expect(await client.query(copy)).to.deep.equal(['E ERROR 0A000', 'Z I']);
    expect(client.fault.H).to.include('pg_clear_cache');
    await client.query("select atttypid from pg_attribute where attrelid = 'orders'::regclass");
    for (const stale of [copy, 'copy loose to stdout binary', `copy (${text}) to stdout binary`]) {
      expect(await client.query(stale), stale).to.deep.equal(['E ERROR 0A000', 'Z I']);
    }
    // ADBC asks for the columns of its query before each COPY.
    await client.ask(parse(text), ask('S'), sync);
    for (const harmless of [
      'copy loose (_key) to stdout binary',
      'copy loose (n) to stdout',
      `copy (${text}) to stdout binary`,
      // DuckDB casts the columns whose types it does not know.
      `copy (select "n"::varchar from (${text}) as described) to stdout binary`,
    ]) {
      expect(await client.query(harmless), harmless).to.include('C COPY 1');
    }
    await client.query(list);
    expect(await client.query(copy)).to.include('C COPY 1');
  });

  it('[release] psql reads a topic through explore, with the address that it prints', async () => {
    const sqlPort = await freePort();
    const explored = await Explored.start([kafka.brokerList, '--port', '0', '--sql-port', String(sqlPort)]);
    const url = `postgresql://explore:${explored.token}@127.0.0.1:${sqlPort}/bitacora`;
    try {
      await explored.process.shows(url);
      const { stdout } = await psql(url, `select count(*), max(amount) from "${topics.orders}"`);
      expect(stdout).to.match(/500 \| 300\.\d\d/);
      expect((await psql(url.replace(explored.token, 'wrong'), 'select 1')).stderr).to.include('token is not valid');
    } finally {
      await explored.stop();
    }
  });
});
