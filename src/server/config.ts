import { hostname } from 'node:os';
import type { FormatName } from '../formats/formats.ts';
import type { RegistryConnection } from '../formats/registry.ts';
import type { KafkaConnection } from '../kafka/options.ts';
import { kafkaConnection } from '../kafka/settings/kafka-connection.ts';
import type { kafkaOptions } from '../kafka/settings/kafka-options.ts';
import { membersSuffix } from '../runtime/access.ts';
import { FatalError } from '../runtime/errors.ts';
import { canonicalHostPort, isLoopback } from '../runtime/host-port.ts';
import type { ValuesOf } from '../runtime/options/read-options.ts';
import { Shard } from '../table/shard/shard.ts';
import { options } from './options.ts';
import { registryConnection } from './registry-options.ts';
import type { TableList, TableSettings, TableSource } from './table-settings.ts';

/** Added to API_PORT if AVRO_PORT is not set. */
const avroPortDistance = 100;

const [major, minor] = process.versions.node.split('.').map(Number) as [number, number];
const canSharePorts = process.platform === 'linux' && (major > 22 || (major === 22 && minor >= 12));

type Values = ValuesOf<typeof options>;

export type Config = Omit<
  Values,
  keyof typeof kafkaOptions | 'avroPort' | 'nodename' | 'kafkaTopic' | 'peers' | 'shard' | 'replicas'
> & {
  /** One table each. */
  readonly topics: Values['kafkaTopic'];
  readonly tables: TableList;
  /** Absent: the tables never change. */
  readonly tableSource?: TableSource | undefined;
  readonly kafka: KafkaConnection;
  /** undefined: no schema registry. */
  readonly schemaRegistry: RegistryConnection | undefined;
  /** Whether this node may start a broker: the user has not configured a Kafka. */
  readonly mayHostBroker: boolean;
  readonly avroPort: number;
  /** Empty: this node looks for no others. */
  readonly peers: readonly string[] | undefined;
  /** undefined: this node keeps whole tables. */
  readonly shard: Shard | undefined;
  /** `NODENAME:AVRO_PORT`, where binary clients connect. */
  readonly avroSocket: string;
  readonly nodename: string;
  /** undefined: no TLS for clients and other nodes. */
  readonly tls:
    | { readonly certFile: string; readonly keyFile: string; readonly clientCaFile: string | undefined }
    | undefined;
  /** `NODENAME:API_PORT` as in a URL, so that a node has one id however its name is written. */
  readonly nodeId: string;
};

/** Checks options that depend on each other and derives the rest. Throws a `FatalError` of one line. */
export function nodeConfig(values: Values): Config {
  const { apiHost, apiPort, kafkaTopic: topics, peers, zookeeperHost, avroPort = apiPort + avroPortDistance } = values;
  if (!values.allowAnonymous && values.accessFile === undefined && !isLoopback(apiHost)) {
    throw new FatalError(
      `API_HOST is "${apiHost}", so other machines can reach this node: ` +
        'set ACCESS_FILE to a file with tokens ("bitacora access add" makes one), or ALLOW_ANONYMOUS=true to let everybody read and write',
    );
  }
  if (values.allowAnonymous && values.accessFile !== undefined) {
    throw new FatalError('ACCESS_FILE and ALLOW_ANONYMOUS=true contradict each other: unset one');
  }
  const { apiTlsCertFile: certFile, apiTlsKeyFile: keyFile, apiTlsClientCaFile: clientCaFile } = values;
  if ((certFile === undefined) !== (keyFile === undefined)) {
    throw new FatalError('API_TLS_CERT_FILE and API_TLS_KEY_FILE belong together: set both or neither');
  }
  if (clientCaFile !== undefined && (certFile === undefined || values.accessFile === undefined)) {
    throw new FatalError('API_TLS_CLIENT_CA_FILE is set: set API_TLS_CERT_FILE and ACCESS_FILE too');
  }
  if (peers !== undefined && zookeeperHost !== undefined) {
    throw new FatalError('PEERS and ZOOKEEPER_HOST are both set: nodes find each other in one way only, so unset one');
  }
  // Without the secret, whoever may write to the registry could have this node send keys to any address.
  const isAlone = !isLoopback(apiHost) && values.accessFile !== undefined && values.clusterSecret === undefined;
  if (isAlone && zookeeperHost !== undefined) {
    throw new FatalError(
      'ZOOKEEPER_HOST is set, but other machines can reach this node: set CLUSTER_SECRET too, to the same random text on all nodes',
    );
  }
  const shard = shardOf(values);
  if (shard !== undefined && values.accessFile !== undefined && values.clusterSecret === undefined) {
    throw new FatalError(
      'SHARD and ACCESS_FILE are set, so this node has to log in at others: set CLUSTER_SECRET too, to the same random text on all nodes',
    );
  }
  if (values.readThreads > 0 && shard !== undefined) {
    throw new FatalError('READ_THREADS and SHARD cannot be combined: unset one');
  }
  if (values.readThreads > 1 && !canSharePorts) {
    throw new FatalError(
      `READ_THREADS=${values.readThreads} needs Linux and Node.js 22.12 or newer, and this is ${process.version} on ${process.platform}: set READ_THREADS=1, or 0`,
    );
  }
  const taken = topics.find((topic) => topic.endsWith(membersSuffix));
  if (peers === undefined && zookeeperHost === undefined && taken !== undefined) {
    const other = taken.slice(0, -membersSuffix.length);
    throw new FatalError(
      `KAFKA_TOPIC has "${taken}", but nodes that serve topic "${other}" use that name to find each other: ` +
        'choose another topic, or set PEERS or ZOOKEEPER_HOST',
    );
  }
  if (avroPort > 65_535) {
    throw new FatalError(
      `API_PORT is ${apiPort}, so AVRO_PORT would be ${avroPort}, which does not exist: set AVRO_PORT`,
    );
  }
  if (avroPort === apiPort) throw new FatalError(`API_PORT and AVRO_PORT are both ${avroPort}: choose different ports`);
  const isWildcard = apiHost === '0.0.0.0' || apiHost === '::';
  const nodename = values.nodename ?? (isWildcard ? hostname() : apiHost);
  const inUrl = nodename.includes(':') ? `[${nodename}]` : nodename;
  const nodeId = canonicalHostPort(`${inUrl}:${apiPort}`);
  const avroSocket = canonicalHostPort(`${inUrl}:${avroPort}`);
  // A machine may have a name that no URL can have, such as digits only.
  if (nodeId === undefined || avroSocket === undefined) {
    throw new FatalError(`other nodes cannot connect to a host named ${JSON.stringify(nodename)}: set NODENAME`);
  }
  const kafka = kafkaConnection(values, values.brokerPort, `bitacora-${nodeId}`);
  checkFormats(values, topics);
  return {
    ...values,
    topics,
    tables: [tableOf(values, topics[0]), ...topics.slice(1).map((topic) => tableOf(values, topic))],
    kafka,
    schemaRegistry: registryConnection(values),
    // A node needs none of these for the embedded broker of its machine, so whoever sets one means another.
    mayHostBroker: (values.brokerList ?? values.kafkaConfigFile ?? kafka.tls ?? kafka.sasl) === undefined,
    tls: certFile && keyFile ? { certFile, keyFile, clientCaFile } : undefined,
    peers: peers ?? (isAlone ? [] : undefined),
    shard,
    avroPort,
    avroSocket,
    nodename,
    nodeId,
  };
}

function tableOf(values: Values, topic: string): TableSettings {
  const { readOnly, createTopic, allowRetention, kafkaPartitions, partitioner, orderedIndex } = values;
  const formats = { keyFormat: formatOf(values.keyFormat, topic), valueFormat: formatOf(values.valueFormat, topic) };
  return {
    name: topic,
    topic,
    ...formats,
    readOnly,
    createTopic,
    allowRetention,
    kafkaPartitions,
    partitioner,
    orderedIndex,
  };
}

function shardOf({ shard, replicas }: Values): Shard | undefined {
  if (shard === undefined && replicas !== undefined) {
    throw new FatalError(
      'REPLICAS is set, but SHARD is not, so each node keeps everything: set SHARD too, or unset REPLICAS',
    );
  }
  if (shard === undefined) return undefined;
  const { index, total } = shard;
  if (replicas !== undefined && replicas > total) {
    throw new FatalError(`REPLICAS=${replicas} is more than the ${total} node(s) of SHARD=${index}/${total}: lower it`);
  }
  return new Shard(index, total, replicas ?? Math.min(2, total));
}

/** The format of a topic's keys or values. */
export function formatOf(formats: ReadonlyMap<string, FormatName>, topic: string): FormatName {
  return formats.get(topic) ?? formats.get('') ?? 'auto';
}

/** Options that all nodes of a cluster need alike, by the names of their variables. */
export function sharedSettings(config: Config): Record<string, string> {
  const { topics, partitioner, valueBytesMax, orderedIndex, shard } = config;
  const formats = (of: ReadonlyMap<string, FormatName>) => topics.map((topic) => `${topic}:${formatOf(of, topic)}`);
  return {
    KAFKA_TOPIC: topics.join(),
    PARTITIONER: partitioner,
    VALUE_BYTES_MAX: String(valueBytesMax),
    KEY_FORMAT: formats(config.keyFormat).join(),
    VALUE_FORMAT: formats(config.valueFormat).join(),
    ORDERED_INDEX: orderedIndex,
    ...(config.allowRetention && { ALLOW_RETENTION: 'true' }),
    ...(shard !== undefined && { REPLICAS: String(shard.replicas) }),
  };
}

function checkFormats(values: Values, topics: readonly string[]): void {
  for (const name of ['valueFormat', 'keyFormat'] as const) {
    const { env } = options[name];
    const formats = values[name];
    const stranger = [...formats.keys()].find((topic) => topic !== '' && !topics.includes(topic));
    if (stranger !== undefined) {
      throw new FatalError(
        `${env} has a format for "${stranger}", which KAFKA_TOPIC does not name: correct one of them`,
      );
    }
    if ([...formats.values()].includes('registry') && values.schemaRegistryUrl === undefined) {
      throw new FatalError(`${env} names the format "registry": set SCHEMA_REGISTRY_URL too`);
    }
  }
}
