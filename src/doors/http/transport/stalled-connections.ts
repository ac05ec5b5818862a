import type { Socket } from 'node:net';
import type { Clock } from '../../../runtime/clock.ts';
import { progressOf } from '../../socket-progress.ts';

/** A connection is closed if its client reads nothing of a response for this long. The Avro port has the same limit. */
const stalledTimeoutMs = 60_000;
const checkEveryMs = 5_000;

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
    const takenBytes = progressOf(socket);
    const before = this.#stalled.get(socket);
    if (before?.takenBytes !== takenBytes) this.#stalled.set(socket, { takenBytes, sinceMs: nowMs });
    else if (nowMs - before.sinceMs >= stalledTimeoutMs) socket.destroy();
  }
}
