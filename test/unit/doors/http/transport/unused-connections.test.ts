import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Server } from 'node:http';
import { expect } from 'chai';
import { deferred } from '../../../../../src/runtime/promises.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { HttpSocket } from '../../../../support/clients/http-socket.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';

describe('an HTTP connection that has sent nothing', () => {
  let node: TestNode;
  afterEach(() => node.stop());

  /** Starts a node that gives headers almost no time to arrive. */
  async function start(idleTimeoutMs: number): Promise<void> {
    node = await startReadyNode({ idleTimeoutMs });
    const started = deferred<unknown>();
    subscribe('http.server.request.start', started.resolve);
    await ask(node, 'GET', '/openapi.json');
    unsubscribe('http.server.request.start', started.resolve);
    ((await started.promise) as { server: Server }).server.headersTimeout = 1;
  }

  async function expectLateHeadRefused(socket: HttpSocket): Promise<void> {
    socket.send('GET /health/live HT');
    expect((await socket.answer()).status).to.equal(408);
  }

  it('outlasts the time for headers, which begins with their first byte', async () => {
    await start(65_000);
    const [unused, slow] = [await HttpSocket.open(node), await HttpSocket.open(node)];
    await expectLateHeadRefused(await HttpSocket.open(node));
    unused.send('GET /rpc?key=k HTTP/1.1\r\nHost: x\r\n\r\n');
    expect((await unused.answer()).status).to.equal(404);
    unused.destroy();
    await expectLateHeadRefused(slow);
  });

  it('is closed without a response after the idle time', async () => {
    await start(200);
    const socket = await HttpSocket.open(node);
    await socket.closed();
    expect(socket.rest.toString()).to.equal('');
  });
});
