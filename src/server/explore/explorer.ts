import { randomUUID } from 'node:crypto';
import { type RegistryConnection, SchemaRegistry } from '../../formats/registry.ts';
import { KafkaClient } from '../../kafka/client.ts';
import { asLogError, WireClientError } from '../../kafka/connection/client-error.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { type Entry, hashOf, newToken } from '../../runtime/access.ts';
import { systemClock } from '../../runtime/clock.ts';
import { FatalError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { Metrics } from '../../runtime/metrics.ts';
import { packageVersion } from '../../runtime/version.ts';
import { defaultMemoryMax, MemoryBudget } from '../../table/memory/memory-budget.ts';
import { maxMessageBytesFor } from '../../table/open-table.ts';
import { Access } from '../access/access.ts';
import type { Config } from '../config.ts';
import { HttpServer } from '../http/http-server.ts';
import { PostgresServer } from '../postgres/postgres-server.ts';
import { sqlServiceOf } from '../sql.ts';
import { tableOpener } from '../tables/opener.ts';
import { OpenTables } from './open-tables.ts';
import { enterPath, exploreRoutes } from './routes.ts';
import { sharedCommand } from './shared-command.ts';
import { type Opening, Topics } from './topics.ts';
import { unopenedTopics } from './unopened.ts';

export interface ExplorerOptions {
  /** Says how to reach Kafka and the registry. Its ports, its tables and its cluster do not count. */
  readonly config: Config;
  readonly connection: KafkaConnection;
  readonly registry: RegistryConnection | undefined;
  /** undefined: `defaultPort`, or any free one if that is taken. */
  readonly port: number | undefined;
  readonly defaultPort: number;
  /** The console's address that the links open, without its `#`. */
  readonly view?: string | undefined;
  readonly logger: Logger;
}

export interface Explorer {
  /** The console's address, with the token. */
  readonly link: string;
  /** Leads there once. Other users of the machine can see the arguments of a browser, so those must not have the token. */
  readonly linkForOnce: string;
  /** The address for clients of PostgreSQL, with the token. It is undefined without a SQL port. */
  readonly sqlUrl: string | undefined;
  /** How many topics Kafka had at the start. */
  readonly topicCount: number;
  stop(): Promise<void>;
}

const host = '127.0.0.1';
/** Unlike a node, this shares its machine with a browser and whatever else its user runs. */
const shareOfNode = 1 / 3;

/**
 * Serves the console for all topics of a Kafka. It changes nothing there, since its client refuses to send such requests, and it has
 * no part that uses the disk. Rejects with a `FatalError` if Kafka does not list its topics, or the port cannot be opened.
 */
export async function startExplorer(options: ExplorerOptions): Promise<Explorer> {
  const { connection, logger } = options;
  const clock = systemClock;
  const [first] = options.config.tables;
  const config: Config = { ...options.config, snapshotIntervalMs: 0, tables: [{ ...first, readOnly: true }] };
  const { valueBytesMax, writeTimeoutMs } = config;
  const metrics = new Metrics();
  const kafka = new KafkaClient({ connection, isReadOnly: true, writeTimeoutMs, clock, logger });
  kafka.register(metrics);
  const registry = options.registry && new SchemaRegistry(options.registry, { clock, logger });
  const memory = new MemoryBudget(config.memoryMax ?? Math.floor(defaultMemoryMax() * shareOfNode));
  memory.register(metrics);
  const parts = { config, kafka, registry, memory, clock, logger, metrics };
  const opener = tableOpener({ ...parts, broker: undefined, cluster: undefined });
  const open = new OpenTables<Opening>({ open: opener, memory, logger });
  const topics = new Topics({ ...parts, open, recordsBytesMax: Math.floor(memory.bytesMax / 2) });
  const { tables } = open;
  tables.unopened = unopenedTopics({ topics, open, kafka, clock });
  // There is only one set of rights, so its process gets all of SQL's memory.
  const sql = sqlServiceOf({ ...parts, config: { ...config, sqlProcessesMax: 1 } });

  const token = newToken();
  const entrance = `/#token=${token}${options.view === undefined ? '' : `&open=${options.view}`}`;
  let ticket: string | undefined = randomUUID();
  const redeem = (given: string | undefined): string => {
    if (given === undefined || given !== ticket) return '/';
    ticket = undefined;
    return entrance;
  };
  const only: Entry = {
    name: 'explore',
    key: hashOf(token),
    grants: [{ right: 'admin', table: undefined, prefix: '' }],
  };
  const access = new Access({ only, clusterSecret: undefined, nodeId: host, tables, clock, logger });
  const address = (): string => `${host}:${http.port}`;
  let isListening = false;
  const http: HttpServer = new HttpServer({
    tables,
    sql,
    explore: {
      routes: exploreRoutes({ topics, open, redeem, command: sharedCommand(config) }),
      valueBytesMax,
      onUse: (name) => open.use(name),
    },
    access,
    ...{ host, port: options.port ?? options.defaultPort, anyHost: false, allowedOrigins: [] },
    identity: {
      get id() {
        return isListening ? address() : host;
      },
      instance: randomUUID(),
    },
    cluster: {
      members: () => [],
      objection: undefined,
      get ownUrl() {
        return `http://${address()}`;
      },
    },
    facts: { version: packageVersion(), settings: {}, maxMessageBytes: maxMessageBytesFor(valueBytesMax), memory },
    ...{ clock, logger, metrics },
  });
  const { sqlPort } = config;
  const postgres =
    sqlPort === undefined
      ? undefined
      : new PostgresServer({ ...parts, tables, access, sql, http, host, port: sqlPort });
  const stop = async (): Promise<void> => {
    await postgres?.stop();
    await http.stop();
    await sql.stop();
    await open.stop();
    registry?.stop();
    await kafka.stop();
  };
  try {
    const names = await kafka.topicNames().catch((error: unknown) => {
      const { code, detail } = asLogError(error, `list the topics at ${connection.brokers.join(',')}`);
      const hasResponded = code === 'log_rejected' || (error instanceof WireClientError && error.kind === 'too-large');
      const advice = hasResponded ? '' : '. Name a broker or a client.properties: bitacora explore HOST:PORT';
      throw new FatalError(detail + advice, { cause: error });
    });
    await listen(http, options);
    await postgres?.run();
    isListening = true;
    const url = `http://${address()}`;
    const links = { link: url + entrance, linkForOnce: `${url}${enterPath}?ticket=${ticket}` };
    const sqlUrl = postgres && `postgresql://${only.name}:${token}@${host}:${sqlPort}/bitacora`;
    return { ...links, sqlUrl, topicCount: names.length, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

async function listen(http: HttpServer, { port, defaultPort }: ExplorerOptions): Promise<void> {
  const portOption = '--port';
  if (port !== undefined) return http.run({ port, portOption });
  await http.run({ port: defaultPort, portOption }).catch(() => http.run({ port: 0, portOption }));
}
