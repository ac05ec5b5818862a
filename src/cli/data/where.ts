import { expressionOf, filterOf as filterInShortSyntax } from '../../query/short-filter.ts';
import { text } from '../../runtime/options/option-types.ts';
import { UsageError } from '../../runtime/options/read-options.ts';

export { splitFields } from '../../query/short-filter.ts';

const where = {
  type: text(/^.+$/s, 'a condition, such as category=bikes', 'CONDITION'),
  many: true,
  help: 'A field, one of = != < <= > >= ^= (begins with) ~= (contains), and a value; or a whole filter in JSON. All conditions must hold.',
} as const;

const filter = {
  type: text(/\S/, 'conditions, such as "level=error or ms>900"', 'EXPRESSION'),
  many: true,
  help: 'Conditions as in the filter bar of the console: with "and", "or", parentheses and times such as ts>now-1h.',
} as const;

export const filterFlags = { where, filter };

/** Matches the end of a filter that orders a field by a text such as `now-1h`. */
const comparedWithNow = /"\$[gl]te?":"(now(?:[-+][^"]*)?)"\}\}$/;

/** Returns a warning for each `--where` such as `ts>now-1h`, which looks like a comparison with a time and is none. */
export function nowNotes(conditions: readonly string[]): string[] {
  return conditions.flatMap((condition) => {
    const now = comparedWithNow.exec(filterOf([condition]))?.[1];
    if (now === undefined || !condition.trimEnd().endsWith(now)) return [];
    const cure = `For the time, give the condition to --filter. For the text, write "${now}" in double quotes.`;
    return `Warning: --where compares with the text ${now}, not with a time. ${cure}`;
  });
}

export const notJsonNote = 'Some values are not JSON. They match no query.';

/** Returns a note if a table of records lacks the older records of its topic. */
export function sinceNotes(completeSince: string | undefined): string[] {
  if (completeSince === undefined || Number.isNaN(Date.parse(completeSince))) return [];
  const time = new Date(completeSince).toISOString();
  return [`Records from before ${time} may be missing: the table keeps only the newest ones.`];
}

/**
 * Returns the filter, as JSON, for the values of `--where` and `--filter`. Throws a `UsageError` if a condition is
 * invalid.
 */
export function filterOf(conditions: readonly string[], filters: readonly string[] = []): string {
  const refusal = (start: string) => (condition: string, why: string) => {
    // A condition without an operator was probably not quoted, so that the shell took `<500` for a redirection.
    const shell = /[=<>{]/.test(condition) ? '' : " Quote it for the shell: 'price<500'";
    return new UsageError(`${start} ${JSON.stringify(condition)}. ${why}${shell}`);
  };
  const expressions = filters.map((each) => expressionOf(each, refusal('--filter has')));
  return filterInShortSyntax([...conditions, ...expressions], refusal('--where is'));
}
