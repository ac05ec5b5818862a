import { isJson } from '../formats/codec.ts';
import { UsageError } from '../runtime/options/read-options.ts';

const operators: Readonly<Record<string, string>> = {
  '=': '$eq',
  '!=': '$ne',
  '<': '$lt',
  '<=': '$lte',
  '>': '$gt',
  '>=': '$gte',
  '^=': '$prefix',
};
const listOperators: Readonly<Record<string, string>> = { '=': '$in', '!=': '$nin' };
/** Operators of other languages. Read as ours, their second character would begin a text, and nothing would match. */
const foreignOperators: Readonly<Record<string, string>> = { '==': '=', '<>': '!=', '=<': '<=', '=>': '>=' };
const firstOperator = /==|<>|=<|=>|[!^<>]=|[=<>]/;
const literal = /^(?:-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]?\d+)?|true|false|null)$/;

/**
 * The filter, as JSON, for conditions in the short syntax of docs/CLI.md, such as `price<500`. All of them must hold. Numbers keep their
 * digits. Throws a `UsageError`.
 */
export function filterOf(conditions: readonly string[]): string {
  const filters = conditions.map((condition) => conditionOf(condition.trim()));
  return filters.length > 1 ? `{"$and":[${filters.join(',')}]}` : (filters[0] ?? '{}');
}

function conditionOf(condition: string): string {
  const refuse = (why: string): never => {
    throw new UsageError(`--where is ${JSON.stringify(condition.slice(0, 80))}: ${why}`);
  };
  if (condition.startsWith('{')) {
    return isJson(condition)
      ? condition
      : refuse('a filter that begins with { must be JSON, with names in double quotes');
  }
  const found = firstOperator.exec(condition);
  if (found === null || found.index === 0) {
    return refuse("expected a field, one of = != < <= > >= ^=, and a value. Quote it for the shell: 'price<500'");
  }
  const [sign] = found;
  if (sign in foreignOperators) {
    refuse(
      `write ${foreignOperators[sign]} in place of ${sign}, or put a text that begins with ${sign[1]} in double quotes`,
    );
  }
  const field = condition.slice(0, found.index).trimEnd();
  const given = condition.slice(found.index + sign.length).trimStart();
  // A code such as an EAN may be stored as a number or as text, and a table shows both alike.
  const value = sign in listOperators && literal.test(given) && given !== 'null' ? `[${given},"${given}"]` : given;
  const isList = value.startsWith('[') && isJson(value);
  const operator = (isList ? listOperators : operators)[sign] ?? refuse('a list goes only with = or !=');
  const isAsTyped = isList || (value.startsWith('"') && isJson(value)) || (sign !== '^=' && literal.test(value));
  return `{${JSON.stringify(field)}:{"${operator}":${isAsTyped ? value : JSON.stringify(value)}}}`;
}
