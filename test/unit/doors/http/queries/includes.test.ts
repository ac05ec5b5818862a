import { expect } from 'chai';
import { Relations } from '../../../../../src/query/include-plan.ts';
import { BitacoraError } from '../../../../../src/runtime/errors.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { LiveStream } from '../../../../support/clients/live-stream.ts';
import { AccessFile, basic } from '../../../../support/nodes/access-file.ts';
import { HeldLog, type NodeOptions, startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { until } from '../../../../support/until.ts';

const J = JSON.stringify;
const customer = { table: 'customers', key: 'customer' };
const lines = { table: 'lines', on: { order: 'id' }, fields: ['n'] };
const include = { customer, lines };
const first = { customer: { v: 1 }, lines: [{ n: 1 }] };

interface Page {
  readonly entries: readonly { readonly key: string; readonly included?: unknown }[];
  readonly positions: Record<string, string>;
  readonly after?: string;
  readonly code?: string;
}

describe('includes over HTTP', () => {
  const ends: (() => unknown)[] = [];
  let orders: TestNode;
  let customers: TestNode;
  let children: TestNode;

  afterEach(async () => {
    for (const end of ends.splice(0)) await end();
  });

  async function startOne(name: string, options: NodeOptions): Promise<TestNode> {
    const log = new HeldLog('test');
    await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
    const node = await startReadyNode({ log, name, ...options });
    ends.unshift(() => node.stop());
    return node;
  }

  async function produce({ log, table }: TestNode, key: string, value: object): Promise<void> {
    const { offset } = log.appendForeign(0, Buffer.from(key), Buffer.from(J(value)), 1_600_000_000_000);
    await until(() => table.replica.positions[0] === offset + 1, { what: 'the record' });
  }

  async function start(options: NodeOptions = {}): Promise<void> {
    customers = await startOne('customers', {});
    children = await startOne('lines', { indexes: [['order']] });
    orders = await startOne('orders', { otherTables: [customers.table, children.table], ...options });
    await produce(customers, 'c', { v: 1 });
    await produce(children, 'l', { order: 1, n: 1 });
    for (const id of [1, 2]) await produce(orders, `o${id}`, { id, customer: 'c' });
  }

  /**
   * Reads while the index of the lines is being built. `meanwhile` runs once the read waits for it, and then the build
   * ends.
   */
  async function pausing<T>(read: () => Promise<T>, meanwhile: () => unknown): Promise<T> {
    const { clock, table } = children;
    table.indexes!.stop();
    table.indexes!.set([]);
    table.indexes!.set([['order']]);
    const after = clock.after.bind(clock);
    let isWaiting = false;
    clock.after = (delayMs, callback) => {
      isWaiting ||= delayMs === 20;
      return after(delayMs, callback);
    };
    const result = read();
    await until(() => isWaiting, { what: 'the wait for the index' });
    await meanwhile();
    table.indexes!.begin();
    return result;
  }

  function skip({ clock }: TestNode, ms: number): void {
    const monotonicMs = clock.monotonicMs.bind(clock);
    const { workMs } = clock;
    clock.monotonicMs = () => monotonicMs() + ms;
    clock.workMs = (units) => workMs(units) + ms;
  }

  const query = async (more: object = {}) =>
    (await ask(orders, 'POST', '/rpc/query', { body: J({ include, ...more }) })).json() as unknown as Page;
  const get = async (more = '') =>
    (await ask(orders, 'GET', `/rpc?key=o1&include=${encodeURIComponent(J(include))}${more}`)).json();

  async function live(): Promise<Page> {
    const stream = await LiveStream.open(orders.port, { q: { include } });
    ends.unshift(() => stream.close());
    return (await stream.until('q')) as unknown as Page;
  }

  it('lets $search in a where find the key of an included row', async () => {
    await start();
    const included = async ($search: string) => {
      const where = { $search };
      const body = J({ limit: 1, include: { customer: { ...customer, where }, lines: { ...lines, where } } });
      const { entries } = (await ask(orders, 'POST', '/rpc/query', { body })).json() as unknown as Page;
      return entries[0]!.included;
    };
    expect(await included('C')).to.deep.equal({ ...first, lines: [] });
    expect(await included('L')).to.deep.equal({ ...first, customer: null });
  });

  it('waits for an index that is being built', async () => {
    await start();
    expect((await pausing(get, () => {})).included).to.deep.equal(first);
  });

  it('gives up on an index that is not built in time', async () => {
    await start();
    let answer: ReturnType<typeof get>;
    const late = async (): Promise<void> => {
      skip(orders, 31_000);
      await answer;
    };
    const read = () => {
      answer = get();
      return answer;
    };
    expect(await pausing(read, late)).to.include({ code: 'scan_not_ready' });
  });

  for (const [name, read] of [
    ['a look-up', async () => get().then((entry) => ({ ...entry, entries: [entry] }) as unknown as Page)],
    ['a query', query],
    ['a live result', live],
  ] as const) {
    it(`claims no write in the positions of ${name} that its rows lack`, async () => {
      await start();
      const { entries, positions } = await pausing(read, async () => {
        await produce(customers, 'c', { v: 2 });
        await produce(orders, 'o1', { id: 1, customer: 'c', isNew: true });
        // A second run would replace the live result before the client gets it.
        orders.table.query = () => new Promise(() => {});
      });
      expect(entries[0]!.included).to.deep.equal(first);
      expect(positions).to.deep.equal({ orders: '0:2@test', customers: '0:1@test', lines: '0:1@test' });
    });
  }

  it('claims no write to the own table that came while a look-up waited for an included one', async () => {
    await start();
    let release: (() => void) | undefined;
    const { reads } = customers.table;
    const reach = reads.reach.bind(reads);
    reads.reach = (level) => new Promise<void>((resolve) => (release = resolve)).then(() => reach(level));
    const answer = get('&consistency=linearizable');
    await until(() => release !== undefined, { what: 'the wait for the customers' });
    await ask(orders, 'GET', '/rpc?key=o1&consistency=linearizable');
    await produce(orders, 'o1', { id: 1, customer: 'c' });
    release!();
    const { offset, positions } = await answer;
    expect(positions).to.include({ orders: offset === 2 ? '0:3@test' : '0:2@test' });
  });

  it('does not wait for the positions of a session with a bound in the included tables', async () => {
    await start();
    const path = `/rpc?key=o1&include=${encodeURIComponent(J(include))}&consistency=session&maxStaleMs=60000`;
    const answer = await ask(orders, 'GET', path, { headers: { 'Bitacora-Position': '0:2@test' } });
    expect(answer.json()).to.deep.include({ included: first });
  });

  it('ends a page early once half of the time is used', async () => {
    await start();
    const { entries, after } = await pausing(query, () => skip(orders, 16_000));
    expect(entries.map(({ included }) => included)).to.deep.equal([first]);
    const rest = await query({ after });
    expect([rest.entries.map(({ key }) => key), rest.after]).to.deep.equal([['o2'], undefined]);
  });

  it('gives the includes of a page only the time that its query has left', async () => {
    await start();
    const run = orders.table.query.bind(orders.table);
    orders.table.query = (...asked) => run(...asked).finally(() => skip(orders, 25_000));
    expect((await query()).entries).to.have.length(2);
    expect(await pausing(query, () => skip(orders, 6_000))).to.include({ code: 'query_too_slow' });
  });

  it('ends a page before the entry whose includes run out of time, and fails only for the first', async () => {
    await start();
    const { table } = children;
    const run = table.query.bind(table);
    let runs = 0;
    table.queryAtOnce = () => undefined;
    table.query = (...asked) =>
      runs++ === 0 ? run(...asked) : Promise.reject(new BitacoraError('query_too_slow', ''));
    const { entries, after } = await query();
    expect(entries.map(({ included }) => included)).to.deep.equal([first]);
    expect(await query({ after })).to.include({ code: 'query_too_slow' });
  });

  it('shows a list of large rows at one moment, although a row moves to the front meanwhile', async () => {
    await start();
    const text = 'x'.repeat(600_000);
    for (const n of [2, 3, 4, 5]) await produce(children, `l${n}`, { order: 1, n, text });
    const { table } = children;
    const listeners = table.store.listeners.with.rowChanging.length;
    const run = table.query.bind(table);
    table.queryAtOnce = () => undefined;
    table.query = (...asked) => {
      table.query = run;
      return run(...asked).finally(() => produce(children, 'l5', { order: 1, n: 0 }));
    };
    const { entries } = await query({ include: { lines: { ...lines, sort: ['n'] } }, limit: 1 });
    expect(entries[0]!.included).to.deep.equal({ lines: [1, 2, 3, 4, 5].map((n) => ({ n })) });
    expect(table.store.listeners.with.rowChanging).to.have.length(listeners);
  });

  it('reads a list again from its start if rows have left it during its query', async () => {
    await start();
    for (const n of [2, 3, 4]) await produce(children, `l${n}`, { order: 1, n });
    const { table } = children;
    const run = table.query.bind(table);
    table.queryAtOnce = () => undefined;
    table.query = async (...asked) => {
      table.query = run;
      const result = await run(...asked);
      await produce(children, 'l2', { order: 2, n: 2 });
      await produce(children, 'l4', { order: 1, n: 0 });
      // A query drops a row that stops matching while it runs, and keeps its `after`.
      return { ...result, entries: result.entries.slice(0, 1) };
    };
    const { entries } = await query({ include: { lines: { ...lines, sort: ['n'], limit: 2 } }, limit: 1 });
    expect(entries[0]).to.deep.include({ included: { lines: [{ n: 0 }, { n: 1 }] }, cut: ['lines'] });
  });

  it('does not end a live result early', async () => {
    await start();
    const { entries } = await pausing(live, () => skip(orders, 16_000));
    expect(entries.map(({ key }) => key)).to.deep.equal(['o1', 'o2']);
  });

  it('shows a token only the relations that it can use', async () => {
    const file = new AccessFile({
      all: ['read'],
      some: ['read:orders/o1', 'read:customers/x'],
      shallow: ['read:orders', 'read:lines'],
      writer: ['write:orders', 'read:customers', 'read:lines'],
      stranger: ['read:customers'],
    });
    ends.push(() => file.remove());
    await start({ accessFile: file.path });
    const relations = { customer, lines, deep: { ...lines, include: ['buyer'] } };
    orders.table.relations = new Relations(J(relations));
    children.table.relations = new Relations(J({ buyer: customer }));
    for (const [name, expected] of Object.entries({
      all: relations,
      some: { customer },
      shallow: { lines },
      writer: undefined,
      stranger: undefined,
    })) {
      const { tables } = (await ask(orders, 'GET', '/tables', { headers: basic(name) })).json();
      expect((tables as { relations?: object }[])[0]!.relations, name).to.deep.equal(expected);
    }
  });
});
