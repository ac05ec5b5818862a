import type { Socket } from 'node:net';

interface Handle {
  readonly writeQueueSize?: number;
  /** The TCP handle below a TLS handle. */
  readonly _parent?: Handle | null;
}

/** Undocumented fields of a node:net socket. */
interface SocketWithHandle {
  /**
   * The number of bytes that the stream has passed to its native handle. Some may still be in the handle's write queue.
   */
  readonly _bytesDispatched?: number;
  readonly _handle?: Handle | null;
}

/**
 * Returns a number that changes whenever the operating system accepts output, even a part of one write. While no output
 * waits, it also changes with input.
 */
export function progressOf(socket: Socket): number {
  const { _bytesDispatched = 0, _handle } = socket as unknown as SocketWithHandle;
  const takenBytes = _bytesDispatched - ((_handle?._parent ?? _handle)?.writeQueueSize ?? 0);
  return takenBytes + (socket.writableLength > 0 ? 0 : (socket.bytesRead ?? 0));
}
