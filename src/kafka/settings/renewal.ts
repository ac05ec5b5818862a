import type { Clock } from '../../runtime/clock.ts';
import { FatalError } from '../../runtime/errors.ts';
import { readOptions } from '../../runtime/options/read-options.ts';
import { following, type RenewalLog, Renewed } from '../../runtime/options/renewed.ts';
import type { KafkaConnection } from '../options.ts';
import { kafkaConnection } from './kafka-connection.ts';
import { kafkaOptions } from './kafka-options.ts';
import { checkTls } from './tls-files.ts';

/**
 * Returns a copy of `connection` whose certificates and passwords follow changes to their files. The files are checked
 * whenever a client connects, and also every second if `clock` is given. `environment` has the variables from which
 * `connection` was made. Throws a `FatalError` if the files cannot be used now.
 */
export function withRenewal(
  connection: KafkaConnection,
  environment: NodeJS.ProcessEnv,
  log: RenewalLog,
  clock?: Clock,
): KafkaConnection {
  const read = (): KafkaConnection => {
    const next = kafkaConnection(readOptions(kafkaOptions, [], environment).values, 0, connection.clientId);
    if (kindOf(next) !== kindOf(connection)) {
      throw new FatalError('KAFKA_CONFIG_FILE is incomplete, or has another way to log in, which needs a restart');
    }
    if (next.tls !== undefined) checkTls(next.tls);
    return next;
  };
  const renewed = new Renewed('credentials for Kafka', read, log);
  if (clock !== undefined) renewed.watch(clock);
  const { tls, sasl } = connection;
  return {
    ...connection,
    tls: tls && following(() => renewed.current.tls!, Object.keys(tls)),
    sasl: sasl && following(() => renewed.current.sasl!, Object.keys(sasl)),
  };
}

/**
 * Summarizes which kinds of credentials a connection has. Comparing two summaries detects a half-written file, which
 * may parse but lack a certificate or the login.
 */
function kindOf({ tls, sasl }: KafkaConnection): string {
  const hasParts = tls && [tls.ca !== undefined, tls.cert !== undefined];
  return JSON.stringify([hasParts, sasl?.mechanism, Object.keys(sasl ?? {})]);
}
