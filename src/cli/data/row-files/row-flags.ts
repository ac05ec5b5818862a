import { type OptionType, oneOf, text } from '../../../runtime/options/option-types.ts';
import { UsageError, type ValuesOf } from '../../../runtime/options/read-options.ts';
import { type QuoteStyle, quoteStyles } from './csv-parsers.ts';
import { type ColumnType, columnTypes } from './row.ts';

const columnAndType: OptionType<readonly [string, ColumnType]> = {
  label: 'COLUMN=TYPE, where TYPE is text, number, boolean or json',
  placeholder: 'COLUMN=TYPE',
  parse: (value) => {
    const [, name = '', given = ''] = /^(.+)=(\w+)$/s.exec(value) ?? [];
    const type = oneOf(...columnTypes).parse(given.replace(/^string$/i, 'text'));
    return type === undefined ? undefined : [name, type];
  },
};

const delimiter: OptionType<string> = {
  label: 'one character, or tab',
  placeholder: 'CHARACTER',
  parse: (value) => (/^(tab|\\t)$/i.test(value) ? '\t' : /^[^"\r\n]$/.test(value) ? value : undefined),
};

const encoding: OptionType<string> = {
  label: 'name of an encoding, such as utf-8, utf-16le, windows-1250 or shift_jis',
  placeholder: 'NAME',
  parse: (value) => {
    try {
      return new TextDecoder(value).encoding;
    } catch {
      return undefined;
    }
  },
};

/** The flags that say how to read a file of rows. */
export const rowFlags = {
  key: {
    type: text(/^.+$/s, 'name of a column', 'COLUMN'),
    many: true,
    help: 'Column that has the key. Several make a composite key. A dump needs none.',
  },
  rowNumbers: { help: 'Take the numbers of the rows for keys, from 1, if no column has keys.' },
  repeatedKeys: {
    type: oneOf('first', 'last'),
    help: 'Which of several rows with the same key to keep. Default: refuse the file.',
  },
  skipMissingKeys: { help: 'Leave out the rows that have no key. Default: refuse the file.' },
  type: { type: columnAndType, many: true, help: 'Type of a column of CSV: text, number, boolean or json.' },
  nullValue: {
    type: text(/^.{0,100}$/, 'text of up to 100 characters', 'TEXT'),
    many: true,
    mayBeginWithDash: true,
    help: 'Cell of CSV that stands for null, in text too. Default: NA, NULL and the like, only among numbers.',
  },
  format: {
    type: oneOf('csv', 'tsv', 'jsonl', 'json'),
    help: 'Format of the file. Default: what its content shows.',
  },
  delimiter: { type: delimiter, help: 'What separates the cells of CSV. Default: what the header has.' },
  quotes: {
    type: oneOf(...quoteStyles),
    help: 'How CSV spells a quote in a quoted cell; none: no cell is quoted. Default: what fits the file.',
  },
  decimal: { type: oneOf('point', 'comma'), help: 'Decimal mark of CSV. Default: what its numbers show.' },
  encoding: { type: encoding, help: 'Encoding of the file. Default: UTF-8, UTF-16 or Windows-1252, by its bytes.' },
  columns: {
    type: text(/^.+$/s, 'names of columns, separated by commas', 'NAME,...'),
    help: 'Names of the columns, if the CSV has no header.',
  },
} as const;

export interface RowOptions {
  /** Names of the key columns, in any letter case. Without any, the file must have keys and values, as a dump does. */
  readonly keys: readonly string[];
  /** Whether the keys are the numbers of the rows, from 1. */
  readonly rowNumbers?: boolean | undefined;
  /** Says which of several rows with the same key is kept. If it is unset, a repeated key is an error. */
  readonly repeatedKeys?: 'first' | 'last' | undefined;
  readonly skipMissingKeys?: boolean | undefined;
  /** The texts that stand for null. They replace the usual null markers, such as NA. */
  readonly nullValues?: readonly string[] | undefined;
  readonly quotes?: QuoteStyle | undefined;
  readonly types?: ReadonlyMap<string, ColumnType> | undefined;
  readonly format?: 'csv' | 'tsv' | 'jsonl' | 'json' | undefined;
  readonly delimiter?: string | undefined;
  readonly decimal?: 'point' | 'comma' | undefined;
  readonly encoding?: string | undefined;
  readonly columns?: readonly string[] | undefined;
  /** Forces the file to be parsed as decoded text. Tests compare the result with that of the faster byte parser. */
  readonly isReadAsText?: boolean | undefined;
  /** Called to report progress, with the number of rows that have been checked so far. */
  readonly onProgress?: ((rows: number) => void) | undefined;
}

export function rowOptionsOf(flags: ValuesOf<typeof rowFlags>): RowOptions {
  const { key: keys, rowNumbers, nullValue, format, delimiter, quotes, decimal, encoding } = flags;
  if (rowNumbers && keys.length > 0) throw new UsageError('--row-numbers and --key both choose the keys: remove one');
  const { repeatedKeys, skipMissingKeys } = flags;
  if (rowNumbers && (repeatedKeys || skipMissingKeys)) {
    const flag = repeatedKeys ? '--repeated-keys' : '--skip-missing-keys';
    throw new UsageError(`${flag} has no effect with --row-numbers: remove it`);
  }
  const nullValues = nullValue.length > 0 ? nullValue : undefined;
  const types = new Map(flags.type);
  const columns = flags.columns?.split(',');
  return {
    keys,
    rowNumbers,
    repeatedKeys,
    skipMissingKeys,
    nullValues,
    types,
    format,
    delimiter,
    quotes,
    decimal,
    encoding,
    columns,
  };
}
