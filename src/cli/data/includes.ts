import { compact } from '../../formats/json/text.ts';
import { text } from '../../runtime/options/option-types.ts';
import { UsageError } from '../../runtime/options/read-options.ts';
import { printable } from '../../runtime/terminal-text.ts';
import { memberOf } from '../print/entry-text.ts';

// This file has the flag --include, which joins related rows of other tables to a result. It also has the notes
// that commands print about that flag.

export const includeFlag = {
  type: text(/^.+$/s, 'names of relations, such as customer,lines, or a JSON object', 'RELATION,...|JSON'),
  many: true,
  help: 'Related rows of other tables to print too: names from the table\'s "relations", or a whole include in JSON.',
} as const;

export interface Include {
  /** The value of --include, in the form of a URL parameter. */
  readonly parameter: string;
  /** The value of --include, as JSON for the body of a query. */
  readonly json: string;
}

/**
 * Parses the values of --include. Returns undefined if the flag is not given. Throws a `UsageError` if the values are
 * invalid.
 */
export function includeOf(values: readonly string[]): Include | undefined {
  if (values.length === 0) return undefined;
  if (!values.some((value) => value.trimStart().startsWith('{'))) {
    const names = values.flatMap((value) => value.split(',')).map((name) => name.trim());
    return { parameter: names.join(','), json: JSON.stringify(names) };
  }
  if (values.length > 1) throw new UsageError('an --include in JSON must be the only one: put all includes into it');
  try {
    JSON.parse(values[0]!);
  } catch (error) {
    throw new UsageError(`--include is not JSON (${(error as Error).message}). Put it in single quotes for the shell`);
  }
  // Pass on the user's JSON as text. Parsing and serializing it again would round long numbers in its filters.
  const json = compact(values[0]!);
  return { parameter: json, json };
}

/**
 * Returns the names of the lists of related rows (from --include) that the node has truncated at their limit in these
 * entries. Array indexes are removed from the names, so `lines.3.parts` becomes `lines.parts`.
 */
export function cutLists(entries: readonly string[]): string[] {
  const paths = entries.flatMap((entry) => JSON.parse(memberOf(entry, 'cut') || '[]') as string[]);
  return [...new Set(paths.map((path) => path.replace(/\.\d+\./, '.')))];
}

export function cutNotes(lists: Iterable<string>): string[] {
  return Array.from(
    lists,
    (name) =>
      `The include "${printable(name)}" has more rows than are shown. Raise its "limit" in the JSON of --include.`,
  );
}
