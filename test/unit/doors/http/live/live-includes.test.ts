import { expect } from 'chai';
import { tableFormat } from '../../../../../src/formats/formats.ts';
import { Tables } from '../../../../../src/node/tables.ts';
import { Relations } from '../../../../../src/query/include-plan.ts';
import { parseQuery } from '../../../../../src/query/query.ts';
import { BitacoraError } from '../../../../../src/runtime/errors.ts';
import { LiveResults } from '../../../../../src/table/api/table-api.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { type LiveResult, LiveStream, type LiveStreamOptions } from '../../../../support/clients/live-stream.ts';
import { AccessFile, basic, linesOf } from '../../../../support/nodes/access-file.ts';
import {
  HeldLog,
  type NodeOptions,
  startNode,
  startReadyNode,
  type TestNode,
} from '../../../../support/nodes/http-node.ts';
import { silentLogger } from '../../../../support/rigs/kafka-log.ts';
import { idle, until } from '../../../../support/until.ts';

const customer = { table: 'customers', key: 'customer' };
const lines = { table: 'lines', on: { order: 'id' }, fields: ['n'] };

/** The members `included` and `cut` of each entry. */
function includedIn({ entries }: LiveResult): unknown[] {
  return (entries as readonly { included?: object; cut?: string[] }[]).map(({ included, cut }) =>
    cut === undefined ? included : { ...included, cut },
  );
}

function shows(stream: LiveStream, name: string, ...expected: unknown[]): Promise<LiveResult> {
  return stream.until(name, (result) => JSON.stringify(includedIn(result)) === JSON.stringify(expected));
}

function keyFormat(key: string): NodeOptions {
  return { format: tableFormat({ topic: 'test', key: key as 'json', value: 'json', registry: undefined }) };
}

describe('POST /rpc/live with includes', () => {
  const ends: (() => unknown)[] = [];
  let orders: TestNode;
  let customers: TestNode;
  let children: TestNode;
  let timeMs = 1_600_000_000_000;

  async function startOne(name: string, options: NodeOptions): Promise<TestNode> {
    const log = new HeldLog('test');
    await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
    const node = await startReadyNode({ log, name, ...options });
    ends.unshift(() => node.stop());
    return node;
  }

  async function start(options: Partial<Record<'orders' | 'customers' | 'lines', NodeOptions>> = {}): Promise<void> {
    customers = await startOne('customers', options.customers ?? {});
    children = await startOne('lines', { indexes: [['order']], ...options.lines });
    orders = await startOne('orders', { otherTables: [customers.table, children.table], ...options.orders });
  }

  async function open(queries: object, options?: LiveStreamOptions): Promise<LiveStream> {
    const stream = await LiveStream.open(orders.port, queries, options);
    ends.unshift(() => stream.close());
    return stream;
  }

  /** Resolves when the node has the record. */
  async function produce({ log, table }: TestNode, key: string | Buffer, value: object | null): Promise<void> {
    timeMs += 1;
    const { offset } = log.appendForeign(0, Buffer.from(key), value && Buffer.from(JSON.stringify(value)), timeMs);
    await until(() => table.store.state(Buffer.from(key), 0)?.record.offset === offset, { what: 'the record' });
  }

  afterEach(async () => {
    for (const end of ends.splice(0)) await end();
    expect(orders.complaints.filter((line) => line.includes('failed'))).to.deep.equal([]);
  });

  const intKey = (id: number): Buffer => Buffer.from([0, 0, 0, id]);
  const connectKey = (id: number): string =>
    `{"schema":{"type":"struct","fields":[{"type":"int32","field":"id"}]},"payload":{"id":${id}}}`;
  for (const [name, options, keyOf, respelled] of [
    ['text', {}, String, String],
    ['int', keyFormat('int'), intKey, intKey],
    ['json', keyFormat('json'), (id: number) => `{"id":${id}}`, (id: number) => `{ "id": ${id}.0 }`],
    ['connect', keyFormat('connect'), connectKey, (id: number) => `{"id":${id}}`],
  ] as const) {
    it(`follows a row that appears, changes and is deleted, with keys in ${name}`, async () => {
      await start({ customers: options });
      await produce(orders, 'o1', { customer: 7 });
      const stream = await open({ q: { include: { customer } } });
      expect(await shows(stream, 'q', { customer: null })).to.have.nested.property('positions.customers');
      await produce(customers, keyOf(7), { v: 1 });
      await shows(stream, 'q', { customer: { v: 1 } });
      await produce(customers, respelled(7), { v: 2 });
      await shows(stream, 'q', { customer: { v: 2 } });
      await produce(customers, keyOf(7), null);
      await shows(stream, 'q', { customer: null });
      await produce(customers, respelled(7), { v: 3 });
      await shows(stream, 'q', { customer: { v: 3 } });
      await produce(orders, 'o1', { customer: 8 });
      await shows(stream, 'q', { customer: null });
      await produce(customers, keyOf(8), { v: 4 });
      await shows(stream, 'q', { customer: { v: 4 } });
    });
  }

  it('finds the first key that has the parts of a composite key, in another order', async () => {
    await start({ customers: keyFormat('json') });
    await produce(customers, '{"x":1,"y":1}', {});
    await produce(orders, 'o1', { a: 1, b: 2 });
    const stream = await open({ q: { include: { c: { table: 'customers', key: { x: 'a', y: 'b' } } } } });
    await shows(stream, 'q', { c: null });
    await produce(customers, '{"y":2,"x":1}', { v: 1 });
    await shows(stream, 'q', { c: { v: 1 } });

    await produce(orders, 'o1', { ref: { a: 1, b: 2 } });
    const whole = await open({ q: { include: { c: { table: 'customers', key: 'ref' } } } });
    await shows(whole, 'q', { c: null });
    await produce(customers, '{"b":2,"a":1}', { v: 2 });
    await shows(whole, 'q', { c: { v: 2 } });
  });

  it('follows children that come, move, are hidden by another spelling and pass the limit', async () => {
    await start({ lines: keyFormat('json') });
    for (const id of [1, 2]) await produce(orders, `o${id}`, { id });
    const stream = await open({ q: { include: { lines: { ...lines, limit: 1 } } } });
    await shows(stream, 'q', { lines: [] }, { lines: [] });
    await produce(children, '{"id":1}', { order: 1, n: 1 });
    await shows(stream, 'q', { lines: [{ n: 1 }] }, { lines: [] });
    await produce(children, '{"id":1}', { order: 2, n: 1 });
    await shows(stream, 'q', { lines: [] }, { lines: [{ n: 1 }] });
    await produce(children, '{"id":2}', { order: [2, 9], n: 2 });
    await shows(stream, 'q', { lines: [] }, { lines: [{ n: 1 }], cut: ['lines'] });
    await produce(children, '{"id":2}', { order: 9, n: 2 });
    await shows(stream, 'q', { lines: [] }, { lines: [{ n: 1 }] });
    await produce(children, '{"id":3}', { order: 1, n: 3 });
    await shows(stream, 'q', { lines: [{ n: 3 }] }, { lines: [{ n: 1 }] });
    await produce(children, '{"id": 1}', { order: 9 });
    await shows(stream, 'q', { lines: [{ n: 3 }] }, { lines: [] });
    await produce(children, '{"id": 3}', null);
    await shows(stream, 'q', { lines: [] }, { lines: [] });
  });

  it('follows nested includes, also of its own table', async () => {
    await start();
    await produce(orders, 'o1', { id: 1 });
    await produce(children, 'l1', { order: 1, n: 1, next: 'x' });
    const include = { next: { table: 'orders', key: 'next' } };
    const stream = await open({ q: { prefix: 'o', include: { lines: { ...lines, include } } } });
    await shows(stream, 'q', { lines: [{ n: 1, $included: { next: null } }] });
    await produce(orders, 'x', { v: 1 });
    await shows(stream, 'q', { lines: [{ n: 1, $included: { next: { v: 1 } } }] });
  });

  it('runs only the queries that have read a row, and sends only results that differ', async () => {
    await start({ customers: keyFormat('json'), lines: { indexes: [['order', 'shop']] } });
    await produce(customers, '{"id":1}', { name: 'Ada' });
    const include = {
      customer: { ...customer, fields: ['name'] },
      lines: { ...lines, on: { order: 'id', shop: 's' } },
    };
    for (const id of [1, 2]) await produce(orders, `o${id}`, { id, s: 'a', customer: id });
    const stream = await open({ one: { prefix: 'o1', include }, two: { prefix: 'o2', include } });
    await Promise.all([stream.until('one'), stream.until('two')]);
    const runs: string[] = [];
    const query = orders.table.query.bind(orders.table);
    orders.table.query = (...args) => {
      runs.push(String(args[0].texts.prefix));
      return query(...args);
    };
    await produce(customers, '{"id":3}', { name: 'Eve' });
    await produce(children, 'l1', { order: 3, shop: 'a' });
    await produce(children, 'l1', { order: 1, shop: 'b' });
    await produce(customers, '{"id":1}', { name: 'Ada', age: 36 });
    await until(() => runs.length > 0, { what: 'the run' });
    await produce(children, 'l2', { order: 2, shop: 'a', n: 1 });
    await shows(stream, 'two', { customer: null, lines: [{ n: 1 }] });
    expect(runs).to.deep.equal(['o1', 'o2']);
    expect(stream.eventsOf('one')).to.have.length(1);
  });

  it('runs again after a change to a row that the same run has read', async () => {
    await start();
    await produce(orders, 'o1', { id: 1, customer: 'c' });
    children.table.queryAtOnce = () => undefined;
    let release: (() => void) | undefined;
    const query = children.table.query.bind(children.table);
    children.table.query = async (...args) => {
      const result = await query(...args);
      await (release ?? new Promise<void>((resolve) => (release = resolve)));
      return result;
    };
    const stream = await open({ q: { include: { customer, lines } } });
    await until(() => release !== undefined, { what: 'the run' });
    await produce(customers, 'c', { v: 1 });
    release!();
    await shows(stream, 'q', { customer: { v: 1 }, lines: [] });
  });

  it('drops an included row when it expires', async () => {
    await start();
    await produce(orders, 'o1', { customer: 'c' });
    await ask(customers, 'PUT', '/rpc?key=c&ttlMs=50', { body: '{"v":1}' });
    customers.table.writes.isReadOnly = true;
    // The sweep of a large table comes too late.
    customers.table.store.sweep = () => true;
    const stream = await open({ q: { include: { customer } } });
    await shows(stream, 'q', { customer: { v: 1 } });
    for (const { clock } of [orders, customers]) clock.wallMs += 50;
    await shows(stream, 'q', { customer: null });
  });

  it('sends an error while an included table is catching up, and then the result', async () => {
    const log = new HeldLog('test');
    await log.create({ partitions: 1, maxMessageBytes: 1_000 });
    for (const key of ['b', 'c']) log.appendForeign(0, Buffer.from(key), Buffer.from('{"v":1}'), timeMs);
    log.holdAfter(1);
    const late = await startNode({ log, name: 'customers' });
    ends.unshift(() => late.stop());
    orders = await startOne('orders', { otherTables: [late.table] });
    await produce(orders, 'o1', { customer: 'c' });
    const stream = await open({ q: { include: { customer } } });
    await until(() => stream.events.length > 0, { what: 'the error' });
    log.release();
    await shows(stream, 'q', { customer: { v: 1 } });
    expect(stream.events.map(({ error }) => error?.code)).to.deep.equal(['not_caught_up', undefined]);
  });

  it('waits for included tables with consistency=linearizable', async () => {
    await start();
    await produce(orders, 'o1', { customer: 'c' });
    customers.log.holdAfter(0);
    customers.log.appendForeign(0, Buffer.from('c'), Buffer.from('{"v":1}'), timeMs);
    void idle().then(() => customers.log.release());
    const stream = await open({ q: { include: { customer } } }, { parameters: 'consistency=linearizable' });
    await stream.until('q');
    expect(includedIn(stream.events[0]!.result!)).to.deep.equal([{ customer: { v: 1 } }]);
  });

  for (const [what, end] of [
    [
      'an included table is closed or swapped',
      () => children.table.replica.withdraw(new BitacoraError('table_unknown', '.')),
    ],
    ['a relation changes', () => Object.assign(orders.table, { relations: new Relations() })],
    ['its index is removed', () => children.table.indexes!.set([])],
  ] as const) {
    it(`ends the stream when ${what}`, async () => {
      await start();
      const setTimer = orders.clock.after.bind(orders.clock);
      // A closed table must end the stream without the help of a heartbeat.
      const heartbeatMs = what.includes('closed') ? 3_600_000 : 5;
      orders.clock.after = (delayMs, callback) => setTimer(delayMs === 10_000 ? heartbeatMs : delayMs, callback);
      orders.table.relations = new Relations(JSON.stringify({ lines }));
      const stream = await open({ q: { include: ['lines'] } });
      const other = await open({ q: {} });
      await stream.until('q');
      end();
      await until(() => stream.hasEnded, { what: 'the end' });
      expect([stream.response.complete, other.hasEnded]).to.deep.equal([true, false]);
    });
  }

  it('shows no foreign row, also after the client that began a shared query has got more rights', async () => {
    const few = ['read:orders', 'read:customers/a'];
    const file = new AccessFile({ all: ['read'], first: few, second: few, none: ['read:orders'] });
    ends.push(() => file.remove());
    await start({ orders: { accessFile: file.path } });
    await produce(orders, 'o1', { customer: 'a' });
    await produce(orders, 'o2', { customer: 'b' });
    const as = (name: string) => open({ q: { include: { customer } } }, { headers: basic(name) });
    const all = await as('all');
    const first = await as('first');
    const second = await as('second');
    await Promise.all([first.until('q'), second.until('q')]);
    expect(`${await as('none').catch((error) => error)}`).to.match(/403 .*access_denied/);
    await produce(customers, 'b', { v: 1 });
    await shows(all, 'q', { customer: null }, { customer: { v: 1 } });
    file.write(linesOf({ all: ['read'], first: ['read'], second: few }));
    await until(async () => (await ask(orders, 'GET', '/tables', { headers: basic('none') })).status === 401, {
      what: 'the new rights',
    });
    for (const v of [1, 2]) {
      await produce(customers, 'a', { v });
      await shows(second, 'q', { customer: { v } }, { customer: null });
      await until(() => first.hasEnded, { what: 'the end' });
    }
    expect([first.events.length, second.events.length]).to.deep.equal([1, 3]);
  });

  it('refuses an include without an index before the stream', async () => {
    await start({ lines: { indexes: [] } });
    expect(`${await open({ q: { include: { lines } } }).catch((error) => error)}`).to.match(/422 .*index_missing/);
  });

  it('counts the rows that it has looked for towards the limit, until the client leaves', async () => {
    await start();
    for (const key of ['a', 'b']) await produce(orders, key, { customer: key.repeat(1_000) });
    const results = new LiveResults({ clock: orders.clock, logger: silentLogger, limits: { resultBytes: 4_000 } });
    const subscribe = async (prefix: string) => {
      const include = JSON.stringify({ customer });
      const subscription = await new Tables([orders.table, customers.table]).named('orders').queries.live(results, {
        query: parseQuery({ prefix: Buffer.from(prefix), fields: ['id'], include }),
        consistency: { level: 'local' },
        options: { lengthMax: 1e6, showsKeys: true },
        onNews: () => {},
      });
      ends.unshift(() => subscription.close());
      return subscription;
    };
    const a = await subscribe('a');
    expect(await until(() => a.take(), { what: 'a result' })).to.have.property('page');
    const b = await subscribe('b');
    expect(await until(() => b.take(), { what: 'an error' })).to.have.nested.property(
      'error.code',
      'too_many_live_queries',
    );
    a.close();
    expect(await until(() => b.take(), { what: 'a result' })).to.have.property('page');
  });
});
