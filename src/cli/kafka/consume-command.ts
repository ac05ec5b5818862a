import { knownError } from '../../runtime/errors.ts';
import { integer, oneOf } from '../../runtime/options/option-types.ts';
import { UsageError, type ValuesOf } from '../../runtime/options/read-options.ts';
import { kafkaCommand } from '../command.ts';
import { withFixedTimes, zoneFlag } from '../moments.ts';
import { commandErrorOf, gapLine } from '../print/gaps.ts';
import { formatRecords, outputFormats } from '../print/output.ts';
import { checkTimeFlags, timeFlags } from '../time-flags.ts';
import { anyText, groupName, partitionId, separator, startOffset } from '../value-types.ts';
import { readInGroup } from './group-reader.ts';
import type { RecordSink } from './record-json.ts';
import { type ReadRequest, readTopics, type Start } from './topic-reader.ts';

const flags = {
  fromBeginning: { help: 'Start with the oldest record. Default: print new records only.' },
  offset: {
    type: startOffset,
    short: 'o',
    help: 'Start at this offset of each partition. -N starts N offsets before the end.',
  },
  ...timeFlags,
  zone: zoneFlag,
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
    'Waits for new records until you press Ctrl-C, unless you set --exit, --until or --max-messages. Without --group, it joins no group and commits no offsets.',
    '--since and --until mean the same as for "bitacora search". --until alone starts with the oldest record.',
    'A terminal gets escapes such as \\n and \\u001b for control characters. A pipe or a file gets the bytes as they are.',
    'In JSON, keys and values are strings, or {"base64": "..."} if they are not valid UTF-8. null is a missing key, or a tombstone.',
  ],
  examples: [
    'bitacora consume prices --from-beginning --exit --format key-value',
    'bitacora consume prices --offset -10 --format json',
    'bitacora consume orders --since 2026-03-01T10:00Z --until 2026-03-01T11:00Z',
    'bitacora consume orders --group billing --max-messages 100',
  ],
  async run({ flags, positionals: topics, connection }, { output, interrupted, note }) {
    const start = startOf(flags);
    const repeated = topics.find((topic, i) => topics.indexOf(topic) !== i);
    if (repeated !== undefined) throw new UsageError(`topic ${repeated} is given twice`);
    const { group, partition, fromBeginning, maxMessages: recordsMax, format, keySeparator, nullValue } = flags;
    const range = await rangeOf(withFixedTimes(flags, note));
    if (flags.zone !== undefined && range === undefined) throw new UsageError('--zone goes with --since or --until');
    const stopsAtEnd = flags.exit || flags.until !== undefined;
    const common = { topics, stopsAtEnd, readUncommitted: flags.isolation === 'read_uncommitted' };
    const full = new AbortController();
    const signal = AbortSignal.any([interrupted(), output.closed, full.signal]);
    const print: RecordSink = (records) =>
      output.write(formatRecords(records, { format, keySeparator, nullValue }, output.isTerminal));
    if (group !== undefined) {
      return readInGroup(connection, { ...common, group, fromBeginning, recordsMax }, print, signal);
    }

    let left = recordsMax ?? Number.POSITIVE_INFINITY;
    const sink: RecordSink = async (records) => {
      const wanted = (range ? records.filter(({ timestampMs }) => range.has(timestampMs)) : records).slice(0, left);
      left -= wanted.length;
      if (wanted.length > 0) await print(wanted);
      if (left === 0) full.abort();
    };
    const gapLines = new Set<string>();
    const narrow: ReadRequest['narrow'] = async (topic, log) => {
      const { ranges, gaps } = await range!.plan(topic, log);
      for (const gap of gaps) gapLines.add(gapLine(gap));
      return ranges;
    };
    const request = { ...common, start, partition, mayBeginAgain: true, note, ...(range && { narrow }) };
    await readTopics(connection, request, sink, signal);
    if (!signal.aborted) for (const line of gapLines) note(line);
  },
});

/** Returns the range of --since and --until, or undefined without them. */
async function rangeOf(bounds: ValuesOf<typeof timeFlags>) {
  checkTimeFlags(bounds);
  if (bounds.since === undefined && bounds.until === undefined) return undefined;
  const { timeRangeOf } = await import('../../server/time-range.ts');
  try {
    return timeRangeOf(bounds, Date.now());
  } catch (error) {
    throw commandErrorOf(knownError(error));
  }
}

function startOf({ fromBeginning, offset, partition, group, since, until }: ValuesOf<typeof flags>): Start {
  const hasTime = since !== undefined || until !== undefined;
  if (hasTime && group !== undefined) {
    throw new UsageError(
      '--since and --until do not work with --group; use "bitacora groups reset-offsets" to move the group',
    );
  }
  if (since !== undefined && (fromBeginning || offset !== undefined)) {
    throw new UsageError(
      `--since and ${fromBeginning ? '--from-beginning' : '--offset'} both say where to start: remove one`,
    );
  }
  if (fromBeginning && offset !== undefined) throw new UsageError('--from-beginning and --offset exclude each other');
  if (group !== undefined && offset !== undefined) {
    throw new UsageError('--offset does not work with --group; use "bitacora groups reset-offsets" to move the group');
  }
  if (group !== undefined && partition !== undefined) {
    throw new UsageError('--partition does not work with --group, because the group assigns partitions');
  }
  if (fromBeginning) return { kind: 'beginning' };
  if (offset === undefined) return { kind: hasTime ? 'beginning' : 'end' };
  return offset < 0 ? { kind: 'back', records: -offset } : { kind: 'offset', offset };
}
