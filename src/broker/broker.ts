import { mkdir } from 'node:fs/promises';
import type { Clock } from '../runtime/clock.ts';
import { connectionsWithin, descriptorLimit } from '../runtime/descriptors.ts';
import type { Logger } from '../runtime/logger.ts';
import type { Metrics } from '../runtime/metrics.ts';
import { FolderLock } from './folder-lock.ts';
import { GroupCoordinator } from './groups/coordinator.ts';
import { brokerHandlers } from './handlers/handlers.ts';
import { type BrokerOptions, requestBytesPreset } from './options.ts';
import { ClientQuotas } from './quotas/client-quotas.ts';
import { BrokerAccess } from './security/broker-access.ts';
import { BrokerServer } from './server/broker-server.ts';
import { Faults } from './server/faults.ts';
import type { Listener } from './server/handler.ts';
import { TopicStateLog } from './state-log.ts';
import type { DamagedSegmentError } from './storage/damage.ts';
import { freeDisk } from './storage/disk-retention.ts';
import { Maintenance } from './topics/maintenance.ts';
import { isInternalTopic, offsetsTopic, transactionsTopic } from './topics/topic-name.ts';
import { Topics } from './topics/topics.ts';
import { TransactionCoordinator, type TransactionTargets } from './txn/coordinator.ts';
import { ProducerIds } from './txn/producer-ids.ts';

/**
 * The default size limit of a request leaves this many bytes of room beyond the largest message that a topic allows.
 */
const requestOverheadBytes = 64 * 1024;

export interface BrokerParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /**
   * The token for the folder lock. Pass an earlier broker's token only if that broker has ended, because the new broker
   * then takes over its lock.
   */
  readonly lockToken?: string;
  /** Reports a damaged file to the caller, because Kafka's protocol cannot tell a reader which file is damaged. */
  readonly onDamage?: (damage: DamagedSegmentError) => void;
}

/** The embedded broker: topics on disk, the group and transaction coordinators, and a server for Kafka's protocol. */
export class Broker {
  /** The advertised addresses, in the order of the options. */
  readonly listeners: readonly Listener[];
  /** The logins of clients, or undefined if there is no access file. */
  readonly logins: BrokerAccess['logins'];
  readonly accessList: BrokerAccess['file'];
  readonly #stop: () => Promise<void>;

  private constructor(listeners: readonly Listener[], { logins, file }: BrokerAccess, stop: () => Promise<void>) {
    this.logins = logins;
    this.accessList = file;
    this.listeners = listeners;
    this.#stop = stop;
  }

  /**
   * Starts a broker: locks its folder, recovers its files and listens for clients. Rejects with a `FolderInUseError` or
   * a `PortUnavailableError` if the folder or a port is unavailable, and with another `FatalError` if the files are
   * unusable.
   */
  static async start(
    options: BrokerOptions,
    { clock, logger, metrics, lockToken, onDamage }: BrokerParts,
  ): Promise<Broker> {
    await mkdir(options.folder, { recursive: true });
    const undo: (() => Promise<void>)[] = [];
    const stop = async (): Promise<void> => {
      for (let step = undo.pop(); step !== undefined; step = undo.pop()) {
        await step().catch((error: unknown) => logger.warn({ err: error }, 'The broker did not stop cleanly'));
      }
    };
    try {
      const lock = await FolderLock.take(options.folder, clock, lockToken);
      undo.push(() => lock.release());
      const { folder, flush, acceptsDataLoss = false } = options;
      const topics = await Topics.open({ folder, flush, acceptsDataLoss, clock, logger });
      const maintenance = new Maintenance({
        topics,
        compactionIntervalMs: options.compactionIntervalMs,
        retentionIntervalMs: options.retentionIntervalMs,
        makeRoom: roomMaker(topics, options, { clock, logger }),
        clock,
        logger,
      });
      // At shutdown, the steps in `undo` run in reverse order. So the logs close first, which stops a running
      // compaction, and then this step waits for it to end.
      undo.push(() => maintenance.ended());
      undo.push(() => topics.close());
      const { groups, transactions, targets } = coordinators(topics, options, { clock, logger });
      await groups.load();
      undo.push(async () => groups.stop());
      await transactions.run();
      undo.push(() => transactions.stop());

      const access = new BrokerAccess({
        path: options.accessFile,
        issuers: options.issuers,
        guards: options.guards,
        folder,
        topicsInUse: {
          byGroup: (groupId) => groups.topicsOf(groupId),
          byTransaction: (id) =>
            [...(transactions.describe(id)?.partitions.keys() ?? [])].filter((topic) => !isInternalTopic(topic)),
        },
        clock,
        logger,
      });
      await access.run();
      undo.push(() => access.stop());

      const faults = new Faults(logger, onDamage);
      const handlers = brokerHandlers({
        topics,
        groups,
        transactions,
        targets,
        access,
        faults,
        clock,
        options,
        quotas: new ClientQuotas(topics, clock),
      });
      const requestBytesMax = () =>
        options.requestBytesMax ?? Math.max(requestBytesPreset, topics.messageBytesMax + requestOverheadBytes);
      const openFilesMax = descriptorLimit();
      const connectionsMax = connectionsWithin(openFilesMax, options.connectionsMax);
      if (connectionsMax < options.connectionsMax) {
        logger.info(
          `This process may open ${openFilesMax} files, so the broker accepts at most ${connectionsMax} connections`,
        );
      }
      const server = new BrokerServer({ handlers, connectionsMax, requestBytesMax, access, faults, clock, logger });
      undo.push(() => server.close());
      const listeners: Listener[] = [];
      for (const each of options.listeners) listeners.push(await server.listen(each));

      maintenance.start();
      undo.push(async () => maintenance.stop());
      registerMetrics(metrics, { topics, server, faults, maintenance, groups });
      return new Broker(listeners, access, stop);
    } catch (error) {
      await stop();
      throw error;
    }
  }

  /** Disconnects all clients and closes the files cleanly, so that the next start needs no recovery. */
  stop(): Promise<void> {
    return this.#stop();
  }
}

function coordinators(topics: Topics, options: BrokerOptions, { clock, logger }: Omit<BrokerParts, 'metrics'>) {
  const stateLog = (topic: string) => new TopicStateLog(topics.log(topic, 0)!, topics.leaderEpoch);
  const hasPartition = (topic: string, partition: number) => topics.log(topic, partition) !== undefined;
  const groups = new GroupCoordinator({
    log: stateLog(offsetsTopic),
    hasPartition,
    topics: () => topics.stored,
    settings: {
      initialRebalanceDelayMs: options.groupInitialRebalanceDelayMs,
      consumerSessionTimeoutMs: options.groupSessionMs,
    },
    clock,
    logger,
  });
  topics.onRemoval(({ name }) => {
    groups
      .forgetTopic(name)
      .catch((error: unknown) =>
        logger.warn({ err: error, topic: name }, 'Cannot delete the committed offsets of a deleted topic'),
      );
  });
  const targets: TransactionTargets = {
    hasPartition,
    writeMarker: async (topic, partition, marker) => {
      const log = topics.log(topic, partition);
      if (log === undefined) return;
      const { offset } = log.appendMarker({ ...marker, leaderEpoch: topics.leaderEpoch });
      await log.flushed(offset + 1);
      if (topic === offsetsTopic) groups.completeTransaction(marker.producerId, marker.producerEpoch, marker.commit);
    },
  };
  const transactions = new TransactionCoordinator({
    log: stateLog(transactionsTopic),
    targets,
    producerIds: new ProducerIds({
      firstUnreservedId: topics.firstUnreservedProducerId,
      reserve: (firstUnreservedId) => topics.reserveProducerIds(firstUnreservedId),
    }),
    clock,
    logger,
  });
  return { groups, transactions, targets };
}

function roomMaker(topics: Topics, { folder, diskUsedPercentMax }: BrokerOptions, parts: Omit<BrokerParts, 'metrics'>) {
  if (diskUsedPercentMax === undefined) return undefined;
  return async (): Promise<void> => {
    const logs = [...topics.all()].filter(({ isDeletable }) => isDeletable).flatMap((topic) => topic.logs);
    await freeDisk({ folder, logs, usedPercentMax: diskUsedPercentMax, ...parts });
  };
}

function registerMetrics(
  metrics: Metrics,
  parts: { topics: Topics; server: BrokerServer; faults: Faults; maintenance: Maintenance; groups: GroupCoordinator },
): void {
  const { topics, server, faults, maintenance } = parts;
  const gauge = (name: string, help: string, read: () => number): void => {
    metrics.gauge(`bitacora_broker_${name}`, help, read);
  };
  const counter = (name: string, help: string, read: () => number): void => {
    metrics.counter(`bitacora_broker_${name}_total`, help, read);
  };
  gauge('connections', 'Client connections.', () => server.connections);
  counter('requests', 'Requests received.', () => server.stats.requests);
  counter(
    'refused_connections',
    'Connections rejected, or closed because of what the client sent.',
    () => server.stats.refused,
  );
  counter(
    'faults',
    'Requests that failed with UNKNOWN_SERVER_ERROR. Each one is a bug, and is logged.',
    () => faults.count,
  );
  counter('cleaning_failures', 'Failed cleanups and compactions. Each one is retried.', () => maintenance.failures);
  gauge('partitions', 'Partitions of all topics.', () => topics.partitionCount);
  metrics.gauge(
    'bitacora_broker_partition_bytes',
    'Size on disk, by topic and partition.',
    () => perPartition(topics, (log) => log.sizeBytes),
    'topic',
    'partition',
  );
  metrics.gauge(
    'bitacora_broker_partition_end_offset',
    'Next offset, by topic and partition.',
    () => perPartition(topics, (log) => log.endOffset),
    'topic',
    'partition',
  );
}

function perPartition(topics: Topics, read: (log: { sizeBytes: number; endOffset: number }) => number) {
  return [...topics.all()].flatMap(({ name: topic, logs }) =>
    logs.map((log, partition) => ({ labels: { topic, partition: String(partition) }, value: read(log) })),
  );
}
