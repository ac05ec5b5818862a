import { partitioners } from '../../../kafka/partitioner.ts';
import { listOf, type OptionType, oneOf } from '../../../runtime/options/option-types.ts';
import type { ValuesOf } from '../../../runtime/options/read-options.ts';
import { timeFlags } from '../../time-flags.ts';
import { readerOptions } from '../explore-command.ts';
import { defaultLimit, queryFlags } from '../query/flags.ts';
import { filterFlags } from '../where.ts';
import { wishFlags } from '../wish-flags.ts';

const topicPatterns: OptionType<readonly string[]> = {
  label: 'names of topics, separated by commas, in which * stands for any text',
  placeholder: 'TOPIC,...',
  parse: (value) => listOf(value, (name) => (/^[\w.*-]{1,249}$/.test(name) ? name : undefined)),
};

const { sqlRecords: _records, sqlTimeoutMs: _timeout, sqlMemoryMax: _memory, ...withoutSql } = readerOptions;

/** The settings of the process that reads the log. They have the same names and types as those of a node. */
export const logOptions = {
  ...withoutSql,
  memoryMax: {
    ...readerOptions.memoryMax,
    help: 'The memory of a node whose limits for queries apply. It decides how much is fetched at a time.',
  },
} as const;

/** The flags of the commands that read the log without a node: `search`, and `query` with a broker. */
export const logFlags = {
  topics: { type: topicPatterns, many: true, help: 'Topics to read. * stands for any text.' },
  ...timeFlags,
  partitioner: {
    type: oneOf(...Object.keys(partitioners)),
    help: "The producers' partitioner. With --where '$record.key=KEY', only that key's partition is read.",
  },
  keyFormat: wishFlags.keyFormat,
  valueFormat: wishFlags.valueFormat,
  types: wishFlags.types,
  newestSchema: wishFlags.newestSchema,
  ...logOptions,
} as const;

export type LogFlags = ValuesOf<typeof logFlags>;

const headerPatterns: OptionType<readonly string[]> = {
  label: 'names of headers, separated by commas, in which * stands for any text',
  placeholder: 'NAME,...',
  parse: (value) => listOf(value, (name) => name || undefined),
};

const { topics, ...readingFlags } = logFlags;

export const searchFlags = {
  topics: { ...topics, help: `${topics.help} Required.` },
  ...filterFlags,
  search: { ...queryFlags.search, help: 'The same as one of the WORDS.' },
  fields: queryFlags.fields,
  limit: { ...queryFlags.limit, help: `The most matches to print. Default: ${defaultLimit}, and all with --replay.` },
  count: { help: 'Print how many records match.' },
  json: queryFlags.json,
  csv: { help: 'Print CSV when the search has ended, with a column for each field that any match has.' },
  zone: {
    ...queryFlags.zone,
    help: 'The time zone in which each line begins, and of the times without an offset in --since, --until, --filter and --where, such as Europe/Madrid. Default: UTC.',
  },
  replay: {
    help: 'Print the records as "bitacora produce --format json" reads them: in the order of each partition, with the same bytes and headers, and without partition and timestamp.',
  },
  acceptGaps: { help: 'With --replay, warn instead of failing if records that may match cannot be read or decoded.' },
  dropHeader: { type: headerPatterns, many: true, help: 'With --replay, headers to leave out. * stands for any text.' },
  ...readingFlags,
} as const;

export type SearchFlags = ValuesOf<typeof searchFlags>;
