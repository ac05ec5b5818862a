import { setMaxListeners } from 'node:events';
import type { Socket } from 'node:net';
import { AvroFrameReader, type Frame, FrameError } from '../../client/wire/frames.ts';
import { Outbox, type Slab } from '../../client/wire/outbox.ts';
import { handshakeRequests, handshakeResponses, typeOf } from '../../client/wire/protocol.ts';
import { MetadataReader, metadataWith } from '../../client/wire/topic-id.ts';
import { MalformedError, SchemaRefusedError, Walk } from '../../formats/avro/bounds.ts';
import type { Access, Credentials } from '../../node/access.ts';
import type { ClientTables, Need } from '../../node/tables.ts';
import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { tokenOf } from '../../runtime/logins/logins.ts';
import { onDemand } from '../../runtime/on-demand.ts';
import { tracedCall } from '../../runtime/tracing.ts';
import type { Activity, Holding, User, WorkingMemory } from '../../runtime/working-memory.ts';
import type { TableApi } from '../../table/api/table-api.ts';
import { connectionHolding } from '../connection-holding.ts';
import { RequestGate } from '../request-gate.ts';
import { lingerMs } from '../socket-linger.ts';
import { progressOf } from '../socket-progress.ts';
import { certificateOf } from '../tls.ts';
import { namedTopic, writeToOtherTopic } from '../topic-in-positions.ts';
import { httpRefusal } from '../wrong-port.ts';
import type { CallMemory } from './call-memory.ts';
import { GetRuns } from './get-runs.ts';
import type { CallMetrics, CloseReason } from './metrics.ts';
import { PendingResponses } from './pending-responses.ts';
import { type Handshakes, LongPoll, type Method, type Methods, StartedCall } from './protocols.ts';

export interface ConnectionLimits {
  readonly messageBytesMax: number;
  /** The most calls that one connection may have in progress. */
  readonly callsMax: number;
  /**
   * Limits the bytes of one connection's requests in progress. Each decoded value counts `overheadBytesPerValue` extra
   * bytes, because even a one-byte key takes that much memory.
   */
  readonly callBytesMax: number;
  /**
   * The most long polls (calls that wait for a change) that one connection may have. They do not count toward
   * `callsMax`.
   */
  readonly waitsMax: number;
  /** The node stops reading from the connection while more than this many bytes of responses wait for the client. */
  readonly responseBytesMax: number;
  /** Limits the time from the opening of the connection to the end of its handshake. */
  readonly handshakeTimeoutMs: number;
  /** Once the requests in progress of all connections have this many bytes, no connection starts another. */
  readonly allCallBytesMax: number;
  /** Limits how long a message may take to arrive, and how long a client may leave waiting responses unread. */
  readonly messageTimeoutMs: number;
  readonly idleTimeoutMs: number;
}

export interface ConnectionOptions {
  readonly socket: Socket;
  readonly tables: ClientTables;
  /** Access control. If it is undefined, everybody who can reach the node may read and write. */
  readonly access: Access | undefined;
  readonly handshakes: Handshakes;
  readonly limits: ConnectionLimits;
  readonly memory: WorkingMemory;
  readonly calls: CallMemory;
  readonly slab: Slab;
  /** The node's HTTP server. A client that sends HTTP to the Avro port gets an error that names the HTTP port. */
  readonly http: { readonly port: number };
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: CallMetrics;
}

/** While the node drains, it assumes that a client which has been quiet for this long has no call in transit. */
const quietMs = 500;
/** While the node drains, it refuses the calls of an active client for this long, and then closes the connection. */
const refusingMs = 3_000;
const overheadBytesPerValue = 512;
/** The memory that is reserved for a call that keeps a page of changes or entries until it is sent. */
const pageBytes = 256 * 1024;
/** The estimated memory of a long poll, beside its request. */
const longPollBytes = 4 * 1024;
/**
 * A connection yields to the event loop after this many units of work. A failed call counts as 1 unit, because it costs
 * ten times as much as an ordinary successful call, which is not counted. Scans, queries, watches and large responses
 * count as the constants below say.
 */
const turnWorkMax = 200;
const costlyCallWork = 12;
/**
 * The request of a scan, query or watch counts as extra work, because its filter has to be parsed. This many bytes add
 * one unit toward `turnWorkMax`, at which the connection yields to the event loop.
 */
const requestBytesPerWorkUnit = 256;
const responseBytesPerWorkUnit = 16 * 1024;
/**
 * The connection closes after this many handshakes in which the node does not know the client's protocol. A correct
 * client needs at most one, and then sends the protocol's text.
 */
const unknownProtocolsMax = 8;
const systemErrors = onDemand(() => typeOf(['string']));
const nothing = onDemand(() => typeOf('null'));
/** The first bytes of a response: its metadata, and a flag that says whether a result or an error follows. */
const succeeded = Buffer.from([0, 0]);
const failed = Buffer.from([0, 1]);

/** The first bytes of a successful and of a failed response, with a topic's id in their metadata. */
interface Heads {
  readonly topicId: string | undefined;
  readonly succeeded: Buffer;
  readonly failed: Buffer;
}

const withoutTopic: Heads = { topicId: undefined, succeeded, failed };
/** Caches the first bytes of responses for each table name. All connections share the cache. */
const headsByTable = new Map<string, Heads>();
const headsMax = 1_000;

function headsOf({ tableName, topicId }: TableApi): Heads {
  const known = headsByTable.get(tableName);
  if (known !== undefined && known.topicId === topicId) return known;
  const endingIn = (flag: number): Buffer => Buffer.concat([metadataWith(topicId), Buffer.of(flag)]);
  const heads = { topicId, succeeded: endingIn(0), failed: endingIn(1) };
  if (headsByTable.size >= headsMax) headsByTable.clear();
  headsByTable.set(tableName, heads);
  return heads;
}

/**
 * The connection of one Avro client. It passes the client's frames to the handlers as calls, and sends the responses in
 * the order in which the calls finish. It stops reading while there is too much to do or to send.
 */
export class AvroConnection {
  readonly #options: ConnectionOptions;
  readonly #reader: AvroFrameReader;
  readonly #outbox: Outbox;
  readonly #gets: GetRuns;
  readonly #pendingResponses = new PendingResponses();
  /** The messages of the client's protocol. They are undefined until the handshake has succeeded. */
  #methods: Methods | undefined;
  /** The last token that the client has sent, or else its certificate. */
  #credentials: Credentials | undefined;
  readonly #metadata = new MetadataReader();
  /** The topic id that the latest call has named. */
  #topicId: string | undefined;
  /**
   * Whether responses name their topic's id. They do once the client has sent the metadata `topicId`. Other clients get
   * no metadata, because they may not expect any.
   */
  #wantsTopicIds = false;
  /** The user of the latest call. */
  #user: User;
  #openCalls = 0;
  #callBytes = 0;
  #waits = 0;
  #waitBytes = 0;
  /** Whether a write has begun since the last moment at which all calls but long polls were answered. */
  #isWriting = false;
  /**
   * Aborts the long polls when the connection closes. It is created at the first long poll, because most connections
   * never have one.
   */
  #waitsEnd: AbortController | undefined;
  readonly #held: Holding;
  readonly #gate: RequestGate;
  #isPumpDue = false;
  #isTurnDue = false;
  /**
   * Whether a call is still starting its work, such as the writes of a large batch. Later calls wait meanwhile, so that
   * they cannot overtake it.
   */
  #isStarting = false;
  /**
   * A call that has arrived, and waits until its token is verified or its user has room among the calls in progress.
   * Its bytes count as those of an incomplete message do.
   */
  #parked: [serial: number, handshake: Buffer | undefined, walk: Walk] | undefined;
  #isVerifying = false;
  /**
   * An estimate of the CPU work since this connection last yielded to the event loop. It grows with failed calls, with
   * scans, queries and watches, and with large responses. The connection yields when it reaches `turnWorkMax`.
   */
  #work = 0;
  #unknownProtocols = 0;
  /** The reason for closing. Once it is set, the connection takes no more calls, and closes after the last response. */
  #ending: CloseReason | undefined;
  #drainingSinceMs: number | undefined;
  /** Whether the client has closed its side of the connection. */
  #hasClientEnded = false;
  #isLingering = false;
  #openedMs: number;
  #activeMs: number;
  #frameBeganMs: number | undefined;
  /** The number of response bytes that the socket had accepted at the last `check`. */
  #takenBytes = 0;
  /** The time since which the client has read none of its waiting responses. */
  #stuckMs: number | undefined;
  /** The time at which the last response was flushed to the socket. `lingerMs` counts from then. */
  #lingeringSinceMs: number | undefined;

  constructor(options: ConnectionOptions) {
    const { socket, limits, slab, clock } = options;
    this.#options = options;
    this.#reader = new AvroFrameReader(limits.messageBytesMax);
    this.#outbox = new Outbox(socket, slab);
    this.#gets = new GetRuns(this.#reader, this.#outbox);
    this.#credentials = certificateOf(socket);
    this.#held = connectionHolding(options.memory, options.logger, {
      port: 'Avro',
      user: () => options.access?.userOf(this.#credentials),
      socket,
      activity: () => this.#activity(),
      isWriting: () => this.#isWriting,
      close: () => this.#destroy('overloaded'),
    });
    this.#gate = new RequestGate(options, () => this.#pump());
    this.#openedMs = clock.monotonicMs();
    this.#activeMs = this.#openedMs;
    socket.on('data', (chunk: Buffer) => this.#take(chunk));
    socket.on('drain', () => this.#pump());
    socket.on('end', () => {
      this.#hasClientEnded = true;
      this.#pump();
    });
    socket.on('error', () => this.#destroy('broken'));
    socket.on('close', () => this.#release());
  }

  /**
   * Enforces the connection's timeouts. It closes the connection if the client is idle, leaves a handshake or message
   * unfinished, or does not read its responses for too long. Call it about once a second.
   */
  check(nowMs: number): void {
    const { handshakeTimeoutMs, messageTimeoutMs, idleTimeoutMs } = this.#options.limits;
    const isOver = (sinceMs: number | undefined, timeoutMs: number) =>
      sinceMs !== undefined && nowMs - sinceMs > timeoutMs;
    const { socket } = this.#options;
    if (socket.isPaused()) {
      // Reading may be paused because the calls of other connections have used up a shared memory budget. No event
      // tells this connection when that memory is free again, so this periodic check tries to resume reading.
      this.#pump();
      // Count a paused connection as active, because the node cannot see the client's activity while it does not read.
      this.#activeMs = nowMs;
    }
    // The time limit of the handshake starts once the node reads it.
    if (this.#gate.isClosed) this.#openedMs = nowMs;
    const { takenBytes } = this.#outbox;
    if (takenBytes > this.#takenBytes) {
      this.#takenBytes = takenBytes;
      if (this.#stuckMs !== undefined) this.#activeMs = nowMs;
      this.#stuckMs = undefined;
    }
    if (socket.writableLength === 0) this.#stuckMs = undefined;
    else this.#stuckMs ??= nowMs;
    if (this.#isLingering) {
      if (isOver(this.#lingeringSinceMs, lingerMs) || isOver(this.#stuckMs, messageTimeoutMs)) socket.destroy();
      return;
    }
    const isQuiet = this.#drainingSinceMs !== undefined && isOver(this.#activeMs, quietMs);
    if (this.#methods === undefined && isOver(this.#openedMs, handshakeTimeoutMs)) this.#destroy('handshake_timeout');
    else if (isOver(this.#stuckMs, messageTimeoutMs)) this.#destroy('not_reading');
    else if (!socket.isPaused() && isOver(this.#frameBeganMs, messageTimeoutMs)) this.#end('message_timeout');
    else if (this.#openCalls + this.#waits > 0) return;
    else if (isOver(this.#activeMs, idleTimeoutMs)) this.#end('idle');
    else if (isQuiet || isOver(this.#drainingSinceMs, refusingMs)) this.#end('draining');
  }

  /**
   * Answers the calls in progress, and then closes the connection. New calls get the error `shutting_down` for a while
   * first. If the connection closed at once, a client could not know the outcome of a call that was in transit.
   */
  drain(): void {
    const nowMs = this.#options.clock.monotonicMs();
    this.#drainingSinceMs ??= nowMs;
    this.#waitsEnd?.abort();
    if (this.#methods === undefined) this.#destroy('draining');
    else this.check(nowMs);
  }

  destroy(): void {
    this.#destroy('draining');
  }

  #take(chunk: Buffer): void {
    if (this.#isLingering || this.#ending !== undefined) return;
    this.#activeMs = this.#options.clock.monotonicMs();
    this.#reader.feed(chunk);
    this.#pump();
  }

  /**
   * Sends the responses of finished calls and starts new calls, until a limit is reached or no complete request is
   * left.
   */
  #pump(): void {
    const { socket } = this.#options;
    if (socket.destroyed || this.#isLingering) return;
    this.#outbox.open();
    let isBlocked = false;
    try {
      for (;;) {
        if (this.#isFull()) {
          this.#outbox.send();
          // Do not wait for `drain` without checking again: that event never comes if the kernel has just taken all
          // bytes.
          isBlocked = this.#isFull();
          if (isBlocked) break;
        }
        const respond = this.#pendingResponses.shift();
        if (respond !== undefined) {
          respond();
          continue;
        }
        if (this.#parked !== undefined && !this.#isVerifying && !this.#isPoolFull()) {
          this.#callParked();
          continue;
        }
        if (this.#ending !== undefined || this.#isBusy()) break;
        // A message that has arrived in part goes on, because only its end frees its memory.
        // At a shutdown, calls go on to be refused, so that the client knows their outcome.
        const { isWithinFrame, unreadBytes } = this.#reader;
        const mayWait = !isWithinFrame && unreadBytes > 0 && this.#drainingSinceMs === undefined;
        isBlocked = mayWait && !this.#gate.admits(this.#credentials, this.#held.bytes + unreadBytes + this.#callBytes);
        if (isBlocked) break;
        // Compiling a protocol is slow, so all connections together compile only one in each turn of the event loop.
        const isOthersTurn = this.#methods === undefined && this.#options.handshakes.isBusy;
        if (isOthersTurn || this.#work >= turnWorkMax) {
          isBlocked = true;
          this.#pumpInNextTurn();
          break;
        }
        const frame = this.#reader.next();
        if (frame === undefined) {
          if (this.#hasClientEnded) this.#ending ??= 'by_client';
          break;
        }
        this.#frameBeganMs = undefined;
        this.#handleFrame(frame);
      }
    } catch (error) {
      this.#refuse(error);
    }
    this.#outbox.send();
    if (isBlocked || this.#isBusy()) socket.pause();
    else if (socket.isPaused()) {
      socket.resume();
      // Restart the message timeout, because the rest of a message could not arrive while the socket was paused.
      this.#frameBeganMs = undefined;
    }
    this.#accountForMemory();
    if (this.#ending === undefined) return;
    this.#waitsEnd?.abort();
    if (this.#openCalls + this.#waits === 0) this.#finish(this.#ending);
  }

  #pumpInNextTurn(): void {
    if (this.#isTurnDue) return;
    this.#isTurnDue = true;
    setImmediate(() => {
      this.#isTurnDue = false;
      this.#work = 0;
      this.#pump();
    });
  }

  #isFull(): boolean {
    return this.#outbox.waitingBytes > this.#options.limits.responseBytesMax;
  }

  #isBusy(): boolean {
    const { limits } = this.#options;
    return (
      this.#isStarting ||
      this.#parked !== undefined ||
      this.#openCalls >= limits.callsMax ||
      this.#waits >= limits.waitsMax ||
      this.#callBytes >= limits.callBytesMax ||
      // The user of a new connection is known only from its first message.
      (this.#methods !== undefined && this.#isPoolFull())
    );
  }

  #isPoolFull(): boolean {
    const { limits, calls } = this.#options;
    return calls.isFullFor(this.#user, limits.allCallBytesMax);
  }

  #handleFrame({ serial, body }: Frame): void {
    const walk = new Walk(body, 0);
    const handshake = this.#methods === undefined ? this.#shakeHands(serial, walk) : undefined;
    if (this.#methods === undefined) return;
    try {
      this.#readMetadata(walk);
    } catch (error) {
      this.#respondFailure(serial, handshake, undefined, asKnown(error));
      return;
    }
    const { access } = this.#options;
    const verifying = access?.verify(this.#credentials);
    this.#user = access?.userOf(this.#credentials);
    if (verifying === undefined && !this.#isPoolFull()) {
      this.#call(serial, handshake, walk);
      return;
    }
    this.#parked = [serial, handshake, walk];
    this.#openCalls += 1;
    this.#isVerifying = verifying !== undefined;
    void verifying?.then(() => {
      this.#isVerifying = false;
      this.#user = access?.userOf(this.#credentials);
      this.#pumpSoon();
    });
  }

  #callParked(): void {
    const call = this.#parked!;
    this.#parked = undefined;
    this.#openCalls -= 1;
    this.#call(...call);
  }

  /** Runs one call. `walk` must be positioned at the message name in the request. */
  #call(serial: number, handshake: Buffer | undefined, walk: Walk): void {
    const body = walk.bytes;
    const refusal = this.#gate.takeRefusal();
    let method: Method | undefined;
    let tables: ClientTables;
    let value: unknown;
    let table: TableApi | undefined;
    // `heads` gets the topic id before the call runs, so that offsets of a former topic never get a new topic's id.
    let heads = withoutTopic;
    try {
      const name = nameAt(walk);
      if (name === '') {
        // A call with an empty message name is a ping. Check its token, so that the client learns early if it is wrong.
        // A ping without a token succeeds, because some clients send their token later.
        if (this.#credentials !== undefined) this.#enter('login');
        this.#outbox.put(serial, headOf(handshake, succeeded), nothing(), null);
        return;
      }
      method = this.#methods!.named(name);
      const { handler } = method;
      if (handler.isCostly) this.#work += costlyCallWork + body.length / requestBytesPerWorkUnit;
      tables = this.#enter(handler.needs);
      if (refusal !== undefined) throw refusal;
      this.#isWriting ||= handler.needs === 'write';
      const parametersAt = walk.at;
      const parameters = method.parametersAt(walk) as { readonly table?: string | null };
      if (this.#drainingSinceMs !== undefined) {
        throw new BitacoraError('shutting_down', 'The node is shutting down; send the call to another one.');
      }
      const named = tables.named(parameters.table, handler.needs);
      named.checkHasBytes(handler.takesViews);
      table = named;
      if (this.#wantsTopicIds) heads = headsOf(named);
      const isRefused = this.#topicId !== undefined && named.isOtherTopic(this.#topicId);
      if (isRefused && handler.needs === 'write') throw writeToOtherTopic();
      const mayRun =
        !isRefused && handshake === undefined && method.beginsWithKey && handler.isAtOnce?.(parameters, named);
      if (mayRun && this.#answerGets(serial, new Walk(body, parametersAt), named, heads)) return;
      const pendingOf = (result: unknown) => (result instanceof StartedCall ? result.response : result);
      value = tracedCall(
        `avro ${name}`,
        () => (isRefused ? named.refuseOtherTopic() : handler.run(parameters, named)),
        pendingOf,
      );
    } catch (error) {
      this.#respondFailure(serial, handshake, method, asKnown(error), table);
      return;
    }
    if (value instanceof StartedCall) {
      this.#isStarting = true;
      void value.started.then(() => {
        this.#isStarting = false;
        this.#pump();
      });
      value = value.response;
    }
    if (!(value instanceof Promise)) {
      this.#respondSuccess(serial, handshake, method, value, heads);
      return;
    }
    const { mayWait, keepsPage } = method.handler;
    const requestBytes = body.length + overheadBytesPerValue * walk.values + (mayWait || keepsPage ? pageBytes : 0);
    this.#openCalls += 1;
    this.#callBytes += requestBytes;
    const user = tables.client?.entry.name;
    this.#options.calls.add(user, requestBytes);
    if (mayWait) value = this.#awaitLongPoll(value, requestBytes, body.length + longPollBytes, tables);
    const sent = handshake;
    const known = method;
    (value as Promise<unknown>).then(
      (result) =>
        this.#finishCall(user, requestBytes, () => this.#respondSuccess(serial, sent, known, result, heads), result),
      (error: unknown) =>
        this.#finishCall(user, requestBytes, () => this.#respondFailure(serial, sent, known, error, table, heads)),
    );
  }

  /**
   * Answers a call of `get`, and the calls after it that differ only in their keys. `walk` must be at the first call's
   * key. Returns false if it has answered none.
   */
  #answerGets(serial: number, walk: Walk, table: TableApi, { succeeded: head }: Heads): boolean {
    const { access, metrics } = this.#options;
    const { bytes: body, at: lengthAt } = walk;
    const keyStart = walk.lengthPrefixed();
    const isAlone = access?.limitsRequests(this.#credentials) ?? false;
    const calls = this.#gets.answer({ serial, body, lengthAt, keyStart, keyEnd: walk.at, table, head, isAlone });
    if (calls === 0) return false;
    metrics.count('get', 'ok', calls);
    this.#work += Math.floor(this.#gets.bytes / responseBytesPerWorkUnit);
    return true;
  }

  /**
   * Reads a call's metadata. A token in it also applies to all later calls of the connection, so clients may send it
   * once or each time.
   */
  #readMetadata(walk: Walk): void {
    const { token, topicId } = this.#metadata.read(walk);
    this.#topicId = topicId;
    this.#wantsTopicIds ||= topicId !== undefined;
    if (token !== undefined && this.#options.access !== undefined) this.#credentials = tokenOf(token);
  }

  #enter(need: Need): ClientTables {
    const { access, tables, socket } = this.#options;
    if (access === undefined) return tables;
    // `need` is the permission that the call requires, and only a ping requires just `login`. Pings do not count toward
    // the request limit of a user. Clients send their handshake with a ping, so refusing a ping could fail the whole
    // connection.
    const isFree = need === 'login';
    return access.enter({ credentials: this.#credentials, need, address: socket.remoteAddress, isFree });
  }

  /**
   * Handles a handshake. If it succeeds, returns the encoded response, which must be sent in front of the first call's
   * response. If the client's protocol is unknown, sends the response itself and returns undefined.
   */
  #shakeHands(serial: number, walk: Walk): Buffer | undefined {
    const { response, methods } = this.#options.handshakes.agree(handshakeRequests().read(walk));
    const bytes = handshakeResponses().bytesOf(response);
    this.#methods = methods;
    if (methods !== undefined) return bytes;
    this.#outbox.put(serial, bytes, nothing(), null);
    this.#unknownProtocols += 1;
    if (this.#unknownProtocols === unknownProtocolsMax) this.#ending = 'malformed';
    return undefined;
  }

  /**
   * Awaits the response of a call that may become a long poll. While it waits for a change, the call counts toward
   * `waitsMax` instead of the limits on calls in progress.
   */
  async #awaitLongPoll(
    response: Promise<unknown>,
    requestBytes: number,
    waitBytes: number,
    { client }: ClientTables,
  ): Promise<unknown> {
    const result = await response;
    if (!(result instanceof LongPoll)) return result;
    if (this.#waitsEnd === undefined) {
      this.#waitsEnd = new AbortController();
      setMaxListeners(0, this.#waitsEnd.signal);
    }
    if (this.#ending !== undefined || this.#drainingSinceMs !== undefined || this.#isLingering) this.#waitsEnd.abort();
    const count = (calls: 1 | -1): void => {
      this.#waits -= calls;
      this.#waitBytes -= calls * waitBytes;
      this.#openCalls += calls;
      this.#callBytes += calls * requestBytes;
      this.#options.calls.add(client?.entry.name, calls * requestBytes);
    };
    count(-1);
    this.#pumpSoon();
    // When this call's JWT stops being valid, make the call return with an empty page, so that the client polls again
    // and its token is checked. All long polls of a connection share one abort signal, so the others end too, even if
    // they have a newer token.
    const stopWaiting = client?.whenLoginEnds?.(() => {
      this.#waitsEnd?.abort();
      this.#waitsEnd = undefined;
    });
    try {
      return await result.response(this.#waitsEnd.signal);
    } finally {
      stopWaiting?.();
      count(1);
    }
  }

  #finishCall(user: User, requestBytes: number, respond: () => void, result?: unknown): void {
    // Return the request's bytes to the memory budget that all connections share. Do it now and not when the response
    // is sent, so that a client that reads slowly does not block other clients.
    this.#options.calls.add(user, -requestBytes);
    if (this.#isLingering) return;
    this.#pendingResponses.push(() => {
      this.#openCalls -= 1;
      this.#callBytes -= requestBytes;
      respond();
    }, result);
    this.#pumpSoon();
  }

  #pumpSoon(): void {
    if (this.#isPumpDue) return;
    // Call `#pump` in a microtask. All writes of one Kafka batch finish at the same instant, and their responses then
    // share one write to the socket.
    this.#isPumpDue = true;
    queueMicrotask(() => {
      this.#isPumpDue = false;
      this.#pump();
    });
  }

  #respondSuccess(serial: number, handshake: Buffer | undefined, method: Method, value: unknown, heads: Heads): void {
    try {
      const bytes = this.#outbox.put(serial, headOf(handshake, heads.succeeded), method.responseType, value);
      this.#work += Math.floor(bytes / responseBytesPerWorkUnit);
    } catch (error) {
      this.#respondFailure(serial, handshake, method, error);
      return;
    }
    this.#options.metrics.count(method.name, 'ok');
  }

  /**
   * Sends an error. Without a `method`, the client's error type is unknown, so it gets the error as a string, which
   * every client can read.
   */
  #respondFailure(
    serial: number,
    handshake: Buffer | undefined,
    method: Method | undefined,
    error: unknown,
    table?: TableApi,
    heads?: Heads,
  ): void {
    const { logger, metrics } = this.#options;
    let known: BitacoraError;
    if (error instanceof BitacoraError) {
      known = error;
    } else {
      logger.error({ err: error, message: method?.name }, 'internal error in a call on the Avro port');
      known = new BitacoraError('internal', 'See the log of the node.');
    }
    metrics.count(method?.name ?? '', known.code);
    this.#work += 1;
    const topic = table && namedTopic(table);
    // `position_unknown` names the table's current topic, because its positions are from that topic. The topic may have
    // been replaced during the call.
    const isPresent = this.#wantsTopicIds && (heads === undefined || known.code === 'position_unknown');
    const own = isPresent ? table && headsOf(table) : heads;
    const [type, value] = method ? [method.errorType, method.failureOf(known, topic)] : [systemErrors(), known.message];
    this.#outbox.put(serial, headOf(handshake, own?.failed ?? failed), type, value);
  }

  /**
   * Ends the connection after invalid bytes or an internal error, because the bytes that follow cannot be understood.
   */
  #refuse(error: unknown): void {
    const { logger, socket } = this.#options;
    const isClients =
      error instanceof FrameError || error instanceof MalformedError || error instanceof SchemaRefusedError;
    if (!isClients) logger.error({ err: error }, 'internal error in a connection on the Avro port');
    else logger.debug({ client: socket.remoteAddress, reason: error.message }, 'a client sent invalid data');
    if (error instanceof FrameError && error.serial !== undefined && this.#methods !== undefined) {
      const tooLarge = new BitacoraError('value_too_large', `${error.message}.`);
      this.#outbox.put(error.serial, failed, systemErrors(), tooLarge.message);
    }
    this.#ending = isClients ? 'malformed' : 'fault';
    if (!(error instanceof FrameError) || error.reason !== 'http') return;
    socket.write(httpRefusal('Avro', this.#options.http.port));
    this.#ending = 'http';
  }

  #end(reason: CloseReason): void {
    this.#ending ??= reason;
    this.#pump();
  }

  /** Closes the connection gracefully, after every call has got its response. */
  #finish(reason: CloseReason): void {
    const { socket, metrics, clock } = this.#options;
    if (this.#isLingering) return;
    metrics.closed(reason);
    this.#isLingering = true;
    // Without a handshake there has been no call, so the socket can be destroyed without losing a response.
    if (this.#methods === undefined && reason !== 'by_client' && reason !== 'http') return void socket.destroy();
    socket.resume();
    socket.end(() => {
      this.#lingeringSinceMs = clock.monotonicMs();
    });
  }

  #destroy(reason: CloseReason): void {
    const { socket, metrics } = this.#options;
    if (!this.#isLingering) metrics.closed(reason);
    this.#release();
    socket.destroy();
  }

  #release(): void {
    this.#isLingering = true;
    this.#parked = undefined;
    this.#pendingResponses.clear();
    this.#waitsEnd?.abort();
    this.#held.release();
  }

  #activity(): Activity {
    const { socket } = this.#options;
    // The gate does not slow a client whose login is still unknown.
    if (this.#isVerifying && this.#openCalls === 1 && socket.writableLength === 0) return 'plain';
    const awaitsClient = socket.writableLength > 0 || (this.#reader.isWithinFrame && !socket.isPaused());
    return awaitsClient ? progressOf(socket) : 'waiting';
  }

  /** Updates the memory held for messages that have arrived in part, for long polls, and for unsent responses. */
  #accountForMemory(): void {
    const { socket, clock } = this.#options;
    const { isWithinFrame } = this.#reader;
    const heldBytes = this.#reader.heldBytes + (this.#parked?.[2].bytes.length ?? 0) + this.#waitBytes;
    this.#isWriting &&= this.#openCalls > 0 || socket.writableLength > 0;
    this.#held.resize(socket.destroyed ? 0 : heldBytes + this.#pendingResponses.measure() + socket.writableLength);
    if (!isWithinFrame) this.#frameBeganMs = undefined;
    else this.#frameBeganMs ??= clock.monotonicMs();
  }
}

function asKnown(error: unknown): unknown {
  return error instanceof MalformedError ? new BitacoraError('request_malformed', `${error.message}.`) : error;
}

function headOf(handshake: Buffer | undefined, flag: Buffer): Buffer {
  return handshake === undefined ? flag : Buffer.concat([handshake, flag]);
}

/** Reads a message's name as latin1, which can represent any bytes. Valid names are ASCII. */
function nameAt(walk: Walk): string {
  return walk.bytes.toString('latin1', walk.lengthPrefixed(), walk.at);
}
