import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { expect } from 'chai';
import { Tunnel } from '../../../../src/doors/threads/tunnel.ts';
import { HttpSocket } from '../../../support/clients/http-socket.ts';
import { startReadyNode } from '../../../support/nodes/http-node.ts';
import { until } from '../../../support/until.ts';

describe('a tunnel to the HTTP server', () => {
  it('has a time limit whenever the reader thread cannot tell that it is idle', async () => {
    const node = await startReadyNode();
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const accepted = once(server, 'connection');
    const thread = await HttpSocket.open(server.address() as AddressInfo);
    const [socket] = (await accepted) as [Socket];
    try {
      new Tunnel(socket, { protocol: 'http', thread: 0, client: 1, address: 'x', certificate: undefined }, 0, () => {});
      node.http.accept(socket);
      thread.send('GET /health/live HTTP/1.1\r\nHost: x\r\n\r\n');
      await thread.answer();
      await until(() => socket.timeout === 0);
      const { bytesRead } = socket;
      thread.send('\r\n');
      await until(() => socket.bytesRead > bytesRead);
      expect(socket.timeout).to.be.above(0);
    } finally {
      thread.destroy();
      server.close();
      await node.stop();
    }
  });
});
