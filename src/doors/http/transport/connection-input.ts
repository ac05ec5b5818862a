import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Clock } from '../../../runtime/clock.ts';
import { Tunnel } from '../../threads/tunnel.ts';
import { PlainResponse } from './plain-response.ts';
import { type PlainRequest, Recognizer } from './recognizer.ts';
import { isPadding, RequestBorder } from './request-border.ts';

/** The receiver of the requests that take the short way. */
export interface PlainHandler {
  /** Returns false if the request needs node:http now. It has no effects. */
  takes(request: PlainRequest): boolean;
  respondPlainly(request: PlainRequest, response: PlainResponse, startedMs: number): void;
}

export interface InputOptions {
  readonly idleTimeoutMs: number;
  readonly handler: PlainHandler;
  readonly hasShortWay: boolean;
  readonly clock: Clock;
}

/** A plain request whose body has not arrived in full. Nothing has been done for it yet. */
interface Begun {
  readonly request: PlainRequest;
  readonly startedMs: number;
  readonly pieces: Buffer[];
  bytes: number;
  cancelWait(): void;
}

/** A body that takes longer or has more pieces is left to node:http, which has the limits for slow clients. */
const bodyWaitMs = 1_000;
const piecesMax = 32;
/** node:http keeps an idle connection this much longer than its responses announce. */
const idleGraceMs = 1_000;

/** Gives each byte of a connection to the short way or to node:http. See docs/adr/0073-the-short-way.md. */
export class ConnectionInput {
  readonly #socket: Socket;
  readonly #options: InputOptions;
  readonly #border: RequestBorder;
  readonly #tunnel: Tunnel | undefined;
  readonly #parse: (bytes: Buffer) => void;
  /** It is undefined if the short way takes no more requests. */
  #recognizer: Recognizer | undefined;
  #begun: Begun | undefined;
  #isRunning = false;
  #hasPaused = false;
  #hasRecognized = false;

  /** node:http must have set up the socket. */
  constructor(socket: Socket, options: InputOptions) {
    const parse = socket.listeners('data')[0] as (bytes: Buffer) => void;
    const parseEnd = socket.listeners('end').at(-1) as () => void;
    this.#socket = socket;
    this.#options = options;
    this.#border = new RequestBorder(socket);
    this.#tunnel = Tunnel.of(socket);
    this.#parse = parse.bind(socket);
    this.#recognizer = options.hasShortWay ? new Recognizer(socket) : undefined;
    socket.off('data', parse).on('data', (bytes: Buffer) => this.#take(bytes));
    socket.off('end', parseEnd).on('end', () => {
      this.#handOnBegun();
      this.#border.passEnd(parseEnd);
    });
  }

  /** Whether node:http takes the client for silent, because all its requests have taken the short way. */
  get isUnseen(): boolean {
    return this.#hasRecognized && this.#border.isFresh;
  }

  /** Whether all bytes so far belong to requests whose responses have been sent. */
  get isIdle(): boolean {
    return this.#begun === undefined && this.#border.isReached;
  }

  /**
   * Lets a connection that has sent nothing for `waitedMs` stay for the rest of the idle time, because pools open
   * connections ahead of their use. Returns false if the connection has sent something.
   */
  keepIfUnused(waitedMs: number): boolean {
    if (this.#hasRecognized || !this.#border.isFresh) return false;
    this.#socket.setTimeout(Math.max(0, this.#options.idleTimeoutMs - waitedMs) + idleGraceMs);
    return true;
  }

  /** Notes that node:http has begun a request. */
  saw(request: IncomingMessage): void {
    this.#border.saw(request);
    // node:http clears only an idle timeout that it has set itself.
    if (this.#socket.timeout) this.#socket.setTimeout(0);
  }

  /** Leaves all requests that have not started to node:http. */
  closeShortWay(): void {
    this.#recognizer = undefined;
    this.#handOnBegun();
  }

  /** Lets an idle connection's reader thread answer plain reads again, and enforce the idle timeout. */
  returnToReaderThread(): void {
    if (this.#tunnel === undefined || !this.isIdle || !this.#socket.writable) return;
    this.#socket.setTimeout(0);
    this.#tunnel.settled();
  }

  #take(bytes: Buffer): void {
    const socket = this.#socket;
    if (!socket.writable) return;
    if (this.#isRunning) {
      this.#hasPaused = true;
      socket.pause().unshift(bytes);
    } else if (this.#begun !== undefined) {
      this.#extend(this.#begun, bytes);
    } else {
      const request = this.#border.isReached ? this.#recognizer?.read(bytes) : undefined;
      if (request !== undefined) this.#begin(request, bytes);
      // Some clients send a line break after a body. node:http would then wait for a first request, and time out.
      else if (this.isUnseen && isPadding(bytes)) this.returnToReaderThread();
      else this.#handOn(bytes);
    }
  }

  #begin(request: PlainRequest, bytes: Buffer): void {
    const { clock, handler, idleTimeoutMs } = this.#options;
    const startedMs = clock.monotonicMs();
    if (!this.#hasRecognized && this.#border.isFresh) this.#socket.setTimeout(idleTimeoutMs + idleGraceMs);
    this.#hasRecognized = true;
    if (bytes.length === request.bytes) {
      this.#run(request, bytes, startedMs);
    } else if (handler.takes(request)) {
      const cancelWait = clock.after(bodyWaitMs, () => this.#handOnBegun());
      this.#begun = { request, startedMs, pieces: [bytes], bytes: bytes.length, cancelWait };
    } else {
      this.#handOn(bytes);
    }
  }

  #extend(begun: Begun, bytes: Buffer): void {
    const { request, pieces, startedMs } = begun;
    pieces.push(bytes);
    begun.bytes += bytes.length;
    if (begun.bytes === request.bytes) this.#run(request, this.#release(begun), startedMs);
    else if (begun.bytes > request.bytes || pieces.length === piecesMax) this.#handOnBegun();
  }

  #release({ pieces, cancelWait }: Begun): Buffer {
    this.#begun = undefined;
    cancelWait();
    return Buffer.concat(pieces);
  }

  /** `bytes` are exactly the request. */
  #run(request: PlainRequest, bytes: Buffer, startedMs: number): void {
    const { handler } = this.#options;
    if (!handler.takes(request)) {
      this.#handOn(bytes);
      return;
    }
    if (request.headers['content-length'] !== undefined) request.body = bytes.subarray(request.headBytes);
    this.#isRunning = true;
    handler.respondPlainly(request, new PlainResponse(this.#socket, request.closes, this.#onSent), startedMs);
  }

  readonly #onSent = (): void => {
    const socket = this.#socket;
    this.#isRunning = false;
    if (this.#hasPaused) socket.resume();
    this.#hasPaused = false;
    if (this.#tunnel === undefined || !socket.writable) return;
    // Tell the reader thread that it may answer again, even if the response has not left yet. Otherwise, on a busy
    // machine, the client's next request would keep arriving before this message. Telling it early is safe, because the
    // reader thread waits for the response's bytes anyway.
    this.#tunnel.settled();
    if (socket.writableLength === 0) this.returnToReaderThread();
    else socket.write('', () => this.returnToReaderThread());
  };

  #handOnBegun(): void {
    if (this.#begun !== undefined) this.#handOn(this.#release(this.#begun));
  }

  #handOn(bytes: Buffer): void {
    // Restore the idle timeout, which `returnToReaderThread` has switched off. Otherwise a client that sends only a
    // line break would stay connected forever.
    if (this.#tunnel !== undefined && this.isIdle) this.#socket.setTimeout(this.#options.idleTimeoutMs);
    this.#border.pass(bytes, this.#parse);
    this.returnToReaderThread();
  }
}
