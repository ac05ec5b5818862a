import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { Agent } from 'node:http';
import type { Socket } from 'node:net';
import { expect } from 'chai';
import { RequestBorder } from '../../../../../src/doors/http/transport/request-border.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { collectGarbage } from '../../../../support/judges/garbage.ts';
import { startReadyNode } from '../../../../support/nodes/http-node.ts';
import { idle } from '../../../../support/until.ts';

describe('the border between requests', () => {
  it('passes on all bytes in order, and never cuts a head, whose time limit would run during a pause', () => {
    const requests = 'GET /rpc?key=k HTTP/1.1\r\nHost: x\r\n\r\n'.repeat(1_000);
    const pieces: string[] = [];
    const socket = { writable: true, isPaused: () => false, parser: {} } as unknown as Socket;
    new RequestBorder(socket).pass(Buffer.from(requests), (piece) => pieces.push(String(piece)));
    expect(pieces).to.have.length.above(1);
    expect(pieces.join('')).to.equal(requests);
    for (const piece of pieces) expect(piece.slice(-4)).to.equal('\r\n\r\n');
  });

  it('does not keep the last request of an idle connection in memory', async () => {
    const node = await startReadyNode({ hasShortWay: false });
    const agent = new Agent({ keepAlive: true });
    const seen: { request: WeakRef<object>; socket: Socket }[] = [];
    const watch = (message: unknown) => {
      const { request, socket } = message as { request: object; socket: Socket };
      seen.push({ request: new WeakRef(request), socket });
    };
    subscribe('http.server.request.start', watch);
    try {
      expect((await ask(node, 'PUT', '/rpc?key=k', { agent, body: 'v' })).status).to.equal(200);
      await idle();
      collectGarbage();
      const states = seen.map(({ request, socket }) => ({ isOpen: socket.writable, isKept: !!request.deref() }));
      expect(states).to.deep.equal([{ isOpen: true, isKept: false }]);
    } finally {
      unsubscribe('http.server.request.start', watch);
      agent.destroy();
      await node.stop();
    }
  });
});
