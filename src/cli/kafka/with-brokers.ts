import { Brokers } from '../../kafka/connection/brokers.ts';
import { asLogError } from '../../kafka/connection/client-error.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { systemClock } from '../../runtime/clock.ts';
import { FatalError } from '../../runtime/errors.ts';
import { createLogger } from '../../runtime/logger.ts';
import { diagnosisOf, faultOf, loginFault } from './login-fault.ts';

/**
 * Calls `use` with bitacora's own Kafka client, for requests that kafkajs lacks, and closes the client afterwards.
 * Rejects with a `FatalError`. `doing` names the action for its message, such as "list transactions".
 */
export async function withBrokers<T>(
  connection: KafkaConnection,
  doing: string,
  use: (brokers: Brokers) => Promise<T>,
): Promise<T> {
  const logger = createLogger('silent', { terminal: false });
  const brokers = new Brokers({ connection, clock: systemClock, logger });
  try {
    return await use(brokers);
  } catch (error) {
    if (error instanceof FatalError) throw error;
    const fault = await loginFault(error, doing, connection);
    throw fault ?? new FatalError(asLogError(error, doing).detail, { cause: error });
  } finally {
    brokers.close();
  }
}

/**
 * Rejects with a `FatalError` if the TLS or login settings do not match what Kafka requires. Commands that wait for
 * Kafka call it first, because they would otherwise keep retrying a login that cannot succeed.
 */
export function checkLogin(connection: KafkaConnection, doing: string): Promise<void> {
  return withBrokers(connection, doing, async (brokers) => {
    await brokers.nodeIds().catch(async (error: unknown) => {
      const found = await diagnosisOf(error, connection);
      if (found !== undefined && !found.mayPass) throw faultOf(found, doing, error);
    });
  });
}
