import { FatalError } from '../../../runtime/errors.ts';
import { commandLine } from '../../../runtime/shell-words.ts';
import { fits } from '../../../runtime/wildcards.ts';
import type { LogMatch } from '../../../server/explore/local-log.ts';
import { headersByName, recordToJson } from '../../kafka/record-json.ts';

/**
 * Returns a match as a line for `produce --format json`, without the headers whose names fit one of the patterns.
 * Throws a `FatalError` if `produce` could not write the same headers.
 */
export function replayLine(match: LogMatch, dropped: readonly string[]): string {
  const { name: topic, headers = [], stored } = match;
  const { partition, offset } = stored;
  const refusal = (why: string) => new FatalError(`cannot replay record ${partition}:${offset} of "${topic}": ${why}`);
  if (headers === 'excessive') {
    const read = commandLine(['consume', topic], { partition, offset, 'max-messages': 1, format: 'json' });
    throw refusal(`its headers have more than 256 KiB. Leave it out with --filter, and get it with "${read}"`);
  }
  const kept = headers.filter(([name]) => !dropped.some((pattern) => fits(name, pattern)));
  // The client has replaced the bytes of a name that are not UTF-8 with this character.
  const garbled = kept.find(([name]) => name.includes('\ufffd'));
  if (garbled !== undefined) {
    throw refusal(`the name of its header "${garbled[0]}" is not UTF-8. Leave that header out with --drop-header`);
  }
  return recordToJson({ ...match.raw(), headers: headersByName(kept) });
}
