import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { systemClock } from '../runtime/clock.ts';
import { afterTimeout } from './after-timeout.ts';
import { ResponseReader } from './response-reader.ts';

/** The user of a connection, for one request. It gets either `onResponse` or `onError`, once. */
export interface ConnectionUser {
  /** The size limit of the response's body. The connection stops reading a larger body. */
  readonly bodyBytesMax: number;
  readonly onBytes?: ((bytes: Buffer) => void) | undefined;
  /**
   * Called when the connection is ready. Returns the request's bytes, or undefined if the request is no longer wanted.
   */
  begin(): Buffer | undefined;
  /** Called with the response, or with undefined if `begin` has returned no request. */
  onResponse(response: ResponseReader | undefined): void;
  onError(error: Error): void;
}

/** The address and the settings that all connections to one peer share. */
export interface Destination {
  readonly url: URL;
  readonly connectTimeoutMs: number;
  /** The latest TLS session. The next connection resumes it to avoid a full handshake. */
  session?: Buffer | undefined;
}

/** A connection is closed after it has been idle for this long. A node's server keeps idle connections for longer. */
const idleMsMax = 30_000;
/** An idle connection is no longer used from this long before the keep-alive timeout that the server has announced. */
const idleMarginMs = 2_000;
const probesAfterMs = 60_000;

/** An HTTP/1.1 connection, which carries one request at a time. See docs/adr/0084-the-client-for-peers.md. */
export class PeerConnection {
  readonly #socket: Socket;
  #isConnected = false;
  #user: ConnectionUser | undefined;
  #reader: ResponseReader | undefined;
  #restsSinceMs = 0;
  #restMsMax = 0;

  constructor(destination: Destination, onClose: () => void) {
    const { url, connectTimeoutMs, session } = destination;
    const { protocol, hostname, port } = url;
    const isTls = protocol === 'https:';
    const host = hostname.replace(/^\[(.*)\]$/, '$1');
    const address = { host, port: Number(port || (isTls ? 443 : 80)) };
    const tls = { ALPNProtocols: ['http/1.1'], session, ...(isIP(host) === 0 && { servername: host }) };
    const socket = isTls ? connectTls({ ...address, ...tls }) : connect(address);
    this.#socket = socket.setNoDelay(true).setKeepAlive(true, probesAfterMs);
    const cancel = afterTimeout(systemClock, connectTimeoutMs, () =>
      this.destroy(new Error(`no connection within ${connectTimeoutMs} ms`)),
    );
    socket.once(isTls ? 'secureConnect' : 'connect', () => {
      cancel();
      this.#isConnected = true;
      this.#rest(idleMsMax);
      this.#begin();
    });
    socket.on('data', (bytes: Buffer) => this.#take(bytes));
    socket.on('session', (latest: Buffer) => {
      // Keep a session only after the peer's name has been checked, because Node.js skips that check when it resumes.
      if (this.#isConnected) destination.session = latest;
    });
    socket.setTimeout(idleMsMax).on('timeout', () => this.#user ?? this.destroy());
    socket.on('error', (error) => {
      destination.session = undefined;
      this.destroy(error);
    });
    socket.on('end', () => {
      if (this.#reader?.endsWithConnection) this.#finish(false);
      this.destroy();
    });
    socket.on('close', () => {
      cancel();
      this.destroy();
      onClose();
    });
  }

  /** Whether this idle connection can take another request. */
  get isUsable(): boolean {
    return !this.#socket.destroyed && this.restMs < this.#restMsMax;
  }

  /** The time since the last response. */
  get restMs(): number {
    return performance.now() - this.#restsSinceMs;
  }

  use(user: ConnectionUser): void {
    this.#user = user;
    this.#socket.ref();
    if (this.#isConnected) this.#begin();
  }

  destroy(error?: Error): void {
    this.#socket.destroy();
    this.#release()?.onError(error ?? new Error('the peer has closed the connection'));
  }

  #begin(): void {
    const request = this.#user?.begin();
    if (request === undefined) {
      this.#release()?.onResponse(undefined);
      return;
    }
    this.#reader = new ResponseReader(this.#user!.onBytes);
    this.#socket.write(request);
  }

  #take(bytes: Buffer): void {
    const reader = this.#reader;
    let isComplete: boolean;
    try {
      // Bytes that arrive without a request are an error, because they could be mistaken for the next response.
      if (reader === undefined) throw new Error('the peer has sent bytes without a request');
      isComplete = reader.take(bytes);
    } catch (error) {
      this.destroy(error as Error);
      return;
    }
    // Reuse the connection only if the request was sent in full. After an early response, the server may not read the
    // rest of the request.
    if (isComplete) this.#finish(reader.mayBeReused && this.#socket.writableLength === 0);
    else if (reader.bodyBytes > this.#user!.bodyBytesMax) this.#finish(false);
  }

  #finish(lasts: boolean): void {
    const reader = this.#reader!;
    const isTooLarge = reader.bodyBytes > this.#user!.bodyBytesMax;
    const [, seconds] = /\btimeout=(\d+)/.exec(`${reader.headers['keep-alive']}`) ?? [];
    const idleMs = seconds === undefined ? idleMsMax : Math.min(idleMsMax, 1_000 * Number(seconds) - idleMarginMs);
    this.#rest(idleMs);
    if (!lasts || isTooLarge) this.#socket.destroy();
    this.#release()!.onResponse(reader);
  }

  #rest(msMax: number): void {
    this.#restsSinceMs = performance.now();
    this.#restMsMax = msMax;
  }

  #release(): ConnectionUser | undefined {
    const user = this.#user;
    this.#user = undefined;
    this.#reader = undefined;
    if (!this.#socket.destroyed) this.#socket.unref();
    return user;
  }
}
