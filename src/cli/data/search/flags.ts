import { listOf, type OptionType } from '../../../runtime/options/option-types.ts';
import type { ValuesOf } from '../../../runtime/options/read-options.ts';
import { timeFlags } from '../../time-flags.ts';
import { readerOptions } from '../explore-command.ts';
import { wishFlags } from '../sql/flags.ts';

const topicPatterns: OptionType<readonly string[]> = {
  label: 'names of topics, separated by commas, in which * stands for any text',
  placeholder: 'TOPIC,...',
  parse: (value) => listOf(value, (name) => (/^[\w.*-]{1,249}$/.test(name) ? name : undefined)),
};

const { sqlTimeoutMs: _timeout, sqlMemoryMax: _memory, ...withoutSql } = readerOptions;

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
  keyFormat: wishFlags.keyFormat,
  valueFormat: wishFlags.valueFormat,
  types: wishFlags.types,
  ...logOptions,
} as const;

export type LogFlags = ValuesOf<typeof logFlags>;
