// Matches topic names with the regular expressions of subscriptions, which have RE2's syntax.
import { createRequire } from 'node:module';
import { KafkaError } from '../../../kafka/protocol/errors.ts';

const require = createRequire(import.meta.url);

/** A search cannot pause while it compiles the pattern or matches one name. Both take time in proportion to size. */
const sizeMax = 1_000;
/** A Unicode class, such as `\pL`, has hundreds of ranges. */
const sizeWithUnicodeClassMax = 100;
/** To ignore case, RE2 visits each character of a range. So a pattern may have no character with a high code. */
const beyondAscii = /\P{ASCII}|\\x\{0*[1-9a-fA-F]\w{2}/u;

/** A search awaits this function before each name. It lets other requests run, or throws to end the search. */
export type Pace = () => Promise<void> | undefined;

/** Returns the names that match as a whole. Rejects with a `KafkaError` if the pattern is invalid or too large. */
export async function searchNames(pattern: string, names: readonly string[], pace: Pace): Promise<string[]> {
  checkLimits(pattern);
  const compiled = compile(pattern);
  const matches: string[] = [];
  for (const name of names) {
    await pace();
    // `testExact` is faster on average, but it builds an automaton that can take megabytes, and long for one name.
    if (compiled.matcher(name).matches()) matches.push(name);
  }
  return matches;
}

function checkLimits(pattern: string): void {
  // This error makes a client that chooses its protocol by itself go on with the classic one, and match the names.
  const refusal = (text: string): KafkaError =>
    new KafkaError('UNSUPPORTED_VERSION', `${text}, or set group.protocol=classic.`);
  const limit = /\\p/i.test(pattern) ? sizeWithUnicodeClassMax : sizeMax;
  if (sizeOf(pattern) > limit) {
    throw refusal(`With its repetitions, the pattern counts as more than ${limit} characters. Shorten it, use + or *`);
  }
  if (beyondAscii.test(pattern)) throw refusal('Topic names are ASCII. Remove other characters from the pattern');
}

/**
 * Returns an upper bound for the pattern's size with its counted repetitions written out. To need no parser, it assumes
 * that a count after a group or a quotation repeats everything before it.
 */
function sizeOf(pattern: string): number {
  let added = 0;
  for (const match of pattern.matchAll(/(\)|\\E)?\{(?:\d+,)?(\d+),?\}/g)) {
    const [, closing, count] = match;
    const repeated = closing === undefined ? 1 : match.index + closing.length + added;
    if (Number(count) > 1) added += repeated * (Number(count) - 1);
  }
  return pattern.length + added;
}

function compile(pattern: string): import('re2js').RE2JS {
  // The library is loaded on demand, because few clients subscribe by pattern.
  const { RE2JS } = require('re2js') as typeof import('re2js');
  try {
    return RE2JS.compile(pattern);
  } catch (error) {
    const { message } = error as Error;
    throw new KafkaError('INVALID_REGULAR_EXPRESSION', `Correct the pattern: ${message.split(': ')[1] ?? message}.`);
  }
}
