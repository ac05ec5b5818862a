// Matches topic names with the regular expressions of subscriptions, which have RE2's syntax.
import { createRequire } from 'node:module';
import { createContext, Script } from 'node:vm';
import { KafkaError } from '../../../kafka/protocol/errors.ts';

const require = createRequire(import.meta.url);

/** RE2 takes linear time, but repetitions can make a pattern huge. A second try allows for a pause of the machine. */
const searchTimeoutsMs = [50, 200];
const searchCall = new Script('search()');

/** Returns the names that match as a whole, or the error with which to refuse the pattern. */
export function searchNames(pattern: string, names: readonly string[]): readonly string[] | KafkaError {
  // The library is loaded on demand, because few clients subscribe by pattern.
  const { RE2JS } = require('re2js') as typeof import('re2js');
  const search = (): string[] => {
    const compiled = RE2JS.compile(pattern);
    return names.filter((name) => compiled.testExact(name));
  };
  for (const timeout of searchTimeoutsMs) {
    try {
      return searchCall.runInContext(createContext({ search }), { timeout });
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      if (code === 'ERR_SCRIPT_EXECUTION_TIMEOUT') continue;
      return new KafkaError('INVALID_REGULAR_EXPRESSION', `Correct the pattern: ${message.split(': ')[1] ?? message}.`);
    }
  }
  // This error makes a client that chooses its protocol by itself go on with the classic one, and match the names.
  return new KafkaError(
    'UNSUPPORTED_VERSION',
    'The pattern takes too long. Simplify it, or set group.protocol=classic.',
  );
}
