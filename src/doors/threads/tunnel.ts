import type { Socket } from 'node:net';
import type { Credentials } from '../../node/access.ts';
import { rememberCertificate } from '../tls.ts';

/*
 * A reader thread holds the connections of clients. It answers reads from memory by itself, and passes all other
 * requests to the main thread. For that it opens a *tunnel*, a local connection for one client. To keep responses in
 * order, later requests of that client also use the tunnel until all responses have arrived. Whenever the main thread
 * is done with a tunnel's requests, it writes to shared memory how many bytes it has received and sent. If both numbers
 * match the reader thread's own counts, nothing is in transit, and the reader thread may answer reads again.
 */

/**
 * The first line, as JSON, that a reader thread sends when it opens a tunnel. A tunnel is a local connection that
 * forwards one client's requests to the main thread.
 */
export interface Greeting {
  readonly protocol: 'http' | 'redis';
  readonly thread: number;
  /** The client's number, which is unique within its thread. */
  readonly client: number;
  readonly address: string | undefined;
  /** The credentials from the client's TLS certificate. */
  readonly certificate: Credentials | undefined;
}

/** A message about a tunnel, from the main thread to the reader thread. */
export type TunnelNews =
  | { readonly client: number; readonly state: Int32Array }
  /**
   * Reports that the client with the number `client` has logged in with these credentials. `login` is the serial number
   * of this login on the connection. The reader thread uses it to detect that its credentials are from an outdated
   * login.
   */
  | { readonly client: number; readonly login: number; readonly credentials: Credentials | undefined };

/**
 * The next four constants are indexes into an array that the main thread shares with a reader thread, one array for
 * each forwarded client. The array holds how many bytes the main thread has received from the client, how many it has
 * sent, the serial number of the client's latest login, and 1 if closing the client's connection must reset it.
 */
export const receivedAt = 0;
export const sentAt = 1;
export const loginAt = 2;
export const resetAt = 3;

const tunnels = new WeakMap<Socket, Tunnel>();

/**
 * The main thread's end of a tunnel, which is a local connection by which a reader thread forwards one client's
 * requests.
 */
export class Tunnel {
  readonly #socket: Socket;
  readonly #client: number;
  readonly #greetingBytes: number;
  readonly #tell: (news: TunnelNews) => void;
  readonly #state = new Int32Array(new SharedArrayBuffer(16));
  #credentials: Credentials | undefined;

  constructor(socket: Socket, greeting: Greeting, greetingBytes: number, tell: (news: TunnelNews) => void) {
    this.#socket = socket;
    this.#client = greeting.client;
    this.#greetingBytes = greetingBytes;
    this.#tell = tell;
    Object.defineProperty(socket, 'remoteAddress', { value: greeting.address });
    if (greeting.certificate !== undefined) rememberCertificate(socket, greeting.certificate);
    tunnels.set(socket, this);
    tell({ client: this.#client, state: this.#state });
  }

  /** Returns the tunnel that the socket belongs to, or undefined if the socket is a client's direct connection. */
  static of(socket: Socket): Tunnel | undefined {
    return tunnels.get(socket);
  }

  /** Decides whether the reader thread resets the client's connection when it closes. A tunnel cannot carry a reset. */
  resetOnClose(isOn: boolean): void {
    Atomics.store(this.#state, resetAt, Number(isOn));
  }

  /**
   * Tells the reader thread that every forwarded request has been answered, so that it may answer this client's reads
   * by itself again. Also passes on the client's current credentials.
   */
  settled(credentials?: Credentials): void {
    // If the socket has unread bytes, more requests are waiting. It is then too early to let the reader thread answer
    // this client by itself again.
    if (this.#socket.readableLength > 0) return;
    if (credentials !== this.#credentials) {
      this.#credentials = credentials;
      const login = this.#state[loginAt]! + 1;
      this.#tell({ client: this.#client, login, credentials });
      Atomics.store(this.#state, loginAt, login);
    }
    Atomics.store(this.#state, sentAt, this.#socket.bytesWritten | 0);
    Atomics.store(this.#state, receivedAt, (this.#socket.bytesRead - this.#greetingBytes) | 0);
  }
}
