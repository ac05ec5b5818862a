import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls, createServer as createTlsServer } from 'node:tls';
import { expect } from 'chai';
import { Client } from '../../../../../src/doors/threads/client.ts';
import { Tunnel } from '../../../../../src/doors/threads/tunnel.ts';
import { ServerTls } from '../../../../../src/doors/tls.ts';
import { systemClock } from '../../../../../src/runtime/clock.ts';
import { loggerTo } from '../../../../../src/runtime/logger.ts';
import { makeCertificate } from '../../../../support/broker/certificate.ts';
import { HttpSocket } from '../../../../support/clients/http-socket.ts';
import { orSkip } from '../../../../support/kafka/kafka.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { until } from '../../../../support/until.ts';

const queries = '{"queries":{"all":{}}}';
/** Each stream's request, and the last text that it sends before it falls silent. */
const streams = {
  'a watch': ['GET /rpc/watch HTTP/1.0\r\n\r\n', 'synced'],
  'live results': [`POST /rpc/live HTTP/1.0\r\nContent-Length: ${queries.length}\r\n\r\n${queries}`, 'examined'],
} as const;

const ways = [
  { name: 'TCP', hasTls: false, hasThread: false },
  { name: 'TLS', hasTls: true, hasThread: false },
  { name: 'a reader thread', hasTls: false, hasThread: true },
  { name: 'a reader thread with TLS', hasTls: true, hasThread: true },
];

for (const { name, hasTls, hasThread } of ways) {
  describe(`a streamed response to HTTP/1.0 over ${name}`, () => {
    let folder: string;
    let tls: ServerTls | undefined;
    let node: TestNode;
    const servers: Server[] = [];
    before(async function () {
      folder = mkdtempSync(join(tmpdir(), 'bitacora-unfinished-'));
      if (!hasTls) return;
      const { cert: certFile, key: keyFile } = await orSkip(this, makeCertificate(folder, 'node'));
      tls = new ServerTls({ certFile, keyFile, clientCaFile: undefined, clock: systemClock, logger: loggerTo() });
    });
    after(() => rmSync(folder, { recursive: true }));
    beforeEach(async () => {
      node = await startReadyNode(tls === undefined || hasThread ? {} : { tls });
    });
    afterEach(async () => {
      await node.stop();
      for (const server of servers.splice(0)) await once(server.close(), 'close');
    });

    /** Runs both ends of a reader thread's tunnel in this thread, and returns the port for one client. */
    async function threadPort(): Promise<number> {
      const place = { path: join(folder, 'tunnels'), protocol: 'http', thread: 0, client: 1 } as const;
      let client: Client;
      const tunnels = createServer({ allowHalfOpen: true }, async (socket) => {
        const [bytes] = (await once(socket, 'data')) as [Buffer];
        const end = bytes.indexOf('\n') + 1;
        socket.pause().unshift(bytes.subarray(end));
        new Tunnel(socket, JSON.parse(bytes.toString('utf8', 0, end)), end, (news) => client.hear(news));
        node.http.accept(socket);
        socket.resume();
      }).listen(place.path);
      const accept = (socket: Socket): void => {
        client = new Client({ ...place, socket, idleTimeoutMs: 60_000, respond: (bytes) => bytes });
      };
      const front = tls?.serve((options) => createTlsServer(options, accept)) ?? createServer(accept);
      servers.push(tunnels, front);
      await once(front.listen(0, '127.0.0.1'), 'listening');
      return (front.address() as AddressInfo).port;
    }

    async function open([request, lastText]: readonly [string, string]): Promise<HttpSocket> {
      const address = { host: '127.0.0.1', port: hasThread ? await threadPort() : node.port };
      const socket = new HttpSocket(hasTls ? connectTls({ ...address, rejectUnauthorized: false }) : connect(address));
      socket.send(request);
      await until(() => socket.rest.includes(lastText));
      return socket;
    }

    for (const [what, stream] of Object.entries(streams)) {
      it(`resets the connection of ${what} that is cut`, async () => {
        const socket = await open(stream);
        await node.http.stop();
        await socket.closed();
        expect(socket.failure).to.include({ code: 'ECONNRESET' });
      });

      it(`closes the connection of ${what} in order if the response finishes`, async () => {
        const socket = await open(stream);
        await node.http.drain();
        await socket.closed();
        expect(socket.failure).to.equal(undefined);
      });
    }
  });
}
