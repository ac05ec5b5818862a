import { expressionOf, filterOf as filterInShortSyntax } from '../../query/short-filter.ts';
import { text } from '../../runtime/options/option-types.ts';
import { UsageError } from '../../runtime/options/read-options.ts';

export { splitFields } from '../../query/short-filter.ts';

const where = {
  type: text(/^.+$/s, 'a condition, such as category=bikes', 'CONDITION'),
  many: true,
  help: 'A field, one of = != < <= > >= ^= (begins with) ~= (contains), and a value or a time such as now-1h; or a whole filter in JSON. All conditions must hold.',
} as const;

const filter = {
  type: text(/\S/, 'conditions, such as "level=error or ms>900"', 'EXPRESSION'),
  many: true,
  help: 'Conditions as in the filter bar of the console: those of --where, with "and", "or" and parentheses.',
} as const;

export const filterFlags = { where, filter };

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
