import { KafkaClient } from '../../../src/kafka/client.ts';
import type { Log } from '../../../src/kafka/log.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { createLogger } from '../../../src/runtime/logger.ts';

export const silentLogger = createLogger('silent', { terminal: false });

/** One topic by a Kafka client of its own, which ends with it. */
export function makeKafkaLog(
  { brokerList }: { brokerList: string },
  topic: string,
  { groupSuffix = 'group' }: { groupSuffix?: string } = {},
): Log {
  const client = new KafkaClient({
    connection: { brokers: brokerList.split(','), clientId: `${topic}-test`, tls: undefined, sasl: undefined },
    groupSuffix,
    writeTimeoutMs: 10_000,
    clock: systemClock,
    logger: silentLogger,
  });
  const log = client.topic(topic);
  const stop = log.stop.bind(log);
  log.stop = async () => {
    await stop();
    await client.stop();
  };
  return log;
}
