import type { Socket } from 'node:net';
import type { Credentials } from '../../node/access.ts';

/**
 * The header fields that can affect a request which bypasses node:http. The node's own parser skips all other fields,
 * so `RequestHead` offers only these.
 */
export const keyFieldNames = [
  'host',
  'connection',
  'upgrade',
  'content-length',
  'transfer-encoding',
  'content-type',
  'content-range',
  'accept',
  'authorization',
  'if-match',
  'if-none-match',
  'if-unmodified-since',
  'bitacora-position',
  'bitacora-topic-id',
  'origin',
  'access-control-request-method',
  'sec-fetch-site',
  'sec-fetch-mode',
  'sec-fetch-dest',
  'x-forwarded-proto',
  'x-forwarded-prefix',
  'traceparent',
  'tracestate',
  'baggage',
] as const;

export type KeyFields = { [Name in (typeof keyFieldNames)[number]]?: string | undefined };

/** The part of a request that both node:http and the short way provide. */
export interface RequestHead {
  readonly method?: string | undefined;
  readonly url?: string | undefined;
  readonly headers: Readonly<KeyFields>;
  readonly socket: Socket;
  /** Whether the whole body has arrived. */
  readonly complete: boolean;
  /** Only node:http sets this member. */
  readonly httpVersionMinor?: number;
  /** Only the node's own parser sets these three members. For a request from node:http, later steps work them out. */
  readonly path?: string;
  readonly credentials?: Credentials | undefined;
  readonly body?: Buffer | undefined;
}

/** Returns the ids of the topics for which the client means its request, or undefined if it names none. */
export function topicIdsOf({ headers }: Pick<RequestHead, 'headers'>): string | undefined {
  return headers['bitacora-topic-id'];
}
