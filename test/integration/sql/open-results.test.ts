import { renameSync, writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { sharedKafka } from '../../support/kafka/kafka.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { freshTopicName } from '../../support/kafka/topics.ts';
import { AccessFile, linesOf, tokenOf } from '../../support/nodes/access-file.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { WireClient, wire } from '../../support/postgres-clients/wire-client.ts';
import { until } from '../../support/until.ts';

describe('an open SQL result', function () {
  this.timeout(120_000);
  const whole = { table: 'staff', where: {}, fields: ['name', 'pay'] };
  const views = { narrowed: whole, filtered: whole, moved: whole, removed: whole, kept: whole };
  const rights = { ana: ['admin'], bo: ['read', 'sql'] };
  const topics = { staff: freshTopicName('staff'), guests: freshTopicName('guests') };
  const repeatable = 'begin isolation level repeatable read';
  const clients: WireClient[] = [];
  let file: AccessFile;
  let node: InProcessNode;
  let port: number;

  function configure(given: object): string {
    const path = `${file.path}.json`;
    const tables = { staff: { topic: topics.staff }, guests: { topic: topics.guests } };
    writeFileSync(`${path}.new`, JSON.stringify({ tables, views: given }));
    renameSync(`${path}.new`, path);
    return path;
  }

  async function inTransaction(user = 'ana', begin = 'begin'): Promise<WireClient> {
    const client = await WireClient.start(port, { user });
    clients.push(client);
    await client.ask(wire.password(tokenOf(user)));
    await client.query(begin);
    return client;
  }

  /** Opens a cursor and reads its first row. Returns a function that asks for the second. */
  async function cursorOn(query: string, user?: string): Promise<() => Promise<string[]>> {
    const client = await inTransaction(user);
    expect(await client.query(`declare c cursor for ${query}; fetch 1 from c`)).to.include('C FETCH 1');
    return () => client.query('fetch 1 from c');
  }

  /** Runs a statement in REPEATABLE READ. Returns a function that runs it again. */
  async function repeated(statement: string, user?: string): Promise<() => Promise<string[]>> {
    const client = await inTransaction(user, repeatable);
    expect(await client.query(statement)).to.include('Z T');
    return () => client.query(statement);
  }

  /** Runs a statement in a portal up to its first row. Returns a function that asks for the second. */
  async function portalOn(statement: string, before = ''): Promise<() => Promise<string[]>> {
    const client = await inTransaction();
    const rest = [wire.execute('p', 1), wire.sync];
    await client.query(before);
    expect(await client.ask(wire.parse(statement), wire.bind({ portal: 'p' }), ...rest)).to.include('s');
    return () => client.ask(...rest);
  }

  before(async function () {
    const { brokerList } = await sharedKafka(this);
    file = new AccessFile(rights);
    port = await freePort();
    node = await InProcessNode.start({
      BROKER_LIST: brokerList,
      CLUSTER_NAME: freshTopicName('cluster'),
      BITACORA_SQL_PORT: `${port}`,
      CONFIG_FILE: configure(views),
      ACCESS_FILE: file.path,
    });
    node.token = tokenOf('ana');
    await node.ready();
    for (const name of ['a', 'b', 'c']) {
      const put = { method: 'PUT', body: JSON.stringify({ name, pay: 7 }) };
      await node.until(async () => (await node.fetch(`/rpc?table=staff&key=${name}`, put)).ok);
    }
  });

  after(async () => {
    for (const { socket } of clients) socket.destroy();
    await node?.end();
    file?.remove();
  });

  it('in REPEATABLE READ has each table as it was at its first use, in all kinds of statements', async () => {
    const write = (table: string, key: string, value?: object) =>
      node.until(
        async () =>
          (
            await node.fetch(
              `/rpc?table=${table}&key=${key}`,
              value ? { method: 'PUT', body: JSON.stringify(value) } : { method: 'DELETE' },
            )
          ).ok,
      );
    const rowsOf = async (client: WireClient, text: string) =>
      (await client.query(text)).filter((line) => /^[DdE]/.test(line));
    const first = await inTransaction('ana', repeatable);
    const second = await inTransaction('ana', repeatable);
    const other = await inTransaction();
    const all = 'select _key, n from guests order by 1';
    expect(await rowsOf(first, 'select count(*) from staff')).to.deep.equal(['D 3']);
    await write('guests', 'a', { n: 1 });
    await write('guests', 'b', { n: 2 });
    expect(await rowsOf(first, "select n from guests where _key = 'a'")).to.deep.equal(['D 1']);
    await write('guests', 'a', { n: 1.5, note: 'new' });
    await write('guests', 'b');
    await second.ask(wire.parse(all), wire.describe('S'), wire.sync);
    await write('guests', 'c', { n: 'many' });
    expect(await rowsOf(other, all)).to.deep.equal(['D a 1.5', 'D c "many"']);

    expect(await rowsOf(second, all)).to.deep.equal(['D a 1.5']);
    for (const [text, expected] of Object.entries({
      [all]: ['D a 1', 'D b 2'],
      "select n from guests where _key = 'b'": ['D 2'],
      "select n from guests where _key = 'c'": [],
      [`copy (${all}) to stdout csv`]: ['d "a,1\\n"', 'd "b,2\\n"'],
      "select column_name, data_type from information_schema.columns where table_name = 'guests' and column_name !~ '^_'":
        ['D n integer'],
      'savepoint s; select note from guests': ['E ERROR 42703 at 21'],
      'rollback to s; select 1 / (n - 2) from guests': ['E ERROR 22012'],
      [`rollback to s; declare x cursor for ${all}; declare y cursor with hold for select n from guests, generate_series(1, 50000) order by 1`]:
        [],
      'fetch x; fetch y; select sum(n * pay) from guests, staff; fetch x': ['D a 1', 'D 1', 'D 63', 'D b 2'],
      [`commit and chain; ${all}; move 99998 y; fetch all y`]: ['D a 1.5', 'D c "many"', 'D 2'],
    })) {
      expect(await rowsOf(first, text), text).to.deep.equal(expected);
    }
    await first.query('close y; commit');
    second.socket.destroy();
    await until(async () => (await node.metric('bitacora_sql_open_statements')) === 0);
  });

  it('leaves room for statements beside the most transactions, whose settings a statement on tables sees', async () => {
    const open = await Promise.all(Array.from({ length: 100 }, () => inTransaction('ana', repeatable)));
    for (const client of open) await client.query('select 1');
    const setting = "select current_setting('transaction_isolation') from staff limit 1";
    expect(await open[0]!.query(setting)).to.include('D repeatable read');
    for (const client of open) expect(await client.query('COMMIT TRANSACTION')).to.include('C COMMIT');
  });

  it('ends when one of its views changes, and only then', async () => {
    const endless = 'select pay from narrowed, generate_series(1, 1000000000)';
    const ending = {
      'a cursor whose rows are all in the node': await cursorOn('table narrowed'),
      'a cursor with further batches': await cursorOn(endless),
      'a suspended portal': await portalOn('table narrowed'),
      'a suspended FETCH': await portalOn('fetch all from c', 'declare c cursor for table narrowed'),
      'a join with a view that has another filter': await cursorOn('select * from kept, filtered'),
      'a view that has another table': await cursorOn('table moved'),
      'a view that is removed': await cursorOn('table removed'),
      'a transaction that has pinned a view': await repeated('table narrowed'),
    };
    const lasting = [await cursorOn('table kept'), await cursorOn('table staff')];
    const stream = await node.fetch('/rpc/sql', { method: 'POST', body: endless });

    configure({
      narrowed: { ...whole, fields: ['name'] },
      filtered: { ...whole, where: { name: 'a' } },
      moved: { ...whole, table: 'guests' },
      kept: whole,
    });
    await node.until(async () => (await node.fetch('/rpc?table=removed&key=a')).status !== 200);

    for (const [kind, next] of Object.entries(ending)) {
      const rowsAndErrors = (await next()).filter((line) => /^[DE]/.test(line));
      expect(rowsAndErrors, kind).to.deep.equal(['E ERROR 40001']);
    }
    for (const next of lasting) expect(await next()).to.include('C FETCH 1');
    const { error } = (await stream.json()) as { error: object };
    expect(error).to.include({
      code: 'sql_unavailable',
      detail: 'The result was closed, because the view "narrowed" was changed or removed.',
    });
  });

  it('ends when the rights of its client change', async () => {
    const own = await cursorOn('table staff', 'bo');
    const other = await cursorOn('table staff');
    const pinned = await repeated('table staff', 'bo');
    file.write(linesOf({ ...rights, bo: ['read:staff/a', 'sql'] }));
    await node.until(async () => node.output.includes('loaded ACCESS_FILE again'));
    expect((await own()).filter((line) => /^[DE]/.test(line))).to.deep.equal(['E ERROR 42501']);
    expect(await pinned()).to.deep.equal(['E ERROR 40001', 'Z E']);
    expect(await other()).to.include('C FETCH 1');
  });
});
