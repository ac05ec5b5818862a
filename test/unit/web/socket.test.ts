import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Duplex } from 'node:stream';
import { mock } from 'node:test';
import { expect } from 'chai';
import { WebSocket, WebSocketServer } from 'ws';
import { type ConnectOptions, connect } from '../../../src/web/web.ts';
import { until } from '../../support/until.ts';

const line = (count: number) => `${JSON.stringify({ name: '0', result: { entries: [], count } })}\n`;
const refusal = (status: number, code: string, retryAfter?: number) => JSON.stringify({ status, code, retryAfter });

/** Unlike the class of ws, a browser's class does not throw an error that has no listener. */
class BrowserSocket extends WebSocket {
  constructor(url: string) {
    super(url);
    this.on('error', () => {});
  }
}

describe('the web client in a page, with a scripted server', () => {
  const page = new EventTarget();
  const pageGlobals = {
    location: { href: 'http://127.0.0.1/' },
    WebSocket: BrowserSocket,
    addEventListener: page.addEventListener.bind(page),
  };
  const originals = Object.keys(pageGlobals).map(
    (name) => [name, Object.getOwnPropertyDescriptor(globalThis, name)] as const,
  );
  let server: Server;
  let sockets: WebSocketServer;
  /** Each socket gets the next of these lists of messages. `close` ends it. */
  let scripts: string[][];
  /** This takes the place of the handshake while it is set. */
  let obstacle: ((connection: Duplex) => void) | undefined;
  /** The server notes each handshake that it obstructs, each socket's login, and each stream. */
  let seen: string[];
  let heard: unknown[];
  let stop: () => void;

  beforeEach(async () => {
    scripts = [];
    obstacle = undefined;
    seen = [];
    heard = [];
    sockets = new WebSocketServer({ noServer: true });
    server = createServer((_request, response) => response.write(line(seen.push('stream') * 100)));
    server.on('upgrade', (request, connection, head) => {
      if (obstacle !== undefined) {
        seen.push('handshake');
        obstacle(connection.on('error', () => {}));
        return;
      }
      sockets.handleUpgrade(request, connection, head, (socket) => {
        socket.once('message', (message) => {
          seen.push(`socket ${String(message).split('\n')[0]}`.trim());
          for (const each of scripts.shift() ?? []) {
            if (each === 'close') socket.close(1000);
            else socket.send(each);
          }
        });
      });
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    Object.assign(globalThis, pageGlobals);
  });
  afterEach(() => {
    mock.restoreAll();
    stop();
    server.close().closeAllConnections();
    for (const [name, original] of originals) {
      if (original === undefined) Reflect.deleteProperty(globalThis, name);
      else Object.defineProperty(globalThis, name, original);
    }
  });

  /** Starts a live count, and returns its table. */
  function listen(options: Partial<ConnectOptions> = {}) {
    const table = connect({ url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, ...options }).table();
    stop = table.live(
      { count: true },
      ({ count }) => heard.push(count),
      ({ code, retryAfterMs }, willRetry) => heard.push([code, willRetry, retryAfterMs]),
    );
    return table;
  }

  it('goes on with a new token when a socket ends, and reports no error', async () => {
    scripts = [['\n', line(1), 'close'], [refusal(401, 'login_required')], ['\n', line(1), line(2)]];
    let made = 0;
    listen({ token: () => `t${++made}` });
    await until(() => heard.includes(2));
    expect(heard).to.deep.equal([1, 2]);
    expect(seen).to.deep.equal(['socket Bearer t1', 'socket Bearer t1', 'socket Bearer t2']);
  });

  it('opens another socket, and reports no error, if the node closes at a long later message', async () => {
    scripts = [
      ['\n', line(1)],
      ['\n', line(1), line(2)],
    ];
    const table = listen();
    await until(() => heard.length === 1);
    for (const socket of sockets.clients) socket.on('message', () => socket.close(1009));
    const stopOther = table.live(
      {},
      () => {},
      ({ code }) => heard.push(code),
    );
    await until(() => heard.includes(2));
    stopOther();
    expect({ heard, seen }).to.deep.equal({ heard: [1, 2], seen: ['socket', 'socket'] });
  });

  it('sends the changes of one turn in one message, and drops a late result of a removed query', async () => {
    scripts = [['\n', line(1)]];
    const table = listen();
    await until(() => heard.length === 1);
    const [socket] = sockets.clients;
    stop();
    stop = table.live({ count: true }, ({ count }) => heard.push(`new ${count}`));
    expect(String((await once(socket!, 'message'))[0])).to.equal('{"queries":{"0":null,"1":{"count":true}}}');
    socket!.send(line(2));
    socket!.send(line(3).replace('"0"', '"1"'));
    await until(() => heard.length > 1);
    expect({ heard, seen }).to.deep.equal({ heard: [1, 'new 3'], seen: ['socket'] });
    stop();
    await until(() => sockets.clients.size === 0);
  });

  /** Adds a query to the open socket, and refuses it. Returns the socket. */
  async function refuseAdded(options: Partial<ConnectOptions>, status: number, code: string) {
    const table = listen(options);
    await until(() => heard.length === 1);
    const [socket] = sockets.clients;
    const stopFirst = stop;
    const stopAdded = table.live(
      { count: true },
      ({ count }) => heard.push(`added ${count}`),
      (error, willRetry) => heard.push(`added ${error.code} ${willRetry}`),
    );
    stop = () => [stopFirst, stopAdded].forEach((each) => void each());
    await once(socket!, 'message');
    socket!.send(`${JSON.stringify({ name: '1', refused: true, error: { status, code } })}\n`);
    return socket!;
  }

  it('ends a refused query alone if no other token is to be had', async () => {
    scripts = [['\n', line(1)]];
    (await refuseAdded({ token: () => 'same' }, 403, 'access_denied')).send(line(2));
    await until(() => heard.includes(2));
    expect(heard).to.deep.equal([1, 'added access_denied false', 2]);
    expect(seen).to.have.length(1);
  });

  it('tries a denied query with another token', async () => {
    scripts = [
      ['\n', line(1)],
      ['\n', line(1), line(5).replace('"0"', '"1"')],
    ];
    let made = 0;
    await refuseAdded({ token: () => `t${++made}` }, 403, 'access_denied');
    await until(() => heard.length === 2);
    expect({ heard, seen }).to.deep.equal({ heard: [1, 'added 5'], seen: ['socket Bearer t1', 'socket Bearer t2'] });
  });

  it('sends a query again on the same socket if the node has refused it for now', async () => {
    scripts = [['\n', line(1)]];
    const realTimeout = setTimeout;
    mock.method(Math, 'random', () => 1);
    mock.method(globalThis, 'setTimeout', (call: () => void, ms: number) => realTimeout(call, ms === 3_200 ? 0 : ms));
    const socket = await refuseAdded({}, 429, 'too_many_requests');
    expect(String((await once(socket, 'message'))[0])).to.equal('{"queries":{"1":{"count":true}}}');
    expect({ heard, seen }).to.deep.equal({ heard: [1, 'added too_many_requests true'], seen: ['socket'] });
  });

  it('connects again without a query that was refused for now, and adds it afterwards', async () => {
    scripts = [
      ['\n', line(1)],
      ['\n', line(2)],
    ];
    const realTimeout = setTimeout;
    mock.method(Math, 'random', () => 1);
    mock.method(globalThis, 'setTimeout', (call: () => void, ms: number) => realTimeout(call, ms === 3_200 ? 0 : ms));
    const socket = await refuseAdded({}, 429, 'too_many_requests');
    // The query is sent again, and the socket is lost before the node has answered.
    await once(socket, 'message');
    const messages: string[] = [];
    const { handleUpgrade } = sockets;
    sockets.handleUpgrade = (request, connection, head, accept) =>
      handleUpgrade.call(sockets, request, connection, head, (next) => {
        next.on('message', (message) => messages.push(String(message).trim()));
        accept(next, request);
      });
    socket.terminate();
    await until(() => messages.length === 2);
    expect(messages).to.deep.equal(['{"queries":{"0":{"count":true}}}', '{"queries":{"1":{"count":true}}}']);
  });

  it('reports a refusal with the pause that it asks for', async () => {
    scripts = [[refusal(429, 'too_many_requests', 60)]];
    listen();
    await until(() => heard.length === 1);
    expect(heard).to.deep.equal([['too_many_requests', true, 60_000]]);
  });

  const failures: Record<string, () => unknown> = {
    'a proxy refuses the handshake': () => (obstacle = (connection) => connection.end('HTTP/1.1 405 No\r\n\r\n')),
    'another server answers': () => scripts.push(['{"type":"connected"}']),
    'only a proxy knows the login': () => scripts.push([refusal(401, 'login_required')]),
    'the browser forbids sockets': () => Object.assign(globalThis, { WebSocket: () => {} }),
  };
  for (const [name, prepare] of Object.entries(failures)) {
    it(`falls back to a stream, and stays with it, if ${name}`, async () => {
      prepare();
      const table = listen();
      await until(() => heard.length === 1);
      const before = seen.length;
      table.live({}, () => {})();
      await until(() => heard.length === 2);
      expect(heard).to.deep.equal([before * 100, before * 100 + 100]);
      expect(seen.slice(before - 1)).to.deep.equal(['stream', 'stream']);
    });
  }

  it('falls back to a stream if the handshake gets no answer', async () => {
    obstacle = (connection) => connection.resume().on('end', () => connection.destroy());
    listen({ silenceMs: 1_000 });
    await until(() => heard.some((each) => typeof each === 'number'));
    expect(seen).to.include('stream');
  });

  it('falls back to a stream if the socket opens and stays silent', async () => {
    listen({ silenceMs: 1_000 });
    await until(() => heard.some((each) => typeof each === 'number'));
    expect(seen).to.include('stream');
  });

  it('closes its socket while the page is left, and sends only what has changed after the return', async () => {
    scripts = [
      ['\n', line(1)],
      ['\n', line(1), line(2)],
    ];
    const table = listen();
    await until(() => heard.length === 1);
    page.dispatchEvent(new Event('pagehide'));
    table.live({}, () => {})();
    await until(() => sockets.clients.size === 0);
    expect(seen).to.have.length(1);
    page.dispatchEvent(new Event('pageshow'));
    await until(() => heard.includes(2));
    expect(heard).to.deep.equal([1, 2]);
  });
});
