import { kafkaOptions } from '../../../kafka/settings/kafka-options.ts';
import { flagOf, UsageError } from '../../../runtime/options/read-options.ts';
import { registryOptions } from '../../../server/config/registry-options.ts';
import { command, toolConfigFile } from '../../command.ts';
import { logFlags } from '../search/flags.ts';
import { queryFlags } from './flags.ts';
import { printLive } from './live.ts';
import { printOnce } from './once.ts';
import { questionOf } from './question.ts';

/** The flags that apply only if the command reads Kafka itself. */
const brokerFlags = { ...logFlags, configFile: toolConfigFile };
/** The flags that apply only if the command asks a node, each with what to do instead. */
const nodeOnly: Readonly<Record<string, string>> = {
  live: 'remove it, or follow the topic with "bitacora consume"',
  include: 'remove it, or join topics with "bitacora sql"',
  prefix: "write --where '$record.key^=TEXT' instead",
  node: 'remove it, or name a --table in place of the broker and --topics',
};

export const queryCommand = command({
  path: ['query'],
  summary: 'find, sort, count and group values by their fields',
  flags: { ...queryFlags, ...brokerFlags },
  unlistedFlags: { ...kafkaOptions, ...registryOptions },
  unusedFlags,
  notes: [
    'A value such as 500, true or null is that; anything else, and anything in double quotes, is text. With = and !=, 500 and true also stand for the same text. size=["S","M"] means one of these. ~= ignores letter case and accents.',
    'Each --where is one condition. Put a field in double quotes if its name has an operator in it, or a comma in a list of fields: \'"a=b">5\'. If nothing matches, the command says what may be wrong.',
    'The columns of groups have names such as count and sum_price. --group or --every alone counts. The columns of --every come first, and have the start of each range, a time in --zone. Without --group, --sum and the like cover all matches.',
    'In the table, a dash stands for a missing field. On a terminal, long texts are cut; a pipe, --csv or --json gets them whole. CSV has an empty cell for null, and an apostrophe before text that a spreadsheet would run.',
    'With --include, each field of a related row gets a column, such as customer.name, and a list is one column of JSON. stderr names the lists that were cut at their limit.',
    'After a table or a count, stderr says how many rows the node examined, and with which index.',
    '--live redraws the table on a terminal. A pipe gets one table after another, each followed by an empty line; with --json, each result is one line. If the connection breaks, the command reconnects.',
    'With --topics, --broker-list or --kafka-config-file, it asks no node, but reads all records of --topics as "bitacora search" does, with the same options, variables and exit codes. Each record is a row, and the newest come first. See docs/LOG.md.',
  ],
  examples: [
    "bitacora query --where category=bikes --where 'price<500' --sort -price",
    "bitacora query --where 'name~=mountain' --fields sku,name --limit all --csv",
    "bitacora query --filter 'ts>now-1h (level=error or ms>900)'",
    'bitacora query --table orders --where status=open --include customer,lines',
    'bitacora query --group category --count --sum price --sort -sum_price',
    'bitacora query --where level=error --every ts=1h --zone Europe/Madrid',
    'bitacora query --where stock=0 --count --live',
    "bitacora query --broker-list kafka-1:9092 --topics logs --since 7d --where level=error --every '$record.time=1h'",
  ],
  async run({ flags }, context) {
    // The values have the options for a broker only if a flag names a broker or topics.
    if ('topics' in (flags as object)) return (await import('./from-log.ts')).printFromLog(flags, context);
    return (flags.live ? printLive : printOnce)(flags, await questionOf(flags), context);
  },
});

function unusedFlags(given: readonly string[]): readonly string[] {
  if (['topics', 'brokerList', 'kafkaConfigFile'].some((name) => given.includes(name))) {
    const name = given.find((each) => each in nodeOnly);
    if (name !== undefined) throw new UsageError(`--${name} needs a node, not a broker: ${nodeOnly[name]}`);
    return ['node', 'token'];
  }
  const stray = Object.entries(brokerFlags).find(([name]) => given.includes(name));
  if (stray === undefined) return Object.keys(brokerFlags);
  const cure = given.includes('node')
    ? 'remove it, or replace --node with --broker-list'
    : 'add --broker-list HOST:PORT or --topics';
  throw new UsageError(`${flagOf(...stray)} is for reading Kafka without a node: ${cure}`);
}
