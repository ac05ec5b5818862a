import type { Socket } from 'node:net';
import type { RecordRun } from '../../kafka/log.ts';
import type { Access, Credentials } from '../../node/access.ts';
import type { ClientTables, Need } from '../../node/tables.ts';
import type { Clock } from '../../runtime/clock.ts';
import { asError, BitacoraError, type ErrorCode, hasCode } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { tokenOf } from '../../runtime/logins/logins.ts';
import { isTracing, startRequest, tracedCall } from '../../runtime/tracing.ts';
import { nextTurn } from '../../runtime/turns.ts';
import type { Activity, Holding, WorkingMemory } from '../../runtime/working-memory.ts';
import type { PlainWrite, TableApi } from '../../table/api/table-api.ts';
import { connectionHolding } from '../connection-holding.ts';
import { RequestGate } from '../request-gate.ts';
import { lingerMs } from '../socket-linger.ts';
import { progressOf } from '../socket-progress.ts';
import { Tunnel } from '../threads/tunnel.ts';
import { certificateOf } from '../tls.ts';
import { httpRefusal } from '../wrong-port.ts';
import { fits, isCounted, keysReadBy, ok, type Request, wrongCount } from './command.ts';
import { findCommand, type Served } from './commands.ts';
import { Refusal } from './data/keyspace.ts';
import { refused } from './operations.ts';
import { Pending } from './pending.ts';
import { ReadRuns } from './read-runs.ts';
import { ReplyWriter } from './reply-writer.ts';
import { ProtocolError, type RequestLimits, RequestReader } from './request-reader.ts';
import { ErrorReply, encodeReply, type Reply, type Version } from './resp.ts';
import { route, runRouted } from './routing.ts';
import type { Session } from './session.ts';
import type { Shared } from './shared.ts';
import { keyHashOf, SideBySide } from './side-by-side.ts';
import type { Tracking } from './tracking.ts';

export interface ConnectionOptions {
  readonly socket: Socket;
  readonly id: number;
  readonly tables: ClientTables;
  /** The access rules. If they are undefined, everybody who can reach the node may read and write. */
  readonly access: Access | undefined;
  readonly limits: RequestLimits;
  readonly memory: WorkingMemory;
  readonly shared: Shared;
  /** The node's HTTP port. An HTTP client that connects to the Redis port gets an error that names this port. */
  readonly http: { readonly port: number };
  readonly clock: Clock;
  readonly logger: Logger;
  /** How often each command was sent, by the command's index in `served`. */
  readonly counts: Float64Array;
}

/** The connection takes no commands while more than this many bytes of replies wait for the client. */
const waitingBytesMax = 4 * 1024 * 1024;
/**
 * The time limit for a request to arrive in full. It also limits how long a client may read nothing while replies wait
 * for it.
 */
const messageTimeoutMs = 60_000;
const idleTimeoutMs = 600_000;
const messagesAtOnceBytes = 64 * 1024;
/** A connection runs at most this many commands in a row before other connections get their turn. */
const commandsAtOnceMax = 200;
const commandsAtOnceMsMax = 20;
/** Clients connect, clean up and check a node's health with these commands, so they do not wait for working memory. */
const neverSlowed = new Set(['auth', 'client', 'hello', 'info', 'ping', 'quit', 'select', 'unwatch']);

const setCommand = findCommand('set')!;
const unknownDatabase = new ErrorReply('ERR DB index is out of range: there is only 0');
const noDatabase = new ErrorReply(
  'ERR This connection has selected a database that does not exist, so the command was not run. Use database 0, and keep keys apart by a prefix or a table',
);

/** The first word of the error reply for each code, which tells clients what to do. All other codes get ERR. */
const errorPrefixes: Partial<Record<ErrorCode, string>> = {
  login_required: 'NOAUTH',
  access_denied: 'NOPERM',
  read_only: 'READONLY',
  not_caught_up: 'LOADING',
  memory_full: 'OOM',
  partitions_differ: 'CROSSSLOT',
  key_ambiguous: 'WRONGTYPE',
};

/**
 * Serves one client. Its commands run in order, so each sees the effects of earlier ones. Only changes of different
 * keys run concurrently.
 */
export class RedisConnection implements Session {
  readonly id: number;
  version: Version = 2;
  name = '';
  hasDatabase = true;
  readonly pending = new Pending();
  tracking: Tracking | undefined;
  readonly #options: ConnectionOptions;
  readonly #reader: RequestReader;
  #credentials: Credentials | undefined;
  readonly #latestCredentials = (): Credentials | undefined => this.#credentials;
  readonly #replies: ReplyWriter;
  readonly #reads: ReadRuns;
  readonly #tunnel: Tunnel | undefined;
  #last: { readonly name: Buffer | undefined; readonly found: Served | undefined } = {
    name: undefined,
    found: undefined,
  };
  /**
   * Whether the connection starts no new command for now. It either waits for a running command to finish, or has
   * yielded to other connections.
   */
  #isBusy = false;
  readonly #changes = new SideBySide(() => this.#endChanges());
  /**
   * Consecutive plain writes that the general parser has read. They are written in one call, before another command
   * begins or `#pump` returns.
   */
  #sets: { readonly first: Served; readonly writes: PlainWrite[]; readonly writesMax: number } | undefined;
  /**
   * A request that has been parsed but not started. It waits until this connection's earlier write commands have
   * finished, or until the connection resumes after yielding to others.
   */
  #next: readonly Buffer[] | undefined;
  /** Whether the connection takes no more commands, and closes after the last reply. */
  #isEnding = false;
  #endedMs: number | undefined;
  #activeMs: number;
  #requestBeganMs: number | undefined;
  readonly #held: Holding;
  readonly #gate: RequestGate;
  /** Whether a write has begun since the last moment at which all replies were sent. */
  #isWriting = false;
  /**
   * The time at which this connection must yield to others, by `performance.now()`.
   * Awaiting a reply does not reset it, because a promise may resolve without the event loop running anything else.
   */
  #turnEndMs: number | undefined;
  /** Whether the client has closed its side. The commands that it has already sent still run. */
  #hasClientEnded = false;

  constructor(options: ConnectionOptions) {
    const { socket, id, limits, clock } = options;
    this.#options = options;
    this.id = id;
    this.#reader = new RequestReader(limits);
    this.#replies = new ReplyWriter(socket);
    this.#reads = new ReadRuns({
      session: this,
      reader: this.#reader,
      replies: this.#replies,
      prefixes: options.shared.prefixes,
      counts: options.counts,
      table: () => this.#tableToRead(),
      isLimited: () => options.access?.limitsRequests(this.#credentials) ?? false,
    });
    this.#credentials = certificateOf(socket);
    this.#tunnel = Tunnel.of(socket);
    this.#held = connectionHolding(options.memory, options.logger, {
      port: 'Redis',
      user: () => options.access?.userOf(this.#credentials),
      socket,
      activity: () => this.#activity(),
      isWriting: () => this.#isWriting,
      close: () => this.destroy(),
    });
    this.#gate = new RequestGate(options, () => this.#pump());
    this.#activeMs = clock.monotonicMs();
    socket.on('data', (chunk: Buffer) => this.#take(chunk));
    socket.on('drain', () => {
      // Send the invalidations for the client's cache before running more commands. Otherwise a client that never
      // pauses would never get them.
      this.notify();
      this.#pump();
    });
    socket.on('end', () => {
      this.#hasClientEnded = true;
      this.#pump();
    });
    socket.on('error', () => socket.destroy());
    socket.on('close', () => {
      this.tracking?.end();
      this.tracking = undefined;
      this.#held.release();
    });
    socket.on('timeout', () => {
      if (socket.writableLength > 0) socket.destroy();
    });
  }

  /**
   * Closes the connection if it has been idle, or in the middle of a request, for too long. Call this about once a
   * second.
   */
  check(nowMs: number): void {
    this.#countMemory();
    const isOver = (sinceMs: number | undefined, msMax: number) => sinceMs !== undefined && nowMs - sinceMs > msMax;
    const { socket, access } = this.#options;
    // If the client's login is no longer valid, it must get no more invalidations. Close the connection, which also
    // makes the client drop its cache.
    if (this.tracking !== undefined && !this.#isEnding && access?.knows(this.#credentials) === false) this.drain();
    // Use the socket's own timeout for a client that stops reading, because it counts progress on a large reply as
    // activity. The socket's timeout slows every read and write, so it is enabled only while output is waiting.
    const timeoutMs = socket.writableLength > 0 ? messageTimeoutMs : 0;
    if ((socket.timeout ?? 0) !== timeoutMs) socket.setTimeout(timeoutMs);
    if (isOver(this.#endedMs, lingerMs) && socket.writableLength === 0) socket.destroy();
    else if (this.#owesReplies || this.#gate.isClosed) this.#activeMs = nowMs;
    else if (isOver(this.#requestBeganMs, messageTimeoutMs)) socket.destroy();
    // Close an idle connection. The exception is one that comes through a reader thread (`#tunnel`) and whose reads
    // that thread may answer itself (`#isPlain`). The main thread does not see those reads, so it leaves the idle check
    // to the reader thread.
    else if (isOver(this.#activeMs, idleTimeoutMs) && !(this.#tunnel && this.#isPlain)) this.drain();
  }

  /** Closes the connection after the reply to the current command. */
  drain(): void {
    this.#isEnding = true;
    this.#next = undefined;
    this.#pump();
  }

  destroy(): void {
    this.#options.socket.destroy();
  }

  quit(): void {
    this.#isEnding = true;
  }

  login(token: Buffer, name: string, next: () => Reply | Promise<Reply>): Reply | Promise<Reply> {
    const { access } = this.#options;
    if (access === undefined) {
      // Some clients recognize the start of this text, and continue without a login.
      return new ErrorReply(
        'ERR AUTH <password> called without any password configured for the default user: this node has no ACCESS_FILE',
      );
    }
    // Clients send the user name "default" if they have no name.
    const credentials = tokenOf(token, name === 'default' ? undefined : name);
    const enter = (): Reply | Promise<Reply> => {
      try {
        this.#enter('login', credentials);
      } catch (error) {
        if (!hasCode(error, 'login_required')) throw error;
        return new ErrorReply(`WRONGPASS ${error.message}`);
      }
      this.#credentials = credentials;
      return next();
    };
    return access.verify(credentials)?.then(enter) ?? enter();
  }

  requireLogin(): void {
    this.#enter('login');
  }

  #enter(need: Need, credentials = this.#credentials): ClientTables {
    const { access, tables, socket } = this.#options;
    return (
      access?.enter({
        credentials,
        latest: this.#latestCredentials,
        need,
        address: socket.remoteAddress,
        isFree: true,
      }) ?? tables
    );
  }

  countRequest(): void {
    this.#options.access?.count(this.#credentials);
  }

  tableFor(need: Need, name?: string): TableApi {
    const { tracking } = this;
    this.#isWriting ||= need === 'write' || this.pending.queue !== undefined;
    const table = this.#enter(need).named(name, need);
    if (need !== 'nothing') table.checkHasBytes();
    return tracking?.options.noLoop ? table.telling((record) => tracking.wrote(record)) : table;
  }

  begin(request: Request, name?: string): TableApi {
    const table = this.tableFor(request.command.needs, name);
    // For client-side caching, start tracking the keys that the command reads. This also uses up a preceding CLIENT
    // CACHING YES or NO. Skip it for commands that control a transaction, such as MULTI and WATCH (`isAtOnce`), so
    // that a CLIENT CACHING before MULTI is still in effect when EXEC tracks the keys of the whole transaction.
    if (!request.command.isAtOnce) this.tracking?.begins(keysReadBy(request));
    return table;
  }

  /**
   * Returns the default table for `ReadRuns`, or undefined if the client is refused. It does not log a refusal, because
   * the command then runs by itself, which logs it.
   */
  #tableToRead(): TableApi | undefined {
    const { access, tables } = this.#options;
    try {
      const table = (access?.enterQuietly(this.#credentials) ?? tables).named(undefined, 'login');
      table.checkHasBytes();
      return table;
    } catch {
      return undefined;
    }
  }

  /**
   * Handles the consecutive GETs and MGETs, or plain SETs, that come next in the input, and returns whether there were
   * any. Returns a promise if their replies have to be awaited.
   */
  #takeRun(): boolean | Promise<void> {
    const { queue, isWatching } = this.pending;
    if (!this.#gate.isOpen || this.#options.memory.isFull || this.#next !== undefined || queue !== undefined) {
      return false;
    }
    return (this.hasDatabase && this.#changes.length === 0 && !isWatching && this.#reads.answer()) || this.#setRun();
  }

  /**
   * Whether a reader thread may answer this client's next reads by itself. It may not during writes, CLIENT TRACKING,
   * MULTI or WATCH, nor after a refused SELECT.
   */
  get #isPlain(): boolean {
    const { queue, isWatching } = this.pending;
    if (!this.hasDatabase) return false;
    return this.#changes.length === 0 && this.tracking === undefined && queue === undefined && !isWatching;
  }

  #take(chunk: Buffer): void {
    if (this.#isEnding) return;
    this.#activeMs = this.#options.clock.monotonicMs();
    this.#turnEndMs = undefined;
    this.#reader.feed(chunk);
    this.#pump();
  }

  /**
   * Parses and runs the received commands. Stops when the input is used up, a command must wait, too many replies are
   * unsent, or the turn is over.
   */
  #pump(): void {
    const { socket, shared } = this.#options;
    if (this.#isBusy || this.#endedMs !== undefined || socket.destroyed) return void this.#countMemory();
    let isFull = false;
    try {
      for (let left = commandsAtOnceMax; !this.#isEnding; left -= 1) {
        if (this.#replies.length + socket.writableLength > waitingBytesMax) {
          this.#replies.send();
          isFull = socket.writableLength > waitingBytesMax;
          if (isFull) break;
        }
        if (left === 0) {
          this.#awaitTurn();
          break;
        }
        const run = this.#takeRun();
        if (run !== false) {
          this.#requestBeganMs = undefined;
          if (run !== true) this.#awaitReplies(run);
          else if (this.#reader.isWithinRequest && this.#isTurnOver()) this.#awaitTurn();
          if (this.#isBusy) break;
          continue;
        }
        // A request that has arrived in part goes on, because only its end frees its memory.
        const isNew = this.#next === undefined && this.#requestBeganMs === undefined && this.#reader.isWithinRequest;
        const request = this.#next ?? this.#reader.next();
        if (this.#gate.isClosed || (isNew && !this.#mayStart(request))) {
          this.#next = request;
          isFull = true;
          break;
        }
        this.#next = undefined;
        if (request === undefined) {
          this.#isEnding = this.#hasClientEnded;
          break;
        }
        this.#requestBeganMs = undefined;
        const found = this.#find();
        const refusal = this.#gate.takeRefusal();
        // A refused MULTI or WATCH would let the commands behind it run without their transaction.
        if (refusal !== undefined && !found?.command.isAtOnce && !neverSlowed.has(found?.command.name ?? '')) {
          this.tracking?.begins([]);
          if (this.#sets !== undefined) this.#writeSets();
          this.#putInOrder(this.#notQueued(this.replyTo(refusal)));
          continue;
        }
        const changed = found?.changesOne ? request[0] : undefined;
        // Hash the key without its table prefix, because a key of the default table may come with or without one.
        const key = changed && keyHashOf(shared.prefixes?.stored(changed) ?? changed);
        if (this.#changes.length > 0 && !(key !== undefined && this.#fits(key))) {
          this.#next = request;
          break;
        }
        if (key !== undefined && this.#addSet(found!, key, request)) continue;
        if (this.#sets !== undefined) this.#writeSets();
        if (this.#isTurnOver()) {
          this.#next = request;
          this.#awaitTurn();
          break;
        }
        const reply = this.#begin(found, request);
        if (!(reply instanceof Promise)) this.#putInOrder(reply);
        else if (key !== undefined) this.#addChange(found!, key, request, reply);
        else {
          const failed = (error: unknown): ErrorReply => this.#failureOf(found!, request, error);
          this.#awaitReplies(reply.catch(failed).then((late) => this.#put(late)));
          break;
        }
      }
    } catch (error) {
      if (this.#sets !== undefined) this.#writeSets();
      this.#refuse(error);
    }
    if (this.#sets !== undefined) this.#writeSets();
    // Send the replies. `sendSoon` delays them briefly, to send them together with those of other connections, and
    // `notify` sends them at once. A client that comes through a reader thread (`#tunnel`) must get them at once. That
    // thread may answer the client's next reads itself, and those answers would overtake delayed replies.
    // Large replies go at once too, because they count in working memory only when the socket has them.
    const mayDelay = this.#replies.length <= messagesAtOnceBytes && !this.#isEnding;
    if (mayDelay && this.tracking === undefined && this.#tunnel === undefined) this.#replies.sendSoon();
    else this.notify();
    this.#countMemory();
    if (this.#isBusy || isFull || this.#next !== undefined) socket.pause();
    else if (this.#isEnding && this.#changes.length === 0) this.#finish();
    else {
      socket.resume();
      if (this.#reader.isWithinRequest) this.#requestBeganMs ??= this.#options.clock.monotonicMs();
      else if (this.#isPlain) this.#tunnel?.settled(this.#credentials);
    }
  }

  /** Returns whether working memory lets a request start. The request is undefined if it is incomplete. */
  #mayStart(request: readonly Buffer[] | undefined): boolean {
    const { memory, socket } = this.#options;
    if (!memory.isFull) return true;
    const isExempt = request !== undefined && neverSlowed.has(this.#find()?.command.name ?? '');
    const bytes = request === undefined ? Number.POSITIVE_INFINITY : this.#changes.bytes;
    return (isExempt && socket.writableLength === 0) || this.#gate.admits(this.#credentials, bytes);
  }

  /**
   * Returns whether the connection has used up its time slice. The slice begins at the first call of this method, so at
   * least one command runs.
   */
  #isTurnOver(): boolean {
    const nowMs = performance.now();
    this.#turnEndMs ??= nowMs + commandsAtOnceMsMax;
    return nowMs > this.#turnEndMs;
  }

  /** Starts no further command until `written` resolves. It resolves when the awaited replies are in the buffer. */
  #awaitReplies(written: Promise<void>): void {
    this.#isBusy = true;
    void written.then(() => {
      this.#isBusy = false;
      this.notify();
      this.#pump();
    });
  }

  #awaitTurn(): void {
    this.#isBusy = true;
    void nextTurn().then(() => {
      this.#isBusy = false;
      this.#turnEndMs = undefined;
      this.#pump();
    });
  }

  /**
   * Returns whether a write to this key may run concurrently with the running writes. It may not while invalidations
   * are waiting. Invalidations are sent only after all replies, so a steady stream of writes would delay them forever.
   */
  #fits(key: number): boolean {
    return !this.tracking?.hasMessages && this.#changes.fits(key);
  }

  #addChange(found: Served, key: number, request: readonly Buffer[], reply: Promise<Reply>): void {
    this.#changes.add(key, bytesOf(request));
    const change = this.#changes.begin();
    reply.then(
      (late) => this.#changes.end(change, late),
      (error: unknown) => this.#changes.end(change, this.#failureOf(found, request, error)),
    );
  }

  /** Returns how many plain writes may begin in one call. It is 0 if each must be queued, counted or refused. */
  #writesAtOnce(): number {
    const { access, tables } = this.#options;
    if (!this.hasDatabase || this.pending.queue !== undefined || access?.limitsRequests(this.#credentials)) return 0;
    return tables.named(undefined, 'nothing').writes.atOnceMax;
  }

  /** Begins the commands `SET key value` that come next in the input, all in one call. Returns whether it took any. */
  #setRun(): boolean {
    let left: number | undefined;
    const run = this.#reader.takeSets((bytes, keyStart, keyEnd, valueBytes) => {
      if (this.#options.shared.prefixes?.nameIn(bytes, keyStart, keyEnd)) return false;
      const key = keyHashOf(bytes, keyStart, keyEnd);
      if (left === undefined && this.#sets !== undefined) this.#writeSets();
      left ??= this.#writesAtOnce();
      if (left === 0 || !this.#fits(key)) return false;
      left -= 1;
      this.#changes.add(key, keyEnd - keyStart + valueBytes);
      return true;
    });
    if (run === undefined) return false;
    this.#options.counts[setCommand.index]! += run.length;
    this.#submit(setCommand, run);
    return true;
  }

  /**
   * Adds a plain write that the general parser has read, such as `SETEX`, to the list in `#sets`. Returns false if the
   * command must run by itself.
   */
  #addSet(found: Served, key: number, args: readonly Buffer[]): boolean {
    const { command, index, plainWriteOf } = found;
    if (plainWriteOf === undefined || this.#options.shared.prefixes?.nameIn(args[0]!)) return false;
    const writesMax = this.#sets?.writesMax ?? this.#writesAtOnce();
    if ((this.#sets?.writes.length ?? 0) >= writesMax) return false;
    const isWhole = this.#reader.excess === undefined && fits(command, args);
    const write = isWhole ? plainWriteOf(args, this.#options.shared.clock) : undefined;
    if (write === undefined) return false;
    this.#options.counts[index]! += 1;
    this.#sets ??= { first: found, writes: [], writesMax };
    this.#sets.writes.push(write);
    this.#changes.add(key, bytesOf(args));
    return true;
  }

  #writeSets(): void {
    const { first, writes } = this.#sets!;
    this.#sets = undefined;
    this.#submit(first, writes);
  }

  /** Begins the writes whose keys were last added to `#changes`. If they are traced, they share one span. */
  #submit({ command }: Served, writes: readonly PlainWrite[] | RecordRun): void {
    const change = this.#changes.begin();
    const span = startRequest(`redis ${command.name}`, {});
    const end = (outcome: unknown, place: number, count: number): void => {
      this.#changes.end(change, outcome instanceof Error ? this.replyTo(outcome) : ok, place, count);
      if (change.left === 0) span?.end({}, change.reply !== ok || change.exceptions !== undefined);
    };
    let table: TableApi;
    try {
      table = this.tableFor('write');
      this.tracking?.begins([]);
    } catch (error) {
      end(asError(error), 0, writes.length);
      return;
    }
    if (span === undefined) table.writes.submit(writes, 'applied', end);
    else span.run(() => table.writes.submit(writes, 'applied', end));
  }

  #endChanges(): void {
    this.#changes.takeReplies((reply, count) => this.#replies.putText(encodeReply(reply, this.version).repeat(count)));
    if (this.#changes.length === 0) this.notify();
    this.#pump();
  }

  #putInOrder(reply: Reply): void {
    if (this.#changes.length === 0) this.#put(reply);
    else this.#changes.addReply(reply);
  }

  /** Returns the command of the current request. The last result is cached, because most clients repeat one command. */
  #find(): Served | undefined {
    const { name } = this.#reader;
    if (name !== this.#last.name) this.#last = { name, found: findCommand(name) };
    return this.#last.found;
  }

  #unknown(args: readonly Buffer[]): ErrorReply {
    const shown = args.slice(0, 3).map((arg) => `'${arg.toString('utf8', 0, 40)}' `);
    return new ErrorReply(`ERR unknown command '${this.#reader.name}', with args beginning with: ${shown.join('')}`);
  }

  /** Runs the current request, or queues it after MULTI. Never throws, but the promise may reject. */
  #begin(found: Served | undefined, args: readonly Buffer[]): Reply | Promise<Reply> {
    const { excess } = this.#reader;
    if (excess !== undefined) return this.#notQueued(new ErrorReply(`ERR ${excess}. The command was not run`));
    if (found === undefined) return this.#notQueued(this.#unknown(args));
    const { command, index } = found;
    this.#options.counts[index]! += 1;
    if (!fits(command, args)) return this.#notQueued(wrongCount(command.name));
    // Refuse another database before the login is checked or the command is queued, so that no later command can run.
    if (command.name === 'select' && args[0]!.toString('latin1') !== '0') {
      this.hasDatabase = false;
      return this.#notQueued(unknownDatabase);
    }
    if (!this.hasDatabase && found.usesKeys) {
      if (command.name === 'watch') this.pending.failWatch();
      return this.#notQueued(noDatabase);
    }
    if (this.pending.queue === undefined || command.isAtOnce) return this.#run(found, args, isCounted(command));
    try {
      const { prefixes } = this.#options.shared;
      const name = prefixes && route(prefixes, { command, args }, this, this.pending.table).name;
      this.#enter(command.needs).named(name, command.needs);
      this.pending.table = name;
    } catch (error) {
      return this.#notQueued(this.replyTo(error));
    }
    const reply = this.pending.add({ command, args });
    return reply instanceof ErrorReply ? this.#notQueued(reply) : reply;
  }

  #notQueued(reply: ErrorReply): ErrorReply {
    if (this.pending.queue !== undefined) this.pending.isSpoiled = true;
    return reply;
  }

  #run(found: Served, args: readonly Buffer[], counts = false): Reply | Promise<Reply> {
    const { command, run } = found;
    const { shared } = this.#options;
    const { prefixes } = shared;
    try {
      if (counts) this.countRequest();
      if (prefixes !== undefined) {
        return tracedCall(`redis ${command.name}`, () => runRouted(prefixes, { command, args }, run, this, shared));
      }
      const call = { args, table: this.begin({ command, args }), session: this, shared };
      return isTracing() ? tracedCall(`redis ${command.name}`, () => run(call)) : run(call);
    } catch (error) {
      return this.#failureOf(found, args, error);
    }
  }

  async runNow({ command, args }: Request): Promise<Reply> {
    const found = findCommand(command.name)!;
    const reply = this.#run(found, args);
    return reply instanceof Promise ? reply.catch((error: unknown) => this.#failureOf(found, args, error)) : reply;
  }

  #failureOf({ command }: Served, args: readonly Buffer[], error: unknown): ErrorReply {
    // Discard a preceding CLIENT CACHING YES or NO. It was meant for the refused command, and must not apply to the
    // next one.
    if (hasCode(error, 'too_many_requests')) this.tracking?.begins([]);
    // Stop tracking the keys, so that the client gets no invalidations for keys that it may not read.
    if (error instanceof BitacoraError && error.code === 'access_denied') {
      this.tracking?.forget(keysReadBy({ command, args }));
    }
    return this.replyTo(error);
  }

  replyTo(thrown: unknown): ErrorReply {
    const error = thrown instanceof Refusal ? refused(thrown) : thrown;
    if (error instanceof ErrorReply) return error;
    if (error instanceof BitacoraError) return new ErrorReply(`${errorPrefixes[error.code] ?? 'ERR'} ${error.message}`);
    this.#options.logger.error({ err: error }, 'internal error in a command on the Redis port');
    return new ErrorReply('ERR internal: See the log of the node.');
  }

  #put(reply: Reply): void {
    this.#replies.put(reply, this.version);
  }

  /**
   * Sends the buffered replies, and then the invalidations for the client's cache. While the socket's buffer is full,
   * invalidations are held back. They are also held back while a command runs. Otherwise the client could get an
   * invalidation first, and then cache the stale reply.
   */
  notify(): void {
    const { socket, shared } = this.#options;
    const isAnswered = !this.#isBusy && this.#changes.length === 0;
    const hasRoom = () => isAnswered && this.tracking?.hasMessages && !this.#isEnding && !socket.writableNeedDrain;
    do {
      while (hasRoom() && this.#replies.length < messagesAtOnceBytes) {
        this.#put(this.tracking!.next(shared.prefixes?.shown)!);
      }
      this.#replies.send();
    } while (hasRoom());
  }

  /** Reports invalid input and ends the connection, because nothing after the invalid bytes can be parsed. */
  #refuse(error: unknown): void {
    const { socket, http, logger } = this.#options;
    this.#isEnding = true;
    if (!(error instanceof ProtocolError)) {
      logger.error({ err: error }, 'internal error in a connection on the Redis port');
      return;
    }
    logger.debug({ client: socket.remoteAddress, reason: error.message }, 'a client sent invalid data');
    if (error.isHttp && this.#changes.length === 0) this.#replies.putText(httpRefusal('Redis', http.port));
    else this.#putInOrder(new ErrorReply(`ERR Protocol error: ${error.message}`));
  }

  /** Closes the node's side of the connection. Call this when every command has its reply. */
  #finish(): void {
    const { socket, clock } = this.#options;
    this.#endedMs = clock.monotonicMs();
    this.#countMemory();
    socket.resume();
    socket.end();
  }

  get #owesReplies(): boolean {
    return this.#isBusy || this.#changes.length > 0 || this.#options.socket.writableLength > 0;
  }

  #activity(): Activity {
    const { socket } = this.#options;
    if (socket.writableLength > 0) return progressOf(socket);
    if (this.#owesReplies) return 'working';
    return this.#gate.isClosed ? 'waiting' : progressOf(socket);
  }

  #countMemory(): void {
    const { socket } = this.#options;
    this.#isWriting &&= this.#owesReplies || this.#replies.length > 0;
    const requestBytes = this.#reader.heldBytes + this.#changes.bytes + this.pending.bytes;
    this.#held.resize(socket.destroyed ? 0 : requestBytes + socket.writableLength);
  }
}

function bytesOf(args: readonly Buffer[]): number {
  let bytes = 0;
  for (const { length } of args) bytes += length;
  return bytes;
}
