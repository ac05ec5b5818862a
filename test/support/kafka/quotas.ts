import { Brokers } from '../../../src/kafka/connection/brokers.ts';
import { alterClientQuotasApi } from '../../../src/kafka/protocol/messages/alter-client-quotas.ts';
import { describeClientQuotasApi } from '../../../src/kafka/protocol/messages/describe-client-quotas.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { silentLogger } from '../rigs/kafka-log.ts';
import type { Reachable } from './client.ts';

/** Sets quotas of a client id, such as `producer_byte_rate`. A real Kafka applies them a moment later. */
export async function setQuotas(kafka: Reachable, clientId: string, quotas: Record<string, number>): Promise<void> {
  const entity = [{ entityType: 'client-id', entityName: clientId }];
  const ops = Object.entries(quotas).map(([key, value]) => ({ key, value }));
  const { entries } = await withBrokers(kafka, (brokers) =>
    brokers.ask(alterClientQuotasApi, { entries: [{ entity, ops }] }),
  );
  if (entries[0]?.errorCode !== 0) throw new Error(`Kafka did not set the quotas: ${entries[0]?.errorMessage}`);
}

export async function quotasOf(kafka: Reachable, clientId: string): Promise<Record<string, number>> {
  const components = [{ entityType: 'client-id', matchType: 0, match: clientId }];
  const { entries } = await withBrokers(kafka, (brokers) => brokers.ask(describeClientQuotasApi, { components }));
  return Object.fromEntries(entries?.[0]?.values.map(({ key, value }) => [key, value]) ?? []);
}

async function withBrokers<T>(kafka: Reachable, use: (brokers: Brokers) => Promise<T>): Promise<T> {
  const connection = { brokers: kafka.brokerList.split(','), clientId: 'quotas', tls: undefined, sasl: undefined };
  const brokers = new Brokers({ connection, clock: systemClock, logger: silentLogger });
  return use(brokers).finally(() => brokers.close());
}
