import { connect, type Socket } from 'node:net';
import type { Clock } from '../../../runtime/clock.ts';

/*
 * Implements the parts of ZooKeeper's protocol that membership needs: sessions, ephemeral nodes and watches. Each
 * message begins with its length. A reply has the number of its request, and replies come in the order of the requests.
 * A watch fires only once.
 */

/**
 * The size limit of an incoming message. It is four times ZooKeeper's own limit (jute.maxbuffer), and enough for
 * 100,000 members.
 */
const messageBytesMax = 4 * 1024 * 1024;
/** The size of a reply's header: request number, transaction and error. The server sends no shorter message. */
const headerBytes = 16;
const statBytes = 68;
const ownerAt = 44;
const passwordBytes = 16;

const operations = { create: 1, read: 4, ping: 11, children: 12, closeSession: -11 } as const;
const xids = { notification: -1, ping: -2 } as const;
const flags = { persistent: 0, ephemeral: 1 } as const;
/** Maps each type of event (2 deleted, 3 data changed, 4 children changed) to the watches that it fires. */
const changes: Readonly<Record<number, readonly ('data' | 'children')[]>> = {
  2: ['data', 'children'],
  3: ['data'],
  4: ['children'],
};

export const refusals = { NO_NODE: -101, NO_AUTH: -102, NODE_EXISTS: -110 } as const;
/**
 * The error codes after which a connection is useless: connection lost, session expired, and session moved to another
 * server.
 */
const endings: readonly number[] = [-4, -112, -118];

/** The server refused a request. */
export class ZookeeperError extends Error {
  readonly code: number;

  constructor(code: number) {
    super(Object.entries(refusals).find(([, value]) => value === code)?.[0] ?? `error ${code}`);
    this.name = 'ZookeeperError';
    this.code = code;
  }
}

/** A node of ZooKeeper's tree. */
export interface Node {
  readonly data: string;
  /** The id of the session that owns this ephemeral node. It is all zeros for a persistent node. */
  readonly owner: Buffer;
}

/** The credentials with which another connection can resume a session. */
export interface Session {
  readonly id: Buffer;
  readonly password: Buffer;
  /** The session timeout that the server has chosen. */
  readonly timeoutMs: number;
}

export interface ConnectionOptions {
  /** `host:port` */
  readonly server: string;
  readonly sessionTimeoutMs: number;
  readonly openTimeoutMs: number;
  /** The session to resume; a new one by default. */
  readonly session?: Session | undefined;
  readonly clock: Clock;
  /** Aborts the attempt to connect. */
  readonly signal: AbortSignal;
}

interface Request {
  readonly xid: number;
  /** Parses the reply. Throws if it is malformed. */
  succeed(fields: Fields): void;
  fail(error: Error): void;
}

/** One connection to one server, with a session over it. Every request rejects when the connection ends. */
export class ZooKeeperConnection {
  readonly #socket: Socket;
  readonly #clock: Clock;
  readonly #over = new AbortController();
  readonly #gone: Promise<void>;
  readonly #requests: Request[] = [];
  /** The callbacks of the watches, by kind and path. */
  readonly #watches = new Map<string, () => void>();
  #session: Session | undefined;
  #nextXid = 0;
  #message: Buffer = Buffer.alloc(4);
  #filled = 0;
  #silenceMs: number;
  #cancelSilence: () => void = () => {};
  #cancelPing: () => void = () => {};
  #settleOpening: () => void = () => {};
  #failure: Error | undefined;

  private constructor({ server, sessionTimeoutMs, openTimeoutMs, session, clock }: ConnectionOptions) {
    this.#clock = clock;
    this.#silenceMs = openTimeoutMs;
    const port = server.lastIndexOf(':');
    this.#socket = connect({
      host: server.slice(0, port).replace(/^\[(.*)\]$/, '$1'),
      port: Number(server.slice(port + 1)),
      noDelay: true,
    });
    this.#gone = new Promise((resolve) => {
      this.#socket.once('close', () => {
        this.#end(new Error('the server closed the connection'));
        resolve();
      });
    });
    this.#socket.on('error', (error) => this.#end(error));
    this.#socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    const { id = Buffer.alloc(8), password = Buffer.alloc(passwordBytes) } = session ?? {};
    // Request a session. The first two fields are the protocol version and the last transaction that this client has
    // seen, and both are 0.
    this.#send(int(0), Buffer.alloc(8), int(sessionTimeoutMs), id, bytes(password));
    this.#awaitServer();
  }

  /** Connects, and starts or resumes a session. Resolves to undefined if the session to resume has expired. */
  static async open(options: ConnectionOptions): Promise<ZooKeeperConnection | undefined> {
    const { session, signal } = options;
    signal.throwIfAborted();
    const connection = new ZooKeeperConnection(options);
    const giveUp = () => connection.#end(new Error('given up'));
    signal.addEventListener('abort', giveUp);
    await new Promise<void>((resolve) => {
      connection.#settleOpening = resolve;
    });
    signal.removeEventListener('abort', giveUp);
    const hasExpired = connection.#session?.timeoutMs === 0;
    if (!hasExpired && connection.#failure === undefined) return connection;
    await connection.destroy();
    if (hasExpired && session !== undefined) return undefined;
    throw hasExpired ? new Error('the server gives no session') : connection.#failure;
  }

  /** A signal that aborts when the connection takes no more requests, because it has ended or is being closed. */
  get over(): AbortSignal {
    return this.#over.signal;
  }

  /** Why the connection ended, or undefined while it is open. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  get session(): Session {
    return this.#session!;
  }

  /** Creates a node that lives as long as the session. */
  createEphemeral(path: string, data: Buffer): Promise<void> {
    return this.#create(path, data, flags.ephemeral);
  }

  createPersistent(path: string): Promise<void> {
    return this.#create(path, Buffer.alloc(0), flags.persistent);
  }

  /**
   * Reads a node, or returns undefined if there is none. If it exists, `onChange` is called once, at its next change or
   * when the connection ends.
   */
  read(path: string, onChange: () => void): Promise<Node | undefined> {
    this.#watches.set(`data ${path}`, onChange);
    const asked = this.#ask(operations.read, [text(path), watched], (fields) => ({
      // ZooKeeper sends the length -1 for a node without data.
      data: fields.take(Math.max(0, fields.int())).toString(),
      owner: Buffer.from(fields.take(statBytes).subarray(ownerAt, ownerAt + 8)),
    }));
    return asked.catch((error: unknown) => {
      if (!isRefusal(error, refusals.NO_NODE)) throw error;
      this.#watches.delete(`data ${path}`);
      return undefined;
    });
  }

  /**
   * Returns the names of a node's children. `onChange` is called once, at their next change or when the connection
   * ends.
   */
  children(path: string, onChange: () => void): Promise<string[]> {
    this.#watches.set(`children ${path}`, onChange);
    return this.#ask(operations.children, [text(path), watched], (fields) => {
      const names: string[] = [];
      for (let left = fields.int(); left !== 0; left -= 1) names.push(fields.text());
      fields.take(statBytes);
      return names;
    });
  }

  /** Ends the session, and with it all its nodes. Resolves when the server has closed the connection. */
  async closeSession(): Promise<void> {
    if (!this.over.aborted) {
      this.#send(int(this.#nextXid), int(operations.closeSession));
      this.#stopAsking(new Error('closed'));
    }
    await this.#gone;
  }

  /** Closes the connection, but leaves the session alive. Resolves when the socket is closed. */
  async destroy(): Promise<void> {
    this.#end(new Error('given up'));
    await this.#gone;
  }

  #create(path: string, data: Buffer, flag: number): Promise<void> {
    const anybody = [int(1), int(allPermissions), text('world'), text('anyone')];
    return this.#ask(
      operations.create,
      [text(path), bytes(data), ...anybody, int(flag)],
      (fields) => void fields.text(),
    );
  }

  #ask<T>(operation: number, fields: readonly Buffer[], read: (fields: Fields) => T): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.over.aborted) return reject(this.over.reason);
      const xid = this.#nextXid;
      this.#nextXid += 1;
      this.#requests.push({ xid, succeed: (reply) => resolve(read(reply)), fail: reject });
      this.#send(int(xid), int(operation), ...fields);
    });
  }

  #send(...fields: readonly Buffer[]): void {
    this.#socket.write(bytes(Buffer.concat(fields)));
  }

  /** Splits the incoming bytes into messages. It allocates a message only after checking its length. */
  #onData(chunk: Buffer): void {
    try {
      for (let at = 0; at < chunk.length && this.#failure === undefined; ) {
        const taken = chunk.copy(this.#message, this.#filled, at);
        at += taken;
        this.#filled += taken;
        if (this.#filled < this.#message.length) continue;
        if (this.#filled === 4) {
          const length = this.#message.readInt32BE();
          if (length < headerBytes || length > messageBytesMax) throw new BadMessage(`a message of ${length} bytes`);
          this.#message = Buffer.alloc(4 + length);
        } else {
          const fields = new Fields(this.#message);
          this.#message = Buffer.alloc(4);
          this.#filled = 0;
          if (this.#session === undefined) this.#begin(fields);
          else this.#onMessage(fields);
        }
      }
      this.#awaitServer();
    } catch (error) {
      this.#end(new Error('the server sent what is not understood', { cause: error }));
    }
  }

  /**
   * Parses the server's first message, which grants a session. A timeout of 0 in it means that the session has expired.
   */
  #begin(fields: Fields): void {
    fields.int();
    const timeoutMs = Math.max(0, fields.int());
    const id = Buffer.from(fields.take(8));
    if (fields.int() !== passwordBytes) throw new BadMessage('a session without a password');
    this.#session = { id, password: Buffer.from(fields.take(passwordBytes)), timeoutMs };
    this.#silenceMs = (timeoutMs * 2) / 3;
    if (timeoutMs > 0) this.#ping(timeoutMs / 3);
    this.#settleOpening();
  }

  #onMessage(fields: Fields): void {
    const xid = fields.int();
    fields.take(8);
    const error = fields.int();
    // Ignore replies to pings. Once the session is being closed, ignore all messages, because no request or watch is
    // pending.
    if (xid === xids.ping || this.over.aborted) return;
    if (xid === xids.notification) {
      const kinds = changes[fields.int()];
      fields.int();
      const path = fields.text();
      if (kinds === undefined) throw new BadMessage('a change of an unknown kind');
      for (const kind of kinds) this.#changed(`${kind} ${path}`);
      return;
    }
    const request = this.#requests[0];
    if (request?.xid !== xid) throw new BadMessage(`a reply to request ${xid}, which was not next`);
    if (endings.includes(error)) throw new ZookeeperError(error);
    if (error === 0) request.succeed(fields);
    else request.fail(new ZookeeperError(error));
    this.#requests.shift();
  }

  #changed(watch: string): void {
    const onChange = this.#watches.get(watch);
    this.#watches.delete(watch);
    onChange?.();
  }

  /** Pings the server regularly, because a silent session expires. */
  #ping(everyMs: number): void {
    this.#cancelPing = this.#clock.after(everyMs, () => {
      this.#send(int(xids.ping), int(operations.ping));
      this.#ping(everyMs);
    });
  }

  /** Restarts the timer that ends the connection if the server is silent for `#silenceMs`. */
  #awaitServer(): void {
    this.#cancelSilence();
    if (this.#failure !== undefined) return;
    this.#cancelSilence = this.#clock.after(this.#silenceMs, () => this.#end(new Error('the server is silent')));
  }

  #end(failure: Error): void {
    if (this.#failure !== undefined) return;
    this.#failure = failure;
    this.#cancelSilence();
    this.#cancelPing();
    this.#socket.destroy();
    this.#stopAsking(failure);
    this.#settleOpening();
  }

  #stopAsking(reason: Error): void {
    this.#over.abort(reason);
    for (const request of this.#requests.splice(0)) request.fail(reason);
    for (const watch of [...this.#watches.keys()]) this.#changed(watch);
  }
}

/** Whether ZooKeeper refused a request with one of the codes. */
export function isRefusal(error: unknown, ...codes: number[]): error is ZookeeperError {
  return error instanceof ZookeeperError && codes.includes(error.code);
}

/** The server sent a message that violates ZooKeeper's protocol. */
class BadMessage extends Error {}

/**
 * Reads the fields of a message in order, starting after its length prefix. Throws if a field extends beyond the
 * message.
 */
class Fields {
  readonly #message: Buffer;
  #at = 4;

  constructor(message: Buffer) {
    this.#message = message;
  }

  take(length: number): Buffer {
    if (length < 0 || this.#at + length > this.#message.length) throw new BadMessage(`a field of ${length} bytes`);
    this.#at += length;
    return this.#message.subarray(this.#at - length, this.#at);
  }

  int(): number {
    return this.take(4).readInt32BE();
  }

  text(): string {
    return this.take(this.int()).toString();
  }
}

const watched = Buffer.from([1]);
const allPermissions = 31;

function int(value: number): Buffer {
  const field = Buffer.alloc(4);
  field.writeInt32BE(value);
  return field;
}

/** Returns the bytes with their length before them. */
function bytes(value: Buffer): Buffer {
  return Buffer.concat([int(value.length), value]);
}

function text(value: string): Buffer {
  return bytes(Buffer.from(value));
}
