import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import type { BitacoraError } from '../../src/runtime/errors.ts';
import { deferred } from '../../src/runtime/promises.ts';
import { nextTurn } from '../../src/runtime/turns.ts';
import type { Holding, Part } from '../../src/runtime/working-memory.ts';
import { WriteApi } from '../../src/table/api/writes.ts';
import { HeavyUser } from '../support/clients/heavy-user.ts';
import { kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { wantRoom } from '../support/rigs/full-account.ts';
import { until } from '../support/until.ts';

describe(`a node whose working memory fills, on ${kafkaName}`, () => {
  const body = JSON.stringify({ text: 'x'.repeat(900_000) });
  const topic = freshTopicName('working');
  let node: InProcessNode;
  let redisPort: number;
  let user: HeavyUser;
  let crowd: Holding[] = [];
  const bytesOf = (part: Part): number => node.openTables.memory.bytesOf(part);

  /** Fills the account with many users who hold little. */
  function fillAccount(): Promise<void> {
    const { memory } = node.openTables;
    crowd = Array.from({ length: 1_000 }, (_, i) => memory.open('live', { user: () => `${i}`, giveWay: () => {} }));
    for (const holding of crowd) holding.resize(memory.bytesMax / crowd.length);
    return nextTurn();
  }

  before(async function () {
    const { brokerList } = await sharedKafka(this);
    redisPort = await freePort();
    node = await InProcessNode.start({ BROKER_LIST: brokerList, KAFKA_TOPIC: topic, REDIS_PORT: `${redisPort}` });
    await node.ready();
    user = new HeavyUser(node.port, 'none');
    for (let i = 0; i < 16; i += 1) await node.fetch(`/rpc?key=${i}`, { method: 'PUT', body });
  });
  afterEach(() => {
    user.leave();
    for (const holding of crowd) holding.release();
  });
  after(() => node?.end());

  it('ends a diff whose client does not read', async () => {
    await user.pause(['POST /rpc/diff', { since: '1h' }], { mark: '{"row"' });
    expect(await node.metric('bitacora_working_memory_bytes', 'part="log"')).to.be.above(16 * body.length);
    await fillAccount();
    const { allowance } = node.openTables.logLimits!.options;
    const whole = allowance.reserve();
    await until(() => whole.take(allowance.poolBytes));
    whole.release();
    expect(await node.metric('bitacora_working_memory_reclaims_total', 'part="log"')).to.equal(1);
  });

  it("counts the buffers that it keeps for Kafka's responses, and drops them when it is full", async function () {
    await produceRaw(await sharedKafka(this), topic, [{ key: '0', value: body }]);
    await (await node.fetch('/rpc/history?key=0')).text();
    expect(bytesOf('idle_buffers')).to.be.above(body.length);
    await fillAccount();
    expect(bytesOf('idle_buffers')).to.equal(0);
  });

  it('lists no further row of a diff that has given way', async () => {
    const ending = new AbortController();
    let rows = 0;
    const listener = {
      signal: ending.signal,
      cancel: (error: BitacoraError) => ending.abort(error),
      onWrites: async () => {},
      onRow: async () => (rows++ === 0 ? fillAccount() : undefined),
    };
    const past = node.openTables.named(undefined).past(node.openTables.logLimits!);
    const request = { since: { timeMs: 0 }, limit: 100, bars: 1, positionText: String };
    const outcome = await past.diff(request, listener).catch(({ code }: BitacoraError) => code);
    expect([rows, outcome, bytesOf('log')]).to.deep.equal([1, 'too_many_log_queries', 0]);
  });

  /** Takes the log's pool, so that the read which `begin` starts needs the turn. Resolves once it has left that. */
  async function turnAfter(begin: () => Promise<unknown>): Promise<void> {
    const { allowance } = node.openTables.logLimits!.options;
    const [pool, next] = [allowance.reserve(), allowance.reserve('bob')];
    try {
      await until(() => pool.take(allowance.poolBytes));
      await begin();
      await until(() => next.hold(1) === undefined, { what: 'the turn' });
    } finally {
      next.release();
      pool.release();
    }
  }

  /** Returns a listener whose client reads nothing before `reading` resolves. */
  function pausedListener() {
    const [ending, begun, reading] = [new AbortController(), deferred(), deferred()];
    const lines: unknown[] = [];
    const send = (line: unknown): Promise<void> => {
      lines.push(line);
      begun.resolve();
      return reading.promise;
    };
    const cancel = (error: BitacoraError): void => ending.abort(error);
    const { signal } = ending;
    return { signal, cancel, isAwaited: () => true, onWrites: send, onRow: send, lines, begun, reading };
  }

  it('passes the turn on while a diff waits for its client, and then sends all rows', async () => {
    const listener = pausedListener();
    const past = node.openTables.named(undefined).past(node.openTables.logLimits!);
    let diff: Promise<unknown> | undefined;
    await turnAfter(() => {
      diff = past.diff({ since: { timeMs: 0 }, limit: 100, bars: 1, positionText: String }, listener);
      return listener.begun.promise;
    }).finally(listener.reading.resolve);
    await diff;
    expect([listener.lines.length, bytesOf('log')]).to.deep.equal([1 + 16, 0]);
  });

  const path = '/rpc?key=undone';
  const put = async (value: string) => {
    await node.fetch(path, { method: 'PUT', body: value });
    const ends = await node.openTables.first.log.ends();
    return { positions: new Map(ends.map(({ partition, end }) => [partition, end])) };
  };

  for (const isFull of [false, true]) {
    it(`writes an undo whose client does not read, and ${isFull ? 'gives up' : 'keeps'} its report`, async () => {
      const range = { since: await put('good'), until: await put('bad') };
      const request = { ...range, limit: 100, bars: 1, positionText: String, writes: true, deletesAdded: false };
      const listener = pausedListener();
      const past = node.openTables.named(undefined).past(node.openTables.logLimits!);
      let outcome: Promise<unknown> | undefined;
      await turnAfter(() => {
        outcome = past.undo(request, listener).then(
          () => `${listener.lines.length} lines`,
          ({ detail }: BitacoraError) => detail,
        );
        return listener.begun.promise;
      });
      expect(await (await node.fetch(path)).text()).to.include('good');
      if (isFull) await fillAccount();
      listener.reading.resolve();
      expect(await outcome).to.include(isFull ? 'has made its writes' : '2 lines');
      expect(bytesOf('log')).to.equal(0);
    });
  }

  it('reports the rows that an undo was writing when it was told to end', async () => {
    const range = { since: await put('good'), until: await put('bad') };
    const request = { ...range, limit: 100, bars: 1, positionText: String, writes: true, deletesAdded: false };
    const ending = new AbortController();
    const listener = { ...pausedListener(), signal: ending.signal };
    listener.reading.resolve();
    const { one } = WriteApi.prototype;
    WriteApi.prototype.one = function (...args) {
      WriteApi.prototype.one = one;
      ending.abort();
      return one.apply(this, args);
    };
    await node.openTables.named(undefined).past(node.openTables.logLimits!).undo(request, listener);
    expect(ending.signal.aborted).to.equal(true);
    expect(listener.lines[1]).to.include({ action: 'restore' });
  });

  it('keeps a large batch waiting until there is memory', async () => {
    const taken = [1, 2].map((pools) => {
      const { pages } = node.openTables.first.working;
      const reservation = pages.reserve();
      void reservation.hold(pools * pages.poolBytes);
      return reservation;
    });
    const takenBytes = bytesOf('pages');
    const headers = { 'content-type': 'application/json' };
    const asking = node.fetch('/rpc/batch', { method: 'POST', headers, body: '{"keys":["1"]}' });
    await until(() => bytesOf('pages') > takenBytes);
    for (const reservation of taken) reservation.release();
    expect((await (await asking).text()).length).to.be.above(body.length);
    await until(() => bytesOf('connections') + bytesOf('pages') === 0);
  });

  it('slows all ports for a user with unread replies, and answers everything once they are read', async () => {
    const send = (commands: string) => connect(redisPort, '127.0.0.1').end(commands);
    const first = send('GET 1\r\n'.repeat(30));
    await until(() => bytesOf('connections') > 4 * body.length);
    await fillAccount();
    const upload = node.fetch('/rpc?key=1', { method: 'PUT', body }).then(() => node.fetch('/rpc?key=1'));
    const later = [text(send('MGET 1 2\r\n')), upload.then((response) => response.text())];
    await until(async () => (await node.metric('bitacora_working_memory_waiting')) === 2);
    const answers = await Promise.all([text(first), ...later]);
    expect(answers.map(({ length }) => Math.floor(length / body.length))).to.deep.equal([30, 2, 1]);
  });

  it('closes a Redis connection that does not read', async () => {
    const socket = connect(redisPort, '127.0.0.1').on('error', () => {});
    try {
      socket.write('GET 1\r\n'.repeat(30));
      await until(() => bytesOf('connections') > 4 * body.length);
      await fillAccount();
      wantRoom(node.openTables.memory);
      await until(async () => (await node.metric('bitacora_redis_connections')) === 0);
      expect(bytesOf('connections')).to.equal(0);
    } finally {
      socket.destroy();
    }
  });

  it('drops the recent changes, and a watcher still gets the next one', async () => {
    const reader = (await node.fetch('/rpc/watch?key=watched')).body!.getReader();
    await node.fetch('/rpc?key=1', { method: 'PUT', body });
    expect(bytesOf('caches')).to.be.above(body.length);
    await fillAccount();
    expect(bytesOf('caches')).to.equal(0);
    await node.fetch('/rpc?key=watched', { method: 'PUT', body: 'news' });
    await until(async () => Buffer.from((await reader.read()).value!).includes('news'));
    await reader.cancel();
  });
});
