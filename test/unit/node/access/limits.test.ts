import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import type { ClientRequest, IncomingMessage } from 'node:http';
import { Agent } from 'node:http';
import { expect } from 'chai';
import { WebSocket } from 'ws';
import { NodeTarget } from '../../../../src/cli/data/load/node-target.ts';
import { EntryWriter } from '../../../../src/cli/data/load/write-rows.ts';
import { Relations } from '../../../../src/query/include-plan.ts';
import { NamedView } from '../../../../src/query/named-view.ts';
import { deferred } from '../../../../src/runtime/promises.ts';
import { AvroRig, databaseProtocol } from '../../../support/avro/avro-rig.ts';
import { ask, type RequestParts } from '../../../support/clients/http-client.ts';
import { LiveStream } from '../../../support/clients/live-stream.ts';
import { callMessage, McpClient } from '../../../support/clients/mcp.ts';
import { bearer, TestIssuer } from '../../../support/fakes/issuer.ts';
import { AccessFile, tokenOf } from '../../../support/nodes/access-file.ts';
import { startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { commandOf, type RedisClient, RedisRig } from '../../../support/redis/redis-rig.ts';
import { until } from '../../../support/until.ts';

describe('limits for each user', () => {
  describe('over HTTP', () => {
    const origin = 'https://shop.test';
    let issuer: TestIssuer;
    let file: AccessFile;
    let node: TestNode;
    let other: TestNode;
    const as = (sub: string, plan: string, more = {}) => ({ headers: bearer(issuer.token({ sub, plan, ...more })) });
    const statusOf = async (path: string, parts: RequestParts) => (await ask(node, 'GET', path, parts)).status;

    before(async () => {
      issuer = await TestIssuer.start();
      file = new AccessFile({});
      const plans = ['requests=1', 'requests=4', 'queries=1', 'live=2'].map(
        (limit) => `a jwt:acme/plan=${limit} limit:${limit}`,
      );
      file.write(['all jwt:acme/sub read write history', ...plans].join('\n'));
      other = await startReadyNode({ name: 'rows' });
      other.table.relations = new Relations('{"same":{"table":"test","key":"n","fields":["n"]}}');
      const view = new NamedView({ name: 'few', where: '{}', fields: ['n'], relations: ['same'] });
      other.table.views = new Map([['few', view]]);
      await ask(other, 'PUT', '/rpc?key=k', { body: '{"n":1}' });
      const parts = { otherTables: [other.table], indexes: [['n']], allowedOrigins: [origin] };
      node = await startReadyNode({ ...parts, accessFile: file.path, issuers: [issuer.settings()] });
      issuer.nowMs = () => node.clock.nowMs();
      await ask(node, 'PUT', '/rpc?key=k', { ...as('setup', ''), body: '{"n":1}' });
      await until(() => node.table.store.isOrdered && other.table.store.isOrdered);
      await until(() => node.table.indexes!.all.every(({ isBuilt }) => isBuilt));
    });
    afterEach(() => Reflect.deleteProperty(node.clock, 'monotonicMs'));
    after(async () => {
      await Promise.all([node.stop(), other.stop(), issuer.stop()]);
      file.remove();
    });

    /** No time passes from now on, unless the returned function is called. */
    function stopClock(): (passedMs: number) => void {
      let nowMs = node.clock.monotonicMs();
      node.clock.monotonicMs = () => nowMs;
      return (passedMs) => {
        nowMs += passedMs;
      };
    }

    const reads = { '/rpc?key=k': 200, '/rpc?key=none': 404, '/rpc/query?where={%22n%22:1}': 200, '/rpc/query': 200 };
    for (const [path, status] of Object.entries(reads)) {
      it(`count each request for ${path} once, whichever part of the server responds`, async () => {
        stopClock();
        const parts = { ...as(path, 'requests=4'), agent: new Agent({ keepAlive: true }) };
        const statuses: number[] = [];
        for (let i = 0; i < 6; i += 1) statuses.push(await statusOf(path, parts));
        parts.agent.destroy();
        expect(statuses).to.deep.equal([status, status, status, status, 429, 429]);
      });
    }

    it('refuse a whole batch, also with a new token, tell a page when to try again, and leave others alone', async () => {
      const pass = stopClock();
      const body = JSON.stringify({ writes: [1, 2, 3, 4, 5].map((n) => ({ key: `w${n}`, value: 'v' })) });
      const write = (sub: string, jti: number) =>
        ask(node, 'POST', '/rpc/batch', { headers: { ...as(sub, 'requests=4', { jti }).headers, origin }, body });
      for (let jti = 0; jti < 4; jti += 1) expect((await write('ana', jti)).status).to.equal(200);
      const { appends } = node.log;
      const refused = await write('ana', 4);
      expect(refused.json()).to.include({ status: 429, code: 'too_many_requests' });
      expect(refused.headers).to.include({ 'retry-after': '1', 'access-control-expose-headers': '*' });
      expect(node.log.appends).to.equal(appends);
      expect(await statusOf('/health/live', as('ana', 'requests=4'))).to.equal(200);
      expect((await write('bob', 0)).status).to.equal(200);
      pass(1_000);
      expect((await write('ana', 5)).status).to.equal(200);
    });

    it('slow a load down, which goes on after each refusal', async () => {
      const pass = stopClock();
      const refused = new Set<string>();
      const onResponse = (message: unknown): void => {
        const { request, response } = message as { request: ClientRequest; response: IncomingMessage };
        if (response.statusCode !== 429) return;
        refused.add(request.path.split('?')[0]!);
        pass(1_000);
      };
      subscribe('http.client.response.finish', onResponse);
      const token = issuer.token({ sub: 'loader', plan: 'requests=1' });
      const flags = { node: `http://127.0.0.1:${node.port}`, table: 'test', token, json: false };
      try {
        const target = await NodeTarget.open(flags);
        const writer = new EntryWriter(target, new AbortController().signal);
        const { appends } = node.log;
        await writer.writeAll([[{ key: 'loaded', json: '{}' }]], () => {});
        await target.finish();
        expect([writer.written, writer.unknown, node.log.appends - appends]).to.deep.equal([1, 0, 1]);
        expect([...refused]).to.deep.equal(['/rpc/batch', '/tables']);
      } finally {
        unsubscribe('http.client.response.finish', onResponse);
      }
    });

    it('count each call of a tool of MCP once', async () => {
      stopClock();
      const agent = new McpClient(node, issuer.token({ sub: 'agent', plan: 'requests=4' }));
      for (let i = 0; i < 4; i += 1) expect((await agent.call('query', { table: 'test' })).isError).to.equal(false);
      expect((await agent.post(callMessage('list_tables', {}))).status).to.equal(429);
    });

    it('count queries, includes, scans and histories of tables, views and agents while they run', async () => {
      const parts = as('eva', 'queries=1');
      const asked = deferred();
      const answered = deferred();
      node.log.endsInstead = async () => {
        asked.resolve();
        await answered.promise;
        node.log.endsInstead = undefined;
        return node.log.ends();
      };
      const waiting = statusOf('/rpc/query?consistency=linearizable', parts);
      await asked.promise;
      const paths = ['/rpc/query', '/rpc/scan', '/rpc/scan?where={}', '/rpc/history?key=k'];
      paths.push('/rpc?table=rows&key=k&include=same', '/rpc?table=few&key=k&include=same', '/rpc/query?table=few');
      for (const path of paths) expect(await statusOf(path, parts), path).to.equal(429);
      const agent = new McpClient(node, issuer.token({ sub: 'eva', plan: 'queries=1' }));
      expect((await agent.call('query', { table: 'test' })).text).to.include('limit:queries=1');
      expect(await statusOf('/rpc?key=k', parts)).to.equal(200);
      answered.resolve();
      expect(await waiting).to.equal(200);
      for (const path of [...paths, ...paths]) expect(await statusOf(path, parts), path).to.equal(200);
    });

    it('count live results and watches until their client leaves, and keep nothing of a refused stream', async () => {
      const parts = as('leo', 'live=2');
      const open = (queries: object) => LiveStream.open(node.port, queries, parts).catch(String);
      expect(await open({ a: {}, b: {}, c: {} })).to.match(/429.*limit:live=2/);
      const watch = await fetch(`http://127.0.0.1:${node.port}/rpc/watch`, parts);
      const stream = await LiveStream.open(node.port, { a: {} }, parts);
      await stream.until('a');
      expect([watch.status, await statusOf('/rpc/watch', parts)]).to.deep.equal([200, 429]);
      stream.close();
      await watch.body!.cancel();
      const again = await until(async () => {
        const opened = await open({ a: {}, b: {} });
        return opened instanceof LiveStream && opened;
      });
      again.close();
    });

    it('count a WebSocket as one request, and its live results until it closes', async () => {
      const sockets: WebSocket[] = [];
      async function answerTo(plan: string): Promise<string> {
        const socket = new WebSocket(`ws://127.0.0.1:${node.port}/rpc/live`);
        sockets.push(socket);
        await once(socket, 'open');
        socket.send(`Bearer ${issuer.token({ sub: `socket ${plan}`, plan })}\n{"queries":{"a":{},"b":{}}}`);
        const answer = String((await once(socket, 'message'))[0]);
        return answer === '\n' ? 'accepted' : answer;
      }
      expect(await answerTo('live=2')).to.equal('accepted');
      expect(await answerTo('live=2')).to.match(/"status":429.*limit:live=2.*"retryAfter":1/);
      sockets[0]!.terminate();
      await until(async () => (await answerTo('live=2')) === 'accepted');
      stopClock();
      for (let i = 0; i < 4; i += 1) expect(await answerTo('requests=4')).to.equal('accepted');
      expect(await answerTo('requests=4')).to.include('limit:requests=4');
      for (const socket of sockets) socket.terminate();
    });
  });

  describe('on the Redis port', () => {
    const refusal = /^-ERR too_many_requests/;
    let file: AccessFile;
    let rig: RedisRig;
    let client: RedisClient;
    async function pipeline(...commands: string[]): Promise<string[]> {
      client.socket.write(Buffer.concat(commands.slice(0, -1).map((each) => commandOf(...each.split(' ')))));
      const replies = await client.ask(...commands.at(-1)!.split(' '));
      return replies.split('\r\n').map((reply) => (refusal.test(reply) ? 'refused' : reply));
    }

    beforeEach(async () => {
      file = new AccessFile({ ana: ['read', 'write', 'limit:requests=2', 'limit:live=1'] });
      rig = await RedisRig.start({ accessFile: file.path });
      client = await rig.client();
      await client.ask('HELLO', 3, 'AUTH', 'ana', tokenOf('ana'));
    });
    afterEach(async () => {
      await rig.stop();
      file.remove();
    });

    it('count each command of a pipeline', async () => {
      expect(await pipeline('SET a 1', 'SET b 1', 'SET c 1', 'GET a')).to.deep.equal([
        '+OK',
        '+OK',
        'refused',
        'refused',
      ]);
      await rig.replica.clock.pass(1_000);
      expect(await client.ask('EXISTS', 'a', 'b', 'c')).to.equal(':2');
    });

    it('count a transaction once, and refuse all of it', async () => {
      const increments = ['MULTI', 'INCR n', 'INCR n', 'INCR n', 'EXEC'];
      for (const last of [':3', ':6', 'refused']) expect((await pipeline(...increments)).at(-1)).to.equal(last);
      expect(await client.ask('WATCH', 'n')).to.match(refusal);
      await rig.replica.clock.pass(1_000);
      expect((await pipeline(...increments)).at(-1)).to.equal('_');
      expect(await pipeline('GET n')).to.deep.equal(['$1', '6']);
    });

    it('count a tracked prefix as a watch', async () => {
      const tracking = 'CLIENT TRACKING ON BCAST PREFIX a';
      const replies = await pipeline(`${tracking} PREFIX b`, tracking, 'CLIENT TRACKING OFF', tracking);
      expect(replies).to.deep.equal(['refused', '+OK', '+OK', '+OK']);
    });
  });

  it('count calls and long polls on the Avro port', async () => {
    const file = new AccessFile({ ana: ['read', 'limit:requests=2'], bob: ['read', 'write', 'limit:live=1'] });
    const rig = await AvroRig.start({ ordered: true, accessFile: file.path });
    try {
      const key = Buffer.from('k');
      const ana = await rig.client(databaseProtocol, tokenOf('ana'));
      for (let i = 0; i < 2; i += 1) await ana.value('get', { key });
      expect(JSON.stringify(await ana.failure('get', { key }))).to.include('"too_many_requests","status":429');
      const bob = await rig.client(databaseProtocol, tokenOf('bob'));
      const watch = { prefix: key, key: null, initial: false, position: null, limit: 9, waitMs: 5_000, table: null };
      await until(async () => (await bob.call('watch', watch)).error === undefined);
      for (let round = 0; round < 2; round += 1) {
        const { position } = (await bob.value('watch', watch)) as { position: string };
        bob.send('watch', { ...watch, position });
        expect(JSON.stringify(await bob.failure('watch', { ...watch, position }))).to.include('limit:live=1');
        bob.send('put', { key, value: key });
        expect([(await bob.next()).error, (await bob.next()).error]).to.deep.equal([undefined, undefined]);
      }
    } finally {
      await rig.stop();
      file.remove();
    }
  });
});
