import type { Logger } from '../../runtime/logger.ts';

/** Sends one message of the mechanism and resolves with the broker's answer. */
export type SaslSend = (message: Buffer) => Promise<Buffer>;

/** A SASL mechanism. Both the node's own client and kafkajs use it to log in. */
export interface SaslMechanism {
  /** The mechanism's name in Kafka's SaslHandshake request. */
  readonly name: string;
  /**
   * Logs one connection in at `broker` (`host:port`). Rejects with what `send` rejects with, or with a
   * `WireClientError`.
   */
  authenticate(send: SaslSend, broker: string): Promise<void>;
  /** Renews credentials that expire, until the returned function is called. */
  keepFresh?(logger: Logger): () => void;
}

/**
 * A client logs in again after this fraction of a login's lifetime, because the broker closes the connection at its end
 * (KIP-368).
 */
export const lifetimeUsed = 0.85;
