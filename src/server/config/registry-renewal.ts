import type { RegistryConnection } from '../../formats/registry.ts';
import { kafkaOptions } from '../../kafka/settings/kafka-options.ts';
import { FatalError } from '../../runtime/errors.ts';
import { readOptions } from '../../runtime/options/read-options.ts';
import { following, type RenewalLog, Renewed } from '../../runtime/options/renewed.ts';
import { registryConnection, registryOptions } from './registry-options.ts';

const options = { ...registryOptions, kafkaConfigFile: kafkaOptions.kafkaConfigFile };

/**
 * Returns a connection to the registry that `environment` names. It picks up renewed certificates and secrets from
 * their files.
 */
export function renewedRegistry(environment: NodeJS.ProcessEnv, log: RenewalLog): RegistryConnection {
  const read = (previous: RegistryConnection | undefined): RegistryConnection => {
    const next = { ...registryConnection(readOptions(options, [], environment).values)! };
    if (previous === undefined || Object.keys(next).join() === Object.keys(previous).join()) return next;
    throw new FatalError('KAFKA_CONFIG_FILE is incomplete, or has another way to log in, which needs a restart');
  };
  const renewed = new Renewed('credentials for the schema registry', read, log);
  return following(() => renewed.current, Object.keys(renewed.current));
}
