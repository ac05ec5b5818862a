import { hostname } from 'node:os';
import { fileTypeOf, isFileFormatName, type SchemaFiles } from '../../formats/formats.ts';
import type { RegistryConnection } from '../../formats/registry.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { kafkaConnection } from '../../kafka/settings/kafka-connection.ts';
import type { kafkaOptions } from '../../kafka/settings/kafka-options.ts';
import type { TableList, TableSettings } from '../../node/table-settings.ts';
import { membersSuffix } from '../../runtime/access.ts';
import { FatalError } from '../../runtime/errors.ts';
import { canonicalHostPort, isLoopback } from '../../runtime/host-port.ts';
import type { ValuesOf } from '../../runtime/options/read-options.ts';
import type { Troubled } from '../../runtime/troubles.ts';
import { Shard, stableTotalMax } from '../../table/placement.ts';
import { type ConfigFile, issuersOf } from './config-file.ts';
import { ConfigWatch } from './config-watch.ts';
import { schemaFilesOf } from './format-options.ts';
import type { options } from './options.ts';
import { registryConnection } from './registry-options.ts';
import { tableList } from './table-list.ts';
import { withViews } from './view-settings.ts';

export { formatOf } from './table-options.ts';

/** If AVRO_PORT is not set, the Avro port is API_PORT plus this number. */
const avroPortOffset = 100;

const [major, minor] = process.versions.node.split('.').map(Number) as [number, number];
const canSharePorts = process.platform === 'linux' && (major > 22 || (major === 22 && minor >= 12));

type Values = ValuesOf<typeof options>;

export type Config = Omit<
  Values,
  keyof typeof kafkaOptions | 'avroPort' | 'nodename' | 'peers' | 'shard' | 'replicas' | 'placement'
> & {
  /** The topics of `tables`. */
  readonly topics: Values['kafkaTopic'];
  /** The tables as they were when the node started. */
  readonly tables: TableList;
  /** Whether the tables come from `tables` in CONFIG_FILE, and not from KAFKA_TOPIC. */
  readonly hasTablesFromFile: boolean;
  /** Reports changes of the tables in CONFIG_FILE. Without it, the tables never change. */
  readonly tableSource?: ConfigWatch | undefined;
  /** The JWT issuers as they were when the node started. */
  readonly issuers?: ConfigFile['issuers'] | undefined;
  readonly kafka: KafkaConnection;
  /** The credentials for Kafka and the registry that follow their files. */
  readonly renewed?: readonly Troubled[];
  /** The connection to the schema registry, or undefined if none is configured. */
  readonly schemaRegistry: RegistryConnection | undefined;
  /** The files of BITACORA_SCHEMA_PATH as they were at the start. */
  readonly schemaFiles?: SchemaFiles | undefined;
  /** Whether this node may start the embedded broker. It may if the user has not configured a Kafka. */
  readonly mayHostBroker: boolean;
  readonly avroPort: number;
  /** The addresses of all nodes, if they are fixed. An empty list means that this node looks for no other nodes. */
  readonly peers: readonly string[] | undefined;
  /** This node's part of each table that lacks the setting `whole`. It is undefined if the node keeps whole tables. */
  readonly shard: Shard | undefined;
  /** `NODENAME:AVRO_PORT`, where binary clients connect. */
  readonly avroSocket: string;
  readonly nodename: string;
  /** The TLS files of the node's ports, or undefined if clients and other nodes connect without TLS. */
  readonly tls:
    | { readonly certFile: string; readonly keyFile: string; readonly clientCaFile: string | undefined }
    | undefined;
  /** `NODENAME:API_PORT`, normalized as in a URL, so that a node has the same id however its name is written. */
  readonly nodeId: string;
};

/**
 * Checks the options that depend on each other, and derives the rest of the configuration. Throws a `FatalError` with a
 * one-line message.
 */
export function nodeConfig(values: Values, file?: ConfigFile): Config {
  const { apiHost, apiPort, peers, zookeeperHost, avroPort = apiPort + avroPortOffset } = values;
  if (!values.allowAnonymous && values.accessFile === undefined && !isLoopback(apiHost)) {
    throw new FatalError(
      `API_HOST is "${apiHost}", so other machines can reach this node: ` +
        'set ACCESS_FILE to a file with tokens ("bitacora access add" makes one), or ALLOW_ANONYMOUS=true to let everybody read and write',
    );
  }
  if (values.allowAnonymous && values.accessFile !== undefined) {
    throw new FatalError('ACCESS_FILE and ALLOW_ANONYMOUS=true contradict each other: unset one');
  }
  if (values.recordAuthor && values.accessFile === undefined) {
    throw new FatalError('RECORD_AUTHOR=true needs the names of tokens: set ACCESS_FILE too, or unset RECORD_AUTHOR');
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
  // If this node has access control and other machines can reach it, it looks for peers only if CLUSTER_SECRET is set.
  // Without that secret, anybody could register as a peer, and would be sent the keys that clients look up.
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
  const schemaFiles = schemaFilesOf(values);
  const checked = (tables: TableList, views = file?.views ?? []): TableList => {
    for (const table of tables) fingerprintsOf(table, schemaFiles);
    if (peers === undefined && zookeeperHost === undefined) checkTopicNames(tables, file);
    return withViews(tables, views);
  };
  const tables = checked(tableList(values, file));
  if (avroPort > 65_535) {
    throw new FatalError(
      `API_PORT is ${apiPort}, so AVRO_PORT would be ${avroPort}, which does not exist: set AVRO_PORT`,
    );
  }
  checkPorts({
    API_PORT: apiPort,
    AVRO_PORT: avroPort,
    REDIS_PORT: values.redisPort,
    BITACORA_SQL_PORT: values.sqlPort,
  });
  const isWildcard = apiHost === '0.0.0.0' || apiHost === '::';
  const nodename = values.nodename ?? (isWildcard ? hostname() : apiHost);
  const inUrl = nodename.includes(':') ? `[${nodename}]` : nodename;
  const nodeId = canonicalHostPort(`${inUrl}:${apiPort}`);
  const avroSocket = canonicalHostPort(`${inUrl}:${avroPort}`);
  // The default node name may be the machine's host name, which can be invalid in a URL, for example if it has only
  // digits.
  if (nodeId === undefined || avroSocket === undefined) {
    throw new FatalError(`other nodes cannot connect to a host named ${JSON.stringify(nodename)}: set NODENAME`);
  }
  const kafka = kafkaConnection(values, values.brokerPort, `bitacora-${nodeId}`);
  return {
    ...values,
    topics: topicsOf(tables),
    tables,
    issuers: issuersOf(file, values.accessFile),
    hasTablesFromFile: file?.tables !== undefined,
    tableSource:
      file &&
      new ConfigWatch(file, tables, (content) => {
        // CONFIG_FILE has been edited while the node runs. Validate the new content as a start would: `nodeConfig`
        // throws if it is invalid. The user thus learns of a mistake now, and not when the next start fails.
        const { defaultTable } = nodeConfig(file.valuesWith(content), { ...file, ...content });
        const listed =
          file.tables === undefined ? tables : tableList({ ...values, defaultTable }, file, content.tables);
        return checked(listed, content.views);
      }),
    kafka,
    schemaRegistry: registryConnection(values),
    schemaFiles,
    // A user who sets one of these options wants another Kafka, because the embedded broker needs none of them.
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

export function topicsOf([first, ...others]: TableList): Config['topics'] {
  return [first.topic, ...others.map(({ topic }) => topic)];
}

function checkPorts(ports: Readonly<Record<string, number | undefined>>): void {
  const names = Object.keys(ports);
  for (const [name, port] of Object.entries(ports)) {
    const first = names.find((each) => ports[each] === port);
    // Port 0 stands for any free port.
    if (port && first !== name) throw new FatalError(`${first} and ${name} are both ${port}: choose different ports`);
  }
}

function checkTopicNames(tables: TableList, file: ConfigFile | undefined): void {
  const taken = topicsOf(tables).find((topic) => topic.endsWith(membersSuffix));
  if (taken === undefined) return;
  const other = taken.slice(0, -membersSuffix.length);
  throw new FatalError(
    `${file?.tables === undefined ? 'KAFKA_TOPIC' : file.path} has "${taken}", but nodes that serve topic "${other}" use that name to find each other: ` +
      'choose another topic, or set PEERS or ZOOKEEPER_HOST',
  );
}

function shardOf({ shard, replicas }: Values): Shard | undefined {
  if (shard === undefined && replicas !== undefined) {
    throw new FatalError(
      'REPLICAS is set, but SHARD is not, so each node keeps everything: set SHARD too, or unset REPLICAS',
    );
  }
  if (shard === undefined) return undefined;
  const { index } = shard;
  // An index beyond the total raises the total, so a pod that is about to be removed keeps its place as the last node.
  const total = Math.max(shard.total, index + 1);
  if (total > stableTotalMax) {
    throw new FatalError(`SHARD takes up to ${stableTotalMax} nodes: lower its total`);
  }
  if (replicas !== undefined && replicas > total) {
    throw new FatalError(`REPLICAS=${replicas} is more than the ${total} node(s) of SHARD=${index}/${total}: lower it`);
  }
  return new Shard(index, total, replicas ?? Math.min(2, total));
}

/**
 * Returns the options on which all nodes of a cluster must agree, by their variable names. `tables` are the node's
 * current tables.
 */
export function sharedSettings(config: Config, tables: TableList = config.tables): Record<string, string> {
  const { valueBytesMax, shard, schemaFiles } = config;
  const schemas = tables.flatMap((table) => fingerprintsOf(table, schemaFiles).map((each) => `${table.name}:${each}`));
  const types = tables.flatMap(({ name, types: own }) =>
    Object.entries(own).map((pair) => `${name}:${pair.join('=')}`),
  );
  const each = (setting: keyof TableSettings): string =>
    tables.map((table) => `${table.name}:${table[setting]}`).join();
  // Report a single value if all tables have the same one, because that is shorter to read.
  const common = (setting: keyof TableSettings): string =>
    tables.every((table) => table[setting] === tables[0][setting]) ? String(tables[0][setting]) : each(setting);
  return {
    KAFKA_TOPIC: topicsOf(tables).join(),
    PARTITIONER: common('partitioner'),
    VALUE_BYTES_MAX: String(valueBytesMax),
    KEY_FORMAT: each('keyFormat'),
    VALUE_FORMAT: each('valueFormat'),
    ...(schemas.length > 0 && { BITACORA_SCHEMA_PATH: schemas.join() }),
    ...(types.length > 0 && { BITACORA_TYPES: types.sort().join() }),
    ...(tables.some((table) => table.newestSchema) && { BITACORA_NEWEST_SCHEMA: common('newestSchema') }),
    ORDERED_INDEX: common('orderedIndex'),
    ...(tables.some(({ rows }) => rows === 'records') && { ROWS: each('rows') }),
    ...(tables.some(({ keep }) => keep === 'rows') && { KEEP: tables.map(keptText).join() }),
    ...(tables.some((table) => table.allowRetention) && { ALLOW_RETENTION: common('allowRetention') }),
    ...(tables.some(({ sizeMax }) => sizeMax !== undefined) && { sizeMax: each('sizeMax') }),
    ...(tables.some(({ maxAge }) => maxAge !== undefined) && { maxAge: each('maxAge') }),
    ...(tables.some(({ keepPast }) => keepPast) && {
      KEEP_PAST: tables.map(({ name, keepPast = 0 }) => `${name}:${keepPast}`).join(),
    }),
    ...(config.recordAuthor && { RECORD_AUTHOR: 'true' }),
    ...(shard !== undefined && { REPLICAS: String(shard.replicas) }),
    ...(shard !== undefined && tables.some(({ whole }) => whole) && { whole: each('whole') }),
  };
}

/** Returns the fingerprints of the table's types in schema files. Throws a `FatalError` if the files lack one. */
function fingerprintsOf({ keyFormat, valueFormat }: TableSettings, files: SchemaFiles | undefined): string[] {
  return [keyFormat, valueFormat].filter(isFileFormatName).map((name) => fileTypeOf(name, files).fingerprint);
}

function keptText({ name, keep, keepFields, keepWhere = '' }: TableSettings): string {
  return `${name}:${keep}${keep === 'rows' && keepFields ? JSON.stringify(keepFields.toSorted()) : ''}${keepWhere}`;
}
