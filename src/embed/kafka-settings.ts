import { kafkaConnection } from '../kafka/settings/kafka-connection.ts';
import { kafkaOptions } from '../kafka/settings/kafka-options.ts';
import { withRenewal } from '../kafka/settings/renewal.ts';
import { loggerTo } from '../runtime/logger.ts';
import { readOptions } from '../runtime/options/read-options.ts';
import type { KafkaOptions, LogLines } from './kafka.ts';

const kafkaPort = 9092;

/**
 * Reads the options to connect to Kafka from the environment variables that a node uses, such as `KAFKA_CONFIG_FILE`,
 * `BROKER_LIST` and `KAFKA_SSL_KEYSTORE_FILE`. Certificates and passwords are read again when their files change.
 * `logger` gets any warnings, and is included in the result. Throws if a variable or a file cannot be used.
 */
export function kafkaSettings(
  variables: Readonly<Record<string, string | undefined>> = process.env,
  logger?: LogLines,
): KafkaOptions {
  const log = loggerTo(logger);
  const { values, warnings } = readOptions(kafkaOptions, [], variables);
  for (const warning of warnings) log.warn(warning);
  const connection = withRenewal(kafkaConnection(values, kafkaPort, 'bitacora'), { ...variables }, log);
  return { ...connection, ...(logger && { logger }) };
}
