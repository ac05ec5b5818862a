import type { Duplex } from 'node:stream';
import { deserialize, serialize } from 'node:v8';

const lengthBytes = 4;
/** The file descriptor on which the SQL process exchanges messages with the node. */
export const channelFd = 3;

/**
 * Exchanges messages over a socket, each as its length and V8's serialization. Node.js' own IPC does the same, but only
 * between a process and its parent. Returns the function that sends.
 */
export function openChannel<Sent, Received>(
  socket: Duplex,
  onMessage: (message: Received) => void,
): (message: Sent) => void {
  let pieces: Buffer[] = [];
  let bytes = 0;
  let needed = lengthBytes;
  // Ignore errors. The socket fails only if the other process has ended, and that is reported elsewhere.
  socket.on('error', () => {});
  socket.on('data', (piece: Buffer) => {
    pieces.push(piece);
    bytes += piece.length;
    if (bytes < needed) return;
    let rest = pieces.length === 1 ? piece : Buffer.concat(pieces, bytes);
    for (;;) {
      needed = lengthBytes + (rest.length < lengthBytes ? 0 : rest.readUInt32LE());
      if (rest.length < needed) break;
      process.nextTick(onMessage, deserialize(rest.subarray(lengthBytes, needed)));
      rest = rest.subarray(needed);
    }
    pieces = rest.length === 0 ? [] : [rest];
    bytes = rest.length;
  });
  return (message) => {
    const body = serialize(message);
    const length = Buffer.allocUnsafe(lengthBytes);
    length.writeUInt32LE(body.length);
    socket.cork();
    socket.write(length);
    socket.write(body);
    socket.uncork();
  };
}
