import type { Socket } from 'node:net';

/** Undocumented fields of a node:net socket. */
interface ResettableSocket {
  /** The TCP socket under a TLS socket. */
  readonly _parent?: ResettableSocket | null;
  /** `resetAndDestroy` sets this flag before it destroys the socket. */
  resetAndClosing?: boolean;
  /** `getpeername` returns a negative code if the connection is gone. Unlike `remoteAddress`, it has no cache. */
  readonly _handle?: { getpeername?(address: object): number } | null;
}

/**
 * Decides whether destroying the socket resets its TCP connection, whoever destroys it. The client then gets an error
 * in place of an orderly end. Do not call `end` on the socket meanwhile: a socket that is shutting down cannot be
 * reset.
 */
export function resetOnDestroy(socket: Socket, isOn: boolean): void {
  const outer = socket as ResettableSocket;
  (outer._parent ?? outer).resetAndClosing = isOn;
}

/**
 * Destroys a TLS socket whose reset looks like an orderly end. Node.js drops the error if the reset meets a write of
 * TLS itself, such as the session tickets after the handshake. No later write to that socket ever finishes.
 */
export function destroyOnHiddenReset(socket: Socket): void {
  const check = (): void => {
    // A TLS server also gets the tunnels of reader threads, which are pipes and have no peer's name.
    if (((socket as ResettableSocket)._handle?.getpeername?.({}) ?? 0) < 0) socket.destroy();
  };
  // `ConnectionInput` takes the last listener for that of node:http.
  socket.prependOnceListener('end', () => setImmediate(check));
}
