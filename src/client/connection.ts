import { connect, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import type { Type } from 'avsc';
import { MalformedError, Walk } from '../formats/avro/bounds.ts';
import { CheckedType } from '../formats/avro/checked-type.ts';
import { systemClock } from '../runtime/clock.ts';
import { type Call, type CallList, PendingCalls, pendingCallsMax } from './calls.ts';
import { DatabaseError, errorOf } from './errors.ts';
import { AvroFrameReader } from './wire/frames.ts';
import { Outbox, Slab } from './wire/outbox.ts';
import {
  callMetadata,
  foreignProtocol,
  type HandshakeRequest,
  handshakeRequests,
  handshakeResponses,
  ownProtocol,
  type Protocol,
  typeOf,
} from './wire/protocol.ts';
import { MetadataReader, metadataWith } from './wire/topic-id.ts';

const own = ownProtocol('database.avpr');
const nothing = typeOf('null');
const text = typeOf('string');
const pingTypes: MessageCodec = {
  prefix: Buffer.from([0, 0]),
  requestType: nothing,
  responses: new CheckedType(nothing),
  errors: new CheckedType<unknown>(typeOf(['string'])),
};
/** The size limit of a response. No node sends one that is this large. */
const responseBytesMax = 128 * 1024 * 1024;
const pendingBytesMax = 16 * 1024 * 1024;
/**
 * No more calls are written while the socket buffers this many bytes. They stay in the client's queue, so they are safe
 * to send to another node.
 */
const unsentBytesMax = 256 * 1024;
const silentChecksMax = 3;
const closedHere = 'the client closed the connection';

interface MessageCodec {
  /** The bytes in front of the parameters: empty metadata and the message's name. */
  readonly prefix: Buffer;
  /** Caches a variant of `prefix` whose metadata has a topic id. The id is the last one sent with this message. */
  named?: { readonly topicId: string; readonly prefix: Buffer };
  readonly requestType: Type;
  readonly responses: CheckedType<unknown>;
  readonly errors: CheckedType<unknown>;
}

export type TlsOptions = Pick<ConnectionOptions, 'ca' | 'cert' | 'key' | 'servername' | 'rejectUnauthorized'>;

export interface NodeAddress {
  readonly host: string;
  readonly port: number;
  /** The token is sent once, in the handshake, and applies to all calls of the connection. */
  readonly token: string | undefined;
  /** The connection uses no TLS if this is undefined. */
  readonly tls: TlsOptions | undefined;
  /**
   * How often to check the node while calls are unanswered. After three checks in a row without a sign of life, the
   * event `silent` is reported.
   */
  readonly checkEveryMs: number;
}

/**
 * The callbacks of a connection. Each call that was sent is reported once, by `succeeded`, `failed` or `lost`, unless
 * it was passed to `forget`.
 */
export interface ConnectionEvents {
  succeeded(node: NodeConnection, call: Call, value: unknown, topicId: string | undefined): void;
  /** The node returned an error, or the call could not be sent. */
  failed(node: NodeConnection, call: Call, error: unknown, topicId?: string): void;
  /** The connection ended before these calls were answered. */
  lost(node: NodeConnection, calls: readonly Call[], error: Error): void;
  /** The node has stopped answering even pings. It may recover. */
  silent(node: NodeConnection): void;
  /**
   * Called after data from the node has arrived, or the socket's send buffer has drained. The connection may now have
   * room for calls that wait to be sent.
   */
  room(node: NodeConnection): void;
}

/** One connection to one node, with many calls in progress at once. */
export class NodeConnection {
  /** Resolves when the socket is closed. */
  readonly closed: Promise<void>;
  readonly #socket: Socket;
  readonly #events: ConnectionEvents;
  readonly #checkEveryMs: number;
  readonly #token: string | undefined;
  readonly #reader = new AvroFrameReader(responseBytesMax);
  readonly #outbox: Outbox;
  readonly #types = new Map<string, MessageCodec>();
  readonly #metadata = new MetadataReader();
  readonly #pending = new PendingCalls();
  #pendingBytes = 0;
  #server: Protocol = own;
  #handshake: { settle(error?: Error): void; serial: number; request: HandshakeRequest } | undefined;
  #isRetiring = false;
  #lost: Error | undefined;
  #usedMs = systemClock.monotonicMs();
  #cancelCheck: (() => void) | undefined;
  #silentChecks = 0;
  /** The socket's byte counts at the last check, and whether it had unsent bytes then. */
  #checked = { read: 0, flushed: 0, hadBacklog: false };

  private constructor({ host, port, token, tls, checkEveryMs }: NodeAddress, events: ConnectionEvents) {
    const socket = tls === undefined ? connect({ host, port }) : connectTls({ ...tls, host, port });
    socket.setNoDelay(true).setKeepAlive(true);
    this.#socket = socket;
    this.#events = events;
    this.#checkEveryMs = checkEveryMs;
    this.#token = token;
    this.#outbox = new Outbox(socket, new Slab());
    this.closed = new Promise((resolve) => socket.on('close', () => resolve()));
    socket.on('data', (chunk: Buffer) => this.#take(chunk));
    socket.on('drain', () => events.room(this));
    socket.on('error', (error) => this.#lose(reasonOf(error)));
    socket.on('end', () => this.#lose('the node closed the connection'));
    socket.on('close', () => this.#lose('the connection ended'));
  }

  /** Connects and exchanges protocols. Rejects when that fails, takes longer than `timeoutMs`, or `signal` aborts. */
  static async open(
    address: NodeAddress,
    timeoutMs: number,
    signal: AbortSignal,
    events: ConnectionEvents,
  ): Promise<NodeConnection> {
    const connection = new NodeConnection(address, events);
    const giveUp = () => connection.#lose('it took too long to connect');
    const cancel = systemClock.after(timeoutMs, giveUp);
    signal.addEventListener('abort', giveUp);
    try {
      if (signal.aborted) giveUp();
      await connection.#shakeHands();
      return connection;
    } catch (error) {
      await connection.closed;
      throw error;
    } finally {
      cancel();
      signal.removeEventListener('abort', giveUp);
    }
  }

  get isOpen(): boolean {
    return this.#lost === undefined;
  }

  get idleMs(): number {
    return this.#pending.size > 0 ? 0 : systemClock.monotonicMs() - this.#usedMs;
  }

  /** The calls that the node has not answered. */
  get pending(): readonly Call[] {
    return this.#pending.calls;
  }

  /**
   * Sends calls from the list until the connection can take no more, and removes them from the list. Calls for which
   * `isBlocked` is true stay in the list. Returns the total size of the keys and values of the removed calls.
   */
  sendFrom(calls: CallList, isBlocked: (call: Call) => boolean): number {
    let bytes = 0;
    this.#outbox.open();
    for (const call of calls) {
      if (!this.#hasRoom()) break;
      if (isBlocked(call)) continue;
      calls.delete(call.waiting!);
      call.waiting = undefined;
      bytes += call.options.bytes;
      this.#put(call);
    }
    this.#outbox.send();
    this.#usedMs = systemClock.monotonicMs();
    this.#startChecks();
    return bytes;
  }

  /** Stops waiting for a call. Its response is ignored if it still arrives. */
  forget(call: Call): void {
    this.#remove(call);
    this.#closeIfRetired();
  }

  /** Closes the connection once no call is pending. */
  retire(): void {
    this.#isRetiring = true;
    this.#closeIfRetired();
  }

  destroy(): void {
    this.#lose(closedHere);
  }

  #hasRoom(): boolean {
    return (
      this.#lost === undefined &&
      this.#pending.size < pendingCallsMax &&
      this.#pendingBytes < pendingBytesMax &&
      this.#outbox.waitingBytes < unsentBytesMax
    );
  }

  #put(call: Call): void {
    try {
      const codec = this.#typesOf(call.options.message);
      call.topicId = call.options.cursorTopicId ?? call.options.topicId?.();
      const prefix = prefixOf(codec, call.topicId);
      const parameters = call.options.parameters();
      const serial = this.#pending.nextSerial();
      this.#outbox.put(serial, prefix, codec.requestType, parameters);
      this.#pending.add(serial, call);
      call.sent = { node: this, serial };
      this.#pendingBytes += call.options.bytes;
    } catch (error) {
      // The failure is reported later, because the caller of `sendFrom` expects no events while it runs.
      queueMicrotask(() => this.#events.failed(this, call, error));
    }
  }

  #remove(call: Call): void {
    if (this.#pending.delete(call.sent!.serial)) this.#pendingBytes -= call.options.bytes;
  }

  #closeIfRetired(): void {
    if (this.#isRetiring && this.#pending.size === 0) this.#lose(closedHere);
  }

  #shakeHands(): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#lost !== undefined) return reject(this.#lost);
      const settle = (error?: Error) => {
        this.#handshake = undefined;
        if (error === undefined) resolve();
        else reject(error);
      };
      this.#offer({ clientHash: own.hash, clientProtocol: null, serverHash: own.hash }, settle);
    });
  }

  #offer(request: HandshakeRequest, settle: (error?: Error) => void): void {
    const serial = this.#pending.nextSerial();
    this.#handshake = { settle, serial, request };
    // An empty `topicId` names no topic, and asks the node to name the topic of each response.
    const metadata = {
      topicId: Buffer.alloc(0),
      ...(this.#token !== undefined && { token: Buffer.from(this.#token) }),
    };
    const parts = [handshakeRequests().bytesOf(request), callMetadata().bytesOf(metadata), text.toBuffer('')];
    this.#sendPing(serial, Buffer.concat(parts));
  }

  #sendPing(serial: number, prefix: Buffer): void {
    this.#outbox.open();
    this.#outbox.put(serial, prefix, nothing, null);
    this.#outbox.send();
  }

  #take(chunk: Buffer): void {
    if (this.#lost !== undefined) return;
    this.#reader.feed(chunk);
    try {
      for (let frame = this.#reader.next(); frame !== undefined; frame = this.#reader.next()) {
        const walk = new Walk(frame.body, 0);
        if (this.#handshake !== undefined) this.#takeHandshake(frame.serial, walk);
        else this.#takeResponse(frame.serial, walk);
        if (this.#lost !== undefined) return;
      }
    } catch (error) {
      this.#lose(`the node sent an invalid response: ${(error as Error).message}`, error);
      return;
    }
    this.#usedMs = systemClock.monotonicMs();
    this.#events.room(this);
    this.#closeIfRetired();
  }

  #takeHandshake(serial: number, walk: Walk): void {
    const { settle, serial: expected, request } = this.#handshake!;
    if (serial !== expected) throw new MalformedError('wrong serial in the handshake');
    const { match, serverProtocol, serverHash } = handshakeResponses().read(walk);
    if (serverProtocol !== null) this.#server = foreignProtocol(serverProtocol);
    if (match === 'NONE') {
      if (request.clientProtocol !== null) throw new MalformedError('the handshake rejects the protocol it was sent');
      // The second handshake request has the hash of the node's protocol, so that the node does not send its protocol
      // again.
      const hash = serverProtocol === null ? own.hash : (serverHash ?? own.hash);
      this.#offer({ clientHash: own.hash, clientProtocol: own.text, serverHash: hash }, settle);
      return;
    }
    callMetadata().pass(walk);
    // With a token, an error here may mean that the node refuses the token. Ignore it, because the first call gets the
    // same error and reports it.
    if (walk.byte() !== 0 && this.#token === undefined) throw new MalformedError('an error in the handshake');
    if (serverProtocol === null && match === 'CLIENT') throw new MalformedError('no protocol in the handshake');
    settle();
  }

  #takeResponse(serial: number, walk: Walk): void {
    const call = this.#pending.get(serial);
    // Ignore the response if it answers a ping, or a call that the client no longer waits for.
    if (call === undefined) return;
    const { topicId } = this.#metadata.read(walk);
    const isError = walk.byte() !== 0;
    const { responses, errors } = this.#typesOf(call.options.message);
    const value = (isError ? errors : responses).read(walk);
    if (walk.at !== walk.bytes.length) throw new MalformedError('bytes follow the value');
    this.#remove(call);
    if (isError) this.#events.failed(this, call, errorOf(value), topicId);
    else this.#events.succeeded(this, call, value, topicId);
  }

  /**
   * Returns the Avro types of a message, and caches them. Throws a `DatabaseError` if the node lacks the message or has
   * an incompatible response type.
   */
  #typesOf(message: string): MessageCodec {
    if (message === '') return pingTypes;
    const known = this.#types.get(message);
    if (known !== undefined) return known;
    const ours = own.messages.get(message)!;
    const theirs = this.#server.messages.get(message);
    if (theirs === undefined) {
      const detail = `The node has no such message: ${message}. It is of an older version than this client; upgrade it.`;
      throw new DatabaseError('message_unknown', detail, 404);
    }
    try {
      const types = {
        prefix: Buffer.concat([Buffer.from([0]), text.toBuffer(message)]),
        requestType: ours.requestType,
        responses: new CheckedType(ours.responseType, theirs.responseType),
        // Decode errors with the node's own schema, which may have error types that this client does not know.
        // `errorOf` can convert those too.
        errors: new CheckedType(theirs.errorType),
      };
      this.#types.set(message, types);
      return types;
    } catch (error) {
      const detail = `The node's protocol does not fit the client's ${message}: ${(error as Error).message.slice(0, 200)}.`;
      throw new DatabaseError('message_unknown', detail, 404);
    }
  }

  /** Starts the periodic check that the node is alive. The checks stop when no call is pending. */
  #startChecks(): void {
    if (this.#cancelCheck !== undefined || this.#lost !== undefined) return;
    this.#silentChecks = 0;
    this.#checked = { read: this.#socket.bytesRead, flushed: 0, hadBacklog: false };
    this.#checkLater();
  }

  #checkLater(): void {
    this.#cancelCheck = systemClock.after(this.#checkEveryMs, () => {
      this.#cancelCheck = undefined;
      if (this.#pending.size === 0) return;
      this.#check();
      if (this.#lost === undefined) this.#checkLater();
    });
  }

  /**
   * Checks whether the node has shown a sign of life, and pings it if not. A node that is busy with a long call answers
   * the ping; a hung one does not. Silence is counted in checks and not in time. After this process was paused, its
   * timer fires before it reads the bytes that have arrived, so a healthy node would seem to have been silent for the
   * whole pause.
   */
  #check(): void {
    const { bytesRead: read, bytesWritten, writableLength } = this.#socket;
    const flushed = bytesWritten - writableLength;
    const { read: readBefore, flushed: flushedBefore, hadBacklog } = this.#checked;
    // The node is alive if it has sent bytes, or has made room in a send buffer that was full. Other sent bytes prove
    // nothing, because the kernel accepts them even for a dead node.
    const isAlive = read !== readBefore || (hadBacklog && flushed > flushedBefore);
    this.#silentChecks = isAlive ? 0 : this.#silentChecks + 1;
    this.#checked = { read, flushed, hadBacklog: writableLength > 0 };
    if (!isAlive && writableLength === 0) this.#sendPing(this.#pending.nextSerial(), pingTypes.prefix);
    if (this.#silentChecks === silentChecksMax) this.#events.silent(this);
  }

  #lose(why: string, cause?: unknown): void {
    if (this.#lost !== undefined) return;
    this.#lost = new Error(why, { cause });
    this.#cancelCheck?.();
    this.#cancelCheck = undefined;
    this.#socket.destroy();
    const { calls } = this.#pending;
    this.#pending.clear();
    this.#pendingBytes = 0;
    if (this.#handshake !== undefined) this.#handshake.settle(this.#lost);
    else this.#events.lost(this, calls, this.#lost);
  }
}

function prefixOf(codec: MessageCodec, topicId: string | undefined): Buffer {
  if (topicId === undefined) return codec.prefix;
  if (codec.named?.topicId !== topicId) {
    codec.named = { topicId, prefix: Buffer.concat([metadataWith(topicId), codec.prefix.subarray(1)]) };
  }
  return codec.named.prefix;
}

/**
 * Returns an error's message. If a host name has several addresses, Node.js throws an `AggregateError` whose own
 * message is empty.
 */
function reasonOf(error: Error): string {
  const [first] = error instanceof AggregateError ? (error.errors as Error[]) : [];
  return first?.message ?? error.message;
}
