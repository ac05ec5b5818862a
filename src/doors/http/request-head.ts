import type { Socket } from 'node:net';
import type { Credentials } from '../../node/access.ts';

/** These header fields can affect a plain request. The short way skips others, so the steps cannot name them. */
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
  /** Only the short way sets these three members, which node:http's requests leave to the steps. */
  readonly path?: string;
  readonly credentials?: Credentials | undefined;
  readonly body?: Buffer | undefined;
}

/** Returns the ids of the topics for which the client means its request, or undefined if it names none. */
export function topicIdsOf({ headers }: Pick<RequestHead, 'headers'>): string | undefined {
  return headers['bitacora-topic-id'];
}
