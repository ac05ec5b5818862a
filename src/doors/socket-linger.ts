import type { Socket } from 'node:net';

/** After its last output, a connection takes input for this long. */
export const lingerMs = 1_000;
/** A client that still sends, such as the rest of a refused body over a slow link, gets `lingerMs` this many times. */
const lingersMax = 10;

/**
 * Ends the output, and closes the socket once the client has ended its own, or has stopped sending. Closing with unread
 * input would reset the connection, and the client could lose the last response. The caller must ignore further input.
 */
export function closeLingering(socket: Socket): void {
  // A TLS socket counts only whole records, so the input is counted at the TCP socket under it.
  const tcp = (socket as Socket & { readonly _parent?: Socket | null })._parent ?? socket;
  let timer: NodeJS.Timeout | undefined;
  const linger = (count: number): void => {
    if (socket.destroyed) return;
    const { bytesRead } = tcp;
    const judge = (): void => {
      if (tcp.bytesRead > bytesRead && count < lingersMax) linger(count + 1);
      else socket.destroy();
    };
    // The socket is read once more first, because a busy thread may not have seen the latest input yet.
    timer = setTimeout(() => setImmediate(judge), lingerMs);
  };
  socket.once('close', () => clearTimeout(timer));
  socket.resume().end(() => linger(1));
}
