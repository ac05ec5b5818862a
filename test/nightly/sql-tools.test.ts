import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { run, runWell } from '../support/conformance/program.ts';
import { pythonWith } from '../support/conformance/python.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { Explored } from '../support/nodes/explored.ts';
import { BothServers } from '../support/postgres-clients/both-servers.ts';

const script = fileURLToPath(new URL('../support/postgres-clients/tools.py', import.meta.url));
const packages = [
  'polars==2.1.0',
  'connectorx==0.4.6',
  'adbc-driver-postgresql==1.13.0',
  'pyarrow==26.0.1',
  'duckdb==1.5.5',
  'duckdb-extension-postgres-scanner==1.5.5',
];
const columns = 'id, customer, amount, placed, paid, due, ref, big, weight, details';

describe('tools that read with COPY or REPEATABLE READ print what they print for PostgreSQL', function () {
  this.timeout(180_000);
  const servers = new BothServers();
  const { alike } = servers;

  before(function () {
    return servers.start(this);
  });

  after(() => servers.stop());

  // ADBC lists the tables only of the database that its address names.
  const urlOf = (port: number): string =>
    `postgresql://postgres@127.0.0.1:${port}/${port === servers.port ? 'bitacora' : 'postgres'}`;

  async function psql(port: number, stdin: string): Promise<string[]> {
    const { stdout, stderr } = await run(servers.real.psql[0]!, ['-X', '-A', urlOf(port)], { stdin });
    return `${stdout}${stderr}`.split('\n');
  }

  for (const [title, tool, expected] of [
    ['polars with connectorx, in three protocols and in partitions', 'connectorx', "(1, 'Zoë', Decimal('38.01"],
    ['polars with ADBC', 'polars-adbc', "(1, 'Zoë', '38.01'"],
    ["ADBC's driver, with its metadata and parameters", 'adbc', "{'id': 1, 'customer': 'Zoë', 'amount': '38.01'"],
    ["DuckDB's ATTACH", 'duckdb', "{'id': 1, 'customer': 'Zoë', 'amount': Decimal('38.01')"],
  ] as const) {
    it(title, async function () {
      const python = await orSkip(this, pythonWith(...packages));
      const lines = await alike(async (to) => (await runWell(python, [script, tool, urlOf(to)])).stdout.split('\n'));
      expect(lines.join('\n')).to.include(expected);
    });
  }

  it("psql's \\copy", async () => {
    const commands = `\\set VERBOSITY terse
      \\copy (select ${columns} from orders order by id) to stdout
      \\copy (select ${columns} from orders order by id) to stdout csv header
      \\copy orders (id, customer, details) to program 'sort -n' with (format csv, delimiter ';', force_quote *, null 'NA')
      \\copy (select ${columns} from orders order by id) to program 'cksum' binary
      \\copy nothing to stdout`;
    const lines = await alike((to) => psql(to, commands));
    expect(lines)
      .to.include('COPY 500')
      .and.include('ERROR:  relation "nothing" does not exist')
      .and.have.length.above(1_500);
  });

  it('postgres_fdw, with imports, joins, rescans and savepoints', async () => {
    const setUp = (port: number): string => `create extension postgres_fdw;
      create server topics foreign data wrapper postgres_fdw options (host '127.0.0.1', port '${port}', dbname 'postgres');
      create user mapping for current_user server topics options (user 'postgres');
      create schema topics;
      import foreign schema public from server topics into topics;
      create schema own;
      create table own.people as select * from (values ('Ada', 1), ('Zoë', 2), ('東京', 3)) people(name, rank);`;
    const statements = `select column_name, data_type, numeric_precision, numeric_scale, is_nullable from information_schema.columns
        where table_schema = 'topics' order by table_name, ordinal_position;
      select ${columns} from topics.orders order by id;
      select rank, count(*), sum(amount) from own.people join topics.orders on customer = name where paid group by 1 order by 1;
      select customer, avg(weight), max(placed) from topics.orders where due > '2026-03-20' group by 1 order by 1;
      select a.id, b.amount from topics.orders a join topics.orders b on b.id = a.id + 1 where a.id < 5 order by 1;
      select name, (select max(amount) from topics.orders where customer = name) from own.people order by 1;
      select id from topics.orders where _key = '{"id":7}';
      select count(*) from topics.orders a join topics.orders b on a.details::text = b.details::text and random() < 2;
      savepoint before_error;
      select 1 / (id - 300) from topics.orders where 1 / (id - 300) > 0;
      rollback to before_error;
      analyze topics.orders;
      select reltuples from pg_class where oid = 'topics.orders'::regclass;
      set enable_hashjoin = off; set enable_mergejoin = off; set enable_material = off;
      select rank, count(id) from own.people left join topics.orders on id % 5 = rank group by 1 order by 1;`;
    // The rollback removes the server and its tables again.
    const lines = await alike((to) => psql(servers.real.port, `begin; ${setUp(to)} ${statements} rollback;`));
    expect(lines).to.include.members(['amount|numeric|10|2|YES', '(500 rows)', 'ANALYZE', '3|100']);
    expect(lines.filter((line) => line.includes('ERROR'))).to.deep.equal(['ERROR:  division by zero']);
  });

  it('DuckDB gets no wrong values under explore, if a sample has shown too narrow a type', async function () {
    const { kafka } = servers;
    const python = await orSkip(this, pythonWith(...packages));
    const topic = freshTopicName('counts');
    await createTopic(kafka, topic, { partitions: 1 });
    await produceRaw(
      kafka,
      topic,
      [2 ** 40, ...Array(300).fill(1)].map((n) => ({ value: `{"n":${n}}` })),
    );
    const port = await freePort();
    const explored = await Explored.start([kafka.brokerList, '--port', '0', '--sql-port', `${port}`]);
    try {
      const url = `postgresql://explore:${explored.token}@127.0.0.1:${port}/bitacora`;
      const { stdout } = await runWell(python, [script, 'duckdb-on-a-sample', url, topic]);
      expect(stdout).to.match(/has the type bigint, but had integer.*pg_clear_cache.*\[\(1099511627776,\)\]/s);
      const list =
        "select column_name, data_type from information_schema.columns where column_name in ('amount', 'due') order by 1";
      const listed = await runWell(servers.real.psql[0]!, ['-XAt', url, '-c', list]);
      expect(listed.stdout).to.include('amount|numeric').and.include('due|date');
      expect((await explored.tables()).map(({ table }) => table)).to.deep.equal([topic]);
    } finally {
      await explored.stop();
    }
  });
});
