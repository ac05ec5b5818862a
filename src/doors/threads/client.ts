import { connect, type Socket } from 'node:net';
import type { Credentials } from '../../node/access.ts';
import { closeLingering } from '../socket-linger.ts';
import { resetOnDestroy } from '../socket-reset.ts';
import { certificateOf } from '../tls.ts';
import { type Greeting, loginAt, receivedAt, resetAt, sentAt, type TunnelNews } from './tunnel.ts';

export interface ClientOptions extends Pick<Greeting, 'protocol' | 'thread' | 'client'> {
  readonly socket: Socket;
  /**
   * The path of the socket on which the main thread accepts tunnels. A tunnel is a local connection by which a reader
   * thread forwards one client's requests.
   */
  readonly path: string;
  readonly idleTimeoutMs: number;
  /**
   * Answers as many requests at the start of `bytes` as this thread can, or none if `mayRespond` is false.
   * Returns the remaining bytes, which must go to the main thread, or undefined if there are none.
   */
  readonly respond: (bytes: Buffer, mayRespond: boolean) => Buffer | undefined;
}

/** The connection of a client in a reader thread. */
export class ThreadClient {
  readonly #options: ClientOptions;
  #tunnel: Socket | undefined;
  #state: Int32Array | undefined;
  #sent = 0;
  #received = 0;
  #login = 0;
  #credentials: Credentials | undefined;
  #isDraining = false;
  /**
   * Whether the main thread has closed the tunnel, which is the local connection that forwards this client's requests
   * to it.
   */
  #isOver = false;

  constructor(options: ClientOptions) {
    this.#options = options;
    const { socket, idleTimeoutMs } = options;
    this.#credentials = certificateOf(socket);
    socket.on('data', (bytes: Buffer) => this.#take(bytes));
    socket.on('drain', () => this.#tunnel?.resume());
    socket.on('end', () => (this.#tunnel ?? socket).end());
    socket.on('error', () => socket.destroy());
    socket.on('close', () => this.#tunnel?.destroy());
    // Close the connection if it is idle, or if the client has stopped reading. Node.js counts progress in sending as
    // activity, so unsent bytes at the timeout mean that the client reads nothing. A connection that only waits for the
    // main thread's response stays open.
    socket.setTimeout(idleTimeoutMs).on('timeout', () => {
      if (this.#isSettled || socket.writableLength > 0) this.cut();
    });
  }

  /**
   * The credentials with which a Redis client has logged in. The main thread handles logins, and then sends the
   * credentials to this thread. While the credentials of the latest login are still on their way, this is undefined.
   */
  get credentials(): Credentials | undefined {
    const isLatest = this.#state === undefined || Atomics.load(this.#state, loginAt) === this.#login;
    return isLatest ? this.#credentials : undefined;
  }

  hear(news: TunnelNews): void {
    if ('state' in news) {
      this.#state = news.state;
      if (this.#isOver) this.#close();
    } else {
      this.#login = news.login;
      this.#credentials = news.credentials;
    }
  }

  /** Closes the connection at once. If the client has not got all of a response, the connection is reset. */
  cut(): void {
    const { socket } = this.#options;
    resetOnDestroy(socket, this.#mustReset || socket.writableLength > 0);
    socket.destroy();
  }

  get #mustReset(): boolean {
    return this.#state !== undefined && Atomics.load(this.#state, resetAt) === 1;
  }

  /**
   * Prepares the connection for shutdown. If the connection has ever forwarded a request to the main thread, it
   * forwards all further ones, and the main thread closes it as soon as it can. Otherwise it closes now.
   */
  drain(): void {
    this.#isDraining = true;
    if (this.#tunnel === undefined) this.#options.socket.destroySoon();
  }

  /**
   * Whether every request that this reader thread has forwarded to the main thread has been answered, and all responses
   * have been written to the client.
   */
  get #isSettled(): boolean {
    if (this.#options.socket.writableLength > 0) return false;
    if (this.#tunnel === undefined) return true;
    const state = this.#state;
    if (state === undefined) return false;
    return Atomics.load(state, receivedAt) === (this.#sent | 0) && Atomics.load(state, sentAt) === (this.#received | 0);
  }

  #take(bytes: Buffer): void {
    const { socket, respond } = this.#options;
    if (this.#isOver) return;
    const rest = respond(bytes, this.#isSettled && !this.#isDraining);
    if (rest === undefined) return;
    this.#tunnel ??= this.#open();
    this.#sent += rest.length;
    if (!this.#tunnel.write(rest)) socket.pause();
  }

  #open(): Socket {
    const { socket, path, protocol, thread, client } = this.#options;
    const certificate = certificateOf(socket);
    const greeting: Greeting = { protocol, thread, client, address: socket.remoteAddress, certificate };
    const tunnel = connect({ path, allowHalfOpen: true });
    tunnel.write(`${JSON.stringify(greeting)}\n`);
    tunnel.on('data', (bytes: Buffer) => {
      this.#received += bytes.length;
      if (!socket.write(bytes)) tunnel.pause();
    });
    tunnel.on('drain', () => socket.resume());
    const onOver = (): void => {
      if (this.#isOver) return;
      this.#isOver = true;
      tunnel.end();
      // The shared state says how to close. The main thread sends it before any response, but it may arrive later.
      if (this.#state !== undefined || this.#received === 0) this.#close();
    };
    tunnel.on('end', onOver).on('close', onOver);
    tunnel.on('error', () => {});
    return tunnel;
  }

  /** Closes the client's connection after the tunnel has closed. */
  #close(): void {
    const { socket, idleTimeoutMs } = this.#options;
    if (socket.destroyed || socket.writableEnded) return;
    if (this.#mustReset) {
      this.cut();
      return;
    }
    closeLingering(socket);
    // Set a fixed deadline too. A client that keeps sending but never reads would never trigger the idle timeout.
    const limit = setTimeout(() => this.cut(), idleTimeoutMs);
    socket.once('close', () => clearTimeout(limit));
  }
}
