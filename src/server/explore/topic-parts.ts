import { type RegistryConnection, SchemaRegistry } from '../../formats/registry.ts';
import { type Caching, KafkaClient } from '../../kafka/client.ts';
import { asLogError, WireClientError } from '../../kafka/connection/client-error.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import type { Opener } from '../../node/opener.ts';
import { AuditLog } from '../../runtime/audit/audit-log.ts';
import { systemClock } from '../../runtime/clock.ts';
import { FatalError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { Metrics } from '../../runtime/metrics.ts';
import { defaultMemoryMax, MemoryBudget } from '../../table/memory/memory-budget.ts';
import type { Config } from '../config/config.ts';
import { logLimitsOf } from '../table-log.ts';
import type { tableOpener } from '../table-opener.ts';
import { OpenTables } from './open-tables.ts';
import { KafkaTopics, type Opening, type TopicsOptions } from './topics.ts';
import { unopenedTopics } from './unopened.ts';

export interface PartsOptions extends Pick<TopicsOptions, 'wishesFor'> {
  /**
   * A node's configuration, from which `explore` takes its connection settings and limits. The node's ports, list of
   * tables and cluster settings do not apply.
   */
  readonly config: Config;
  readonly connection: KafkaConnection;
  readonly registry: RegistryConnection | undefined;
  readonly logger: Logger;
  readonly caching?: Caching;
  /** Whether the process ends after one question, so that nothing is worth keeping in memory. */
  readonly asksOnce?: boolean;
}

/**
 * By default, `explore` gets this fraction of the memory that a node would get, because it shares its machine with a
 * browser and other programs.
 */
const shareOfNode = 1 / 3;

/**
 * Creates the parts that list, guess and read topics without a node. They change nothing in Kafka, because their client
 * is read-only. The caller supplies the opener of tables, so that a command without tables need not load it.
 */
export function topicParts(options: PartsOptions, openerOf: (parts: Parameters<typeof tableOpener>[0]) => Opener) {
  const { connection, logger, wishesFor, asksOnce } = options;
  const clock = systemClock;
  const [first] = options.config.tables;
  const config: Config = { ...options.config, snapshotIntervalMs: 0, tables: [{ ...first, readOnly: true }] };
  const audit = config.auditLog === undefined ? undefined : new AuditLog(config.auditLog, clock, logger);
  const metrics = new Metrics();
  const memory = new MemoryBudget(config.memoryMax ?? Math.floor(defaultMemoryMax() * shareOfNode));
  const kafka = new KafkaClient({
    ...options.caching,
    connection,
    isReadOnly: true,
    writeTimeoutMs: config.writeTimeoutMs,
    account: memory.working.account,
    clock,
    logger,
  });
  kafka.register(metrics);
  const registry = options.registry && new SchemaRegistry(options.registry, { clock, logger });
  memory.register(metrics);
  const parts = { config, kafka, registry, memory, clock, logger, metrics };
  const opener = openerOf({ ...parts, broker: undefined, cluster: undefined, rights: undefined });
  const open = new OpenTables<Opening>({ open: opener, memory, logger });
  const topics = new KafkaTopics({ ...parts, open, wishesFor, recordsBytesMax: Math.floor(memory.bytesMax / 2) });
  open.tables.unopened = unopenedTopics({ ...parts, topics, open, wishesFor });
  open.tables.sqlRecords = config.sqlRecords;
  open.tables.audit = audit;
  open.tables.memory = memory.working.account;
  open.tables.logLimits = logLimitsOf(config, open.tables, memory, clock, { usesMainThread: true, asksOnce });
  /**
   * Lists Kafka's topics, or rejects with a `FatalError`. If no Kafka responds, the message ends with `usage`, an
   * example of how to name a broker.
   */
  const topicNames = async (usage: string): Promise<readonly string[]> => {
    await kafka.run();
    return kafka.topicNames().catch((error: unknown) => {
      const { code, detail } = asLogError(error, `list the topics at ${connection.brokers.join(',')}`);
      const hasResponded = code === 'log_rejected' || (error instanceof WireClientError && error.kind === 'too-large');
      const advice = hasResponded ? '' : `. Name a broker or a client.properties: ${usage}`;
      throw new FatalError(detail + advice, { cause: error });
    });
  };
  const stop = async (): Promise<void> => {
    await open.stop();
    await audit?.stop();
    registry?.stop();
    await kafka.stop();
  };
  return { ...parts, open, topics, topicNames, stop };
}
