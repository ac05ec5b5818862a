import type { ClientCredentials } from '../runtime/client-credentials.ts';
import type { TokenFunction } from '../runtime/token-source.ts';

export interface KafkaConnection {
  /** The `host:port` of the bootstrap brokers. The client learns the addresses of the other brokers from them. */
  readonly brokers: readonly string[];
  readonly clientId: string;
  readonly tls: TlsSettings | undefined;
  readonly sasl: SaslSettings | undefined;
  /**
   * A callback that supplies the login if `sasl` is undefined. Use it for a broker that may or may not require a login.
   * It is called for each connection.
   */
  readonly login?: () => SaslSettings | undefined;
  /**
   * The client's rack. It is compared with `broker.rack` to read from the nearest replica (KIP-392). Without it, the
   * client reads from the leaders.
   */
  readonly rack?: string | undefined;
  /** The codec for the batches that are written. By default, they are not compressed. */
  readonly compression?: Compression | undefined;
  /**
   * The size limit for combining records into one request. A larger record is sent alone. The default is
   * `defaultRequestBytesMax`.
   */
  readonly requestBytesMax?: number | undefined;
  /** The most bytes to which one batch may unpack. See `unpackedBytesRange`. */
  readonly unpackedBytesMax?: number | undefined;
}

/**
 * The range and the default of `unpackedBytesMax`. The default keeps a small batch that expands enormously from
 * exhausting the memory. The zstd decoder has no room for much more than `max`.
 */
export const unpackedBytesRange = { min: 1024 * 1024, default: 128 * 1024 * 1024, max: 1024 * 1024 * 1024 } as const;

/**
 * The default size limit of a request. Azure Event Hubs closes the connection if a request has more than 1,046,528
 * bytes.
 */
export const defaultRequestBytesMax = 1_000_000;

/**
 * The codecs for writing. zstd is missing, because every package that compresses it on Node.js 20 needs a compiler to
 * install.
 */
export const compressions = ['none', 'gzip', 'snappy', 'lz4'] as const;
export type Compression = (typeof compressions)[number];

/**
 * The certificates and the key, in PEM format. The properties are read for each connection, so they may be getters: do
 * not copy the settings.
 */
export interface TlsSettings {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  /** Whether to also trust the certificates in `ca` that are not self-signed, such as intermediate authorities. */
  readonly allowPartialTrustChain?: boolean;
}

/**
 * The settings of a SASL login. Do not copy the object: `username` and `password` may be getters that return renewed
 * values.
 */
export type SaslSettings = PasswordLogin | OAuthLogin | AwsLogin;

export interface PasswordLogin {
  readonly mechanism: 'plain' | 'scram-sha-256' | 'scram-sha-512';
  readonly username: string;
  readonly password: string;
}

/**
 * The settings of an OAUTHBEARER login. The token comes from an OAuth server, from a file that another program renews,
 * or from a function.
 */
export type OAuthLogin = {
  readonly mechanism: 'oauthbearer';
  readonly extensions?: SaslExtensions | undefined;
} & (ClientCredentials | { readonly tokenFile: string } | { readonly token: TokenFunction });

/**
 * Name-value pairs that are sent to the broker with the token, such as Confluent Cloud's `logicalCluster` and
 * `identityPoolId`.
 */
export type SaslExtensions = Readonly<Record<string, string>>;

export interface AwsLogin {
  readonly mechanism: 'aws-msk-iam';
  readonly region: string;
  /** The id of an access key. Without it, the AWS SDK looks for credentials in its usual places. */
  readonly username?: string | undefined;
  /** The AWS secret access key. `username` holds the matching access key id. */
  readonly password?: string | undefined;
}
