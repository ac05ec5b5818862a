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
  const isSet = (name: string): boolean => {
    const text = environment[name] ?? '';
    // Ignore the variables that Kubernetes generates. For a service named bitacora-api, it gives each pod
    // BITACORA_API_PORT=tcp://10.0.0.1:80.
    return !isEmptyAsTyped(text) && !(name.endsWith('_PORT') && /^(tcp|udp|sctp):\/\//.test(text));
  };
  return variablesOf(prefixed(env), option).some(isSet) ? prefixed(env) : env;
}

/**
 * Returns the warning that an invalid variable is ignored, because it may be meant for another program. `reason` is a
 * sentence without its period.
 */
export function foreignWarning(env: string, reason: string): string {
  return `${reason}. ${env} is ignored, because it may be meant for another program. If it is meant for bitacora, correct it and name it ${prefixed(env)}`;
}
