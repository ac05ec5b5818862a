import type { Socket } from 'node:net';

/** Undocumented fields of a node:net socket. */
interface ResettableSocket {
  /** The TCP socket under a TLS socket. */
  readonly _parent?: ResettableSocket | null;
  /** `resetAndDestroy` sets this flag before it destroys the socket. */
  resetAndClosing?: boolean;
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
