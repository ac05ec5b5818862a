import { isSameNumber } from '../../../formats/numbers.ts';
import { integer, type OptionType, text } from '../../../runtime/options/option-types.ts';
import type { ValuesOf } from '../../../runtime/options/read-options.ts';
import { zoneFlag } from '../../moments.ts';
import { nodeFlags } from '../../node-request.ts';
import { anyText } from '../../value-types.ts';
import { includeFlag } from '../includes.ts';
import { filterFlags, splitFields } from '../where.ts';

export const defaultLimit = 100;

const fieldList: OptionType<readonly string[]> = {
  label: 'names of fields, separated by commas',
  placeholder: 'FIELD,...',
  parse: (value) => {
    const names = splitFields(value);
    return names.includes('') ? undefined : names;
  },
};

const rowCount: OptionType<number> = {
  label: 'a number of 1 or more, or all',
  placeholder: 'N|all',
  parse: (value) => (value === 'all' ? Number.POSITIVE_INFINITY : integer(1, Number.MAX_SAFE_INTEGER).parse(value)),
};

const fieldRanges: OptionType<{ readonly field: string; readonly every: string | number }> = {
  label: 'a field with a length of time or a width, such as ts=1h or price=10',
  placeholder: 'FIELD=LENGTH',
  parse: (value) => {
    const [, name = '', length] = /^(.+)=([^=]+)$/s.exec(value) ?? [];
    const [field, other] = splitFields(name);
    if (!field || other !== undefined || length === undefined) return undefined;
    const isWidth = /^[\d.]+(e[+-]?\d+)?$/.test(length) && isSameNumber(length, String(Number(length)));
    return { field, every: isWidth ? Number(length) : length };
  },
};

export const queryFlags = {
  ...filterFlags,
  search: {
    type: text(/^.+$/s, 'a word or a phrase', 'WORD'),
    many: true,
    help: 'Only rows with this in any value or in the key, whatever the letter case and accents; in a table of records, also in a header. All must be found.',
  },
  sort: {
    type: fieldList,
    many: true,
    mayBeginWithDash: true,
    help: 'Fields to sort by, or columns of groups; -price puts the highest first. Default: by key, or by --group.',
  },
  fields: { type: fieldList, many: true, help: 'Fields to print, such as sku,maker.name. Default: all.' },
  include: includeFlag,
  limit: { type: rowCount, help: `The most entries or groups to print. Default: ${defaultLimit}.` },
  group: { type: fieldList, many: true, help: 'Print a line for each different value of these fields.' },
  every: {
    type: fieldRanges,
    many: true,
    help: 'Print a line for each range of a field: ts=1h with the units s, m, h, d, w, mo and y, or price=10.',
  },
  zone: {
    ...zoneFlag,
    help: 'The time zone of the ranges of --every, and of the times without an offset in --filter, --where, --since and --until, such as Europe/Madrid. Default: UTC.',
  },
  count: { help: 'Print how many entries match, in all or in each group.' },
  sum: { type: fieldList, many: true, help: 'Print the exact sum of the numbers in each of these fields.' },
  avg: { type: fieldList, many: true, help: 'Print their average.' },
  min: { type: fieldList, many: true, help: 'Print the lowest value of each of these fields.' },
  max: { type: fieldList, many: true, help: 'Print the highest.' },
  prefix: { type: anyText, help: 'Only keys that begin with this.' },
  live: { help: 'Print the result again whenever it changes, until you press Ctrl-C.' },
  csv: { help: 'Print CSV with a header.' },
  ...nodeFlags,
} as const;

export type QueryFlags = ValuesOf<typeof queryFlags>;
