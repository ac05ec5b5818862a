import type { Socket } from 'node:net';
import type { Logger } from '../../../runtime/logger.ts';
import type { Activity, Holding, User, WorkingMemory } from '../../../runtime/working-memory.ts';
import { connectionHolding } from '../../connection-holding.ts';
import { roomForRequest } from '../../request-gate.ts';
import { progressOf } from '../../socket-progress.ts';
import type { RequestHead } from '../request-head.ts';
import type { Chunk } from './streams.ts';

/** Fewer bytes are a part of what any connection costs, and are not worth the time to count them. */
export const countedBytesMin = 16 * 1024;

/** A request, which may have bypassed node:http. */
interface OnSocket {
  readonly socket: Socket;
}

/** Output that some sockets have yet to pass to the operating system. */
interface Unsent {
  readonly holding: Holding;
  readonly sockets: Set<Socket>;
}

/**
 * Counts the bodies of requests and the output that clients have not read in working memory. A connection gives way
 * by closing.
 */
export class ConnectionMemory {
  readonly #account: WorkingMemory;
  readonly #logger: Logger;
  /** The key is a chunk that several sockets may share, or else the socket. */
  readonly #unsent = new WeakMap<Chunk | Socket, Unsent>();
  /** The keys of `#unsent` that each socket is waiting to send. */
  readonly #keys = new WeakMap<Socket, Set<Chunk | Socket>>();
  /** The requests that may write. */
  readonly #writes = new WeakSet<OnSocket>();

  constructor(account: WorkingMemory, logger: Logger) {
    this.#account = account;
    this.#logger = logger;
  }

  get isFull(): boolean {
    return this.#account.isFull;
  }

  /** Returns a promise if the request has to wait before it starts. */
  room({ socket, headers }: RequestHead, user: User): Promise<void> | undefined {
    const bytes = 'transfer-encoding' in headers ? Number.POSITIVE_INFINITY : Number(headers['content-length'] ?? 0);
    return roomForRequest(this.#account, socket, user, bytes);
  }

  /** Makes the request's connection give way last, from the arrival of its body until its response is sent. */
  noteWrite(request: RequestHead): void {
    this.#writes.add(request);
  }

  /** Returns a holding for a request's body. The caller must release it. */
  openBody(request: RequestHead, user: User): Holding {
    const isWriting = (): boolean => request.complete && this.#writes.has(request);
    const activity = (): Activity => {
      if (!request.complete) return progressOf(request.socket);
      return isWriting() ? 'working' : 'waiting';
    };
    return this.#open(new Set([request.socket]), user, activity, isWriting);
  }

  /** Counts the bytes that wait in a socket, and the `keptBytes` that wait for them, until it has sent them. */
  countUnsent(request: OnSocket, user: User, keptBytes = 0): void {
    this.#count(request, user, request.socket, request.socket.writableLength + keptBytes);
  }

  /** Counts a chunk that was just written. It counts once, however many sockets it waits in. */
  countChunk(request: OnSocket, user: User, chunk: Chunk): void {
    this.#count(request, user, chunk, chunk.framed.length);
  }

  #count(request: OnSocket, user: User, key: Chunk | Socket, bytes: number): void {
    const { socket } = request;
    // Only a socket that needs to drain is sure to tell when it has.
    if (bytes < countedBytesMin || socket.writableLength === 0 || !socket.writableNeedDrain) return;
    let unsent = this.#unsent.get(key);
    if (unsent === undefined) {
      const sockets = new Set([socket]);
      const activity = (): Activity => [...sockets].reduce((sum, each) => sum + progressOf(each), 0);
      unsent = { holding: this.#open(sockets, user, activity, () => this.#writes.has(request)), sockets };
      this.#unsent.set(key, unsent);
    }
    unsent.sockets.add(socket);
    unsent.holding.resize(bytes);
    (this.#keys.get(socket) ?? this.#follow(socket)).add(key);
  }

  #follow(socket: Socket): Set<Chunk | Socket> {
    const keys = new Set<Chunk | Socket>();
    const release = (): void => {
      for (const key of keys) {
        const { holding, sockets } = this.#unsent.get(key)!;
        sockets.delete(socket);
        if (sockets.size > 0) continue;
        holding.release();
        this.#unsent.delete(key);
      }
      keys.clear();
    };
    // The listener has to run before those that write again.
    socket.prependListener('drain', release).once('close', release);
    this.#keys.set(socket, keys);
    return keys;
  }

  #open(sockets: ReadonlySet<Socket>, user: User, activity: () => Activity, isWriting: () => boolean): Holding {
    const close = (): void => {
      for (const socket of sockets) socket.destroy();
    };
    return connectionHolding(this.#account, this.#logger, {
      port: 'HTTP',
      user: () => user,
      socket: [...sockets][0]!,
      activity,
      close,
      isWriting,
    });
  }
}
