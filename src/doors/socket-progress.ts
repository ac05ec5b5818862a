import type { Socket } from 'node:net';
import { takenBytesOf } from '../client/wire/taken-bytes.ts';

/**
 * Returns a number that changes whenever the operating system accepts output, even a part of one write. While no output
 * waits, it also changes with input.
 */
export function progressOf(socket: Socket): number {
  return (takenBytesOf(socket) ?? 0) + (socket.writableLength > 0 ? 0 : (socket.bytesRead ?? 0));
}
