import type { Socket } from 'node:net';

interface Handle {
  readonly writeQueueSize?: number;
  /** The TCP handle below a TLS handle. */
  readonly _parent?: Handle | null;
}

/** Undocumented fields of a node:net socket. */
interface SocketWithHandle {
  /** The bytes that the stream has passed to its native handle. Some may still be in the handle's write queue. */
  readonly _bytesDispatched?: number;
  readonly _handle?: Handle | null;
}

/**
 * Returns about how many bytes the operating system has accepted, or undefined for a stream without a native handle.
 * `writableLength` falls only when a whole write is complete, which can take minutes on a slow network.
 */
export function takenBytesOf(socket: Socket): number | undefined {
  const { _bytesDispatched, _handle } = socket as unknown as SocketWithHandle;
  if (_bytesDispatched === undefined) return undefined;
  return _bytesDispatched - ((_handle?._parent ?? _handle)?.writeQueueSize ?? 0);
}
