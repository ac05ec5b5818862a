import { renameSync, writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { sharedKafka } from '../../support/kafka/kafka.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { freshTopicName } from '../../support/kafka/topics.ts';
import { AccessFile, linesOf, tokenOf } from '../../support/nodes/access-file.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { WireClient, wire } from '../../support/postgres-clients/wire-client.ts';

describe('an open SQL result', function () {
  this.timeout(120_000);
  const whole = { table: 'staff', where: {}, fields: ['name', 'pay'] };
  const views = { narrowed: whole, filtered: whole, moved: whole, removed: whole, kept: whole };
  const rights = { ana: ['admin'], bo: ['read', 'sql'] };
  const topics = { staff: freshTopicName('staff'), guests: freshTopicName('guests') };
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

  async function inTransaction(user = 'ana'): Promise<WireClient> {
    const client = await WireClient.start(port, { user });
    clients.push(client);
    await client.ask(wire.password(tokenOf(user)));
    await client.query('begin');
    return client;
  }

  /** Opens a cursor and reads its first row. Returns a function that asks for the second. */
  async function cursorOn(query: string, user?: string): Promise<() => Promise<string[]>> {
    const client = await inTransaction(user);
    expect(await client.query(`declare c cursor for ${query}; fetch 1 from c`)).to.include('C FETCH 1');
    return () => client.query('fetch 1 from c');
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
    file.write(linesOf({ ...rights, bo: ['read:staff/a', 'sql'] }));
    await node.until(async () => node.output.includes('loaded ACCESS_FILE again'));
    expect((await own()).filter((line) => /^[DE]/.test(line))).to.deep.equal(['E ERROR 42501']);
    expect(await other()).to.include('C FETCH 1');
  });
});
