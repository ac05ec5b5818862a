import { isEmptyAsTyped, type Option } from './option-types.ts';

export const variablePrefix = 'BITACORA_';

/** `API_PORT` → `BITACORA_API_PORT`. A name that has the prefix stays as it is. */
export function prefixed(env: string): string {
  return env.startsWith(variablePrefix) ? env : variablePrefix + env;
}

/** Returns the variables that can set an option. A secret also has `NAME_FILE`, which names its file. */
export function variablesOf(env: string, { secret }: Pick<Option, 'secret'>): string[] {
  return secret ? [env, `${env}_FILE`] : [env];
}

/**
 * The name under which the environment has the option: the prefixed one if that is set, and otherwise the plain one.
 */
export function nameIn(environment: NodeJS.ProcessEnv, env: string, option: Pick<Option, 'secret'> = {}): string {
  const isSet = (name: string): boolean => !isEmptyAsTyped(environment[name] ?? '');
  return variablesOf(prefixed(env), option).some(isSet) ? prefixed(env) : env;
}

/**
 * Returns the environment without the variables that Kubernetes has set under the names of these options, and adds a
 * warning for each. For a Service named redis, Kubernetes gives every pod REDIS_PORT=tcp://10.0.0.1:6379.
 */
export function withoutServiceLinks(
  envs: readonly string[],
  environment: NodeJS.ProcessEnv,
  warnings: string[],
): NodeJS.ProcessEnv {
  const names = new Set(envs.filter((env) => env.endsWith('_PORT')).flatMap((env) => [env, prefixed(env)]));
  const links = [...names].filter((name) => /^(tcp|udp|sctp):\/\//.test(environment[name] ?? ''));
  for (const name of links) {
    warnings.push(
      `${name} is ignored, because it has the address of a Service in Kubernetes, and not a port. Set "enableServiceLinks: false" in the pod to end this warning`,
    );
  }
  if (links.length === 0) return environment;
  return Object.fromEntries(Object.entries(environment).filter(([name]) => !links.includes(name)));
}

/** Other programs use variables with these names too. */
const commonNames = /^(CONFIG_FILE|CLUSTER_NAME|DEFAULT_TABLE|INDEXES|ROWS|KEEP|KEEP_FIELDS|SINCE|KAFKA_COMPRESSION)$/;

/** Returns the end of the error about an invalid variable. It is empty unless other programs use that name too. */
export function foreignHint(source: string): string {
  return commonNames.test(source) ? `. If ${source} is meant for another program, unset it for bitacora` : '';
}
