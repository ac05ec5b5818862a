import { embeddedBrokerOptions } from '../../broker/options.ts';
import { keepPastType } from '../../kafka/follow/kept-past.ts';
import { kafkaOptions } from '../../kafka/settings/kafka-options.ts';
import { defaultTopic } from '../../node/table-settings.ts';
import { logLevels } from '../../runtime/log-levels.ts';
import { fixedOption } from '../../runtime/options/fixed-settings.ts';
import {
  boolean,
  eachTopic,
  filePath,
  host,
  hostPortList,
  integer,
  nodeOfSeveral,
  oneOf,
  onOff,
  originList,
  text,
  topicList,
  topicName,
  zookeeperConnect,
} from '../../runtime/options/option-types.ts';
import { byteSize, milliseconds } from '../../runtime/options/quantities.ts';
import type { Options } from '../../runtime/options/read-options.ts';
import { keyFormatType, schemaPathOption, valueFormatType } from './format-options.ts';
import { indexEntries, keptFieldEntries } from './index-settings.ts';
import { registryOptions } from './registry-options.ts';
import { sqlOptions } from './sql-options.ts';
import { typeEntries } from './type-settings.ts';

/**
 * Accepts any text, because OpenTelemetry’s variables must never stop a node. `traceSettings` warns if the text is not
 * a URL.
 */
const collectorUrl = text(/^.+$/s, 'URL', 'URL');

/** Every option of a node. `--help` and docs/CONFIGURATION.md are generated from this table. */
export const options = {
  configFile: {
    env: 'CONFIG_FILE',
    type: filePath,
    help: 'YAML or JSON file with options, and with settings for each table. Flags and variables win over it. A node follows changes of its tables without a restart. See docs/CONFIGURATION.md.',
  },
  defaults: fixedOption('defaults', 'BITACORA_DEFAULTS'),
  ...kafkaOptions,
  ...embeddedBrokerOptions,
  kafkaTopic: {
    env: 'KAFKA_TOPIC',
    type: topicList,
    default: defaultTopic,
    help: 'Topic to serve, or several, each as a table of its own; requests that name no table go to the first, or to DEFAULT_TABLE. See CREATE_TOPIC for one that does not exist, and ALLOW_RETENTION for one from which Kafka deletes old records. It cannot be combined with tables in CONFIG_FILE.',
  },
  defaultTable: {
    env: 'DEFAULT_TABLE',
    type: { ...topicName, label: 'name of a table' },
    defaultNote: 'the first table',
    help: 'Table for requests that name none.',
  },
  clusterName: {
    env: 'CLUSTER_NAME',
    type: topicName,
    defaultNote: 'the first topic of KAFKA_TOPIC; with tables in CONFIG_FILE, bitacora',
    help: 'Unless PEERS or ZOOKEEPER_HOST is set, nodes find each other through the topic CLUSTER_NAME-members. With tables in CONFIG_FILE, they also record swaps there; with PEERS or ZOOKEEPER_HOST, only if this is set.',
  },
  strictClusterName: fixedOption('strictClusterName', 'BITACORA_STRICT_CLUSTER_NAME'),
  createTopic: {
    env: 'CREATE_TOPIC',
    type: boolean,
    default: 'false',
    help: 'Create topics that do not exist. Without it, the node creates only topics of its own embedded broker, and the one named bitacora.',
  },
  allowRetention: {
    env: 'ALLOW_RETENTION',
    type: boolean,
    default: 'false',
    help: 'Serve topics from which Kafka deletes old records: those with delete in cleanup.policy, and a limit in retention.ms or retention.bytes. A value vanishes when Kafka deletes its record. It also allows writes to a topic whose settings the login may not read.',
  },
  rows: {
    env: 'ROWS',
    type: oneOf('keys', 'records'),
    default: 'keys',
    help: 'What a row is: the last value of a key, or one record. A table of records is read-only, and needs neither keys nor compaction.',
  },
  since: {
    env: 'SINCE',
    type: milliseconds(1_000, 315_360_000_000),
    defaultNote: 'no limit',
    help: 'How far back a table of records reaches, such as 24h. It also drops its oldest records when memory is short.',
  },
  keep: {
    env: 'KEEP',
    type: oneOf('all', 'rows'),
    default: 'all',
    help: 'What the node keeps of a value. rows: only the JSON of its row, which takes far less memory than a change event. The table is read-only then. See docs/FORMATS.md.',
  },
  keepFields: {
    env: 'KEEP_FIELDS',
    type: keptFieldEntries,
    defaultNote: 'all fields',
    help: 'With KEEP=rows, the only fields to keep, such as id,name,address.city.',
  },
  readOnly: {
    env: 'READ_ONLY',
    type: boolean,
    default: 'false',
    help: 'Refuse all writes. The node then needs only the right to read from Kafka. Without the right to write to the topic through which nodes find each other, set PEERS.',
  },
  kafkaPartitions: {
    env: 'KAFKA_PARTITIONS',
    type: integer(1, 1024),
    default: '1',
    help: 'Number of partitions if this node creates the topic. Ignored for an existing topic.',
  },
  keepPast: {
    env: 'KEEP_PAST',
    type: keepPastType,
    defaultNote: '1d for a topic that the node creates',
    help: 'How long Kafka should keep overwritten and deleted values for an undo, such as 7d. A topic that this node creates gets it as min.compaction.lag.ms. An existing topic that keeps less is reported, and not altered. 0 asks for nothing.',
  },
  apiPort: { env: 'API_PORT', type: integer(1, 65535), default: '8082', help: 'Port of the HTTP API.' },
  apiHost: {
    env: 'API_HOST',
    type: host,
    default: '127.0.0.1',
    help: 'Address that the HTTP API and the Avro, Redis and SQL ports listen on. An address that other machines can reach also needs ACCESS_FILE or ALLOW_ANONYMOUS=true.',
  },
  avroPort: {
    env: 'AVRO_PORT',
    type: integer(1, 65535),
    defaultNote: 'API_PORT + 100',
    help: 'Port for binary clients, which speak Avro RPC.',
  },
  redisPort: {
    env: 'REDIS_PORT',
    type: integer(1, 65535),
    defaultNote: 'off',
    help: 'Port for clients of Redis, which use the default table unless BITACORA_REDIS_PREFIXES is on. It listens on API_HOST, with the same tokens and the same TLS as the HTTP API. See docs/REDIS.md.',
  },
  redisSplitTransactions: {
    env: 'REDIS_SPLIT_TRANSACTIONS',
    type: boolean,
    default: 'false',
    help: 'Let MULTI without WATCH have keys in several partitions. It is then atomic only in each partition, which is enough for caches that use it as a pipeline.',
  },
  redisAtomicMset: {
    env: 'REDIS_ATOMIC_MSET',
    type: boolean,
    default: 'true',
    help: 'Make each MSET atomic, and refuse one that cannot be, as with keys in several partitions. The table then gets owners, which need more rights in Kafka. false: set each key by itself. See docs/REDIS.md.',
  },
  redisPrefixes: {
    env: 'BITACORA_REDIS_PREFIXES',
    type: boolean,
    default: 'false',
    help: 'Let a Redis key TABLE:KEY name a key of that table. Other keys belong to the default table. See docs/REDIS.md.',
  },
  redisTransactionMaxMs: {
    env: 'REDIS_TRANSACTION_MAX_MS',
    type: milliseconds(100, 3_600_000),
    default: '1000',
    help: 'How long a Redis transaction that writes, or a script, may run. The main thread does nothing else meanwhile. One that writes runs at the owner of its keys, so give all nodes the same value.',
  },
  redisAllowFlush: {
    env: 'REDIS_ALLOW_FLUSH',
    type: boolean,
    default: 'false',
    help: 'Let FLUSHDB and FLUSHALL delete all keys of the default table even if its topic is not the one named bitacora.',
  },
  ...sqlOptions,
  logBytesMax: {
    env: 'BITACORA_LOG_BYTES_MAX',
    type: byteSize(64 * 1024),
    default: '10GiB',
    help: 'How many bytes one query over the log may fetch from Kafka. A result that this limit has cut says so.',
  },
  logBytesPerSecond: {
    env: 'BITACORA_LOG_BYTES_PER_SECOND',
    type: byteSize(64 * 1024),
    defaultNote: 'no limit',
    help: 'How many bytes all queries over the log together may fetch from Kafka in a second.',
  },
  logThreads: {
    env: 'BITACORA_LOG_THREADS',
    type: integer(0, 64),
    defaultNote: 'one less than the processors of the machine or container, up to 8',
    help: 'How many threads beside the main one may unpack, search and decode large reads of Kafka. 0: the main thread does everything.',
  },
  readThreads: {
    env: 'READ_THREADS',
    type: integer(0, 64),
    default: '0',
    help: 'Threads that hold the connections of HTTP and Redis clients, and answer plain reads from memory. 0: the main thread does everything. They help when reads keep the main thread busy. Leave one processor for the main thread. Values above 1 require Linux and Node.js 22.12 or newer.',
  },
  apiTlsCertFile: {
    env: 'API_TLS_CERT_FILE',
    type: filePath,
    help: 'PEM file with a certificate for NODENAME. If set, the HTTP API and the Avro, Redis and SQL ports speak TLS only, and the node expects the same of other nodes. It reads the file again when it changes.',
  },
  apiTlsKeyFile: {
    env: 'API_TLS_KEY_FILE',
    type: filePath,
    help: 'PEM file with the private key of the certificate.',
  },
  apiTlsClientCaFile: {
    env: 'API_TLS_CLIENT_CA_FILE',
    type: filePath,
    help: 'PEM file with certificate authorities. Clients can log in with a certificate from one of them, if ACCESS_FILE has its common name.',
  },
  recordAuthor: {
    env: 'RECORD_AUTHOR',
    type: boolean,
    default: 'false',
    help: 'Give each record that a client writes the header bitacora-author, with the name of its token. Needs ACCESS_FILE. See docs/EXPLORE.md.',
  },
  auditLog: {
    env: 'BITACORA_AUDIT_LOG',
    type: filePath,
    help: "File that gets a line for each query over the log, SQL statement, agent's call, diff and undo. They are refused while it cannot be written. See docs/ACCESS.md.",
  },
  allowAnonymous: {
    env: 'ALLOW_ANONYMOUS',
    type: boolean,
    default: 'false',
    help: 'Let everybody who can reach API_HOST read and write, without a token. Also accepts requests for any host name.',
  },
  apiIdleTimeoutMs: {
    env: 'BITACORA_API_IDLE_TIMEOUT_MS',
    type: milliseconds(1_000, 3_600_000),
    default: '65000',
    help: 'How long an idle HTTP connection stays open. Keep it above the time for which a load balancer reuses connections, or some requests get 502.',
  },
  drainMs: {
    env: 'BITACORA_DRAIN_MS',
    type: milliseconds(0, 600_000),
    default: '0',
    help: 'How long a node goes on serving after SIGTERM while it reports that it is not ready. Set it above the time that your load balancer needs to notice.',
  },
  allowedOrigins: {
    env: 'ALLOWED_ORIGINS',
    type: originList,
    help: 'Origins of web pages that may use the HTTP API (CORS), besides pages of the node itself.',
  },
  clusterSecret: {
    env: 'CLUSTER_SECRET',
    type: text(/^.{16,}$/s, 'at least 16 characters'),
    help: 'The same random text on all nodes. They sign with it what they tell each other, and ignore everything else. See docs/ACCESS.md.',
    secret: true,
  },
  nodename: {
    env: 'NODENAME',
    type: host,
    defaultNote: 'API_HOST, or the machine’s host name if API_HOST is 0.0.0.0 or ::',
    help: 'Host name or address at which other nodes reach this one. NODENAME:API_PORT identifies the node, so it must be unique.',
  },
  zookeeperHost: {
    env: 'ZOOKEEPER_HOST',
    type: zookeeperConnect,
    help: 'ZooKeeper servers through which nodes find each other.',
  },
  peers: {
    env: 'PEERS',
    type: hostPortList,
    help: 'Addresses (NODENAME:API_PORT) of all nodes, if they should not find each other by themselves. The same list works for every node.',
  },
  shard: {
    env: 'SHARD',
    type: nodeOfSeveral,
    help: 'Keep only a part of each table that is not set to be whole, because it is too large for one node. 0/3 is the first of three nodes. Nodes ask each other for keys that they do not keep. Set PARTITIONER too, or each read has to ask. See docs/CLUSTER.md.',
  },
  replicas: {
    env: 'REPLICAS',
    type: integer(1, 1_000),
    defaultNote: '2, with SHARD',
    help: 'How many nodes keep each partition, if SHARD is set.',
  },
  placement: fixedOption('placement', 'BITACORA_PLACEMENT'),
  missLookup: {
    env: 'MISS_LOOKUP',
    type: oneOf('always', 'behind', 'never'),
    default: 'always',
    help: 'When to ask other nodes for a key that this node does not have. behind: only until this node has read the whole topic. Unless this is never, a node that is behind may also ask for all keys of a batch. With SHARD, this has no effect: other nodes are asked for what this one does not keep.',
  },
  strictAtomicReads: fixedOption('strictAtomicReads', 'BITACORA_STRICT_ATOMIC_READS'),
  peerTimeoutMs: {
    env: 'PEER_TIMEOUT_MS',
    type: milliseconds(10, 60_000),
    default: '250',
    help: 'How long to wait for other nodes when looking up a key. A health check waits as long, and at least a second; a node that fails two in a row counts as unreachable.',
  },
  partitioner: {
    env: 'PARTITIONER',
    type: oneOf('auto', 'murmur2', 'crc32', 'fnv1a', 'murmur2-tag'),
    default: 'auto',
    help: 'How this node chooses the partition to write a key to. auto: like most keys of the topic. murmur2: like Java clients, kafkajs and franz-go. crc32: like librdkafka. fnv1a: like sarama and kafka-go. murmur2-tag: like murmur2, but keys with the same {tag} share a partition, as atomic batches need. The first conditional write, atomic batch or expired value fixes the choice for the topic, until "bitacora rehome" changes it. Keys are read from every partition. If you set this, the node assumes that all producers use the same partitioner: linearizable reads then wait for the key’s partition only.',
  },
  valueFormat: {
    env: 'VALUE_FORMAT',
    type: eachTopic(valueFormatType),
    default: 'auto',
    help: 'How values are written, for JSON in responses and requests. auto: text or bytes, and with SCHEMA_REGISTRY_URL also what its schemas describe. int, long, float and double: as Java’s serializers write them. connect: as Kafka Connect’s converters do. debezium: the rows in its change events, read-only. avro/NAME and protobuf/NAME: a type in BITACORA_SCHEMA_PATH. See docs/FORMATS.md.',
  },
  keyFormat: {
    env: 'KEY_FORMAT',
    type: eachTopic(keyFormatType),
    default: 'auto',
    help: 'How keys are written. With long, ?key=42 finds what Java wrote under the Long 42. With connect, it finds row 42 of Debezium.',
  },
  ...schemaPathOption,
  ...registryOptions,
  orderedIndex: {
    env: 'ORDERED_INDEX',
    type: onOff,
    default: 'on',
    help: 'Keep keys in order, which scans, watches and queries need. off saves about 17 bytes per key.',
  },
  pack: {
    env: 'BITACORA_PACK',
    type: boolean,
    defaultNote: 'true, unless a client may write to the table without reading all of it',
    help: 'Pack the values of tables above 16 MiB, which saves memory and costs some speed. It changes no result. See docs/PRODUCTION.md.',
  },
  indexes: {
    env: 'INDEXES',
    type: indexEntries,
    help: 'Fields of values to keep an index on, such as ean,category+price. Indexes make queries faster, and never change their results. See docs/QUERIES.md.',
  },
  types: {
    env: 'BITACORA_TYPES',
    type: typeEntries,
    help: 'Types for fields that have no schema, such as ts=time,created=epoch_ms,price=number. Queries then compare them as times or numbers. See docs/QUERIES.md.',
  },
  strictColumns: fixedOption('strictColumns', 'BITACORA_STRICT_COLUMNS'),
  newestSchema: {
    env: 'BITACORA_NEWEST_SCHEMA',
    type: boolean,
    defaultNote: 'true for each table that can have it',
    help: 'Give rows of older schemas the defaults and alias names of the newest one. See docs/FORMATS.md.',
  },
  snapshotIntervalMs: {
    env: 'SNAPSHOT_INTERVAL_MS',
    type: milliseconds(0, 86_400_000),
    default: '300000',
    help: 'How often to save the memory to a file in DATA_DIR. A restarted node loads the file and reads only newer records from Kafka. 0 turns snapshots off.',
  },
  memoryMax: {
    env: 'MEMORY_MAX',
    type: byteSize(1_048_576),
    defaultNote: 'what SQL and the rest of the node leave, and at most three quarters of the container or machine',
    help: 'Memory for tables. Once keys and values take 90% of it, the node refuses all writes but deletions (507). If the topic does not fit, the node is not ready and says how much it needs.',
  },
  fitMemory: fixedOption('fitMemory', 'BITACORA_FIT_MEMORY'),
  valueBytesMax: {
    env: 'VALUE_BYTES_MAX',
    type: byteSize(1, 64 * 1024 * 1024),
    default: '1048576',
    help: 'Largest value that the node accepts. An existing topic must allow it too (max.message.bytes).',
  },
  writeTimeoutMs: {
    env: 'WRITE_TIMEOUT_MS',
    type: milliseconds(100, 300_000),
    default: '10000',
    help: 'How long a write may take. After that the response is 503 if nothing was sent to Kafka, or 504 if the outcome is unknown.',
  },
  readTimeoutMs: {
    env: 'READ_TIMEOUT_MS',
    type: milliseconds(10, 300_000),
    default: '5000',
    help: 'How long a session or linearizable read may wait until this node is current enough, and a scan or watch until its keys are sorted. A query has this time for all of its waits, its work and its includes.',
  },
  readyLagMaxMs: {
    env: 'READY_LAG_MAX_MS',
    type: milliseconds(1_000, 3_600_000),
    default: '30000',
    help: 'How far the node may lag behind Kafka, or without Kafka behind a ready peer, before it reports that it is not ready. Older answers get the header Bitacora-Stale-Ms.',
  },
  strictReadiness: fixedOption('strictReadiness', 'BITACORA_STRICT_READINESS'),
  readyFromSnapshot: {
    env: 'READY_FROM_SNAPSHOT',
    type: boolean,
    default: 'false',
    help: 'Report the node as ready when Kafka does not answer at its start and it can only serve its last snapshot.',
  },
  otelExporterOtlpEndpoint: {
    env: 'OTEL_EXPORTER_OTLP_ENDPOINT',
    type: collectorUrl,
    help: 'OpenTelemetry collector to send traces to, such as http://localhost:4318. See docs/PRODUCTION.md.',
  },
  otelExporterOtlpTracesEndpoint: {
    env: 'OTEL_EXPORTER_OTLP_TRACES_ENDPOINT',
    type: collectorUrl,
    help: 'Whole URL to send traces to, such as http://localhost:4318/v1/traces. It replaces OTEL_EXPORTER_OTLP_ENDPOINT.',
  },
  logLevel: {
    env: 'LOG_LEVEL',
    type: oneOf(...logLevels),
    default: 'info',
    help: 'Lowest level to log.',
  },
} as const satisfies Options;
