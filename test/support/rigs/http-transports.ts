import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls, createServer as createTlsServer } from 'node:tls';
import { ThreadClient } from '../../../src/doors/threads/client.ts';
import { Tunnel } from '../../../src/doors/threads/tunnel.ts';
import { ServerTls } from '../../../src/doors/tls.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { loggerTo } from '../../../src/runtime/logger.ts';
import { makeCertificate } from '../broker/certificate.ts';
import { HttpSocket } from '../clients/http-socket.ts';
import { orSkip } from '../kafka/kafka.ts';
import { type NodeOptions, startReadyNode, type TestNode } from '../nodes/http-node.ts';

export const transports = [
  { name: 'TCP', hasTls: false, hasThread: false },
  { name: 'TLS', hasTls: true, hasThread: false },
  { name: 'a reader thread', hasTls: false, hasThread: true },
  { name: 'a reader thread with TLS', hasTls: true, hasThread: true },
];

export interface ConnectedNode {
  readonly node: TestNode;
  readonly socket: HttpSocket;
  /** The stream to which `socket` writes. */
  readonly stream: Socket;
  /** The TCP connection below `socket`. */
  readonly tcp: Socket;
}

/** Adds hooks to the current suite. With the result, each test can start one node and connect one client to it. */
export function useTransport(
  transport: (typeof transports)[number],
): (options?: NodeOptions) => Promise<ConnectedNode> {
  const { hasTls, hasThread } = transport;
  let folder: string;
  let tls: ServerTls | undefined;
  let node: TestNode;
  let tcp: Socket;
  const servers: Server[] = [];
  before(async function () {
    folder = mkdtempSync(join(tmpdir(), 'bitacora-transport-'));
    if (!hasTls) return;
    const { cert: certFile, key: keyFile } = await orSkip(this, makeCertificate(folder, 'node'));
    tls = new ServerTls({ certFile, keyFile, clientCaFile: undefined, clock: systemClock, logger: loggerTo() });
  });
  after(() => rmSync(folder, { recursive: true }));
  afterEach(async () => {
    tcp.destroy();
    await node.stop();
    for (const server of servers.splice(0)) await once(server.close(), 'close');
  });

  /** Runs both ends of a reader thread's tunnel in this thread, and returns the port for one client. */
  async function threadPort(idleTimeoutMs = 60_000): Promise<number> {
    const place = { path: join(folder, 'tunnels'), protocol: 'http', thread: 0, client: 1 } as const;
    let client: ThreadClient;
    const tunnels = createServer({ allowHalfOpen: true }, async (socket) => {
      const [bytes] = (await once(socket, 'data')) as [Buffer];
      const end = bytes.indexOf('\n') + 1;
      socket.pause().unshift(bytes.subarray(end));
      new Tunnel(socket, JSON.parse(bytes.toString('utf8', 0, end)), end, (news) => client.hear(news));
      node.http.accept(socket);
      socket.resume();
    }).listen(place.path);
    const accept = (socket: Socket): void => {
      socket.allowHalfOpen = true;
      client = new ThreadClient({ ...place, socket, idleTimeoutMs, respond: (bytes) => bytes });
    };
    const front = tls?.serve((options) => createTlsServer(options, accept)) ?? createServer(accept);
    servers.push(tunnels, front);
    await once(front.listen(0, '127.0.0.1'), 'listening');
    return (front.address() as AddressInfo).port;
  }

  return async (options = {}) => {
    node = await startReadyNode(tls === undefined || hasThread ? options : { ...options, tls });
    const port = hasThread ? await threadPort(options.idleTimeoutMs) : node.port;
    tcp = connect({ host: '127.0.0.1', port, noDelay: true });
    const stream = hasTls ? connectTls({ socket: tcp, rejectUnauthorized: false }) : tcp;
    await once(stream, hasTls ? 'secureConnect' : 'connect');
    return { node, socket: new HttpSocket(stream), stream, tcp };
  };
}
