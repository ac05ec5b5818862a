import type { Socket } from 'node:net';
import { KafkaError, kafkaErrors } from '../../kafka/protocol/errors.ts';
import { FrameReader, type RequestHeader, readRequestHeader, writeResponse } from '../../kafka/protocol/frames.ts';
import { produceApi } from '../../kafka/protocol/messages/produce.ts';
import { includesVersion, versionRange } from '../../kafka/protocol/schema.ts';
import { WireError } from '../../kafka/protocol/wire.ts';
import { type Clock, pause } from '../../runtime/clock.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { BrokerAccess, Login } from '../security/broker-access.ts';
import { apiName } from '../security/rights.ts';
import type { Faults } from './faults.ts';
import type { ConnectionState, Handler, Listener, RequestContext, ResponseHints } from './handler.ts';
import { decodeInTurns, encodedInTurns } from './large-messages.ts';
import type { RequestHolder, RequestMemory } from './request-memory.ts';

export interface ServerParts {
  readonly handlers: ReadonlyMap<number, Handler>;
  readonly requestBytesMax: () => number;
  readonly access: BrokerAccess;
  readonly faults: Faults;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface ConnectionOptions extends ServerParts {
  readonly socket: Socket;
  readonly listener: Listener;
  /** The login from the client's certificate, or undefined if the client logs in later or needs no login. */
  readonly login: Login | undefined;
  readonly stats: ServerStats;
  readonly memory: RequestMemory;
  readonly timeouts: { readonly loginMs: number; readonly idleMs: number };
}

export interface ServerStats {
  requests: number;
  /**
   * The number of clients that were rejected, or that the broker disconnected, for example for an invalid request or
   * for being idle.
   */
  refused: number;
}

/**
 * The size limit of all requests but Produce. A request of many small parts takes long to decode, which delays other
 * clients.
 */
const smallRequestBytesMax = 2 * 1024 * 1024;
/** The size limit of a request from a client that has not logged in yet. Logging in needs no large requests. */
const anonymousRequestBytesMax = 64 * 1024;
/** The connection stops reading from its socket while more than this many requests are queued. */
const waitingMax = 64;
/**
 * The most bytes of further requests, complete or not, that a connection buffers while it handles a request. Above
 * this, it stops reading its socket.
 */
const waitingBytesMax = 1024 * 1024;

interface Response {
  /** The parts of the response, which are sent in order. */
  readonly parts: readonly Buffer[];
  readonly release?: (() => void) | undefined;
}

/** The default size of a response's buffer. Most responses fit into it. */
const smallAnswerBytes = 1_024;

/**
 * The delay before the response to a failed login, which slows down password guessing. Kafka calls it
 * `connection.failed.authentication.delay.ms`.
 */
const failedLoginDelayMs = 100;

/**
 * The size limit for decoding a request and encoding its response in one turn of the event loop. Larger requests may
 * take several turns.
 */
const oneTurnBytesMax = 64 * 1024;
const fetchKey = 1;
const apiVersionsKey = 18;
const saslHandshakeKey = 17;
const saslAuthenticateKey = 36;
const openToAll: readonly number[] = [apiVersionsKey, saslHandshakeKey, saslAuthenticateKey];

/**
 * The connection of one client. As in Kafka, requests are handled one at a time and answered in order. So a request
 * that waits, such as a fetch or a group join, delays the following ones. Clients use a separate connection for such
 * requests.
 */
export class ClientConnection implements RequestHolder {
  readonly #options: ConnectionOptions;
  readonly #state: ConnectionState;
  readonly #ended = new AbortController();
  readonly #waiting: Buffer[] = [];
  #waitingBytes = 0;
  readonly #frames: FrameReader;
  #arrivedBytes = 0;
  /** Functions that free the memory of responses that are not fully sent. */
  readonly #releases = new Set<() => void>();
  #isBusy = false;
  /** Whether the client has closed its side. As in Kafka, requests that arrived before are still handled. */
  #hasFinished = false;
  #hasFailedLogin = false;
  /** The delay that the last response imposed on the client for exceeding its quota. */
  #throttleTimeMs = 0;

  constructor(options: ConnectionOptions) {
    const { socket, listener, login, requestBytesMax, memory, timeouts } = options;
    this.#options = options;
    this.#state = { listener, expects: undefined, login };
    this.#frames = new FrameReader(() =>
      this.#isAdmitted ? requestBytesMax() : Math.min(requestBytesMax(), anonymousRequestBytesMax),
    );
    socket.on('data', (chunk: Buffer) => {
      this.#arrivedBytes += chunk.length;
      try {
        for (const frame of this.#frames.push(chunk)) {
          this.#waiting.push(frame);
          this.#waitingBytes += frame.length;
        }
      } catch (error) {
        this.#refuse(error as Error);
        return;
      }
      void this.#work();
      this.steer();
    });
    const { loginMs, idleMs } = timeouts;
    socket.setTimeout(idleMs, () => this.#refuse(new WireError('it was idle')));
    const loginTimer = setTimeout(() => {
      if (!this.#isAdmitted) this.#refuse(new WireError('it did not log in'));
    }, loginMs);
    socket.on('close', () => {
      clearTimeout(loginTimer);
      this.#ended.abort();
      memory.release(this);
      // The socket has dropped its unsent responses, so free their memory.
      for (const release of this.#releases) release();
      this.#releases.clear();
    });
    socket.on('end', () => {
      this.#hasFinished = true;
    });
    // A 'close' event follows every error, and its listener cleans up.
    socket.on('error', () => {});
  }

  get #isAdmitted(): boolean {
    return !this.#state.listener.requiresLogin || this.#state.login !== undefined;
  }

  get isBusy(): boolean {
    return this.#isBusy;
  }

  steer(): void {
    if (this.#ended.signal.aborted) return;
    const { socket, memory } = this.#options;
    const heldBytes = this.#frames.heldBytes + this.#waitingBytes;
    const { missingBytes } = this.#frames;
    const hasMemory = memory.hold(this, { heldBytes, missingBytes, arrivedBytes: this.#arrivedBytes });
    // Resume a paused socket only when the queue has shrunk to half its limits. Otherwise the socket would pause and
    // resume with every request.
    const part = socket.isPaused() ? 1 / 2 : 1;
    const isCrowded = this.#waiting.length > waitingMax * part || heldBytes > waitingBytesMax * part;
    if (!hasMemory || (this.#isBusy && isCrowded)) socket.pause();
    else if (socket.isPaused()) socket.resume();
  }

  close(): void {
    this.#refuse(new WireError('it sends its request too slowly while others wait for the memory'));
  }

  async #work(): Promise<void> {
    if (this.#isBusy) return;
    this.#isBusy = true;
    for (let frame = this.#waiting.shift(); frame !== undefined; frame = this.#waiting.shift()) {
      if (this.#ended.signal.aborted && !this.#hasFinished) return;
      this.#waitingBytes -= frame.length;
      this.steer();
      try {
        const wasAdmitted = this.#isAdmitted;
        const response = await this.#answer(frame);
        if (!wasAdmitted) this.#closeWhenLoginEnds();
        if (response !== undefined && !this.#send(response)) await this.#drained();
        if (this.#hasFailedLogin) return this.#turnAway();
        if (this.#throttleTimeMs > 0) await this.#mute();
      } catch (error) {
        if (isFailedLogin(error)) await this.#delayFailedLogin();
        this.#refuse(error as Error);
        return;
      }
    }
    this.#isBusy = false;
    this.steer();
  }

  /** Handles one request. Throws if there is no way to answer, and the caller then closes the connection. */
  async #answer(frame: Buffer): Promise<Response | undefined> {
    const { handlers, stats, faults } = this.#options;
    stats.requests += 1;
    if (this.#state.expects === 'raw login') return this.#logIn(frame);
    const header = readRequestHeader(frame, (apiKey) => handlers.get(apiKey)?.request);
    const handler = handlers.get(header.apiKey)!;
    if (!this.#isAdmitted && !openToAll.includes(header.apiKey)) {
      throw new WireError('it sent a request before the login');
    }
    const { request, response } = handler;
    const { version, correlationId } = header;
    if (frame.length > smallRequestBytesMax && header.apiKey !== produceApi.request.apiKey) {
      throw new WireError(`${request.name} has ${frame.length} bytes; up to ${smallRequestBytesMax} are allowed`);
    }
    if (!includesVersion(request.versions, version)) return this.#answerUnknownVersion(header, handler);
    // Skip a fetch on a closed connection: nobody would get the records, and they would take memory that other fetches
    // need.
    if (header.apiKey === fetchKey && this.#ended.signal.aborted) return undefined;
    const isLarge = frame.length > oneTurnBytesMax;
    const bytes = frame.subarray(header.bodyStart);
    const body = isLarge ? await decodeInTurns(request, bytes, version) : request.decode(bytes, version);
    let answer: unknown;
    try {
      answer = await handler.handle(this.#context(header, frame.length, apiName(request)), body);
    } catch (error) {
      if (error instanceof WireError) throw error;
      if (isFailedLogin(error)) await this.#delayFailedLogin();
      const { errorCode, errorMessage } = faults.tell(error, `${request.name} version ${version}`);
      answer = handler.failure(errorCode, errorMessage, body);
      if (answer === undefined) throw new WireError(`${request.name} has no error answer for ${errorMessage}`);
    }
    this.#throttleTimeMs = (answer as { throttleTimeMs?: number } | undefined)?.throttleTimeMs ?? 0;
    if (answer === undefined) return undefined;
    const { expectedBytes = smallAnswerBytes, release } = answer as ResponseHints;
    try {
      const message = isLarge ? await encodedInTurns(response, answer, version) : response;
      return { parts: writeResponse(message, answer, { version, correlationId, expectedBytes }), release };
    } catch (error) {
      release?.();
      throw error;
    }
  }

  /**
   * Closes the connection when the client's JWT expires or is no longer trusted. The client then has to connect with a
   * new token.
   */
  #closeWhenLoginEnds(): void {
    const token = this.#state.login?.token;
    if (token === undefined || this.#ended.signal.aborted) return;
    const stop = this.#options.access.logins!.whenEnded(token, ({ detail }) => this.#refuse(new WireError(detail)));
    this.#ended.signal.addEventListener('abort', stop);
  }

  /**
   * Handles a login after SaslHandshake version 0, in which the SASL message and the empty response have no Kafka
   * header.
   */
  async #logIn(message: Buffer): Promise<Response> {
    this.#state.login = await this.#options.access.logIn(message);
    this.#state.expects = undefined;
    return { parts: [Buffer.alloc(4)] };
  }

  /**
   * Answers an ApiVersions request of an unknown version in version 0, with the supported versions (KIP-35). Throws for
   * any other API.
   */
  #answerUnknownVersion(
    { version, correlationId }: RequestHeader,
    { request, response, advertised }: Handler,
  ): Response {
    if (request.apiKey === apiVersionsKey) {
      const { from, to } = versionRange(advertised);
      const { code } = kafkaErrors.UNSUPPORTED_VERSION;
      const answer = { errorCode: code, apiKeys: [{ apiKey: apiVersionsKey, minVersion: from, maxVersion: to }] };
      return { parts: writeResponse(response, answer, { version: 0, correlationId }) };
    }
    throw new WireError(`${request.name} version ${version} is not supported`);
  }

  #context({ version, clientId }: RequestHeader, requestBytes: number, api: string): RequestContext {
    const { socket, access } = this.#options;
    const address = socket.remoteAddress ?? '';
    return {
      version,
      clientId,
      clientHost: address,
      requestBytes,
      connection: this.#state,
      access: access.of({ api, login: this.#state.login, address }),
      signal: this.#ended.signal,
    };
  }

  /** Delays the next request of a client that is over its quota, because not every client waits by itself (KIP-219). */
  async #mute(): Promise<void> {
    const delayMs = this.#throttleTimeMs;
    this.#throttleTimeMs = 0;
    await pause(this.#options.clock, delayMs, this.#ended.signal);
  }

  /** Logs a failed login and waits before the response. As in Kafka, the connection is closed afterwards. */
  async #delayFailedLogin(): Promise<void> {
    this.#hasFailedLogin = true;
    const { socket, logger } = this.#options;
    logger.warn({ audit: true, client: socket.remoteAddress }, 'refused a login with a wrong name or token');
    await pause(this.#options.clock, failedLoginDelayMs, this.#ended.signal);
  }

  /** Closes the connection after the answer is sent. */
  #turnAway(): void {
    const { socket, stats, logger } = this.#options;
    stats.refused += 1;
    logger.debug(`Closing the connection of ${socket.remoteAddress}: login failed`);
    socket.destroySoon();
  }

  /**
   * Sends a response. Returns false if the caller must wait for the socket to drain. Responses of the same turn go out
   * in one system call.
   */
  #send({ parts, release }: Response): boolean {
    const { socket } = this.#options;
    if (this.#ended.signal.aborted) {
      release?.();
      return true;
    }
    if (socket.writableCorked === 0) {
      socket.cork();
      process.nextTick(() => socket.uncork());
    }
    const last = parts.length - 1;
    for (let index = 0; index < last; index += 1) socket.write(parts[index]!);
    if (release === undefined) return socket.write(parts[last]!);
    this.#releases.add(release);
    return socket.write(parts[last]!, () => {
      if (this.#releases.delete(release)) release();
    });
  }

  #drained(): Promise<void> {
    const { socket } = this.#options;
    return new Promise((resolve) => {
      const go = (): void => {
        socket.off('drain', go);
        this.#ended.signal.removeEventListener('abort', go);
        resolve();
      };
      socket.once('drain', go);
      this.#ended.signal.addEventListener('abort', go);
    });
  }

  #refuse(error: Error): void {
    if (this.#ended.signal.aborted) return;
    const { socket, stats, logger } = this.#options;
    stats.refused += 1;
    const line = `Closing the connection of ${socket.remoteAddress}: ${error.message}`;
    if (error instanceof WireError || error instanceof KafkaError) logger.debug(line);
    else logger.error({ err: error }, line);
    socket.destroy();
  }
}

const isFailedLogin = (error: unknown): boolean =>
  error instanceof KafkaError && error.error === 'SASL_AUTHENTICATION_FAILED';
