import { Socket } from 'node:net';
import { mock } from 'node:test';
import { expect } from 'chai';
import { tableFormat } from '../../../../../src/formats/formats.ts';
import { parseQuery } from '../../../../../src/query/query.ts';
import type { Entry } from '../../../../../src/runtime/access.ts';
import { BitacoraError } from '../../../../../src/runtime/errors.ts';
import { LiveResults, TableApi } from '../../../../../src/table/api/table-api.ts';
import type { LiveOutcome, Subscription } from '../../../../../src/table/live/shared-query.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import {
  contentOf,
  type LiveResult,
  LiveStream,
  type LiveStreamOptions,
} from '../../../../support/clients/live-stream.ts';
import { AccessFile, basic, linesOf } from '../../../../support/nodes/access-file.ts';
import { HeldLog, type NodeOptions, startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { silentLogger } from '../../../../support/rigs/kafka-log.ts';
import { until } from '../../../../support/until.ts';

const keysOf = ({ entries }: LiveResult): string => entries.map(({ key }) => key).join();
const has = (keys: string) => (result: LiveResult) => keysOf(result) === keys;
const counts = (count: number) => (result: LiveResult) => result.count === count;

describe('POST /rpc/live', () => {
  const ends: (() => unknown)[] = [];
  let log: HeldLog;
  let node: TestNode;
  let timeMs = 1_600_000_000_000;

  async function start(options: NodeOptions = {}): Promise<void> {
    log = new HeldLog('test');
    await log.create({ partitions: options.partitions ?? 1, maxMessageBytes: 1_000_000 });
    node = await startReadyNode({ log, ...options });
    ends.unshift(() => node.stop());
  }

  async function open(queries: object, options?: LiveStreamOptions): Promise<LiveStream> {
    const stream = await LiveStream.open(node.port, queries, options);
    ends.unshift(() => stream.close());
    return stream;
  }

  /** Resolves when the node has the record. */
  async function produce(key: string, value: object | string | null): Promise<void> {
    timeMs += 1;
    const bytes = value === null ? null : Buffer.from(typeof value === 'string' ? value : JSON.stringify(value));
    const { offset } = log.appendForeign(0, Buffer.from(key), bytes, timeMs);
    await until(() => node.table.store.state(Buffer.from(key), 0)?.record.offset === offset, { what: 'the record' });
  }

  async function metric(name: string): Promise<number> {
    return Number(new RegExp(`^bitacora_${name} (.*)$`, 'm').exec(await node.metrics.text())![1]);
  }

  /** Each later query first awaits `before`, and its result then awaits `after`. */
  function intercept({ before, after }: { before?: () => unknown; after?: () => unknown }): void {
    const query = node.table.query.bind(node.table);
    node.table.query = async (...args) => {
      await before?.();
      const result = await query(...args);
      await after?.();
      return result;
    };
  }

  afterEach(async () => {
    mock.restoreAll();
    for (const end of ends.splice(0)) await end();
    expect(node.complaints.filter((line) => line.includes('failed'))).to.deep.equal([]);
  });

  it('sends what /rpc/query returns, at first and after each change', async () => {
    await start();
    await produce('a', '{"kind":"x",\n"n":1}');
    await produce('b', { kind: 'x', n: 2 });
    const queries = {
      top: { sort: ['-n'], limit: 2 },
      count: { where: { kind: 'x' }, count: true },
      groups: { group: { by: ['kind'], values: { least: { $min: 'n' } } } },
    };
    const stream = await open(queries);
    expect(stream.response.headers['content-type']).to.equal('application/x-ndjson');
    for (const [name, query] of Object.entries(queries)) {
      const { text } = await ask(node, 'POST', '/rpc/query', { body: JSON.stringify(query) });
      const fresh = JSON.parse(text) as LiveResult;
      expect(await stream.until(name)).to.have.all.keys(Object.keys(fresh));
      expect(contentOf(stream.latest(name)!)).to.deep.equal(contentOf(fresh));
    }
    await produce('c', { kind: 'y', n: 3 });
    expect(await stream.until('top', has('c,b'))).to.have.property('after');
    await produce('a', null);
    await stream.until('count', counts(1));
    expect(await stream.until('top', ({ after }) => after === undefined)).to.satisfy(has('c,b'));
    await stream.until(
      'groups',
      ({ groups }) => JSON.stringify(groups) === '[{"kind":"x","least":2},{"kind":"y","least":3}]',
    );
  });

  it('sends server-sent events, and heartbeats', async () => {
    await start();
    const setTimer = node.clock.after.bind(node.clock);
    node.clock.after = (delayMs, callback) => setTimer(delayMs === 10_000 ? 5 : delayMs, callback);
    const events = await open({ 'a"\n': { count: true } }, { headers: { Accept: 'text/event-stream' } });
    const lines = await open({ a: { count: true } });
    await events.until('a"\n', counts(0));
    await until(() => events.lines.includes(':') && lines.lines.includes(''), { what: 'heartbeats' });
    expect(events.response.headers['content-type']).to.equal('text/event-stream');
    expect(events.lines[events.lines.findIndex((line) => line.startsWith('data: {')) + 1]).to.equal('');
  });

  it('sends the results of one change to a socket in one write', async () => {
    await start();
    const queries = { a: { count: true }, b: { limit: 1 }, c: { limit: 2 } };
    const streams = [await open(queries), await open(queries)];
    await until(() => streams.every(({ events }) => events.length === 3), { what: 'the first results' });
    const writes = mock.method(Socket.prototype as Required<Socket>, '_writev');
    await produce('a', { n: 1 });
    await until(() => streams.every(({ events }) => events.length === 6), { what: 'the next results' });
    expect(writes.mock.calls.map(({ arguments: [chunks] }) => chunks.length)).to.deep.equal([3, 3]);
  });

  it('sends all results of one change if they do not fit into one write', async () => {
    await start();
    const names = [...'abcdefgh'];
    const stream = await open(Object.fromEntries(names.map((name) => [name, {}])));
    await until(() => stream.events.length === names.length, { what: 'the first results' });
    const writes = mock.method(Socket.prototype as Required<Socket>, '_writev');
    await produce('a', { text: 'x'.repeat(15_000) });
    for (const name of names) await stream.until(name, has('a'));
    expect(writes.mock.calls.map(({ arguments: [chunks] }) => chunks.length)).to.deep.equal([5, 3]);
  });

  it('shares equal queries, runs only those that a change may concern, and forgets them', async () => {
    await start();
    const queries = { one: { where: { n: 1 } }, high: { where: { n: { $gt: 5 } } }, own: { prefix: 'own' } };
    const streams = [await open(queries), await open({ other: queries.one })];
    for (const name of Object.keys(queries)) await streams[0]!.until(name);
    await streams[1]!.until('other');
    expect([await metric('live_queries'), await metric('watchers')]).to.deep.equal([3, 2]);
    let runs = 0;
    intercept({ before: () => runs++ });
    await produce('a', '{"n":2}');
    await produce('a', 'no JSON');
    await produce('a', '{"n":1}');
    await streams[0]!.until('one', has('a'));
    await streams[1]!.until('other', has('a'));
    expect(runs).to.equal(1);
    for (const stream of streams) stream.close();
    await until(async () => (await metric('live_queries')) + (await metric('watchers')) === 0, {
      what: 'the queries to go',
    });
  });

  it('does not run for a match far beyond its page, but for the one that makes the page not the last', async () => {
    await start();
    for (const n of [1, 2, 3]) await produce(`k${n}`, { n });
    const stream = await open({ top: { sort: ['n'], limit: 1 } });
    await stream.until('top', has('k1'));
    let runs = 0;
    intercept({ before: () => runs++ });
    await produce('k3', { n: 4 });
    await produce('k3', null);
    await produce('k2', null);
    await stream.until('top', ({ after }) => after === undefined);
    expect(runs).to.equal(1);
  });

  it('runs again after a change that comes during a run, and gives a new client nothing older than its write', async () => {
    await start();
    let release: (() => void) | undefined;
    intercept({ after: () => release ?? new Promise<void>((resolve) => (release = resolve)) });
    const first = await open({ count: { count: true } });
    await until(() => release !== undefined, { what: 'the run' });
    await produce('a', {});
    const second = await open({ count: { count: true } });
    release!();
    await first.until('count', counts(1));
    await second.until('count');
    expect(second.events.map(({ result }) => result!.count)).to.deep.equal([1]);
  });

  it('gives a client that comes during a run its result, also if that has not changed', async () => {
    await start();
    await produce('a', { n: 1 });
    await (await open({ count: { count: true } })).until('count');
    let release: (() => void) | undefined;
    intercept({ after: () => release ?? new Promise<void>((resolve) => (release = resolve)) });
    await produce('a', { n: 2 });
    await until(() => release !== undefined, { what: 'the run' });
    const second = await open({ count: { count: true } });
    release!();
    await second.until('count', counts(1));
  });

  it('notices when another spelling of a key hides a match', async () => {
    await start({ format: tableFormat({ topic: 'test', key: 'json', value: 'json', registry: undefined }) });
    await produce('{"id":1}', { n: 1 });
    await produce('{"id":2}', { n: 1 });
    await produce('{"id":3}', { n: 1 });
    const stream = await open({ count: { where: { n: 1 }, count: true } });
    await stream.until('count', counts(3));
    await produce('{"id": 1}', { n: 2 });
    await stream.until('count', counts(2));
    await produce('{"id": 2}', null);
    await stream.until('count', counts(1));
    await produce('{"id":2}', { n: 1 });
    await stream.until('count', counts(2));
    await produce('{"id": 2}', { n: 2 });
    await stream.until('count', counts(1));
  });

  it('notices when retention uncovers another spelling of a key', async () => {
    const format = tableFormat({ topic: 'test', key: 'json', value: 'json', registry: undefined });
    await start({ format, partitions: 2 });
    await produce('{"id":1}', { n: 1 });
    log.appendForeign(1, Buffer.from('{"id": 1}'), Buffer.from('{"n":2}'), timeMs + 1);
    const stream = await open({ count: { where: { n: 1 }, count: true } }, { parameters: 'consistency=linearizable' });
    await stream.until('count', counts(0));
    Array.from(node.table.store.dropBefore([0, 1], () => {}));
    expect((await ask(node, 'GET', '/rpc/query?where={"n":1}&count=true')).json()).to.include({ count: 1 });
    await stream.until('count', counts(1));
  });

  it('notices values that expire without a tombstone', async () => {
    await start();
    await ask(node, 'PUT', '/rpc?key=a&ttlMs=50', { body: '{"n":1}' });
    node.table.writes.isReadOnly = true;
    const stream = await open({ rows: {}, count: { where: { n: 1 }, count: true } });
    await stream.until('rows', has('a'));
    await stream.until('count', counts(1));
    node.clock.wallMs += 50;
    await stream.until('rows', has(''));
    await stream.until('count', counts(0));
    expect(log.appends).to.equal(1);
  });

  it('sends an error once, goes on with other queries, and sends the next result although it is the same', async () => {
    await start();
    await produce('a', { n: 1 });
    const stream = await open({ failing: { where: { n: 1 }, count: true }, other: { prefix: 'b' } });
    await stream.until('failing');
    await stream.until('other');
    let failures = 0;
    const query = node.table.query.bind(node.table);
    node.table.query = async (...args) => {
      if (args[0].isCount && failures++ < 2) throw new BitacoraError('not_caught_up', `Attempt ${failures}.`);
      return query(...args);
    };
    await produce('a', { n: 1 });
    await produce('b', {});
    await stream.until('other', has('b'));
    await until(() => stream.eventsOf('failing').length === 3, { what: 'the next result' });
    const outcomes = stream
      .eventsOf('failing')
      .map(({ result, error }) => result?.count ?? `${error!.status} ${error!.code}`);
    expect(outcomes).to.deep.equal([1, '503 not_caught_up', 1]);
  });

  it('has hints for a result that becomes empty, and none that are outdated for a new client', async () => {
    await start();
    await produce('a', { size: 1 });
    await produce('b', { color: 1 });
    const queries = { q: { where: { color: 1 } } };
    const stream = await open(queries);
    await stream.until('q', has('b'));
    await produce('b', null);
    expect((await stream.until('q', has(''))).hints![0]!.code).to.equal('field_unknown');
    await produce('b', { color: 2 });
    expect(await (await open(queries)).until('q')).to.not.have.property('hints');
    expect(stream.events).to.have.length(2);
  });

  it('gives a client that does not read only the latest result', async () => {
    await start();
    const slow = await open({ q: {} });
    const quick = await open({ q: { fields: ['n'] } });
    slow.response.pause();
    const text = 'x'.repeat(900_000);
    const last = 40;
    const hasN = (n: number) => (result: LiveResult) => (result.entries[0]?.value as { n: number })?.n === n;
    const reader = await open({ other: {} });
    for (let n = 1; n <= last; n += 1) {
      await produce('a', { n, text });
      await reader.until('other', hasN(n));
      reader.events.length = 0;
    }
    await quick.until('q', hasN(last));
    slow.response.resume();
    await slow.until('q', hasN(last));
    expect(slow.events.length).to.be.below(last / 2);
  });

  it('waits for the consistency before the first result', async () => {
    await start();
    await (await open({ q: {} })).until('q');
    log.holdAfter(0);
    log.appendForeign(0, Buffer.from('a'), Buffer.from('{}'), timeMs);
    const opening = [
      open({ q: {} }, { parameters: 'consistency=linearizable' }),
      open({ q: {} }, { parameters: 'consistency=session', headers: { 'Bitacora-Position': '0:1' } }),
    ];
    await until(async () => (await metric('watchers')) === 3, { what: 'the requests' });
    log.release();
    for (const stream of await Promise.all(opening)) {
      await stream.until('q');
      expect(stream.events[0]!.result).to.satisfy(has('a')).and.include({ position: '0:1' });
    }
  });

  for (const [what, end] of [
    ['the node stops', () => node.http.drain()],
    [
      'the table is closed or swapped',
      () => node.table.replica.withdraw(new BitacoraError('table_unknown', 'Closed.')),
    ],
  ] as const) {
    it(`ends the stream when ${what}`, async () => {
      await start();
      // The stream must end without the help of a heartbeat.
      const setTimer = node.clock.after.bind(node.clock);
      node.clock.after = (delayMs, callback) => setTimer(delayMs === 10_000 ? 3_600_000 : delayMs, callback);
      const stream = await open({ q: {} });
      await stream.until('q');
      await end();
      await until(() => stream.hasEnded, { what: 'the end' });
      expect(stream.response.complete).to.equal(true);
    });
  }

  it('shares nothing between unequal rights, and ends the stream of a client whose rights change', async () => {
    const rights = { all: ['read'], a: ['read:test/a'], b: ['read:test/b'], writer: ['write'] };
    const file = new AccessFile(rights);
    ends.push(() => file.remove());
    await start({ accessFile: file.path });
    await produce('a1', {});
    const as = (name: string) => open({ q: {} }, { headers: basic(name) });
    const all = await as('all');
    const a = await as('a');
    const b = await as('b');
    await Promise.all([all.until('q', has('a1')), a.until('q', has('a1')), b.until('q', has(''))]);
    expect(`${await as('writer').catch((error) => error)}`).to.match(/403 .*In the query \\"q\\"/);
    await produce('b1', {});
    await produce('a2', {});
    await Promise.all([a.until('q', has('a1,a2')), b.until('q', has('b1'))]);
    file.write(linesOf({ all: ['read', 'write'], a: ['read:test/a1'] }));
    await until(async () => (await ask(node, 'GET', '/tables', { headers: basic('b') })).status === 401, {
      what: 'the new rights',
    });
    await produce('a3', {});
    await produce('b2', {});
    await all.until('q', has('a1,a2,a3,b1,b2'));
    await until(() => a.hasEnded && b.hasEnded, { what: 'the ends' });
    expect([a, b].map(({ events }) => events.map(({ result }) => keysOf(result!)))).to.deep.equal([
      ['a1', 'a1,a2'],
      ['', 'b1'],
    ]);
  });

  it('refuses a wrong request before the stream, and keeps none of its queries', async () => {
    await start();
    const many = Object.fromEntries(Array.from({ length: 1_001 }, (_, i) => [`q${i}`, {}]));
    const cases: [body: unknown, code: string, detail: string, parameters?: string][] = [
      ['', 'request_malformed', 'JSON object'],
      [{ where: {} }, 'parameter_unknown', 'queries'],
      [{ queries: [{}] }, 'parameter_invalid', '1 to 1000'],
      [{ queries: {} }, 'parameter_invalid', '1 to 1000'],
      [{ queries: many }, 'parameter_invalid', '1 to 1000'],
      [{ queries: { ['n'.repeat(201)]: {} } }, 'parameter_invalid', '200 characters'],
      ['{"queries":{"a":{},"a":{}}}', 'parameter_repeated', 'twice'],
      [{ queries: { a: {}, b: 1 } }, 'parameter_invalid', '"b": The value of the query must be an object'],
      [{ queries: { a: {}, b: { wher: {} } } }, 'parameter_unknown', 'the query "b"'],
      [{ queries: { a: {}, b: { where: { n: { $no: 1 } } } } }, 'parameter_invalid', 'In the query "b"'],
      [{ queries: { a: { table: 5 } } }, 'parameter_invalid', '"table"'],
      [{ queries: { a: {}, b: { table: 'none' } } }, 'table_unknown', '"none"'],
      [{ queries: { a: {} } }, 'parameter_invalid', 'Bitacora-Position', 'consistency=session'],
      [{ queries: { a: { prefix: 'p'.repeat(300_000) } } }, 'body_too_large', '262144'],
    ];
    for (const [body, code, detail, parameters = ''] of cases) {
      const parts = { body: typeof body === 'string' ? body : JSON.stringify(body) };
      const problem = JSON.parse((await ask(node, 'POST', `/rpc/live?${parameters}`, parts)).text);
      expect(problem.code, parts.body.slice(0, 100)).to.equal(code);
      expect(problem.detail).to.include(detail);
      if (!parts.body.includes('"b"')) continue;
      expect(problem).to.include({ query: 'b', detail: `In the query "b": ${problem.reason}` });
      expect(problem.reason).not.to.include('"b"');
    }
    expect([await metric('live_queries'), await metric('watchers')]).to.deep.equal([0, 0]);
  });

  it('refuses at a node without ordered keys', async () => {
    await start({ orderedIndex: 'off' });
    expect(`${await open({ q: {} }).catch((error) => error)}`).to.match(/501 .*scan_disabled/);
  });

  it('keeps to its limits, and has room again when clients leave', async () => {
    await start();
    await produce('a', { text: 'x'.repeat(1_000) });
    await produce('b', { text: 'x'.repeat(1_000) });
    const limits = { queries: 2, textBytes: 1_000, resultBytes: 5_000 };
    const results = new LiveResults({ clock: node.clock, logger: silentLogger, limits });
    const subscribe = async (prefix: string) => {
      const subscription = await new TableApi(node.table).queries.live(results, {
        query: parseQuery({ prefix: Buffer.from(prefix) }),
        consistency: { level: 'local' },
        options: { lengthMax: 1e6, showsKeys: true },
        onNews: () => {},
      });
      ends.unshift(() => subscription.close());
      return subscription;
    };
    const refusal = (prefix: string) => subscribe(prefix).catch(({ message }) => message);
    const a = await subscribe('a');
    expect(await until(() => a.take(), { what: 'a result' })).to.have.property('page');
    expect(await refusal('p'.repeat(1_000))).to.match(/^too_many_live_queries: .*texts/);
    const b = await subscribe('b');
    expect(await until(() => b.take(), { what: 'an error' })).to.have.nested.property(
      'error.code',
      'too_many_live_queries',
    );
    expect(await refusal('c')).to.match(/^too_many_live_queries: .*2 different/);
    (await subscribe('a')).close();
    a.close();
    expect(await until(() => b.take(), { what: 'a result' })).to.have.property('page');
    await subscribe('c');
  });

  it('gives a user with a limit only a share of its room for texts and results', async () => {
    await start();
    for (const key of ['a', 'b']) await produce(key, { text: 'x'.repeat(1_000) });
    const limits = { textBytes: 8 * 1_000, resultBytes: 8 * 5_000 };
    const results = new LiveResults({ clock: node.clock, logger: silentLogger, limits });
    const subscribe = async (user: string, prefix: string, live = 9) => {
      const entry: Entry = {
        name: user,
        key: '',
        grants: [{ right: 'read', table: undefined, prefix: '' }],
        limits: { live },
      };
      const client = { entry, latestEntry: () => entry, audit: () => {} };
      const subscription = await new TableApi(node.table, client).queries.live(results, {
        query: parseQuery({ prefix: Buffer.from(prefix) }),
        consistency: { level: 'local' },
        options: { lengthMax: 1e6, showsKeys: true },
        onNews: () => {},
      });
      ends.unshift(() => subscription.close());
      return subscription;
    };
    const outcomeOf = async (subscription: Subscription) =>
      ((await until(() => subscription.take())) as LiveOutcome).error?.code ?? 'result';

    const [p, q, r] = ['p', 'q', 'r'].map((letter) => letter.repeat(300)) as [string, string, string];
    const tabs = [await subscribe('ana', p), await subscribe('ana', p)];
    for (const tab of tabs) {
      expect(await subscribe('ana', q).catch(String)).to.match(/too_many_requests: .*texts/);
      tab.close();
    }
    (await subscribe('ana', q)).close();
    for (const prefix of [p, q, r]) await subscribe('unlimited', prefix, Number.POSITIVE_INFINITY);

    const a = await subscribe('bob', 'a');
    expect(await outcomeOf(a)).to.equal('result');
    const b = await subscribe('bob', 'b');
    expect(await outcomeOf(b)).to.equal('too_many_requests');
    // A user at the limit must not spoil a query for others.
    const others = await subscribe('eva', 'b');
    expect([await outcomeOf(others), await outcomeOf(b)]).to.deep.equal(['result', 'result']);
    for (const each of [a, b, others]) each.close();
    expect(await outcomeOf(await subscribe('bob', 'a'))).to.equal('result');
  });
});
