import { mayHaveSecret } from '../../runtime/options/as-typed.ts';
import type { Config } from '../config.ts';

export interface SharedCommand {
  readonly words: readonly string[];
  /** The words lack a login or TLS settings that this command has. */
  readonly needsLogin: boolean;
}

/** The command with which a colleague explores the same Kafka. It has addresses and the path of the schemas, and nothing of a login. */
export function sharedCommand(config: Config): SharedCommand {
  const { kafka, schemaRegistryUrl, schemaPath } = config;
  const registries = schemaRegistryUrl?.split(',').map((url) => url.replace(/(?<=\/\/).*@|[?#].*/gs, ''));
  const given = { '--schema-registry-url': registries?.join(), '--schema-path': schemaPath };
  const flags = Object.entries(given).flatMap(([flag, value]) => (value && !mayHaveSecret(value) ? [flag, value] : []));
  const hasRegistryLogin = Object.entries(config).some(
    ([name, value]) => /^schemaRegistry(?!Url$|Apicurio)./.test(name) && Boolean(value),
  );
  return {
    words: ['bitacora', 'explore', kafka.brokers.join(), ...flags],
    needsLogin: Boolean(kafka.tls || kafka.sasl) || hasRegistryLogin || registries?.join() !== schemaRegistryUrl,
  };
}
