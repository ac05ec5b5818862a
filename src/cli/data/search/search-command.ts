import { kafkaOptions } from '../../../kafka/settings/kafka-options.ts';
import { flagOf, UsageError } from '../../../runtime/options/read-options.ts';
import { registryOptions } from '../../../server/config/registry-options.ts';
import { command } from '../../command.ts';
import { type SearchFlags, searchFlags } from './flags.ts';

export const searchCommand = command({
  path: ['search'],
  summary: 'find records in whole topics, on any Kafka',
  takes: '[WORDS...]',
  flags: searchFlags,
  unlistedFlags: { ...kafkaOptions, ...registryOptions },
  notes: [
    'A record matches if it has all WORDS in its value, key or headers, whatever the letter case and accents, and fits the filters. Matches are printed as they are found, the newest first, with time, topic and partition:offset. If the matches do not fit into memory, as with --limit all, the order between partitions is loose.',
    'It guesses the formats of each topic, joins no group and writes nothing. The options of "bitacora start" for Kafka and for a schema registry work too, such as --schema-registry-url. stderr says what the search has missed. See docs/LOG.md.',
    'The exit code is 0 also if nothing matches. It is 1 if --log-bytes-max or Ctrl-C has cut the search, or if a topic could not be read.',
    'Send --replay to a file, and give that to "bitacora produce" only after exit code 0. A replay that has failed ends with a line that makes "bitacora produce" fail too, after the records before it. Without --accept-gaps, a replay implies --read-to-end, and fails if it leaves out records that may match, such as those that cannot be decoded, or that an open transaction still hides. See docs/RECIPES.md.',
  ],
  examples: [
    "bitacora search ORD-10643 --broker-list kafka-1:9092 --topics 'orders,pay*' --since 7d",
    "bitacora search --topics logs --filter 'level=error ms>900' --since 2026-03-01 --until 2026-03-02 --count",
    'bitacora search --topics logs --where level=error --since 7d --limit all --csv > errors.csv',
    "bitacora search timeout --topics orders-dlt --replay --drop-header 'kafka_dlt-*' > replay.jsonl",
  ],
  async run({ flags, positionals: words }, context) {
    if (flags.topics.length === 0) throw new UsageError(`"search" needs --topics, such as --topics 'orders,pay*'`);
    if (words.includes('')) throw new UsageError('a word is empty: remove it to match all records');
    if (flags.dropHeader.length > 0 && !flags.replay) throw new UsageError('--drop-header goes with --replay');
    if (flags.acceptGaps && !flags.replay) throw new UsageError('--accept-gaps goes with --replay');
    if (flags.count) refuse(flags, '--count', ['limit', 'fields', 'replay']);
    if (flags.replay) refuse(flags, '--replay', ['fields', 'json', 'csv']);
    if (flags.csv) refuse(flags, '--csv', ['json']);
    await (await import('./search.ts')).search(flags, words, context);
  },
});

function refuse(flags: SearchFlags, given: string, names: readonly (keyof SearchFlags)[]): void {
  const name = names.find((each) => [flags[each]].flat().some(Boolean));
  if (name !== undefined) throw new UsageError(`${flagOf(name, searchFlags[name])} does not work with ${given}`);
}
