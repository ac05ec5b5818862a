import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { embeddedBroker } from '../broker/config.ts';
import { HostedBroker } from '../broker/hosted-broker.ts';
import { LocalBroker } from '../broker/local-broker.ts';
import { Cluster } from '../cluster/cluster.ts';
import type { OwnTables } from '../cluster/peer.ts';
import { AvroServer } from '../doors/avro/avro-server.ts';
import { HttpServer } from '../doors/http/http-server.ts';
import { PostgresServer } from '../doors/postgres/postgres-server.ts';
import { RedisServer } from '../doors/redis/redis-server.ts';
import { ReaderThreads } from '../doors/threads/reader-threads.ts';
import { ServerTls } from '../doors/tls.ts';
import { SchemaRegistry } from '../formats/registry.ts';
import { KafkaClient, type KafkaClientOptions } from '../kafka/client.ts';
import { Access } from '../node/access.ts';
import { TableKeeper } from '../node/keeper.ts';
import { defaultTableCheck, LastServed } from '../node/last-served.ts';
import { Preparation } from '../node/preparation.ts';
import { LossCheck } from '../node/swaps/loss-check.ts';
import { Register } from '../node/swaps/register.ts';
import { namesIn } from '../node/table-settings.ts';
import type { Tables } from '../node/tables.ts';
import { guardsOf } from '../node/view-guards.ts';
import { AuditLog } from '../runtime/audit/audit-log.ts';
import { type Clock, pause, systemClock } from '../runtime/clock.ts';
import { FatalError } from '../runtime/errors.ts';
import { fitHeapTo } from '../runtime/garbage.ts';
import { type Service, Services, type StopLimits, together } from '../runtime/lifecycle.ts';
import { standardOutput } from '../runtime/log-output.ts';
import { createLogger, type Logger } from '../runtime/logger.ts';
import { Metrics } from '../runtime/metrics.ts';
import { endWithinMs, exitWhenIdle, limitStopping, stopSignals } from '../runtime/process-end.ts';
import { printableLines } from '../runtime/terminal-text.ts';
import { logThreads } from '../runtime/thread-pool.ts';
import { traceSettings } from '../runtime/trace-settings.ts';
import { startTracing } from '../runtime/tracing.ts';
import { registerTroubles, type Trouble, trouble, troublesOf } from '../runtime/troubles.ts';
import { tuneThread } from '../runtime/tune-thread.ts';
import { packageVersion } from '../runtime/version.ts';
import type { Guards } from '../runtime/view-guards.ts';
import { maxMessageBytesFor } from '../table/key-limits.ts';
import { MemoryBudget } from '../table/memory/memory-budget.ts';
import { type Config, sharedSettings, topicsOf } from './config/config.ts';
import { exploreHint } from './explore/hint.ts';
import { clusterNameCheck, membershipOf } from './membership.ts';
import { MemoryPlan, memoryLimitsOf, sqlReserveNote } from './memory-plan.ts';
import { expectedSql, prepareSqlPort, sqlServiceOf } from './sql-service.ts';
import { logLimitsOf } from './table-log.ts';
import { type OpenerParts, tableOpener } from './table-opener.ts';

/** After a fatal error, the node has this long to leave Kafka and its peers cleanly. */
const failWithinMs = 5_000;
/**
 * The deadlines for the steps of a shutdown. Each leaves time for the later steps, before `limitStopping` ends the
 * process. A step that is cut short loses nothing: acknowledged writes are in Kafka, and a snapshot replaces the
 * previous one only when it is complete.
 */
const stopLimits: Omit<StopLimits, 'clock'> = {
  startMs: 5_000,
  byNameMs: { membership: 6_000, clients: 11_200, peers: 11_500, tables: 12_500, 'local broker': 13_300 },
  othersMs: 13_600,
};

export interface Node {
  readonly tables: Tables;
  readonly http: HttpServer;
  readonly avro: AvroServer;
  /** Describes which Kafka the node uses, for log lines. */
  kafkaPlace(): string;
  /**
   * Starts all parts of the node, and resolves without waiting until the tables are ready. Rejects with a `FatalError`
   * if the start fails.
   */
  run(): Promise<void>;
  /**
   * Reports that the node is not ready, and goes on serving for `drainMs`, so that load balancers can notice. Then
   * responds to the requests in progress, and stops all parts of the node. A second call, without `drainMs`, cuts the
   * serving short.
   */
  stop(drainMs?: number): Promise<void>;
}

export interface NodeOptions {
  /** Whether the node gives hints in its log, and starts the process for its SQL port at once. */
  readonly isProgram?: boolean;
  /**
   * Drives the node's timers and the time budgets of queries. Reader threads and the embedded broker's thread always
   * use the system's clock.
   */
  readonly clock?: Clock;
  /** The questions of `bitacora demo`, for the console. */
  readonly demo?: object;
  /** The node reads the variables of OpenTelemetry from here. The default is `process.env`. */
  readonly environment?: NodeJS.ProcessEnv;
}

/**
 * Creates a node's servers, cluster and tables, and connects them. `onFatal` is called if the node later finds that it
 * cannot continue.
 */
export function createNode(
  config: Config,
  logger: Logger,
  onFatal: (error: FatalError) => void,
  { isProgram = false, clock = systemClock, demo, environment = process.env }: NodeOptions = {},
): Node {
  tuneThread();
  const audit = config.auditLog === undefined ? undefined : new AuditLog(config.auditLog, clock, logger);
  const metrics = new Metrics();
  const { apiHost: host, apiPort, valueBytesMax } = config;
  const self = { id: config.nodeId, instance: randomUUID(), socket: config.avroSocket };
  let guards = guardsOf(config.accessFile === undefined ? [] : config.tables, config.issuers);
  const { hosted, broker } = config.mayHostBroker ? localBroker(config, guards, clock, logger, metrics) : {};
  const limits = memoryLimitsOf(config);
  const memory = new MemoryBudget(limits.memoryMax);
  const kafka = kafkaClient(config, broker, { account: memory.working.account, clock, logger });
  kafka.register(metrics);
  const { membership, clusterName } = membershipOf(config, kafka, clock, logger, onFatal);
  const timeoutMs = config.peerTimeoutMs;
  const { clusterSecret } = config;
  const cluster = new Cluster({
    membership,
    self,
    timeoutMs,
    valueBytesMax,
    tls: config.tls !== undefined,
    secret: clusterSecret,
    shard: config.shard,
    tables: (): OwnTables => tables.byTopic,
    clock,
    logger,
    metrics,
  });
  const hasThreads = config.readThreads > 0;
  const registry = schemaRegistry(config, clock, logger);
  memory.register(metrics);
  if (isProgram) memory.working.account.onLoad = fitHeapTo;
  const rights: OpenerParts['rights'] = { entries: () => access?.file?.entries, tables: () => keeper.list };
  const open = tableOpener({ config, kafka, broker, registry, cluster, memory, rights, clock, logger, metrics });
  const lastServed = new LastServed(config, logger);
  const defaultTable = defaultTableCheck(config, lastServed, cluster, onFatal);
  const keeper = new TableKeeper({
    list: config.tables,
    source: config.tableSource,
    open: (request) => {
      const opened = open(request);
      Preparation.of(opened.table);
      return opened;
    },
    register: config.hasTablesFromFile
      ? new Register({
          kafka,
          clusterName,
          secret: clusterSecret,
          timeoutMs: config.writeTimeoutMs,
          clock,
          logger,
          self: membership.registry === 'topic' ? undefined : self,
        })
      : undefined,
    lossCheck: new LossCheck({ kafka, timeoutMs: config.writeTimeoutMs, clock, logger }),
    lastServed,
    isReadOnly: config.readOnly,
    readTimeoutMs: config.readTimeoutMs,
    cluster,
    memory,
    clock,
    logger,
    onFatal,
  });
  const { tables } = keeper;
  tables.audit = audit;
  tables.sqlRecords = config.sqlRecords;
  tables.memory = memory.working.account;
  tables.logLimits = logLimitsOf(config, tables, memory, clock);
  const { accessFile: path, allowAnonymous, issuers, tableSource } = config;
  const names = (): string[] => namesIn(keeper.list);
  const logins = { issuers, names, guards };
  const access =
    path === undefined
      ? undefined
      : new Access({ path, clusterSecret, nodeId: self.id, tables, ...logins, clock, logger });
  tables.whyNoLogins = () => access?.logins.whyNotReady;
  if (tableSource !== undefined && access !== undefined) {
    tableSource.onIssuers = (changed, changeTables, list) => {
      const next = list === undefined ? guards : guardsOf(list, changed);
      access.file!.check(next);
      access.logins.changeIssuers(changed, changeTables);
      guards = next;
      access.file!.changeGuards(guards);
      hosted?.changeAccess(changed, guards);
    };
  }
  const tls = config.tls && new ServerTls({ ...config.tls, clock, logger });
  const guard = { anyHost: allowAnonymous || access !== undefined, allowedOrigins: config.allowedOrigins ?? [] };
  const plan = new MemoryPlan({
    config,
    tablesBytesMax: memory.bytesMax,
    logThreadCount: logThreads.size,
    hasBroker: () => !!broker?.isHost,
    logger,
  });
  const sql = sqlServiceOf({
    config: { ...config, ...limits },
    memory,
    isProgram,
    onGrowth: (demand) => plan.check(demand),
    clock,
    logger,
    metrics,
  });
  let isStopping = false;
  const troubles = (): Trouble[] =>
    isStopping
      ? [trouble('shutting_down', 'the node is shutting down')]
      : troublesOf([
          keeper,
          ...tables.all.map(Preparation.of),
          memory,
          access?.logins,
          audit,
          tls,
          ...(config.renewed ?? []),
        ]);
  registerTroubles(metrics, troubles);
  const http = new HttpServer({
    tables,
    sql,
    tls,
    access,
    cluster,
    host,
    port: apiPort,
    idleTimeoutMs: config.apiIdleTimeoutMs,
    hasThreads,
    identity: self,
    ...guard,
    facts: {
      version: packageVersion(),
      get settings() {
        return sharedSettings(config, keeper.list);
      },
      maxMessageBytes: maxMessageBytesFor(valueBytesMax),
      memory,
      troubles,
      demo,
      readyLagMaxMs: config.readyLagMaxMs,
    },
    clock,
    logger,
    metrics,
  });
  const shared = { tables, tls, access, host, http, clock, logger, metrics };
  const avro = new AvroServer({ ...shared, port: config.avroPort });
  const { redisPort: port, redisSplitTransactions: splitsTransactions, redisAllowFlush: allowsFlush } = config;
  const { redisAtomicMset: isMsetAtomic, redisTransactionMaxMs: transactionMsMax, redisPrefixes: hasPrefixes } = config;
  const ofRedis = { splitsTransactions, allowsFlush, isMsetAtomic, transactionMsMax, hasPrefixes };
  const redis = port === undefined ? undefined : new RedisServer({ ...shared, ...ofRedis, hasThreads, port });
  const { sqlPort } = config;
  const postgres = sqlPort === undefined ? undefined : new PostgresServer({ ...shared, sql, port: sqlPort });
  const threads = hasThreads
    ? new ReaderThreads({
        threads: config.readThreads,
        host,
        httpPort: apiPort,
        httpIdleTimeoutMs: config.apiIdleTimeoutMs,
        redisPort: config.redisPort,
        hasPrefixes,
        tls: config.tls,
        accessFile: path,
        guard: { ...guard, nodeId: self.id },
        tables,
        http,
        redis,
        clock,
        logger,
      })
    : undefined;
  ReaderThreads.register(metrics, threads);
  const leave = async (): Promise<void> => {
    const hasOwners = !config.readOnly && tables.all.some(({ writes }) => writes.ownership.partitions !== undefined);
    await Promise.all([cluster.drain(), hasOwners ? cluster.awaitNoticed() : undefined]);
  };
  const mentionExplore = async (): Promise<void> => {
    if (!isProgram || broker?.isHost) return;
    const hint = exploreHint(await kafka.topicNames().catch(() => []), topicsOf(config.tables));
    if (hint !== undefined) logger.info(hint);
  };
  const services = new Services(
    [
      ...traces(config, environment, logger),
      ...(audit === undefined ? [] : [audit]),
      ...(access === undefined ? [] : [access]),
      ...(tls === undefined ? [] : [tls]),
      // The HTTP port opens first, so that the node detects a port in use, or another node at its address, before it
      // contacts Kafka or its peers.
      step('HTTP port', { run: () => http.run(), stop: () => http.stop() }),
      ...(registry === undefined ? [] : [step('schema registry', { stop: async () => registry.stop() })]),
      step('Avro port', { run: () => avro.run(), stop: () => avro.stop() }),
      ...(redis === undefined ? [] : [step('Redis port', { run: () => redis.run(), stop: () => redis.stop() })]),
      ...(postgres === undefined ? [] : [step('SQL port', { run: () => postgres.run(), stop: () => postgres.stop() })]),
      ...(threads === undefined
        ? []
        : [step('reader threads', { run: () => threads.run(), stop: () => threads.stop() })]),
      step('own address', { run: () => cluster.checkOwnAddress() }),
      ...(broker === undefined ? [] : [broker]),
      step('memory plan', { run: async () => plan.check(expectedSql(sql, config)) }),
      ...(postgres === undefined
        ? []
        : [
            step('SQL process', {
              run: async () => prepareSqlPort(sql, logger, { onlyChecks: !isProgram }),
              stop: () => sql.stop(),
            }),
          ]),
      kafka,
      // Begin to list Kafka's topics, for the log line that suggests `bitacora explore`. The start does not wait for
      // the list. This step precedes the tables so that the line normally appears before "ready".
      step('hint', { run: async () => void mentionExplore() }),
      clusterNameCheck(config, kafka, clock, logger, onFatal),
      keeper,
      // Services stop in the reverse order of this list, so read the rest of it from the bottom up. First `membership`
      // tells other nodes to stop sending requests here. Then `clients` lets the requests in progress finish. Only then
      // do `peers` and the tables stop, which those requests may need.
      step('peers', { stop: () => cluster.stop() }),
      step('SQL', { stop: () => sql.stop() }),
      together('clients', [
        step('HTTP requests', { retire: () => http.retire(), drain: () => http.drain(), stop: () => http.stop() }),
        step('Avro calls', { drain: () => avro.drain(), stop: () => avro.stop() }),
        step('Redis commands', { drain: async () => redis?.drain(), stop: async () => redis?.stop() }),
        step('SQL statements', { drain: async () => postgres?.drain(), stop: async () => postgres?.stop() }),
      ]),
      ...(threads === undefined ? [] : [step('ports of reader threads', { drain: () => threads.drain() })]),
      step('membership', { run: () => cluster.run(), drain: leave }),
      defaultTable,
    ],
    logger,
    { ...stopLimits, clock },
  );
  const kafkaPlace = (): string => broker?.place ?? `Kafka at ${config.kafka.brokers.join(',')}`;
  const hurry = new AbortController();
  const stop = (drainMs = 0): Promise<void> => {
    isStopping = true;
    if (drainMs === 0) {
      hurry.abort();
      return services.stop();
    }
    // Makes clients reconnect. A TCP load balancer, such as a Kubernetes Service, can move a client only then.
    http.endKeepAlive();
    threads?.endKeepAlive();
    return services.stop(pause(clock, drainMs, hurry.signal));
  };
  return { tables, http, avro, kafkaPlace, run: () => services.run(), stop };
}

/** Returns the tracing service, if tracing is on. It stops last, after the spans of all requests have ended. */
function traces(config: Config, environment: NodeJS.ProcessEnv, logger: Logger): Service[] {
  const settings = traceSettings(config, environment, (line) => logger.warn(line));
  if (settings === undefined) return [];
  if (config.readThreads > 0) {
    logger.warn(
      'this node makes no traces, because reader threads cannot: set READ_THREADS=0, or OTEL_SDK_DISABLED=true',
    );
    return [];
  }
  let end = async (): Promise<void> => {};
  const run = async (): Promise<void> => {
    end = await startTracing(settings, packageVersion(), logger);
  };
  return [{ name: 'traces', run, stop: () => end() }];
}

/**
 * Wraps one step of starting or stopping as a service. This lets other services start or stop between two steps of the
 * same component.
 */
function step(name: string, steps: Partial<Omit<Service, 'name'>>): Service {
  return { name, run: async () => {}, stop: async () => {}, ...steps };
}

/**
 * Provides a broker if the user has configured no Kafka: the embedded broker that already runs on this machine, or else
 * one that this node hosts.
 */
function localBroker(
  config: Config,
  guards: Guards,
  clock: Clock,
  logger: Logger,
  metrics: Metrics,
): { hosted: HostedBroker; broker: LocalBroker } {
  const options = { ...embeddedBroker(config), issuers: config.issuers, guards };
  const input = { options, logLevel: config.logLevel, terminal: process.stdout.isTTY };
  const hosted = new HostedBroker({ input, clock, logger });
  metrics.include(() => hosted.metrics());
  return {
    hosted,
    broker: new LocalBroker({ hosted, port: config.brokerPort, folder: options.folder, clock, logger }),
  };
}

function kafkaClient(
  config: Config,
  broker: LocalBroker | undefined,
  parts: Pick<KafkaClientOptions, 'account' | 'clock' | 'logger'>,
): KafkaClient {
  return new KafkaClient({
    connection: broker === undefined ? config.kafka : { ...config.kafka, login: () => broker.login },
    groupSuffix: `${config.nodename}-${config.apiPort}`,
    writeTimeoutMs: config.writeTimeoutMs,
    damageOf: (topic, partition) => broker?.damageOf(topic, partition),
    ...parts,
  });
}

function schemaRegistry(
  { schemaRegistry: connection, dataDir }: Config,
  clock: Clock,
  logger: Logger,
): SchemaRegistry | undefined {
  const folder = join(dataDir, 'schemas');
  return connection && new SchemaRegistry(connection, { folder, clock, logger });
}

/** Runs a node until a signal ends the process, or the node cannot go on. */
export async function runNode(config: Config): Promise<void> {
  const logger = createLogger(config.logLevel, { terminal: process.stdout.isTTY });
  const { nodeId, avroSocket, redisPort, sqlPort, tls, drainMs } = config;
  const url = `${tls === undefined ? 'http' : 'https'}://${nodeId}`;
  const redis = redisPort === undefined ? '' : `, Redis at port ${redisPort}`;
  const sql = sqlPort === undefined ? '' : `, SQL at port ${sqlPort}`;
  const part =
    config.shard === undefined
      ? ''
      : `, with a part of each divided table (SHARD=${config.shard}, REPLICAS=${config.shard.replicas})`;
  logger.info(`starting bitacora ${packageVersion()}: HTTP at ${url}, Avro at ${avroSocket}${redis}${sql}${part}`);
  const reserve = sqlReserveNote(config);
  if (reserve !== undefined) logger.info(reserve);
  const node = createNode(config, logger, fail, { isProgram: true });

  let stopping = false;
  let failed = false;
  const stop = (signal: NodeJS.Signals): void => {
    if (stopping || failed) process.exit(1);
    stopping = true;
    const first = drainMs === 0 ? '' : `serving for another ${drainMs} ms without being ready, then `;
    logger.info(`${signal}: ${first}finishing current requests, then stopping; a second signal stops at once`);
    // Let this timer keep the process alive until the shutdown has finished. The clock's timers would not prevent an
    // early exit.
    limitStopping(drainMs + endWithinMs).ref();
    node.stop(drainMs).then(() => exitWhenIdle(failed ? 1 : 0), endWith);
  };
  for (const signal of stopSignals) process.on(signal, stop);

  /**
   * Reports a fatal error and stops the node cleanly, so that the next node of this consumer group need not wait for
   * Kafka's session timeout.
   */
  function fail(error: unknown): void {
    if (failed) return;
    failed = true;
    complain(error);
    process.exitCode = 1;
    limitStopping();
    void Promise.race([node.stop(), pause(systemClock, failWithinMs)]).finally(() => void exitWhenIdle(1));
  }

  try {
    await node.run();
    for (const table of node.tables.all) {
      void table.replica.caughtUp.then(() => {
        const served = `topic "${table.topic}" (${table.rowCountText}) from ${node.kafkaPlace()}`;
        if (!stopping && !failed) logger.info(`ready: ${url} serves ${served}`);
      });
    }
  } catch (error) {
    fail(error);
  }
}

/** Prints the error: one line if the user can fix the cause, or the stack if it is a bug. */
function complain(error: unknown): void {
  const text = error instanceof FatalError ? `bitacora: ${error.message}` : `${(error as Error).stack}`;
  standardOutput('stderr').write(`${printableLines(text)}\n`);
}

function endWith(error: unknown): void {
  complain(error);
  process.exit(1);
}
