import type { MessagePort } from 'node:worker_threads';

/** The settings and shared objects that the main thread passes to a new thread of PGlite. */
export interface ThreadData {
  readonly port: MessagePort;
  /** Counts the replies that the thread has sent, so that the main thread can sleep until the next one. */
  readonly replies: Int32Array;
  /**
   * Holds 1 while the process has more than one job. PGlite then leaves `reserveBytes` free, because the other jobs
   * would fail too if the process were killed for using too much memory.
   */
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

/** PostgreSQL's reply, or the reason why there is none. An instance that gives no reply is not used again. */
export type Result = ArrayBuffer | 'too large' | 'no memory' | 'lost';

/** While the process has other jobs, PGlite leaves this much memory free for its temporary files and its reply. */
export const reserveBytes = 96 * 1024 * 1024;
export const replyBytesMax = 64 * 1024 * 1024;
/** The name of the thread's global function that cancels the request with a given id. */
export const cancelName = 'bitacoraCancel';
