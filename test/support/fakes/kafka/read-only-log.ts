import { Brokers } from '../../../../src/kafka/connection/brokers.ts';
import type { Log } from '../../../../src/kafka/log.ts';
import { ReaderStats, TopicReader } from '../../../../src/kafka/read/reader.ts';
import type { IsolationLevel } from '../../../../src/kafka/read/single-fetch.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import type { Logger } from '../../../../src/runtime/logger.ts';
import type { Reachable } from '../../kafka/client.ts';
import { freshTopicName } from '../../kafka/topics.ts';
import { silentLogger } from '../../rigs/kafka-log.ts';

export interface ReadOnlyLogOptions {
  readonly isolation?: IsolationLevel;
  readonly groupId?: string;
  readonly stats?: ReaderStats;
  readonly logger?: Logger;
}

/** A topic that is read by a `TopicReader` alone. */
export function readOnlyLog(kafka: Reachable, topic: string, options: ReadOnlyLogOptions = {}): Pick<Log, 'read'> {
  const {
    isolation = 'read_committed',
    groupId = freshTopicName('direct'),
    stats = new ReaderStats(),
    logger = silentLogger,
  } = options;
  const connection = { brokers: kafka.brokerList.split(','), clientId: groupId, tls: undefined, sasl: undefined };
  const clock = systemClock;
  return {
    read: (from, handler) => {
      const brokers = new Brokers({ connection, clock, logger });
      const reader = new TopicReader(
        { brokers, topic, topicId: undefined, groupId, from, handler, isolation, clock, logger },
        stats,
      );
      return { add: (more) => reader.add(more), stop: () => reader.stop().finally(() => brokers.close()) };
    },
  };
}
