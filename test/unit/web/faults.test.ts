import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { mock } from 'node:test';
import { expect } from 'chai';
import { type ErrorCode, errorTable } from '../../../src/runtime/errors.ts';
import { backOff } from '../../../src/web/connection.ts';
import { connect, DatabaseError } from '../../../src/web/web.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { until } from '../../support/until.ts';

type Reply = (response: ServerResponse) => void;

const json =
  (body: object): Reply =>
  (response) =>
    response.end(JSON.stringify(body));
const written = (partition: number, offset: number, topic?: string) => json({ partition, offset, topic });
const problem =
  (code: ErrorCode, headers = {}): Reply =>
  (response) => {
    const { status } = errorTable[code];
    response.writeHead(status, { 'Content-Type': 'application/problem+json', ...headers });
    response.end(JSON.stringify({ code, status, detail: 'As scripted.' }));
  };
const page =
  (status: number): Reply =>
  (response) =>
    response.writeHead(status).end('<html>');
const hangUp: Reply = (response) => response.destroy();
const line = (name: number, count: number) =>
  `${JSON.stringify({ name: `${name}`, result: { entries: [], count } })}\n`;

const failureOf = (call: Promise<unknown>) =>
  call.then(
    () => expect.fail('The call has succeeded.'),
    (error: DatabaseError) => error,
  );

describe('the web client with a scripted server', () => {
  let server: Server;
  let url: string;
  /** A request beyond these gets no response. */
  let replies: Reply[];
  let seen: { request: IncomingMessage; response: ServerResponse; body: string }[];
  let stops: (() => void)[];

  beforeEach(async () => {
    replies = [];
    seen = [];
    stops = [];
    server = createServer((request, response) => {
      const answer = (body: string) => {
        seen.push({ request, response, body });
        replies.shift()?.(response);
      };
      text(request).then(answer, () => {});
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  });
  afterEach(() => {
    for (const stop of stops) stop();
    mock.restoreAll();
    server.close().closeAllConnections();
  });

  const inTopic =
    (topicId: string, reply: Reply): Reply =>
    (response) =>
      reply(response.setHeader('Bitacora-Topic-Id', topicId));
  const sessions = () =>
    seen.map(({ request: { headers } }) => `${headers['bitacora-position']} ${headers['bitacora-topic-id']}`);

  it('keeps the session of a new topic when a late response comes from the former one', async () => {
    const table = connect({ url }).table('lines');
    replies = [inTopic('old', written(0, 50)), inTopic('new', written(0, 2)), inTopic('old', written(0, 51))];
    for (const key of ['a', 'b', 'c']) await table.put(key, {});
    replies = [json({ entries: [] })];
    await table.query({});
    expect(sessions().at(-1)).to.equal('0:3 new');
  });

  it('keeps its session when a node refuses the cursor of a former topic', async () => {
    const table = connect({ url }).table('lines');
    const refusal = inTopic('new', problem('position_unknown'));
    replies = [inTopic('new', written(0, 2)), refusal, refusal];
    await table.put('a', {});
    expect(await failureOf(table.query({ after: '1..0.YQ' }))).to.include({ code: 'position_unknown' });
    replies = [json({ entries: [] })];
    await table.query({});
    expect(sessions().at(-1)).to.equal('0:3 new');
  });

  it('sends no timestamp that a program has turned into a text', async () => {
    const table = connect({ url }).table('lines');
    const row = { partition: 0, offset: 4, timestamp: '2026-03-01' };
    replies = [written(0, 5)];
    await table.put('a', {}, { onlyIf: row });
    expect(seen[0]!.request.headers['if-match']).to.equal('"0-4"');
  });

  it('reads again, linearizably, if an included table lacks its own writes', async () => {
    const db = connect({ url });
    const read = (lines: string) => json({ entries: [], positions: { orders: '0:1', lines, customers: '0:0' } });
    replies = [written(1, 7), read('0:9,1:8'), read('0:9,1:7'), read('0:9,1:8'), read('0:9,1:7')];
    await db.table('lines').put('a', {});
    const positions: unknown[] = [];
    for (const consistency of [undefined, undefined, 'local'] as const) {
      positions.push((await db.table('orders').query({ include: ['lines'] }, { consistency })).positions.lines);
    }
    expect(positions).to.deep.equal(['0:9,1:8', '0:9,1:8', '0:9,1:7']);
    const levels = seen.slice(1).map(({ request }) => new URL(request.url!, url).searchParams.get('consistency'));
    expect(levels).to.deep.equal([null, null, 'linearizable', 'local']);
  });

  it('sends no include whose filter or fields to match have undefined', async () => {
    const table = connect({ url, timeoutMs: 200 }).table();
    const on = { table: 'lines', on: { a: 'a', b: undefined as never } };
    for (const include of [{ lines: { include: { parts: { where: { a: undefined } } } } }, { lines: on }]) {
      expect(await failureOf(table.get('a', { include }))).to.be.instanceOf(TypeError);
      expect(await failureOf(table.query({ include }))).to.be.instanceOf(TypeError);
    }
  });

  const unclear = {
    'a broken connection': hangUp,
    'a broken response': (response) => response.write('{', () => response.destroy()),
    "a proxy's 502": page(502),
    "a proxy's 503": page(503),
    "another server's 200": json({ ok: true }),
    'an internal error': problem('internal'),
    "the node's 504": problem('write_outcome_unknown'),
  } satisfies Record<string, Reply>;

  for (const [name, reply] of Object.entries(unclear)) {
    it(`neither repeats a write nor calls it failed after ${name}`, async () => {
      replies = [reply, written(0, 0)];
      const error = await failureOf(connect({ url }).table().put('a', {}));
      expect(error).to.be.instanceOf(DatabaseError).and.include({ code: 'write_outcome_unknown', mayBeWritten: true });
      expect(seen).to.have.length(1);
    });
  }

  it('tells an abort after sending from one before', async () => {
    const table = connect({ url }).table();
    const controller = new AbortController();
    const { signal } = controller;
    replies = [() => controller.abort()];
    const errors = await Promise.all([table.put('a', {}, { signal }), table.delete('a', { signal })].map(failureOf));
    expect(errors.map(({ mayBeWritten }) => mayBeWritten)).to.deep.equal([true, false]);
    expect(await failureOf(table.get('a', { signal }))).to.equal(signal.reason);
    expect(seen).to.have.length(1);
  });

  it('gives up on a server that does not respond, and on a token that does not come', async () => {
    expect(await failureOf(connect({ url, timeoutMs: 20 }).table().get('a'))).to.include({ code: 'unavailable' });
    const table = connect({ url, timeoutMs: 20, token: () => new Promise(() => {}) }).table();
    expect(await failureOf(table.put('a', {}))).to.include({ code: 'unavailable', mayBeWritten: false });
  });

  it('sends no write whose condition is the entry of a missing key', async () => {
    replies = [problem('key_not_found'), written(0, 0)];
    const table = connect({ url }).table();
    const entry = await table.get('a');
    expect(await failureOf(table.put('a', {}, { onlyIf: entry as never }))).to.be.instanceOf(TypeError);
    expect(seen).to.have.length(1);
  });

  it('reports a refused write as not written', async () => {
    replies = [problem('memory_full'), page(413)];
    const table = connect({ url }).table();
    expect(await failureOf(table.put('a', {}))).to.include({ code: 'memory_full', status: 507, mayBeWritten: false });
    expect(await failureOf(table.put('a', {}))).to.include({ code: 'response_unexpected', mayBeWritten: false });
  });

  it("repeats a write after the node's 503, before a later write to the key", async () => {
    replies = [problem('owner_changed'), written(0, 0), written(0, 1)];
    const table = connect({ url }).table();
    await Promise.all([table.put('a', { n: 1 }), table.put('a', { n: 2 })]);
    expect(seen.map(({ body }) => body)).to.deep.equal(['{"n":1}', '{"n":1}', '{"n":2}']);
  });

  it('repeats a write whose connection was refused', async () => {
    const port = await freePort();
    const { mock: fetches } = mock.method(globalThis, 'fetch');
    const table = connect({ url: `http://127.0.0.1:${port}`, timeoutMs: 50_000 }).table();
    const writing = table.put('a', {});
    await until(() => fetches.callCount() > 1);
    replies = [written(0, 7)];
    await once(server.close(), 'close');
    server.listen(port, '127.0.0.1');
    expect(await writing).to.include({ offset: 7 });
  });

  it('repeats a read until a node responds', async () => {
    replies = [hangUp, page(502), json({ value: { n: 1 }, offset: 0 })];
    expect((await connect({ url }).table().get('a'))?.value).to.deep.equal({ n: 1 });
  });

  it('asks for its own writes in each read, also after a swap', async () => {
    const db = connect({ url });
    const empty = json({ entries: [] });
    replies = [written(0, 41), written(3, 9), written(0, 7)];
    for (const key of 'abc') await db.table('t').put(key, {});
    replies = [problem('position_unknown', { 'Bitacora-Position': '0:2@new,3:0@new' }), empty, empty, empty];
    await db.table('t').query({});
    await db.table('t').query({}, { consistency: 'local' });
    await db.table('other').query({});
    expect(seen.slice(3).map(({ request }) => [request.url, request.headers['bitacora-position']])).to.deep.equal([
      ['/rpc/query?table=t&consistency=session', '0:42,3:10'],
      ['/rpc/query?table=t&consistency=session', '0:2@new,3:0@new'],
      ['/rpc/query?table=t&consistency=local', undefined],
      ['/rpc/query?table=other', undefined],
    ]);
  });

  /** Starts a live count, and returns the list of what it hears. */
  function listen(db: ReturnType<typeof connect>, table: string): unknown[] {
    const heard: unknown[] = [];
    const onError = ({ code }: DatabaseError, willRetry: boolean) => heard.push(`${code} ${willRetry}`);
    stops.push(db.table(table).live({ count: true }, ({ count }) => heard.push(count), onError));
    return heard;
  }

  it('shares one stream among live queries, repeats no result, and closes it after the last one', async () => {
    const db = connect({ url });
    replies = [(response) => response.write(`${line(0, 1)}\n${line(1, 2)}`)];
    const a = listen(db, 'a');
    const b = listen(db, 'b');
    await until(() => b.length === 1);
    replies = [(response) => response.write(line(0, 2) + line(0, 3))];
    stops[0]!();
    await until(() => b.length === 2);
    stops[1]!();
    await until(() => seen.every(({ response }) => response.closed));
    expect([a, b]).to.deep.equal([[1], [2, 3]]);
    expect(seen.map(({ body }) => JSON.parse(body).queries)).to.deep.equal([
      { 0: { count: true, table: 'a' }, 1: { count: true, table: 'b' } },
      { 0: { count: true, table: 'b' } },
    ]);
  });

  it('joins a line that comes in pieces, also within a character', async () => {
    const bytes = Buffer.from(`${line(0, 1)}{"name":"0","result":{"count":"ü"}}\n`);
    replies = [(response) => response.write(bytes.subarray(0, -5))];
    const heard = listen(connect({ url }), 'a');
    await until(() => heard.length === 1);
    seen[0]!.response.write(bytes.subarray(-5));
    await until(() => heard.length === 2);
    expect(heard).to.deep.equal([1, 'ü']);
  });

  it('connects again after each fault, and then delivers an equal result too', async () => {
    const failed = '{"name":"0","error":{"status":503,"code":"not_caught_up","detail":""}}\n';
    replies = [
      (response) => response.end(line(0, 1)),
      problem('shutting_down'),
      (response) => response.write(line(0, 1) + failed + line(0, 1)),
    ];
    const heard = listen(connect({ url }), 'a');
    await until(() => heard.length === 6);
    expect(heard).to.deep.equal([1, 'unavailable true', 'shutting_down true', 1, 'not_caught_up true', 1]);
  });

  it('leaves a stream that has gone silent', async () => {
    replies = Array(100).fill((response: ServerResponse) => response.write(line(0, 1)));
    const heard = listen(connect({ url, silenceMs: 200 }), 'a');
    await until(() => heard.filter((each) => each === 1).length >= 2);
    expect(heard.slice(heard.indexOf(1), heard.indexOf(1) + 2)).to.deep.equal([1, 'unavailable true']);
    await until(() => seen[0]!.response.closed);
  });

  it('counts the silence from the last heartbeat', async () => {
    const silenceMs = 987_654;
    const { mock: timers } = mock.method(globalThis, 'setTimeout');
    const started = () => timers.calls.filter((call) => call.arguments[1] === silenceMs).length;
    replies = [(response) => response.write(line(0, 1))];
    const heard = listen(connect({ url, silenceMs }), 'a');
    await until(() => heard.length === 1);
    const before = started();
    seen[0]!.response.write('\n');
    await until(() => started() > before);
    expect(heard).to.deep.equal([1]);
  });

  it('pauses longer after each failure, up to 5 s', async () => {
    const { mock: timers } = mock.method(globalThis, 'setTimeout');
    mock.method(Math, 'random', () => 1);
    const pauses = [0, 1, 2, 2_000].map((failures) => backOff(failures, AbortSignal.abort()));
    expect(timers.calls.map((call) => call.arguments[1])).to.deep.equal([100, 200, 400, 5_000]);
    await Promise.all(pauses);
  });

  it('also pauses longer after each stream that ends soon after its first result', async () => {
    const { mock: timers } = mock.method(globalThis, 'setTimeout');
    mock.method(Math, 'random', () => 0.5);
    let nowMs = 0;
    mock.method(performance, 'now', () => nowMs);
    const brief: Reply = (response) => response.end(line(0, 1));
    const lasting: Reply = (response) => {
      nowMs += 6_000;
      brief(response);
    };
    replies = [brief, brief, brief, lasting];
    listen(connect({ url }), 'a');
    await until(() => seen.length === 5);
    const pauses = timers.calls.map((call) => call.arguments[1]).filter((ms) => [75, 150, 300, 600].includes(ms!));
    expect(pauses).to.deep.equal([75, 150, 300, 75]);
  });

  it("bypasses the browser's cache for look-ups, unless the last response has forbidden caching", async () => {
    const sent = mock.method(globalThis, 'fetch');
    const table = connect({ url }).table();
    for (const field of ['no-store', 'no-store', undefined, 'no-cache', 'no-store']) {
      replies = [problem('key_not_found', field ? { 'Cache-Control': field } : {})];
      await table.get('k');
    }
    const modes = sent.mock.calls.map((call) => (call.arguments[1] as { cache?: string }).cache);
    expect(modes).to.deep.equal(['no-store', 'default', 'default', 'no-store', 'no-store']);
  });

  const tokensSeen = () => seen.map(({ request }) => request.headers.authorization?.replace('Bearer ', ''));

  it('keeps a new token until the node knows it, also for calls that begin meanwhile', async () => {
    let made = 0;
    const table = connect({ url, token: () => `t${++made}` }).table();
    const refused = problem('login_required');
    const empty = json({ entries: [] });
    replies = [refused, refused, refused, empty, empty];
    const first = table.query({});
    await until(() => seen.length >= 2);
    await Promise.all([first, table.query({})]);
    // A token that has worked is not new any more.
    replies = [refused, empty];
    await table.query({});
    expect(tokensSeen()).to.deep.equal(['t1', 't2', 't2', 't2', 't2', 't2', 't3']);
  });

  it('reports a new token that stays refused, and asks for another at the next call', async () => {
    let made = 0;
    let nowMs = 0;
    mock.method(Date, 'now', () => nowMs);
    const refusedLater: Reply = (response) => {
      nowMs += 3_000;
      problem('login_required')(response);
    };
    replies = [refusedLater, refusedLater, refusedLater, json({ entries: [] })];
    const table = connect({ url, token: () => `t${++made}` }).table();
    expect(await failureOf(table.query({}))).to.include({ code: 'login_required' });
    await table.query({});
    expect(tokensSeen()).to.deep.equal(['t1', 't2', 't2', 't3']);
  });

  it('goes on with a new token when a stream ends, and reports no error', async () => {
    let made = 0;
    replies = [
      (response) => response.end(line(0, 1)),
      problem('login_required'),
      (response) => response.write(line(0, 1) + line(0, 2)),
    ];
    const heard = listen(connect({ url, token: () => `t${++made}` }), 'a');
    await until(() => heard.includes(2));
    expect(heard).to.deep.equal([1, 2]);
    expect(tokensSeen()).to.deep.equal(['t1', 't1', 't2']);
  });

  it('reports a stream that ends without a result, although it can renew its token', async () => {
    replies = [(response) => response.end('\n')];
    const heard = listen(connect({ url, token: () => 't' }), 'a');
    await until(() => heard.length === 1);
    expect(heard).to.deep.equal(['unavailable true']);
  });

  it("pauses as long as Retry-After asks, except after the node's own 503", async () => {
    const pauses: number[] = [];
    const realTimeout = setTimeout;
    mock.method(Math, 'random', () => 0.5);
    mock.method(Date, 'now', () => 0);
    mock.method(globalThis, 'setTimeout', (callback: () => void, ms: number) => {
      const isPause = ms % 1_000 === 75;
      if (isPause) pauses.push(ms);
      return realTimeout(callback, isPause ? 0 : ms);
    });
    const busy =
      (status: number, pause: string): Reply =>
      (response) =>
        response.writeHead(status, { 'Retry-After': pause }).end();
    const db = connect({ url });
    const refusals = [
      busy(429, '7'),
      busy(503, new Date(9_000).toUTCString()),
      problem('owner_changed', { 'Retry-After': '1' }),
    ];
    for (const refusal of refusals) {
      replies = [refusal, json({ entries: [] })];
      await db.table().query({});
    }
    replies = [busy(429, '3'), (response) => response.write(line(0, 1))];
    const heard = listen(db, 'a');
    await until(() => heard.includes(1));
    expect(pauses).to.deep.equal([7_075, 9_075, 75, 3_075]);
  });

  it('ends live queries whose fixed token is refused', async () => {
    replies = [problem('login_required'), problem('login_required')];
    const heard = listen(connect({ url, token: 'revoked' }), 'a');
    await until(() => heard.length === 1);
    expect(heard).to.deep.equal(['login_required false']);
  });
});
