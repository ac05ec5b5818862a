import type { Socket } from 'node:net';

/** These header fields can affect a request for one key. The short way skips others, so its steps cannot name them. */
export const keyFieldNames = [
  'host',
  'connection',
  'upgrade',
  'content-length',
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
] as const;

export type KeyFields = { [Name in (typeof keyFieldNames)[number]]?: string | undefined };

/** The part of a request that both node:http and the short way provide. */
export interface RequestHead {
  readonly method?: string | undefined;
  readonly url?: string | undefined;
  readonly headers: Readonly<KeyFields>;
  readonly socket: Socket;
}

/** Returns the ids of the topics for which the client means its request, or undefined if it names none. */
export function topicIdsOf({ headers }: Pick<RequestHead, 'headers'>): string | undefined {
  return headers['bitacora-topic-id'];
}
