import type { MessagePort } from 'node:worker_threads';

/** The settings and shared objects that the main thread passes to a new thread of PGlite. */
export interface ThreadData {
  readonly port: MessagePort;
  /** Counts the replies that the thread has sent, so that the main thread can sleep until the next one. */
  readonly replies: Int32Array;
  /** Is 1 while the process has other jobs, which would fail if it were killed for its memory. */
  readonly isShared: Int32Array;
  /** PGlite gets no memory that would bring the process above this size. */
  readonly bytesMax: number;
}

export interface Request {
  readonly id: number;
  /** Messages of PostgreSQL's protocol. */
  readonly messages: Uint8Array;
  readonly firstOid: number | undefined;
}

/** PostgreSQL's messages, or why there are none. In that case, the instance is not used again. */
export type Result = ArrayBuffer | 'too large' | 'no memory' | 'lost';

/** While the process has other jobs, PGlite leaves this much memory free for its temporary files and its reply. */
export const reserveBytes = 96 * 1024 * 1024;
export const replyBytesMax = 64 * 1024 * 1024;
/** The name of the thread's global function that cancels the request with a given id. */
export const cancelName = 'bitacoraCancel';
