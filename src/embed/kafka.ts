import { KafkaClient } from '../kafka/client.ts';
import { checkLogin } from '../kafka/login/settings.ts';
import {
  type Compression,
  compressions,
  type KafkaConnection,
  type SaslSettings,
  type TlsSettings,
  unpackedBytesRange,
} from '../kafka/options.ts';
import { systemClock } from '../runtime/clock.ts';
import { BitacoraError } from '../runtime/errors.ts';
import { type Logger, loggerTo } from '../runtime/logger.ts';
import { checkFixed } from '../runtime/options/fixed-settings.ts';

/** A logger that gets one line for each event, such as `console`. */
export interface LogLines {
  error(line: string): void;
  warn(line: string): void;
  info(line: string): void;
  debug(line: string): void;
}

export interface DefaultsOption {
  /** There is one set of defaults, so this option changes nothing. */
  readonly defaults?: '0.5' | undefined;
}

export interface KafkaOptions extends DefaultsOption {
  /** The `host:port` of one or more brokers. The other brokers are discovered through them. */
  readonly brokers: readonly string[];
  /** Turns TLS on. Pass `true`, or certificates in PEM format. */
  readonly tls?: TlsSettings | boolean | undefined;
  /** How to log in: with a password, an OAuth token, or AWS's IAM. */
  readonly sasl?: SaslSettings | undefined;
  /** Names this program in Kafka's logs and quotas. */
  readonly clientId?: string;
  /** The rack or zone of this machine, as in the brokers' `broker.rack`. Records are read from a replica there. */
  readonly rack?: string | undefined;
  /** Compresses the batches that are written. The default is `none`. */
  readonly compression?: Compression | undefined;
  /** Records are batched into one request up to this many bytes. The default is 1,000,000. */
  readonly requestBytesMax?: number | undefined;
  /** A compressed batch is read only if it unpacks to at most this many bytes. The default is 128 MiB. */
  readonly unpackedBytesMax?: number | undefined;
  /** The longest time that a write waits for Kafka. */
  readonly writeTimeoutMs?: number;
  /** By default, nothing is logged. */
  readonly logger?: LogLines;
}

/** The connections to a Kafka cluster, for several tables. */
export class Kafka {
  /** Not part of the public interface. */
  readonly connection: KafkaConnection;
  /** Not part of the public interface. */
  readonly client: KafkaClient;
  readonly logger: Logger;
  readonly writeTimeoutMs: number;

  constructor(options: KafkaOptions) {
    const { brokers, tls, sasl, clientId = 'bitacora', rack, compression, writeTimeoutMs = 10_000 } = options;
    if (rack !== undefined && (typeof rack !== 'string' || rack.length > 255)) {
      throw new TypeError('rack must be text of at most 255 characters');
    }
    if (compression !== undefined && !compressions.includes(compression)) {
      throw new TypeError(`compression is ${JSON.stringify(compression)}: use one of ${compressions.join(', ')}`);
    }
    const { requestBytesMax, unpackedBytesMax } = options;
    if (requestBytesMax !== undefined && !(requestBytesMax >= 1)) {
      throw new TypeError('requestBytesMax must be a number of at least 1');
    }
    const { min, max } = unpackedBytesRange;
    if (
      unpackedBytesMax !== undefined &&
      !(Number.isInteger(unpackedBytesMax) && unpackedBytesMax >= min && unpackedBytesMax <= max)
    ) {
      throw new TypeError(`unpackedBytesMax must be a whole number from ${min} to ${max}`);
    }
    if (sasl !== undefined) checkLogin(sasl);
    checkFixed(options);
    this.logger = loggerTo(options.logger);
    this.writeTimeoutMs = writeTimeoutMs;
    this.connection = {
      brokers,
      clientId,
      tls: tls === true ? {} : tls || undefined,
      sasl,
      rack,
      compression,
      requestBytesMax,
      unpackedBytesMax,
    };
    const { connection } = this;
    this.client = new KafkaClient({ connection, writeTimeoutMs, clock: systemClock, logger: this.logger });
  }

  /** Closes the connections. Close the tables first. */
  close(): Promise<void> {
    return this.client.stop();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Opening fails if Kafka has not described the topic within this time. Reading the topic may take longer. */
const connectWithinMs = 30_000;

/**
 * Keeps the process alive, even while Kafka is down, until the returned function is called. Calls `check` once, after
 * `connectWithinMs`.
 */
export function whileOpen(check: () => void): () => void {
  const keeper = setInterval(() => {}, 2 ** 30);
  const cancel = systemClock.after(connectWithinMs, check);
  return () => {
    clearInterval(keeper);
    cancel();
  };
}

export function noAnswer(reason: string | undefined): BitacoraError {
  return new BitacoraError('log_unavailable', `Kafka did not answer within ${connectWithinMs} ms: ${reason}.`);
}
