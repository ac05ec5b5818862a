import type { SharedStore } from '../../store/share.ts';
import { durationsLength } from '../http/request-metrics.ts';
import type { WebGuardOptions } from '../http/web-guard.ts';
import type { ServerTlsOptions } from '../tls.ts';
import type { TunnelNews } from './tunnel.ts';

export interface ReaderTask {
  readonly thread: number;
  /** How many reader threads there are. */
  readonly threads: number;
  /** Where the main thread takes tunnels. */
  readonly path: string;
  readonly host: string;
  readonly httpPort: number;
  readonly redisPort: number | undefined;
  readonly tls: Omit<ServerTlsOptions, 'clock' | 'logger'> | undefined;
  readonly accessFile: string | undefined;
  readonly guard: WebGuardOptions;
  readonly tables: ThreadTables;
  /** For the main thread to read: `Durations` of HTTP responses, then commands and connections of Redis clients. */
  readonly counts: Float64Array;
}

/** The first one serves requests that name none. A table has no `store` if the thread has it already. */
export type ThreadTables = readonly {
  readonly name: string;
  readonly topic: string;
  readonly isPlain: boolean;
  readonly store?: SharedStore;
}[];

export type ToReaderThread = TunnelNews | 'drain' | { readonly tables: ThreadTables };
/** undefined: the thread listens. Else why it does not, for a person. */
export type FromReaderThread = string | undefined;

/** Places in the counts, behind the durations. */
export const getsAt = durationsLength;
export const redisClientsAt = durationsLength + 1;
export const threadCountsLength = durationsLength + 2;
