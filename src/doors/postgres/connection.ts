import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { Credentials } from '../../node/access.ts';
import { sqlClientOf } from '../../node/sql-client.ts';
import type { ClientTables } from '../../node/tables.ts';
import { BitacoraError, type ErrorCode, errorTable, hasCode } from '../../runtime/errors.ts';
import { tokenOf } from '../../runtime/logins/logins.ts';
import { jwtBytesMax } from '../../runtime/logins/verify.ts';
import { paced } from '../../runtime/turns.ts';
import { withCommas } from '../../runtime/with-commas.ts';
import type { Holding, WorkingMemory } from '../../runtime/working-memory.ts';
import { statementBytesMax } from '../../sql/service.ts';
import { SqlError, type SqlFault } from '../../sql/sql-error.ts';
import { connectionHolding } from '../connection-holding.ts';
import { roomForRequest } from '../request-gate.ts';
import { lingerMs } from '../socket-linger.ts';
import { progressOf } from '../socket-progress.ts';
import type { ServedConnection, SocketServerOptions } from '../socket-server.ts';
import { certificateOf } from '../tls.ts';
import { httpRefusal } from '../wrong-port.ts';
import { Channel, ChannelClosed } from './channel.ts';
import { Conversation } from './conversation.ts';
import { failure, MessageFields, message, report, violation } from './messages.ts';
import type { Session, Sql } from './session.ts';
import { millisecondsOf, startSettings } from './settings.ts';

/** Limits the statements, cursors and buffers of one connection, even if nobody else needs the memory. */
const heldBytesMax = 256 * 1024 * 1024;

export interface ConnectionOptions extends SocketServerOptions {
  readonly socket: Socket;
  readonly sql: Sql;
  readonly connections: ReadonlySet<PostgresConnection>;
  readonly memory: WorkingMemory;
  /**
   * Upgrades the socket to TLS. The encrypted socket then gets a new `PostgresConnection`. This callback is undefined
   * if the node has no TLS.
   */
  readonly secure: ((socket: Socket, connection: PostgresConnection) => void) | undefined;
}

/** The codes of special requests. A client sends one in its start-up message, in place of the protocol version. */
const requests = { cancel: 80_877_102, tls: 80_877_103, gss: 80_877_104 };
const version = 3 << 16;
const authentication = { ok: 0, password: 3 };
const tlsHandshake = 0x16;
const loginBytesMax = 10_000;
/**
 * The size limit of a password message with a JWT. The 5 extra bytes are the length field and the zero byte after the
 * password.
 */
const jwtMessageBytesMax = jwtBytesMax + 5;
const loginTimeoutMs = 60_000;
/**
 * The size limit of a message. Besides the statement, it leaves room for the formats, types and lengths of parameters.
 */
const messageBytesMax = 2 * statementBytesMax;
/**
 * The connection closes if the client stalls for this long in the middle of sending a message or of reading responses.
 */
const stallTimeoutMs = 600_000;

/** The SQLSTATE for each error code. For codes that are not listed, it follows from the HTTP status. */
const states: Partial<Record<ErrorCode, string>> = {
  login_required: '28P01',
  access_denied: '42501',
  table_unknown: '42P01',
  shutting_down: '57P01',
  memory_full: '53200',
  overloaded: '53000',
  too_many_requests: '53400',
};

/** Serves one client of PostgreSQL: its start-up, its login, and the order of its messages. */
export class PostgresConnection implements ServedConnection {
  /**
   * The key that identifies this connection in a CancelRequest. Its 8 bytes take the place of PostgreSQL's process id
   * and secret key.
   */
  readonly #key = randomBytes(8);
  readonly #options: ConnectionOptions;
  readonly #channel: Channel;
  readonly #openedMs: number;
  #credentials: Credentials | undefined;
  /** The name under which the client has logged in, if the node has users. */
  #user: string | undefined;
  #conversation: Conversation | undefined;
  /** Whether the client has been sent ReadyForQuery, and has sent no whole message since. */
  #isIdle = true;
  #isDraining = false;
  #endedMs: number | undefined;
  readonly #held: Holding;
  #lastCounted = '';

  constructor(options: ConnectionOptions) {
    const { socket, clock } = options;
    this.#options = options;
    this.#openedMs = clock.monotonicMs();
    this.#key[0]! &= 0x7f;
    this.#held = connectionHolding(options.memory, options.logger, {
      port: 'SQL',
      user: () => options.access?.userOf(this.#credentials),
      socket,
      activity: () => (this.#channel.awaitsClient ? progressOf(socket) : 'waiting'),
      close: () => this.#endForMemory(),
    });
    this.#channel = new Channel(socket, clock, () => this.#updateHeldBytes());
    socket.on('close', () => this.#conversation?.cancel(failure('08006', 'The client has left.')));
    void this.#serve()
      .catch((error: unknown) => this.#end(error))
      .finally(() => {
        this.#conversation?.session.close();
        this.#conversation = undefined;
        this.#updateHeldBytes();
      });
  }

  check(nowMs: number): void {
    const silentMs = this.#channel.silentMs(nowMs);
    const transaction = this.#conversation?.session.transaction;
    if (this.#endedMs !== undefined) {
      if (nowMs - this.#endedMs > lingerMs) this.destroy();
    } else if (transaction === undefined) {
      if (nowMs - this.#openedMs > loginTimeoutMs) this.destroy();
    } else if (this.#channel.heldBytes > 0) {
      if (silentMs > stallTimeoutMs) this.destroy();
    } else if (this.#isIdle && transaction.status !== 'I') {
      const timeoutMs = millisecondsOf(transaction.own('idle_in_transaction_session_timeout'));
      if (timeoutMs === 0 || silentMs <= timeoutMs) return;
      this.#end(failure('25P03', 'terminating connection due to idle-in-transaction timeout'));
    }
  }

  drain(): void {
    this.#isDraining = true;
    if (this.#isIdle) this.#end(failure('57P01', 'This node is shutting down.', 'Connect to another node.'));
  }

  destroy(): void {
    this.#options.socket.destroy();
  }

  async #serve(): Promise<void> {
    const parameters = await this.#startUp();
    if (parameters === undefined) return;
    const { sql, tables, clock, memory, socket } = this.#options;
    const login = await this.#logIn(parameters.get('user') ?? '');
    const client = sqlClientOf(login, tables);
    sql.check(client);
    const settings = startSettings(parameters, client.recordsMode);
    const room = (signal: AbortSignal): Promise<void> | undefined =>
      memory.isFull ? roomForRequest(memory, socket, login.client?.entry.name, this.#held.bytes, signal) : undefined;
    this.#user = login.client?.entry.name;
    const siblings = (): Session[] =>
      [...this.#options.connections].flatMap(
        (each) => (each.#user === this.#user && each.#conversation?.session) || [],
      );
    const conversation = new Conversation(this.#channel, clock, { sql, client, settings, room, siblings });
    this.#conversation = conversation;
    this.#channel.put(message('R', authentication.ok));
    this.#channel.put(message('K', this.#key));
    conversation.ready();
    const stopWaiting = login.client?.whenLoginEnds?.((error) => {
      const fault = failure('28000', error.message);
      conversation.cancel(fault);
      this.#end(fault);
    });
    await this.#converse(conversation).finally(stopWaiting);
    this.#end();
  }

  /**
   * Reads the start-up message and returns its parameters. Returns undefined if the client starts TLS, sends a
   * CancelRequest, or speaks HTTP.
   */
  async #startUp(): Promise<Map<string, string> | undefined> {
    const { socket, http, connections } = this.#options;
    const secure = socket instanceof TLSSocket ? undefined : this.#options.secure;
    const channel = this.#channel;
    const startTls = (): undefined => {
      channel.release();
      secure!(socket, this);
    };
    for (const asked = new Set<number>(); ; ) {
      const head = await channel.peek(4);
      if (head[0] === tlsHandshake && secure !== undefined) return startTls();
      if (/^[A-Z]{3}/.test(head.toString('latin1'))) {
        channel.put(Buffer.from(httpRefusal('SQL', http.port)));
        return void this.#end();
      }
      const fields = await this.#readBeforeLogin();
      const code = fields.int32();
      if (code === requests.cancel) {
        const key = fields.bytes(this.#key.length);
        const canceled = failure('57014', 'canceling statement due to user request');
        for (const each of connections) if (each.#key.equals(key)) each.#conversation?.cancel(canceled);
        return void this.#end();
      }
      if ((code !== requests.tls && code !== requests.gss) || asked.has(code)) {
        if (secure === undefined) return this.#negotiate(code, fields);
        throw failure('28000', 'This node takes only connections with TLS.', 'Set sslmode=verify-full or require.');
      }
      asked.add(code);
      const isAccepted = code === requests.tls && secure !== undefined;
      if (isAccepted && channel.heldBytes > 0) throw violation('received unencrypted data after SSL request');
      channel.put(Buffer.from(isAccepted ? 'S' : 'N'));
      if (isAccepted) return startTls();
      channel.flush();
    }
  }

  #negotiate(code: number, fields: MessageFields): Map<string, string> {
    if (code >> 16 !== version >> 16) {
      throw failure('0A000', `unsupported frontend protocol ${code >>> 16}.${code & 0xffff}: server supports 3.0`);
    }
    const parameters = new Map<string, string>();
    for (let name = fields.text(); name !== ''; name = fields.text()) parameters.set(name, fields.text());
    const extensions = [...parameters.keys()].filter((name) => name.startsWith('_pq_.'));
    if (code !== version || extensions.length > 0) {
      this.#channel.put(message('v', version, extensions.length, ...extensions));
    }
    return parameters;
  }

  /**
   * Logs the client in. `name` is the user name, which must be the name of the client's token or certificate.
   * The token is sent as a plain password. SCRAM is not possible, because the node stores only hashes of tokens.
   */
  async #logIn(name: string): Promise<ClientTables> {
    const { access, socket } = this.#options;
    const certificate = certificateOf(socket);
    this.#credentials = certificate && { ...certificate, name };
    if (access !== undefined && !access.knows(this.#credentials)) {
      this.#channel.put(message('R', authentication.password));
      this.#channel.flush();
      if ((await this.#channel.read(1)).toString() !== 'p') throw violation('Send the token as a password.');
      const password = await this.#readBeforeLogin(access.logins.issuers.length > 0 ? jwtMessageBytesMax : undefined);
      // Many clients default to the user "postgres", so that name is accepted with any token, like "default" on the
      // Redis port.
      this.#credentials = tokenOf(password.text(), name === 'postgres' ? undefined : name);
      await access.verify(this.#credentials);
    }
    return this.#enter();
  }

  /**
   * Returns the tables that the client may use. Throws `login_required` if the credentials are not valid, or have been
   * revoked.
   */
  #enter(): ClientTables {
    const { access, tables, socket } = this.#options;
    if (access === undefined) return tables;
    return access.enter({ credentials: this.#credentials, address: socket.remoteAddress, isFree: true, need: 'login' });
  }

  async #readBeforeLogin(bytesMax = loginBytesMax): Promise<MessageFields> {
    const length = (await this.#channel.read(4)).readInt32BE();
    if (length > 4 && length <= bytesMax) return new MessageFields(await this.#channel.read(length - 4));
    const limit = `Before the login, a message may have ${withCommas(bytesMax)} bytes.`;
    throw violation(`This is the SQL port, for clients of PostgreSQL. ${limit}`);
  }

  async #converse(conversation: Conversation): Promise<void> {
    const channel = this.#channel;
    let pace = paced();
    // After an error in the extended query protocol, all messages up to the next Sync are skipped.
    let isSkipping = false;
    for (;;) {
      // A statement takes several messages, which arrive together. Each needless wait would slow down a look-up.
      const hasArrived = channel.peekNow(5) !== undefined;
      const turn = hasArrived ? pace() : undefined;
      if (turn !== undefined) await turn;
      if (!channel.hasRoom) await channel.room();
      else if (!hasArrived) await channel.nextRound();
      const head = channel.peekNow(5) ?? (await channel.peek(5));
      // Other work has had its turn while the connection waited for the client.
      if (!hasArrived) pace = paced();
      const kind = String.fromCharCode(head[0]!);
      const length = head.readInt32BE(1);
      if (kind === 'X') return;
      if (length < 4 || !'QPBDECSHFdcf'.includes(kind)) throw violation(`invalid frontend message type ${head[0]}`);
      const arrived = length < messageBytesMax ? channel.readNow(length + 1, 5) : undefined;
      const body = arrived ?? (await this.#readBody(length + 1));
      this.#isIdle = false;
      if (kind === 'S') isSkipping = false;
      else if (kind === 'H') channel.flush();
      else if (!isSkipping && 'QPBDECF'.includes(kind)) {
        this.#enter();
        try {
          const answering = this.#answer(conversation, kind, body);
          if (answering !== undefined) await answering;
        } catch (error) {
          if (error instanceof ChannelClosed) throw error;
          conversation.session.fail();
          channel.put(report('ERROR', this.#faultOf(error)));
          channel.flush();
          isSkipping = kind !== 'Q' && kind !== 'F';
        }
      }
      if (!isSkipping && 'SQF'.includes(kind)) {
        conversation.ready();
        this.#isIdle = true;
        if (this.#isDraining) this.drain();
      }
      // Only Parse can make the session hold much more than its portals may. A response is counted when it is sent.
      if (kind === 'P' || (!this.#isIdle && channel.peekNow(5) === undefined)) this.#updateHeldBytes();
    }
  }

  /** Reads a message and returns its body. If the message is too long, it discards the bytes and returns undefined. */
  async #readBody(size: number): Promise<Buffer | undefined> {
    if (size <= messageBytesMax) return (await this.#channel.read(size)).subarray(5);
    for (let left = size; left > 0; left -= statementBytesMax) {
      await this.#channel.read(Math.min(left, statementBytesMax));
    }
    return undefined;
  }

  #answer(conversation: Conversation, kind: string, body: Buffer | undefined): Promise<void> | void {
    this.#count(kind);
    if (kind === 'F') throw failure('0A000', 'The message FunctionCall is not supported.', 'Send a SELECT.');
    if (body === undefined) throw failure('54000', `A message may have ${withCommas(messageBytesMax)} bytes.`);
    return conversation.answer(kind, new MessageFields(body));
  }

  /**
   * Counts Query, Parse and Bind messages toward the user's request limit. A Bind that follows a Parse is not counted,
   * because both make one statement.
   */
  #count(kind: string): void {
    if (!'QPB'.includes(kind)) return;
    if (kind !== 'B' || this.#lastCounted !== 'P') this.#options.access?.count(this.#credentials);
    this.#lastCounted = kind;
  }

  #faultOf(error: unknown): SqlFault {
    if (error instanceof SqlError) return error.fault;
    if (!(error instanceof BitacoraError)) {
      this.#options.logger.error({ err: error }, 'internal error in a connection on the SQL port');
      return { state: 'XX000', message: 'An internal error has occurred.', hint: 'See the log of the node.' };
    }
    const state = states[error.code] ?? (errorTable[error.code].status < 500 ? '0A000' : '55000');
    // The advice goes into the message, because many drivers do not show an error's hint.
    const advice = ' The password is a token, and the user is its name or "postgres".';
    return { state, message: error.message + (hasCode(error, 'login_required') ? advice : '') };
  }

  /** Sends the buffered responses, then the error if there is one, and closes the connection. */
  #end(error?: unknown): void {
    const { socket, clock } = this.#options;
    if (this.#endedMs !== undefined || error instanceof ChannelClosed) return;
    this.#endedMs = clock.monotonicMs();
    if (error !== undefined) this.#channel.put(report('FATAL', this.#faultOf(error)));
    this.#channel.flush();
    this.#channel.close();
    socket.resume().end();
  }

  #updateHeldBytes(): void {
    const bytes = this.#channel.heldBytes + (this.#conversation?.session.heldBytes ?? 0);
    // A connection that has ended is closed soon, so no other has to give way to it.
    this.#held.resize(this.#endedMs === undefined ? bytes : 0);
    if (bytes > heldBytesMax) this.#endForMemory();
  }

  #endForMemory(): void {
    if (this.#endedMs !== undefined) return;
    const error = failure('53200', 'Statements and cursors take too much memory.', 'Keep fewer of them open.');
    this.#conversation?.cancel(error);
    this.#end(error);
  }
}
