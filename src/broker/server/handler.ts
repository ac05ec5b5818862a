import type { Api, Message, MessageInput, MessageValue, Versions } from '../../kafka/protocol/schema.ts';
import type { Login } from '../security/broker-access.ts';
import type { ClientAccess } from '../security/client-access.ts';

export interface RequestContext {
  readonly version: number;
  readonly clientId: string;
  readonly clientHost: string;
  /** The size of the request without its length prefix. */
  readonly requestBytes: number;
  readonly connection: ConnectionState;
  /** The client's rights for this request. */
  readonly access: ClientAccess;
  /** Aborted when the connection closes. */
  readonly signal: AbortSignal;
}

export interface ConnectionState {
  readonly listener: Listener;
  /**
   * The SASL message that must come next: `login` has a Kafka header, and `raw login`, which follows SaslHandshake
   * version 0, has none.
   */
  expects: 'login' | 'raw login' | undefined;
  /** The client's login, or undefined if the client has not logged in or needs no login. */
  login: Login | undefined;
}

export interface Listener {
  /** The address that clients are told to connect to. */
  readonly advertisedHost: string;
  readonly advertisedPort: number;
  readonly requiresLogin: boolean;
}

/**
 * The messages of one API, and the code that handles them. `handle` may throw a `KafkaError`, and any other exception
 * counts as a bug. The client gets an error response in both cases.
 */
export interface Handler extends Api {
  /** The versions that ApiVersions lists, which may be more than those supported. */
  readonly advertised: Versions;
  handle(context: RequestContext, body: unknown): Promise<unknown> | unknown;
  /**
   * Returns the response for an error. Returns undefined if the response has no field for an error; the broker then
   * closes the connection.
   */
  failure(errorCode: number, errorMessage: string, body: unknown): unknown;
}

/** Extra fields of a response that tell the connection how to manage its memory. They are not sent to the client. */
export interface ResponseHints {
  /** The estimated size of the response without its records, used to size the buffer for encoding it. */
  readonly expectedBytes?: number;
  /** Called once, when the answer is sent or dropped and its records are no longer needed. */
  readonly release?: () => void;
}

interface HandlerParts<Q extends Message, S extends Message> {
  readonly advertised?: Versions;
  /** Returns the response, or undefined if the client expects none. */
  handle(
    context: RequestContext,
    body: MessageValue<Q>,
  ): Promise<MessageInput<S> | undefined> | MessageInput<S> | undefined;
  /**
   * Builds the response for a request that has failed. If a handler lacks this method, the response consists of
   * `errorCode` and `errorMessage`. If the API's response schema has no field `errorCode` either, the broker closes the
   * connection instead.
   */
  failure?(errorCode: number, errorMessage: string, body: MessageValue<Q>): MessageInput<S> | undefined;
}

export function handler<Q extends Message, S extends Message>(
  { request, response }: Api<Q, S>,
  parts: HandlerParts<Q, S>,
): Handler {
  return {
    request,
    response,
    advertised: parts.advertised ?? request.versions,
    handle: (context, body) => parts.handle(context, body as MessageValue<Q>),
    failure: (errorCode, errorMessage, body) => {
      if (parts.failure !== undefined) return parts.failure(errorCode, errorMessage, body as MessageValue<Q>);
      return response.fields.errorCode === undefined ? undefined : { errorCode, errorMessage };
    },
  };
}
