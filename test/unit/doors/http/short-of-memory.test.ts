import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import type { Server } from 'node:http';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import { deferred } from '../../../../src/runtime/promises.ts';
import { stalledMs, WorkingMemory } from '../../../../src/runtime/working-memory.ts';
import { HeavyUser } from '../../../support/clients/heavy-user.ts';
import { ask } from '../../../support/clients/http-client.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { bearer } from '../../../support/fakes/issuer.ts';
import { AccessFile, tokenOf } from '../../../support/nodes/access-file.ts';
import { startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { slowReader, wantRoom } from '../../../support/rigs/full-account.ts';
import { idle, until } from '../../../support/until.ts';

describe('an HTTP server that is short of working memory', () => {
  const headers = { 'content-type': 'application/json' };
  const body = JSON.stringify({ text: 'x'.repeat(600_000) });
  const clock = new FakeClock();
  let account: WorkingMemory;
  let node: TestNode;

  beforeEach(async () => {
    account = new WorkingMemory(1_000_000, clock);
    node = await startReadyNode({ valueBytesMax: body.length, workingMemory: account });
  });
  afterEach(() => node.stop());

  it('closes an unfinished upload, and answers a write that waits for Kafka', async () => {
    const kafka = deferred();
    node.log.appendInstead = async (record) => {
      node.log.appendInstead = undefined;
      await kafka.promise;
      return node.log.append(record);
    };
    const status = ask(node, 'PUT', '/rpc?key=k', { body }).then((answer) => answer.status, String);
    await until(() => node.log.appendInstead === undefined);
    const user = new HeavyUser(node.port, 'none');
    await user.leaveUnfinished(['PUT /rpc?key=other', body]);
    await until(() => account.isFull);
    await idle();
    wantRoom(account);
    await until(() => node.complaints.join().includes('working memory is full'), { pause: () => clock.pass(1_000) });
    user.leave();
    kafka.resolve();
    expect(await status).to.equal(200);
  });

  it('keeps uploads waiting that do not fit, and answers all', async () => {
    const answers = await Promise.all([1, 2, 3, 4, 5, 6].map((key) => ask(node, 'PUT', `/rpc?key=${key}`, { body })));
    expect(answers.map(({ status }) => status)).to.deep.equal(Array(6).fill(200));
  });

  it('serves others while slow uploads have announced more than fits, and answers these too', async () => {
    const timers = new FakeClock();
    node.clock.after = (delayMs, callback) => timers.after(delayMs, callback);
    const sockets = [1, 2].map(() => connect(node.port, '127.0.0.1'));
    const head = `PUT /rpc?key=slow HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n`;
    for (const socket of sockets) socket.write(head);
    await until(() => account.isFull);
    await timers.pass(stalledMs);
    expect(account.isFull).to.equal(false);
    expect((await ask(node, 'PUT', '/rpc?key=k', { body: '1' })).status).to.equal(200);
    for (const socket of sockets) expect(await text(socket.end(body))).to.include('200 OK');
    expect(account.bytesOf('connections')).to.equal(0);
  });

  it('refuses an upload that finds no room, and writes nothing', async () => {
    slowReader(account, 2);
    let status: number | undefined;
    void ask(node, 'PUT', '/rpc?key=k', { body }).then((answer) => {
      status = answer.status;
    });
    expect(await until(() => status, { pause: () => clock.pass(1_000) })).to.equal(503);
    expect((await ask(node, 'GET', '/rpc?key=k')).status).to.equal(404);
  });

  it('does not count the wait toward the time in which an upload must arrive', async () => {
    const holding = slowReader(account, 2);
    const started = deferred<unknown>();
    subscribe('http.server.request.start', started.resolve);
    const answer = ask(node, 'PUT', '/rpc?key=k', { body });
    const { server } = (await started.promise) as { server: Server };
    unsubscribe('http.server.request.start', started.resolve);
    await once(Object.assign(server, { headersTimeout: 1, requestTimeout: 1 }), 'clientError');
    holding.release();
    expect((await answer).status).to.equal(200);
  });

  it('serves small requests without a login while a slow reader fills the account', async () => {
    account.open('connections', { activity: () => 1, giveWay: () => {} }).resize(2 * account.bytesMax);
    expect((await ask(node, 'PUT', '/rpc?key=k', { body: '1' })).status).to.equal(200);
    expect((await ask(node, 'GET', '/rpc?key=k')).status).to.equal(200);
    expect(account.isFull).to.equal(true);
  });

  it('counts a request that has waited only once toward the limit of its user', async () => {
    const file = new AccessFile({ ana: ['write', 'limit:requests=1'] });
    try {
      await node.stop();
      node = await startReadyNode({ workingMemory: account, accessFile: file.path });
      const holding = account.open('connections', { user: () => 'ana', activity: () => 1, giveWay: () => {} });
      holding.resize(2 * account.bytesMax);
      const room = account.room.bind(account);
      let waiting: Promise<void> | undefined;
      account.room = (...args) => {
        waiting = room(...args);
        return waiting;
      };
      const answer = ask(node, 'PUT', '/rpc?key=k', { body: '1', headers: bearer(tokenOf('ana')) });
      await until(() => waiting !== undefined);
      holding.release();
      expect((await answer).status).to.equal(200);
    } finally {
      file.remove();
    }
  });

  it('keeps a large scan waiting until there is memory', async () => {
    await ask(node, 'PUT', '/rpc?key=k', { body });
    await until(() => node.table.store.isOrdered);
    const { pages } = node.table.working;
    const taken = [pages.reserve(), pages.reserve()];
    for (const reservation of taken) void reservation.hold(pages.poolBytes);
    const answer = ask(node, 'GET', '/rpc/scan');
    await until(() => pages.account.bytesOf('pages') > 2 * pages.poolBytes + body.length);
    for (const reservation of taken) reservation.release();
    expect((await answer).json().entries).to.have.length(1);
  });

  it('reserves nothing for a batch while it waits for Kafka', async () => {
    await ask(node, 'PUT', '/rpc?key=k', { body });
    const [asked, kafka] = [deferred(), deferred()];
    const { reads, working } = node.table;
    reads.reach = () => {
      asked.resolve();
      return kafka.promise;
    };
    const answer = ask(node, 'POST', '/rpc/batch?consistency=linearizable', { headers, body: '{"keys":["k"]}' });
    await asked.promise;
    const reservedBytes = working.account.bytesOf('pages');
    kafka.resolve();
    expect((await answer).text.length).to.be.above(body.length);
    expect(reservedBytes).to.equal(0);
  });

  it('refuses a batch if the table was cleared while it waited for memory', async () => {
    await ask(node, 'PUT', '/rpc?key=k', { body });
    const { pages } = node.table.working;
    const taken = [pages.reserve(), pages.reserve()];
    for (const reservation of taken) void reservation.hold(pages.poolBytes);
    const answer = ask(node, 'POST', '/rpc/batch', { headers, body: '{"keys":["k"]}' });
    await until(() => pages.account.bytesOf('pages') > 2 * pages.poolBytes);
    node.table.replica.changes.clear();
    for (const reservation of taken) reservation.release();
    expect((await answer).json().code).to.equal('not_caught_up');
  });
});
