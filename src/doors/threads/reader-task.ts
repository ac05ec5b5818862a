import type { SharedStore } from '../../store/share.ts';
import { durationsLength } from '../http/request-metrics.ts';
import type { WebGuardOptions } from '../http/web-guard.ts';
import type { ServerTlsOptions } from '../tls.ts';
import type { TunnelNews } from './tunnel.ts';

export interface ReaderTask {
  readonly thread: number;
  /** How many reader threads there are. */
  readonly threads: number;
  /** The path of the socket on which the main thread accepts tunnels. */
  readonly path: string;
  readonly host: string;
  readonly httpPort: number;
  readonly httpIdleTimeoutMs: number;
  readonly redisPort: number | undefined;
  /** Whether a Redis key may name its table (BITACORA_REDIS_PREFIXES). */
  readonly hasPrefixes: boolean;
  readonly tls: Omit<ServerTlsOptions, 'clock' | 'logger'> | undefined;
  readonly accessFile: string | undefined;
  readonly guard: WebGuardOptions;
  readonly tables: ThreadTables;
  /**
   * Counters shared with the main thread. The array has the `Durations` of HTTP responses, then the number of Redis
   * GETs, MGETs and connections.
   */
  readonly counts: Float64Array;
}

/**
 * The tables of a reader thread. The first one serves requests that name no table. `store` is omitted if it was sent to
 * the thread before.
 */
export type ThreadTables = readonly {
  readonly name: string;
  readonly topic: string;
  readonly isPlain: boolean;
  /** Whether a key may have several spellings. Only the main thread knows which of them is current. */
  readonly hasSpellings: boolean;
  readonly store?: SharedStore;
}[];

export type ToReaderThread = TunnelNews | 'end keep-alive' | 'drain' | 'stop' | { readonly tables: ThreadTables };
/** A thread's report after its start: undefined if it listens, and otherwise an error message for the user. */
export type FromReaderThread = string | undefined;

/**
 * The indexes of the counters for Redis GETs, MGETs and connections in a thread's `counts` array. They follow the HTTP
 * response times.
 */
export const getsAt = durationsLength;
export const manyGetsAt = durationsLength + 1;
export const redisClientsAt = durationsLength + 2;
export const threadCountsLength = durationsLength + 3;
