import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Clock } from '../../../runtime/clock.ts';
import type { RequestHead } from '../request-head.ts';

/** The duration of each request's wait for the node, which is known once the wait has ended. */
const waitsMs = new WeakMap<RequestHead, Promise<number>>();

/** Notes that the node does not read the request's body until `wait` has settled. */
export function excuseWait(request: RequestHead, wait: Promise<void>, clock: Clock): void {
  const sinceMs = clock.monotonicMs();
  const waitedMs = (): number => clock.monotonicMs() - sinceMs;
  waitsMs.set(request, wait.then(waitedMs, waitedMs));
}

/** Calls `refuse` for a request that node:http finds late, unless it arrives within the time that it had to wait. */
export function refuseIfLate(socket: Socket, clock: Clock, refuse: () => void): void {
  const request = (socket as Socket & { _httpMessage?: ServerResponse | null })._httpMessage?.req;
  const waitMs = request?.complete === false ? waitsMs.get(request) : undefined;
  if (waitMs === undefined) refuse();
  void waitMs?.then((ms) => {
    if (socket.destroyed) return;
    const cancel = clock.after(ms, () => {
      if (!request!.complete) refuse();
    });
    request!.once('close', cancel);
  });
}
