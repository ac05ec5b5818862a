import { FatalError } from '../../runtime/errors.ts';
import { type SecurityProtocol, splitProtocol } from '../../runtime/options/option-types.ts';
import type { ValuesOf } from '../../runtime/options/read-options.ts';
import type { KafkaConnection } from '../options.ts';
import { saslOf } from './kafka-login.ts';
import type { kafkaOptions } from './kafka-options.ts';
import { tlsOf } from './tls-files.ts';

/**
 * Returns the settings of a connection to Kafka. Throws a `FatalError` with a one-line message if the options are
 * invalid.
 */
export function kafkaConnection(
  values: ValuesOf<typeof kafkaOptions>,
  brokerPort: number,
  defaultClientId: string,
): KafkaConnection {
  const { brokerList = [`localhost:${brokerPort}`] } = values;
  const entries = brokerList.map(splitProtocol);
  const brokers = entries.map(({ address }) => address);
  const [protocol, other] = new Set(entries.flatMap((entry) => entry.protocol ?? []));
  if (other !== undefined) {
    throw new FatalError(`BROKER_LIST has both ${protocol}:// and ${other}://: name brokers of one protocol only`);
  }
  const kafkaSsl = values.kafkaSsl ?? protocol?.endsWith('SSL');
  const tls = tlsOf({ ...values, kafkaSsl });
  const sasl = saslOf(values, brokers);
  if (protocol !== undefined) checkProtocol(protocol, tls !== undefined, sasl !== undefined);
  const { kafkaClientId: clientId = defaultClientId, kafkaRack: rack, kafkaCompression: compression } = values;
  const { kafkaRequestBytesMax: requestBytesMax, kafkaUnpackedBytesMax: unpackedBytesMax } = values;
  return { brokers, clientId, tls, sasl, rack, compression, requestBytesMax, unpackedBytesMax };
}

function checkProtocol(protocol: SecurityProtocol, hasTls: boolean, hasLogin: boolean): void {
  const start = `BROKER_LIST has ${protocol}://`;
  if (protocol.endsWith('SSL') !== hasTls) {
    throw new FatalError(`${start}, but KAFKA_SSL is ${hasTls}: correct one of them`);
  }
  if (protocol.startsWith('SASL') === hasLogin) return;
  throw new FatalError(
    hasLogin
      ? `${start}, which has no login, but KAFKA_SASL_MECHANISM is set: write SASL_${protocol}://, or unset the login`
      : `${start}, which needs a login: set KAFKA_SASL_MECHANISM, KAFKA_SASL_USERNAME and KAFKA_SASL_PASSWORD`,
  );
}
