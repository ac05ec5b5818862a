import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Clock } from '../../../runtime/clock.ts';
import { nextTurn, turnMs } from '../../../runtime/turns.ts';

/**
 * Each queued request is reported to node:http as this many pending bytes, to get backpressure. node:http pauses the
 * connection at 16 or 64 KiB, depending on its version.
 */
const waitingBytes = 1_024;

/**
 * A node:http response that is queued behind earlier ones on a pipelined connection. Its undocumented method
 * `_onPendingData` adds to the connection's count of buffered response bytes. node:http stops reading requests while
 * that count is high.
 */
interface QueuedResponse {
  _onPendingData?(bytes: number): void;
}

/**
 * Runs the pipelined requests of a connection one at a time: each starts when the earlier responses have been sent.
 * Otherwise a client that sends thousands of requests at once would make the node hold all their responses in memory,
 * and block other clients until they are computed.
 */
export class RequestTurns {
  readonly #clock: Clock;
  /**
   * The connection whose request was started last. A connection that has started requests for `turnMs` in a row must
   * yield, so that it cannot block the others. `#sinceMs` is the start of that period.
   */
  #socket: Socket | undefined;
  #sinceMs = 0;
  /** For each connection, the number of queued requests that have not started yet. */
  readonly #waiting = new WeakMap<Socket, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether other requests of the same connection wait behind this one. */
  isFollowed({ req }: ServerResponse): boolean {
    return (this.#waiting.get(req.socket) ?? 0) > 0;
  }

  start(response: ServerResponse, call: () => void): void {
    if (response.socket !== null) {
      this.#startInSlices(response.socket, call);
      return;
    }
    const queued = response as QueuedResponse;
    queued._onPendingData?.(waitingBytes);
    this.#count(response.req.socket, 1);
    response.once('socket', (socket: Socket) => {
      // Start the request only after this event handler has returned. Otherwise the calls for many pipelined requests
      // would nest on the stack.
      process.nextTick(() => {
        queued._onPendingData?.(-waitingBytes);
        this.#count(socket, -1);
        this.#startInSlices(socket, call);
      });
    });
  }

  #count(socket: Socket, change: 1 | -1): void {
    this.#waiting.set(socket, (this.#waiting.get(socket) ?? 0) + change);
  }

  #startInSlices(socket: Socket, call: () => void): void {
    const nowMs = this.#clock.monotonicMs();
    if (socket !== this.#socket) {
      this.#socket = socket;
      this.#sinceMs = nowMs;
    } else if (nowMs - this.#sinceMs >= turnMs) {
      void nextTurn().then(() => {
        this.#socket = socket;
        this.#sinceMs = this.#clock.monotonicMs();
        call();
      });
      return;
    }
    call();
  }
}
