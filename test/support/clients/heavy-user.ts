import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { WebSocket } from 'ws';

/** A request's method and path, and its body. */
export type Request = readonly [line: string, body?: object | string];

/** Requests are this far apart, which is the default limit of 200 a second. */
const spacingMs = 5;

/** A user who sends each request on a new connection, as fast as the default limits allow. */
export class HeavyUser {
  /** The line of each request, with the status of its response. */
  readonly statuses = new Set<string>();
  readonly #port: number;
  readonly #token: string;
  readonly #sockets = new Set<Socket>();
  #spaced: Promise<void> = Promise.resolve();
  #sent = 0;

  constructor(port: number, token: string) {
    this.#port = port;
    this.#token = token;
  }

  /** Reads the whole response. */
  async read(request: Request): Promise<void> {
    const socket = await this.#open(request, this.#textOf(request, 'close'));
    await new Promise((resolve) => socket.on('close', resolve).resume());
  }

  /** Sends the request `count` times on one connection, and stops reading once `mark` has arrived. */
  async pause(request: Request, { count = 1, mark = '' } = {}): Promise<void> {
    const socket = await this.#open(request, this.#textOf(request, 'keep-alive').repeat(count));
    await new Promise((resolve) => {
      socket.on('close', resolve).on('data', (bytes: Buffer) => {
        if (bytes.includes(mark) || bytes.includes('"code":')) resolve(socket.pause());
      });
    });
  }

  /** Sends all of the request but its last byte. */
  async leaveUnfinished(request: Request): Promise<void> {
    await this.#open(request, this.#textOf(request, 'keep-alive').slice(0, -1));
  }

  /** Sends the bytes of any protocol, and stops reading once `mark` has arrived. `statuses` then has the name. */
  async pauseAt(port: number, name: string, bytes: string | Buffer, mark: string): Promise<void> {
    const socket = await this.#connect(port);
    socket.write(bytes);
    await new Promise((resolve) => {
      socket.on('close', resolve).on('data', (received: Buffer) => {
        if (received.includes(mark)) this.statuses.add(name);
        const isRefused = /too_many|stayed full|SERROR|"code":/.test(String(received));
        if (received.includes(mark) || isRefused) resolve(socket.pause());
      });
    });
  }

  /** Sends the bytes of any protocol, and reads nothing. */
  async sendTo(port: number, bytes: string | Buffer): Promise<void> {
    (await this.#connect(port)).write(bytes);
  }

  /** Asks for live results over a WebSocket, and stops reading once `mark` has arrived. */
  async pauseWebSocket([line, body]: Request, mark: string): Promise<void> {
    const socket = await this.#connect(this.#port);
    const webSocket = new WebSocket(`ws://localhost${line.split(' ')[1]}`, { createConnection: () => socket });
    webSocket.on('open', () => webSocket.send(`Bearer ${this.#token}\n${JSON.stringify(body)}`));
    await new Promise((resolve) => {
      webSocket.on('error', resolve).on('close', resolve);
      webSocket.on('message', (message: Buffer) => {
        if (message.includes(mark)) this.statuses.add('WebSocket');
        if (message.includes(mark) || message.includes('"code":')) resolve(webSocket.pause());
      });
    });
  }

  leave(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  async #connect(port: number): Promise<Socket> {
    this.#spaced = this.#spaced.then(() => sleep(spacingMs));
    await this.#spaced;
    const socket = connect(port, '127.0.0.1');
    this.#sockets.add(socket);
    socket.on('error', () => {}).on('close', () => this.#sockets.delete(socket));
    return socket;
  }

  async #open([line]: Request, text: string): Promise<Socket> {
    const socket = await this.#connect(this.#port);
    socket.once('data', (bytes: Buffer) => this.statuses.add(`${line} ${bytes.toString('latin1', 9, 12)}`));
    socket.write(text);
    return socket;
  }

  #textOf([line, body = '']: Request, connection: string): string {
    const text = typeof body === 'string' ? body : JSON.stringify(body);
    const fields = [
      'Host: localhost',
      `Authorization: Bearer ${this.#token}`,
      `Connection: ${connection}`,
      'Content-Type: application/json',
      ...(line.includes('/mcp') ? ['Accept: application/json, text/event-stream'] : []),
      ...(text === '' ? [] : [`Content-Length: ${text.length}`]),
      ...(line.includes('/insert') ? [`Idempotency-Key: ${this.#sent++}`] : []),
    ];
    return `${line} HTTP/1.1\r\n${fields.join('\r\n')}\r\n\r\n${text}`;
  }
}
