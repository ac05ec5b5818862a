import type { Socket } from 'node:net';
import type { Clock } from '../../../runtime/clock.ts';

/** A connection is closed if its client reads nothing of a response for this long. The Avro port has the same limit. */
const stalledTimeoutMs = 60_000;
const checkEveryMs = 5_000;

/** Undocumented fields of a node:net socket. */
interface SocketWithHandle {
  /**
   * The number of bytes that the stream has passed to its native handle. Some may still be in the handle's write queue.
   */
  readonly _bytesDispatched?: number;
  readonly _handle?: { readonly writeQueueSize?: number } | null;
}

interface Stalled {
  readonly takenBytes: number;
  readonly sinceMs: number;
}

/**
 * Closes connections whose client has stopped reading its response. node:http would keep such a connection and its
 * response in memory forever. One periodic check costs less than a timer for each socket, which every request would
 * have to reset.
 */
export class StalledConnections {
  readonly #sockets: ReadonlySet<Socket>;
  readonly #clock: Clock;
  readonly #stalled = new WeakMap<Socket, Stalled>();
  #cancel: () => void = () => {};

  constructor(sockets: ReadonlySet<Socket>, clock: Clock) {
    this.#sockets = sockets;
    this.#clock = clock;
  }

  run(): void {
    this.#cancel = this.#clock.after(checkEveryMs, () => {
      for (const socket of this.#sockets) this.#check(socket);
      this.run();
    });
  }

  stop(): void {
    this.#cancel();
  }

  #check(socket: Socket): void {
    if (socket.writableLength === 0) {
      this.#stalled.delete(socket);
      return;
    }
    const nowMs = this.#clock.monotonicMs();
    const takenBytes = takenBytesOf(socket);
    const before = this.#stalled.get(socket);
    if (before?.takenBytes !== takenBytes) this.#stalled.set(socket, { takenBytes, sinceMs: nowMs });
    else if (nowMs - before.sinceMs >= stalledTimeoutMs) socket.destroy();
  }
}

/** Returns how many bytes the operating system has accepted from the socket, including those of a partial write. */
function takenBytesOf(socket: Socket): number {
  const { _bytesDispatched, _handle } = socket as unknown as SocketWithHandle;
  return (_bytesDispatched ?? 0) - (_handle?.writeQueueSize ?? 0);
}
