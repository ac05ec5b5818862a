import { WireClientError } from '../../kafka/connection/client-error.ts';
import { type Diagnosis, diagnose } from '../../kafka/connection/diagnosis.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { systemClock } from '../../runtime/clock.ts';
import { FatalError } from '../../runtime/errors.ts';

/**
 * Diagnoses a failed connection by probing which TLS and login settings the brokers require. Returns undefined if the
 * error cannot come from those settings, or if the probe finds nothing.
 */
export async function diagnosisOf(error: unknown, connection: KafkaConnection): Promise<Diagnosis | undefined> {
  return [...layers(error)].some(mayBeCausedByLogin) ? diagnose(connection, systemClock) : undefined;
}

/**
 * Returns a `FatalError` that explains which TLS or login setting made the connection fail, or undefined if none is
 * found to be wrong. `doing` names the action for the message, as in "cannot list topics: …".
 */
export async function loginFault(
  cause: unknown,
  doing: string,
  connection: KafkaConnection,
): Promise<FatalError | undefined> {
  const found = cause instanceof FatalError ? undefined : await diagnosisOf(cause, connection);
  return found && faultOf(found, doing, cause);
}

export function faultOf({ problem, advice }: Diagnosis, doing: string, cause: unknown): FatalError {
  return new FatalError(`cannot ${doing}: ${problem}; ${advice}`, { cause });
}

function mayBeCausedByLogin(error: Error): boolean {
  if (error instanceof WireClientError) return !['timed-out', 'unsupported', 'too-large'].includes(error.kind);
  return /^KafkaJS(Connection|SASL)/.test(error.name) || /SASL/.test(String((error as { type?: unknown }).type));
}

/**
 * Yields an error and its causes, outermost first. In an aggregate error, such as those of kafkajs, it follows only the
 * first error.
 */
export function* layers(error: unknown): Generator<Error> {
  let current = error;
  for (let depth = 0; depth < 10 && current instanceof Error; depth += 1) {
    yield current;
    const { errors } = current as { errors?: unknown };
    current = Array.isArray(errors) && errors.length > 0 ? errors[0] : current.cause;
  }
}
