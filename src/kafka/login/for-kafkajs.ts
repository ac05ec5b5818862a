import { createRequire } from 'node:module';
import type { Mechanism } from 'kafkajs';
import { TokenError } from '../../runtime/token-source.ts';
import { WireClientError } from '../connection/client-error.ts';
import { lifetimeUsed, type SaslMechanism } from './mechanism.ts';

/**
 * A private class of kafkajs. It logs one connection in when the connection opens, and again before each session ends.
 */
interface Authenticator {
  readonly connection: {
    readonly sasl: Mechanism;
    readonly authenticatedAt: unknown;
    reauthenticationThreshold: number;
    disconnect(): Promise<unknown>;
  };
  /** The lifetime of the session in milliseconds. */
  readonly sessionLifetime: string;
  authenticate(): Promise<void>;
}

/** The size of the length prefix that kafkajs puts before each SASL message. */
const lengthBytes = 4;

/**
 * The mechanisms that this module has made. The patch below leaves other kafkajs clients of the embedding program
 * unchanged.
 */
const ours = new WeakSet<Mechanism>();

const { prototype } = createRequire(import.meta.url)('kafkajs/src/broker/saslAuthenticator') as {
  prototype: Authenticator;
};
const { authenticate } = prototype;
prototype.authenticate = async function (this: Authenticator) {
  const { connection } = this;
  if (!ours.has(connection.sasl)) return authenticate.call(this);
  const isRepeat = connection.authenticatedAt !== null;
  try {
    await authenticate.call(this);
  } catch (error) {
    // Disconnect, because kafkajs would keep the half-authenticated connection, on which the broker refuses every
    // request.
    await connection.disconnect();
    throw asKafkajsError(error as Error, isRepeat);
  }
  // Make kafkajs log in again after the fraction `lifetimeUsed` of the session. By default, it logs in again for each
  // request in the last 10 s of a session, but a broker allows only one login a second.
  connection.reauthenticationThreshold = Math.ceil(Number(this.sessionLifetime) * (1 - lifetimeUsed));
};

/** Converts a mechanism into the value for the `sasl` option of kafkajs. */
export function forKafkajs(mechanism: SaslMechanism): Mechanism {
  const sasl: Mechanism = {
    mechanism: mechanism.name,
    authenticationProvider: ({ host, port, saslAuthenticate }) => {
      const send = async (message: Buffer): Promise<Buffer> => {
        const framed = Buffer.concat([Buffer.alloc(lengthBytes), message]);
        framed.writeInt32BE(message.length);
        const answer = await saslAuthenticate<Buffer>({
          request: { encode: () => framed },
          response: { decode: async (bytes) => bytes.subarray(lengthBytes), parse: (bytes) => bytes },
        }).catch((error: Error & { retriable?: boolean }) => {
          throw new WireClientError(error.retriable === true ? 'closed' : 'login-refused', error.message);
        });
        return answer as Buffer;
      };
      return { authenticate: () => mechanism.authenticate(send, `${host}:${port}`) };
    },
  };
  ours.add(sasl);
  return sasl;
}

/**
 * Converts a login error into one with a kafkajs name, because kafkajs and its callers decide by the name whether to
 * retry. A failed re-login is retriable, because it may work on a new connection.
 */
function asKafkajsError(error: Error, isRepeat: boolean): Error {
  const isOwn = error instanceof WireClientError;
  if (!isOwn && !isRepeat) return error;
  const retriable = isRepeat || (isOwn && error.kind !== 'login-refused');
  const name = retriable ? 'KafkaJSConnectionError' : 'KafkaJSSASLAuthenticationError';
  const Fault = error.cause instanceof TokenError ? TokenError : Error;
  return Object.assign(new Fault(error.message), { name, retriable });
}
