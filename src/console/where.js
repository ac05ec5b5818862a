// The short syntax of filters, such as `price<500`. The command has it in src/cli/where.ts, and a test holds both to the same cases.
import { parses } from './value.js';

/** @type {Record<string, string>} */
const operators = { '=': '$eq', '!=': '$ne', '<': '$lt', '<=': '$lte', '>': '$gt', '>=': '$gte', '^=': '$prefix' };
/** @type {Record<string, string>} */
const listOperators = { '=': '$in', '!=': '$nin' };
/** Operators of other languages. Read as ours, their second character would begin a text. @type {Record<string, string>} */
const foreignOperators = { '==': '=', '<>': '!=', '=<': '<=', '=>': '>=' };
const operator = /==|<>|=<|=>|[!^<>]=|[=<>]/;
const literal = /^(?:-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]?\d+)?|true|false|null)$/;
const quoted = String.raw`"(?:[^"\\]|\\.)*"`;
const valuePattern = String.raw`(?:${quoted}|\[(?:${quoted}|[^"])*?\]|\S*)(?=\s|$)`;
const word = new RegExp(
  String.raw`[^\s=<>]+?(?:\s+(?:${operator.source})\s*|${operator.source})${valuePattern}|\S+`,
  'g',
);

/** The conditions in the filter bar, where spaces or `and` separate them. @param {string} text */
export function splitConditions(text) {
  if (text.trimStart().startsWith('{')) return [text];
  return (text.match(word) ?? []).filter((each) => each.toLowerCase() !== 'and');
}

/** The filter as JSON in which numbers keep their digits. Throws if a condition is wrong. @param {string[]} conditions */
export function filterOf(conditions) {
  const filters = conditions.map((condition) => conditionOf(condition.trim()));
  return filters.length > 1 ? `{"$and":[${filters.join()}]}` : (filters[0] ?? '{}');
}

/** @param {string} condition */
function conditionOf(condition) {
  const refusal = (/** @type {string} */ why) => new Error(`“${condition.slice(0, 80)}” is not a condition. ${why}`);
  if (condition.startsWith('{')) {
    if (parses(condition)) return condition;
    throw refusal('A filter that begins with { must be JSON, with names in double quotes.');
  }
  const found = operator.exec(condition);
  if (found === null || found.index === 0) {
    throw refusal('Write a field, one of = != < <= > >= ^=, and a value. Put text with spaces in double quotes.');
  }
  const [sign] = found;
  if (sign in foreignOperators) throw refusal(`Write ${foreignOperators[sign]} in place of ${sign}.`);
  const field = condition.slice(0, found.index).trimEnd();
  const given = condition.slice(found.index + sign.length).trimStart();
  const value = sign in listOperators && literal.test(given) && given !== 'null' ? `[${given},"${given}"]` : given;
  const isList = value.startsWith('[') && parses(value);
  const name = (isList ? listOperators : operators)[sign];
  if (name === undefined) throw refusal('A list goes only with = or !=.');
  const isAsTyped = isList || (value.startsWith('"') && parses(value)) || (sign !== '^=' && literal.test(value));
  return `{${JSON.stringify(field)}:{"${name}":${isAsTyped ? value : JSON.stringify(value)}}}`;
}
