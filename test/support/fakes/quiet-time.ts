import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { FakeClock, settled } from './fake-clock.ts';

/**
 * Replaces the global timers and `performance.now` by a time that stands still while anything is under way on a socket.
 * To the code under test, the machine is infinitely fast. Sockets must have both ends in this process. Returns a
 * function that restores real time.
 */
export function useQuietTime(): () => void {
  const clock = new FakeClock();
  const clients = new Set<Socket>();
  const acceptedByPort = new Map<number | undefined, Socket>();
  const onClient = (message: unknown): void => {
    const { socket } = message as { socket: Socket };
    clients.add(socket.once('close', () => clients.delete(socket)));
  };
  const onAccepted = (message: unknown): void => {
    const { socket } = message as { socket: Socket };
    acceptedByPort.set(socket.remotePort, socket);
  };
  const isQuiet = (client: Socket): boolean => {
    if (client.readyState !== 'open') return false;
    const server = acceptedByPort.get(client.localPort);
    if (server?.readyState !== 'open' || server.bytesWritten !== client.bytesRead) return false;
    return server.isPaused() || client.bytesWritten === server.bytesRead;
  };

  const real = { setTimeout, clearTimeout };
  const startMs = Math.ceil(performance.now());
  performance.now = () => startMs + clock.monotonicMs();
  Object.assign(globalThis, {
    setTimeout: (callback: () => void, delayMs = 0) => ({ cancel: clock.after(delayMs, callback), unref() {} }),
    clearTimeout: (timer?: NodeJS.Timeout & { cancel?(): void }) =>
      timer?.cancel === undefined ? real.clearTimeout(timer) : timer.cancel(),
  });
  subscribe('net.client.socket', onClient);
  subscribe('net.server.socket', onAccepted);

  let isOver = false;
  void (async () => {
    for (await settled(); !isOver; await settled()) {
      // Unlike `pass`, `leap` moves the time before a socket can become busy again.
      if ([...clients].every(isQuiet)) await clock.leap(1);
    }
  })();

  return () => {
    isOver = true;
    unsubscribe('net.client.socket', onClient);
    unsubscribe('net.server.socket', onAccepted);
    Object.assign(globalThis, real);
    Reflect.deleteProperty(performance, 'now');
  };
}
