// This file detects environment variables that were set for other programs. Names such as SINCE and INDEXES are common,
// and earlier releases of bitacora did not read them. Such a variable is ignored if it makes no sense with the node's
// other options, as SINCE does if there is no table of records. Otherwise it is read as usual, and an invalid value
// stops the start.
import { indexesProblem } from '../../query/index-list.ts';
import { tidied } from '../../runtime/options/as-typed.ts';
import { isEmptyAsTyped } from '../../runtime/options/option-types.ts';
import { editsBetween, type Options, readOptions, type ValuesOf } from '../../runtime/options/read-options.ts';
import { foreignWarning, nameIn } from '../../runtime/options/variable-names.ts';
import type { FileContent } from './file-content.ts';
import { options } from './options.ts';

interface Context {
  /** The node's options, read without the variables that may belong to other programs. */
  readonly values: ValuesOf<typeof options>;
  readonly tables: FileContent['tables'];
}

/** Each rule returns why the variable cannot be meant for the node, or undefined if it can. */
const rules = {
  since: (_: string, { values, tables }: Context) =>
    values.rows === 'records' || tables?.some(({ own }) => own.rows === 'records')
      ? undefined
      : 'SINCE is only for tables of records (ROWS=records)',
  keepFields: (_: string, { values, tables }: Context) =>
    values.keep === 'rows' || tables?.some(({ own }) => own.keep === 'rows')
      ? undefined
      : 'KEEP_FIELDS is only for tables that keep rows (KEEP=rows)',
  // A DEFAULT_TABLE that names no table of this node may be meant for another program. Ignore it only if KAFKA_TOPIC
  // names a single topic. With several topics, or with `tables` in CONFIG_FILE, it may instead name a mistyped or
  // removed table, and ignoring it could send writes to the wrong table.
  defaultTable: (text: string, { values: { kafkaTopic }, tables }: Context) =>
    tables !== undefined || kafkaTopic.length > 1 || kafkaTopic[0] === text
      ? undefined
      : `DEFAULT_TABLE does not name the only table, "${kafkaTopic[0]}"`,
  indexes: (text: string, { values: { kafkaTopic, orderedIndex }, tables }: Context) => {
    const entries = options.indexes.type.parse(text);
    if (entries === undefined || tables !== undefined) return undefined;
    if (orderedIndex === 'off') return 'INDEXES needs ORDERED_INDEX=on';
    if (entries.some(({ table }) => table !== undefined && !kafkaTopic.includes(table))) {
      return 'INDEXES has an index for a table that KAFKA_TOPIC does not name';
    }
    const problems = kafkaTopic.map((topic) =>
      indexesProblem(entries.filter(({ table = topic }) => table === topic).map(({ fields }) => fields)),
    );
    const problem = problems.find((each) => each !== undefined);
    return problem && `INDEXES cannot be used: ${problem}`;
  },
};

/**
 * Removes the environment variables that were evidently set for another program, such as SINCE on a node that has no
 * table of records. `file` is the content of CONFIG_FILE. Returns the remaining environment, and a warning for each
 * removed variable.
 */
export function withoutForeign(
  flags: Options,
  argv: readonly string[],
  environment: NodeJS.ProcessEnv,
  file: FileContent | undefined,
): { readonly environment: NodeJS.ProcessEnv; readonly warnings: readonly string[] } {
  const doubtful = Object.entries(rules).flatMap(([name, rule]) => {
    const option = options[name as keyof typeof rules];
    const { env } = option;
    const text = environment[env] ?? '';
    const counts = flags[name] === option && !isEmptyAsTyped(text) && nameIn(environment, env) === env;
    return counts ? [{ env, text: tidied(text), rule }] : [];
  });
  if (doubtful.length === 0) return { environment, warnings: [] };
  const without = (list: readonly { env: string }[]): NodeJS.ProcessEnv =>
    Object.fromEntries(Object.entries(environment).filter(([name]) => !list.some(({ env }) => env === name)));
  const values = readOptions(flags, argv, without(doubtful), file?.variables).values as Context['values'];
  const foreign = doubtful.flatMap(({ env, text, rule }) => {
    const reason = rule(text, { values, tables: file?.tables });
    return reason === undefined ? [] : [{ env, warning: foreignWarning(env, reason) }];
  });
  return { environment: without(foreign), warnings: foreign.map(({ warning }) => warning) };
}

/**
 * Returns whether the text is another program's configuration file: it has settings, and none of them resembles one of
 * bitacora's option `names`. A name with one typo still resembles the option, so that a bitacora file with typos is not
 * ignored.
 */
export function isForeignFile(text: string, names: readonly string[]): boolean {
  const bare = (name: string): string => name.toLowerCase().replace(/[^a-z0-9]/g, '');
  const own = names.map(bare);
  const content = text.replace(/^[ \t]*(#.*|---|\.\.\.)$/gm, '');
  const settings = new Set(
    [...content.matchAll(/(?<![\w.-])([\w.-]{1,64})["']?[ \t]*[:=]/g)].map(([, name]) => bare(name!)),
  );
  // Allow one typo, but only in option names of more than five letters. Short names such as "keep" and "rows" are one
  // letter away from many words.
  const resembles = (name: string, setting: string): boolean =>
    name === setting ||
    (name.length > 5 && Math.abs(name.length - setting.length) < 2 && editsBetween(setting, name) < 2);
  return settings.size > 0 && ![...settings].some((setting) => own.some((name) => resembles(name, setting)));
}
