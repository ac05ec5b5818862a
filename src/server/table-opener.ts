import type { LocalBroker } from '../broker/local-broker.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { redisOperations } from '../doors/redis/operations.ts';
import { tableFormat } from '../formats/formats.ts';
import { recordsFormat } from '../formats/records/record-format.ts';
import type { SchemaRegistry } from '../formats/registry.ts';
import type { KafkaClient } from '../kafka/client.ts';
import type { Opener } from '../node/opener.ts';
import { type PackGuardOptions, packGuardOf } from '../node/pack-guard.ts';
import type { TableSettings } from '../node/table-settings.ts';
import { defaultTopic, keepOf } from '../node/table-settings.ts';
import { type Clock, pause, unlessAborted } from '../runtime/clock.ts';
import { BitacoraError } from '../runtime/errors.ts';
import { collectGarbageSoon } from '../runtime/garbage.ts';
import type { Logger } from '../runtime/logger.ts';
import type { Metrics } from '../runtime/metrics.ts';
import { onDemand } from '../runtime/on-demand.ts';
import { suggestion } from '../runtime/options/read-options.ts';
import { Share } from '../store/share.ts';
import { snapshotPath } from '../store/snapshot/snapshot-file.ts';
import type { TableLog } from '../table/log/log-query.ts';
import type { MemoryBudget } from '../table/memory/memory-budget.ts';
import { openTable } from '../table/open-table.ts';
import { SnapshotGuard } from '../table/replica/snapshot-guard.ts';
import type { Table } from '../table/table.ts';
import type { Config } from './config/config.ts';
import { topicLogOf } from './table-log.ts';

export interface OpenerParts {
  readonly config: Config;
  readonly kafka: KafkaClient;
  readonly broker: LocalBroker | undefined;
  readonly registry: SchemaRegistry | undefined;
  /** The cluster, or undefined if the tables ask no other node. */
  readonly cluster: Cluster | undefined;
  readonly memory: MemoryBudget;
  /** Tells who may write to the tables. It is undefined if nobody can. */
  readonly rights: Pick<PackGuardOptions, 'entries' | 'tables'> | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

const topicLooks = 10;
const topicLookEveryMs = 300;

/** Returns the function that creates a node's tables. A table does nothing until its `run` is called. */
export function tableOpener(parts: OpenerParts): Opener {
  const { config, kafka, registry, cluster, memory, rights, clock } = parts;
  const { nodename, apiPort, schemaFiles, snapshotIntervalMs: intervalMs } = config;
  const mayBeSeveral = config.tables.length > 1 || config.tableSource !== undefined;
  return ({ settings, ...request }) => {
    const { name, topic, keyFormat: key, valueFormat: value, types, newestSchema } = settings;
    const keep = keepOf(settings);
    const metrics = parts.metrics.labelled({ table: name });
    const log = kafka.topic(topic, { metrics });
    const logger = mayBeSeveral ? parts.logger.child({ table: name }) : parts.logger;
    const retention = { isAllowed: settings.allowRetention, option: 'ALLOW_RETENTION=true' };
    const paths = {
      path: snapshotPath(config.dataDir, { topic, nodename, apiPort }),
      keptPath: snapshotPath(config.dataDir, { topic: name, nodename, apiPort }),
    };
    const openLog = onDemand((): TableLog => {
      if (keep?.fields !== undefined || keep?.where !== undefined) {
        const [setting, parts] = keep.fields === undefined ? ['keepWhere', 'rows'] : ['keepFields', 'fields'];
        const detail = `The table has "${setting}", and its log has the other ${parts} too.`;
        throw new BitacoraError('topic_unreadable', detail);
      }
      const own = settings.rows === 'records' ? { ageMsMax: settings.since } : { isWrittenByNodes: true };
      return { ...topicLogOf({ kafka, registry, schemaFiles }, settings, table.format.versions?.seen), ...own };
    });
    const table: Table = openTable({
      name,
      topic,
      format: tableFormat({ topic, key, value, registry, schemaFiles, keep, types, newestSchema }),
      log,
      openLog,
      partitions: settings.kafkaPartitions,
      keepPastMs: settings.keepPast,
      whyNotCreate: () => whyNotCreate(parts, settings),
      retention,
      readOnly: settings.readOnly,
      sizeMax: settings.sizeMax,
      maxAgeMs: settings.maxAge,
      keepsAgedKeys: settings.keepAgedKeys,
      partitioner: settings.partitioner,
      ordered: settings.orderedIndex === 'on',
      packs: settings.pack ?? (rights && packGuardOf(settings, { ...rights, logger })),
      indexes: settings.indexes,
      columns: settings.columns,
      optionalFields: settings.optionalFields,
      snapshots: intervalMs === 0 ? undefined : { ...paths, intervalMs },
      peers: cluster,
      operations: redisOperations({ msMax: config.redisTransactionMaxMs, valueBytesMax: config.valueBytesMax }),
      recordsAuthors: config.recordAuthor,
      placement: settings.whole ? undefined : config.shard,
      isPublic: config.accessFile === undefined,
      missLookup: config.missLookup,
      memory,
      valueBytesMax: config.valueBytesMax,
      readTimeoutMs: config.readTimeoutMs,
      writeTimeoutMs: config.writeTimeoutMs,
      readyLagMaxMs: config.readyLagMaxMs,
      readyFromSnapshot: config.readyFromSnapshot,
      clock,
      logger,
      metrics,
      share: config.readThreads > 0 ? new Share() : undefined,
      ...(settings.rows === 'records' && {
        format: recordsFormat({ topic, key, value, registry, schemaFiles, types, newestSchema }),
        records: { sinceMs: settings.since, sinceTimeMs: settings.sinceTimeMs, bytesMax: settings.memoryMax },
        retention: { isAllowed: true },
        missLookup: 'never',
        snapshots: undefined,
      }),
      ...request,
    });
    let wasInOrder = Promise.resolve(false);
    return {
      table,
      metrics,
      leave() {
        const isUsable = table.replica.follower.refusal === undefined;
        wasInOrder = log.describe().then(
          (found) => isUsable && found !== undefined,
          () => false,
        );
      },
      async close(snapshot, signal = new AbortController().signal) {
        metrics.remove();
        await table.close(snapshot === 'keep');
        memory.remove(table.store);
        collectGarbageSoon(clock);
        if (snapshot === 'keep' || intervalMs === 0) return;
        // The table has stopped its own log.
        const guard = new SnapshotGuard({ ...paths, log: kafka.topic(topic), retention, memory, clock, logger });
        await guard.release((await unlessAborted(wasInOrder, signal)) ?? false, signal);
      },
    };
  };
}

async function whyNotCreate(
  { kafka, broker, clock }: OpenerParts,
  { topic, createTopic, rows }: TableSettings,
): Promise<string | undefined> {
  if (rows === 'records') return `topic "${topic}" does not exist, and a table of records creates none`;
  if (createTopic || topic === defaultTopic || broker?.isHost) return undefined;
  let names: string[] = await kafka.topicNames().catch(() => []);
  // The node that hosts this machine's embedded broker may be about to create the topic.
  for (let left = topicLooks; broker !== undefined && left > 0 && !names.includes(topic); left -= 1) {
    await pause(clock, topicLookEveryMs);
    names = await kafka.topicNames().catch(() => names);
  }
  if (names.includes(topic)) return undefined;
  return `topic "${topic}" does not exist${suggestion(topic, names) || '.'} Set CREATE_TOPIC=true to create it`;
}
