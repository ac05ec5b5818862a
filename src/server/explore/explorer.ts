import { randomUUID } from 'node:crypto';
import { HttpServer } from '../../doors/http/http-server.ts';
import { PostgresServer } from '../../doors/postgres/postgres-server.ts';
import { Access } from '../../node/access.ts';
import { type Entry, hashOf, newToken } from '../../runtime/access.ts';
import { packageVersion } from '../../runtime/version.ts';
import { maxMessageBytesFor } from '../../table/key-limits.ts';
import { prepareSqlPort } from '../sql-service.ts';
import { explorerParts, type PartsOptions } from './parts.ts';
import { enterPath, exploreVariant } from './routes.ts';
import { sharedCommand } from './shared-command.ts';

export interface ExplorerOptions extends PartsOptions {
  /** The port to listen on. If it is undefined, the server uses `defaultPort`, or any free port if that is taken. */
  readonly port: number | undefined;
  readonly defaultPort: number;
  /** The page of the console that the links open, as a URL fragment without its `#`. */
  readonly view?: string | undefined;
}

export interface Explorer {
  /** The console's address, with the token. */
  readonly link: string;
  /**
   * A single-use link that redirects to `link`. The browser is started with this link, because other users of the
   * machine can see the browser's arguments, and must not learn the token.
   */
  readonly linkForOnce: string;
  /** The address for clients of PostgreSQL, with the token. It is undefined without a SQL port. */
  readonly sqlUrl: string | undefined;
  /** Lists the topics that Kafka had at the start. */
  readonly topicNames: readonly string[];
  stop(): Promise<void>;
}

const host = '127.0.0.1';

/**
 * Serves the console for all topics of a Kafka. It changes nothing in Kafka, because its client is read-only, and it
 * writes only its cache to disk. Rejects with a `FatalError` if Kafka does not list its topics, or the port cannot be
 * opened.
 */
export async function startExplorer(options: ExplorerOptions): Promise<Explorer> {
  const parts = explorerParts(options);
  const { config, kafka, open, topics, sql, memory, clock, logger, metrics } = parts;
  const { valueBytesMax } = config;
  const { tables } = open;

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
    variant: exploreVariant({ kafka, topics, open, redeem, command: sharedCommand(config) }, valueBytesMax),
    access,
    host,
    port: options.port ?? options.defaultPort,
    anyHost: false,
    allowedOrigins: [],
    identity: {
      get id() {
        return isListening ? address() : host;
      },
      instance: randomUUID(),
    },
    cluster: {
      members: () => [],
      get ownUrl() {
        return `http://${address()}`;
      },
    },
    facts: { version: packageVersion(), settings: {}, maxMessageBytes: maxMessageBytesFor(valueBytesMax), memory },
    clock,
    logger,
    metrics,
  });
  const { sqlPort } = config;
  const postgres =
    sqlPort === undefined
      ? undefined
      : new PostgresServer({ ...parts, tables, access, sql, http, host, port: sqlPort });
  if (postgres !== undefined) prepareSqlPort(sql, logger);
  const stop = async (): Promise<void> => {
    await postgres?.stop();
    await http.stop();
    await parts.stop();
  };
  try {
    const names = await parts.topicNames('bitacora explore HOST:PORT');
    await listen(http, options);
    await postgres?.run();
    isListening = true;
    const url = `http://${address()}`;
    const links = { link: url + entrance, linkForOnce: `${url}${enterPath}?ticket=${ticket}` };
    const sqlUrl = postgres && `postgresql://${only.name}:${token}@${host}:${sqlPort}/bitacora`;
    return { ...links, sqlUrl, topicNames: names, stop };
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
