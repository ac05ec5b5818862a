import { integer, oneOf } from '../../runtime/options/option-types.ts';
import { UsageError, type ValuesOf } from '../../runtime/options/read-options.ts';
import { kafkaCommand } from '../command.ts';
import { formatRecords, outputFormats } from '../print/output.ts';
import { anyText, groupName, partitionId, separator, startOffset } from '../value-types.ts';
import { readRecords, type Start } from './record-reader.ts';

const flags = {
  fromBeginning: { help: 'Start with the oldest record. Default: print new records only.' },
  offset: {
    type: startOffset,
    short: 'o',
    help: 'Start at this offset of each partition. -N starts N offsets before the end.',
  },
  partition: { type: partitionId, short: 'p', help: 'Read only this partition.' },
  group: {
    type: groupName,
    short: 'g',
    help: 'Consumer group to join. Continues where the group stopped, and commits the offsets of printed records.',
  },
  maxMessages: {
    type: integer(1, Number.MAX_SAFE_INTEGER),
    short: 'n',
    help: 'Exit after this many records.',
  },
  exit: {
    help: 'Exit when all records are printed that existed at the start.',
    short: 'e',
  },
  format: {
    type: oneOf(...outputFormats),
    default: 'value',
    help: 'What to print of each record.',
  },
  keySeparator: {
    type: separator,
    short: 'K',
    default: '\\t',
    help: 'Text between key and value. \\t is a tab.',
  },
  nullValue: {
    type: anyText,
    default: '',
    help: 'Text to print for a key or value that is null, as in a tombstone. Default: nothing.',
  },
  isolation: {
    type: oneOf('read_committed', 'read_uncommitted'),
    default: 'read_committed',
    help: 'read_uncommitted also prints records of open and aborted transactions.',
  },
} as const;

export const consumeCommand = kafkaCommand({
  path: ['consume'],
  summary: 'print records of topics',
  takes: 'TOPIC...',
  flags,
  notes: [
    'Waits for new records until you press Ctrl-C, unless you set --exit or --max-messages. Without --group, no offsets are committed.',
    'A terminal gets escapes such as \\n and \\u001b for control characters. A pipe or a file gets the bytes as they are.',
    'In JSON, keys and values are strings, or {"base64": "..."} if they are not valid UTF-8. null is a missing key, or a tombstone.',
  ],
  examples: [
    'bitacora consume prices --from-beginning --exit --format key-value',
    'bitacora consume prices --offset -10 --format json',
    'bitacora consume orders --group billing --max-messages 100',
  ],
  async run({ flags, positionals: topics, connection }, { output, interrupted }) {
    const start = startOf(flags);
    const repeated = topics.find((topic, i) => topics.indexOf(topic) !== i);
    if (repeated !== undefined) throw new UsageError(`topic ${repeated} is given twice`);
    const { group, partition, format, keySeparator, nullValue } = flags;
    const request = {
      topics,
      group,
      start,
      partition,
      recordsMax: flags.maxMessages,
      stopsAtEnd: flags.exit,
      readUncommitted: flags.isolation === 'read_uncommitted',
    };
    const signal = AbortSignal.any([interrupted(), output.closed]);
    await readRecords(
      connection,
      request,
      (records) => output.write(formatRecords(records, { format, keySeparator, nullValue }, output.isTerminal)),
      signal,
    );
  },
});

function startOf({ fromBeginning, offset, partition, group }: ValuesOf<typeof flags>): Start {
  if (fromBeginning && offset !== undefined) throw new UsageError('--from-beginning and --offset exclude each other');
  if (group !== undefined && offset !== undefined) {
    throw new UsageError('--offset does not work with --group; use "bitacora groups reset-offsets" to move the group');
  }
  if (group !== undefined && partition !== undefined) {
    throw new UsageError('--partition does not work with --group, because the group assigns partitions');
  }
  if (fromBeginning) return { kind: 'beginning' };
  if (offset === undefined) return { kind: 'end' };
  return offset < 0 ? { kind: 'back', records: -offset } : { kind: 'offset', offset };
}
