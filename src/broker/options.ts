import { logLevels } from '../runtime/log-levels.ts';
import type { IssuerSettings } from '../runtime/logins/settings.ts';
import {
  advertisedList,
  boolean,
  filePath,
  folderPath,
  integer,
  listenerList,
  oneOf,
} from '../runtime/options/option-types.ts';
import { byteSize, milliseconds } from '../runtime/options/quantities.ts';
import type { Options } from '../runtime/options/read-options.ts';
import type { Guards } from '../runtime/view-guards.ts';
import { defaultGroupSettings } from './groups/settings.ts';
import type { ListenerOptions } from './server/broker-server.ts';
import type { FlushPolicy } from './storage/log-types.ts';

/** The options of a broker. They are plain data, so that they can be sent to a worker thread. */
export interface BrokerOptions {
  /** The folder for the broker's files. It is created if it is missing. */
  readonly folder: string;
  readonly listeners: readonly ListenerOptions[];
  readonly flush: FlushPolicy;
  /** Whether to start even if records that were on the disk are now lost. */
  readonly acceptsDataLoss?: boolean;
  /** The file with names, tokens and rights (ACCESS_FILE). Without it, every client may do everything. */
  readonly accessFile: string | undefined;
  /** The identity providers whose JWTs the broker accepts when it starts. The list can be changed later. */
  readonly issuers?: readonly IssuerSettings[] | undefined;
  /** The views of the node that hosts the broker. No right to write may get around them. */
  readonly guards?: Guards | undefined;
  readonly connectionsMax: number;
  /**
   * The size limit of a request. If undefined, the limit is `requestBytesPreset`, or more if a topic allows larger
   * messages.
   */
  readonly requestBytesMax: number | undefined;
  /** The number of partitions of a topic that is created without a partition count. */
  readonly defaultPartitions: number;
  readonly autoCreateTopics: boolean;
  /**
   * How long a new group waits for more members before it assigns partitions. Waiting avoids a second rebalance when
   * members start together.
   */
  readonly groupInitialRebalanceDelayMs: number;
  /** How long a member of a group with the consumer protocol may be silent before it loses its partitions. */
  readonly groupSessionMs: number;
  readonly compactionIntervalMs: number;
  readonly retentionIntervalMs: number;
  /**
   * When the disk is fuller than this, the broker deletes the oldest segments of topics with the cleanup policy
   * `delete`. If undefined, the disk may fill up.
   */
  readonly diskUsedPercentMax: number | undefined;
}

/**
 * The default size limit of a request. It has room for several messages, because a client may write to many partitions
 * at once.
 */
export const requestBytesPreset = 16 * 1024 * 1024;

/** The options that a node passes on to the embedded broker that it starts. */
export const embeddedBrokerOptions = {
  brokerPort: {
    env: 'BROKER_PORT',
    type: integer(1, 65535),
    default: '9092',
    help: 'Port of this machine on which a node looks for Kafka if BROKER_LIST is not set. If nothing answers there, the node starts the embedded broker on it.',
  },
  dataDir: {
    env: 'DATA_DIR',
    type: folderPath,
    default: './data',
    help: 'Folder for snapshots and for the data of the embedded broker.',
  },
  brokerFlush: {
    env: 'BROKER_FLUSH',
    type: oneOf('none', 'interval', 'acks-all'),
    default: 'acks-all',
    help: 'When the embedded broker forces data to disk. none: when the system does. interval: every second. acks-all: also before it acknowledges a write with acks=all. Acknowledged data always survives a killed process, but a power cut only with acks-all.',
  },
  acceptDataLoss: {
    env: 'ACCEPT_DATA_LOSS',
    type: boolean,
    default: 'false',
    help: 'Start the embedded broker although files of its topics are missing or damaged, and go on without the lost records. For one start, which reads all files.',
  },
  accessFile: {
    env: 'ACCESS_FILE',
    type: filePath,
    help: 'File with the tokens and rights of clients, for the HTTP API, the Avro, Redis and SQL ports and the embedded broker. The command "bitacora access add" writes it. Changes take effect without a restart. See docs/ACCESS.md.',
  },
} as const satisfies Options;

/** Every option of `bitacora broker`. */
export const brokerOptions = {
  ...embeddedBrokerOptions,
  brokerFlush: { ...embeddedBrokerOptions.brokerFlush, flag: 'flush' },
  // Port 0 is allowed here. A program that starts the broker this way finds the chosen port in the broker's first line
  // of output.
  brokerPort: {
    ...embeddedBrokerOptions.brokerPort,
    flag: 'port',
    type: integer(0, 65535),
    help: 'Port for clients on localhost. 0 picks a free port.',
  },
  listeners: {
    env: 'BROKER_LISTENERS',
    type: listenerList,
    defaultNote: 'PLAINTEXT://localhost:PORT, over IPv4 and IPv6; SASL_PLAINTEXT with ACCESS_FILE',
    help: 'Addresses to listen on, each with its security protocol. Overrides the port.',
  },
  advertise: {
    env: 'BROKER_ADVERTISE',
    type: advertisedList,
    defaultNote: 'the address of the listener; 127.0.0.1 for localhost',
    help: 'Addresses that clients are told to connect to, one for each listener. Needed if a listener’s own address cannot be reached by clients.',
  },
  tlsCertFile: {
    env: 'BROKER_TLS_CERT_FILE',
    type: filePath,
    help: 'PEM file with the certificate for SSL and SASL_SSL listeners.',
  },
  tlsKeyFile: { env: 'BROKER_TLS_KEY_FILE', type: filePath, help: 'PEM file with the private key of the certificate.' },
  tlsClientCaFile: {
    env: 'BROKER_TLS_CLIENT_CA_FILE',
    type: filePath,
    help: 'PEM file with certificate authorities. If set, TLS clients need a certificate from one of them.',
  },
  allowAnonymous: {
    env: 'ALLOW_ANONYMOUS',
    type: boolean,
    default: 'false',
    help: 'Allow listeners that other machines can reach and that ask for neither a token nor a certificate.',
  },
  connectionsMax: {
    env: 'BROKER_CONNECTIONS_MAX',
    type: integer(1, 1_000_000),
    default: '10000',
    help: 'Most connections at a time. Further ones are refused.',
  },
  requestBytesMax: {
    env: 'BROKER_REQUEST_BYTES_MAX',
    type: byteSize(1_024, 1_073_741_824),
    defaultNote: '16 MiB, or more if a topic allows larger messages',
    help: 'Largest request. A larger one closes its connection.',
  },
  defaultPartitions: {
    env: 'BROKER_DEFAULT_PARTITIONS',
    type: integer(1, 1_000),
    default: '1',
    help: 'Number of partitions of a new topic, if the client does not set it.',
  },
  autoCreateTopics: {
    env: 'BROKER_AUTO_CREATE_TOPICS',
    type: boolean,
    default: 'true',
    help: 'Create a topic when a client uses one that does not exist.',
  },
  groupDelayMs: {
    env: 'BROKER_GROUP_DELAY_MS',
    type: milliseconds(0, 300_000),
    default: '0',
    help: 'How long a new consumer group waits for more members before it assigns partitions. Avoids rebalances when many consumers start together.',
  },
  groupSessionMs: {
    env: 'BITACORA_BROKER_GROUP_SESSION_MS',
    type: milliseconds(1_000, 1_800_000),
    default: String(defaultGroupSettings.consumerSessionTimeoutMs),
    help: 'How long a consumer with group.protocol=consumer may be silent before it loses its partitions. It sends nine heartbeats in that time.',
  },
  compactionIntervalMs: {
    env: 'BROKER_COMPACTION_INTERVAL_MS',
    type: milliseconds(100, 86_400_000),
    default: '15000',
    help: 'How often to check for logs that need compaction.',
  },
  retentionIntervalMs: {
    env: 'BROKER_RETENTION_INTERVAL_MS',
    type: milliseconds(100, 86_400_000),
    default: '300000',
    help: 'How often to delete segments that exceed the retention of their topic.',
  },
  diskPercentMax: {
    env: 'BROKER_DISK_PERCENT_MAX',
    type: integer(1, 100),
    help: 'If the disk is fuller than this, delete the oldest segments of topics whose cleanup.policy includes delete. If unset, only the retention of each topic counts.',
  },
  metricsPort: {
    env: 'BROKER_METRICS_PORT',
    type: integer(0, 65535),
    help: 'Port on localhost for metrics in Prometheus’ format, at /metrics. If unset, there are none.',
  },
  logLevel: {
    env: 'LOG_LEVEL',
    type: oneOf(...logLevels),
    default: 'info',
    help: 'Lowest level to log.',
  },
} as const satisfies Options;
