// The short filter syntax, such as `price<500`. The commands and the console import this file, so it uses no browser or
// Node.js API.

import { isJson } from '../formats/json/text.ts';

const textOperators: Record<string, string> = { '^=': '$prefix', '~=': '$contains' };
const operators: Record<string, string> = {
  '=': '$eq',
  '!=': '$ne',
  '<': '$lt',
  '<=': '$lte',
  '>': '$gt',
  '>=': '$gte',
  ...textOperators,
};
const listOperators: Record<string, string> = { '=': '$in', '!=': '$nin' };
/** Maps refused operators to the ones to suggest. If allowed, `a==1` would compare `a` with "=1". */
const foreignOperators: Record<string, string> = { '==': '=', '<>': '!=', '=<': '<=', '=>': '>=' };
/** Matches an operator. `~=` does not match at the very start, so `~=5` compares the field `~` with 5. */
const operator = '==|<>|=<|=>|(?<!^)~=|[!^<>]=|[=<>]';
const literal = /^(?:-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]?\d+)?|true|false|null)$/;
const quoted = String.raw`"(?:[^"\\]|\\.)*"`;
const parts = new RegExp(String.raw`^(${quoted}\s*|.*?)(${operator})(.*)$`, 's');
const valuePattern = String.raw`(?:${quoted}|\[(?:${quoted}|[^"])*?\]|\S*)(?=\s|$)`;
const word = new RegExp(
  String.raw`(?:${quoted}|[^\s=<>]+?)(?:\s+(?:${operator})\s*|${operator})${valuePattern}|\S+`,
  'g',
);
const listed = new RegExp(String.raw`(?:^|,)\s*(?:(-?)(${quoted})\s*(?=,|$)|([^,]*))`, 'g');
export const relativeTime = /^now(?:([-+]\d+)(s|mo|m|h|d|w|y))?$/;
/** The deepest nesting of parentheses. Each pair may add an `$or` and an `$and`, and a node allows 16 levels. */
const depthMax = 6;
const pastedTime = String.raw`\d{4}-\d\d-\d\d \d\d:\d\d[\d:.]*(?:Z|[-+][\d:]+)?`;
const tokenValue = String.raw`${quoted}|\[(?:${quoted}|[^"])*?\]|${pastedTime}|(?:[^\s()]|\([^\s()]*\))*`;
const token = new RegExp(
  String.raw`^(?:[()]|(?:${quoted}|[^\s=<>()]+?)(?:\s+(?:${operator})\s*|${operator})(?:${tokenValue})(?=[\s)]|$)|(?:or|and)(?=[\s({]|$)|[^\s)]+)`,
  'i',
);

/** Makes the error to throw. */
type Refusal = (condition: string, why: string) => Error;

/** May change the constant of a comparison. */
type Adjust = (field: string, json: string) => string;
const unadjusted: Adjust = (_, json) => json;

/** Splits the parameter `filter` of a saved link to the console into conditions. */
export function splitConditions(text: string) {
  if (text.trimStart().startsWith('{')) return [text];
  return (text.match(word) ?? []).filter((each) => each.toLowerCase() !== 'and');
}

/** Splits a list of names such as `-price,"size, cm"`. */
export function splitFields(text: string): string[] {
  if (text.startsWith(',')) return ['', ...splitFields(text.slice(1))];
  return [...text.matchAll(listed)].map(([, sign, name = '', bare]) => bare?.trim() ?? sign + nameOf(name));
}

/**
 * The filter as JSON in which numbers keep their digits. All conditions must hold.
 * @param refusal makes the error to throw
 * @param isNowText whether `now` is text, as in the parameter `filter` of a saved link to the console
 */
export function filterOf(conditions: readonly string[], refusal: Refusal, isNowText = false) {
  const filters = conditions.map((each) =>
    conditionOf(each.trim(), (why) => refusal(each.trim().slice(0, 80), why), isNowText ? undefined : unadjusted),
  );
  return joined('$and', filters);
}

function joined(name: string, filters: string[]) {
  return filters.length > 1 ? `{"${name}":[${filters.join()}]}` : (filters[0] ?? '{}');
}

/** Splits an expression into conditions, filters in JSON, parentheses, `and` and `or`. */
export function tokensOf(text: string) {
  const tokens: string[] = [];
  let rest = text.trim();
  while (rest !== '') {
    const next = rest.startsWith('{') ? leadingObject(rest) : (token.exec(rest)?.[0] ?? rest);
    tokens.push(next);
    rest = rest.slice(next.length).trimStart();
  }
  return tokens;
}

function leadingObject(text: string) {
  let depth = 0;
  for (const { 0: found, index } of text.matchAll(new RegExp(`${quoted}|[{}]`, 'gs'))) {
    if (found === '{') depth += 1;
    if (found === '}') depth -= 1;
    if (depth === 0) return text.slice(0, index + 1);
  }
  return text;
}

/**
 * Translates an expression of the filter bar or of `--filter` to JSON. `and`, or a space, binds more tightly than `or`.
 */
export function expressionOf(text: string, refusal: Refusal, adjust = unadjusted) {
  const tokens = tokensOf(text);
  const refused = (why: string) => refusal(text.trim().slice(0, 80), why);
  const quoteAdvice = 'Put a value that has parentheses in double quotes.';
  let at = 0;
  const group = (depth: number): string => {
    if (depth > depthMax) throw refused(`Parentheses may be nested up to ${depthMax} levels deep.`);
    const branches: string[][] = [[]];
    for (let next = tokens[at++]; next !== undefined || depth > 0; next = tokens[at++]) {
      if (next === undefined) throw refused('A ( is not closed.');
      if (next === ')' && depth === 0) throw refused(`A ) closes nothing. ${quoteAdvice}`);
      if (next === ')') break;
      const own = (why: string) => refusal(String(next).slice(0, 80), why);
      if (/^or$/i.test(next)) branches.push([]);
      else if (next === '(') branches.at(-1)?.push(group(depth + 1));
      else if (/^[^"[{]*\([^)]*$/.test(next)) throw own(`Parentheses go around whole conditions. ${quoteAdvice}`);
      else if (!/^and$/i.test(next)) branches.at(-1)?.push(conditionOf(next, own, adjust));
    }
    if ((depth > 0 || branches.length > 1) && branches.some((each) => each.length === 0)) {
      throw refused('Write a condition on both sides of "or", and between parentheses.');
    }
    return joined(
      '$or',
      branches.map((each) => joined('$and', each)),
    );
  };
  return group(0);
}

/** Splits an expression into the terms that must all hold. A top-level `or` makes it one term. */
export function termsOf(text: string) {
  const terms: string[] = [];
  let depth = 0;
  let start = 0;
  let end = 0;
  for (const each of tokensOf(text)) {
    const at = text.indexOf(each, end);
    if (depth === 0) start = at;
    if (depth === 0 && /^or$/i.test(each)) return [`(${text.trim()})`];
    end = at + each.length;
    if (each === '(') depth += 1;
    if (each === ')') depth -= 1;
    if (depth === 0 && !/^and$/i.test(each)) terms.push(text.slice(start, end));
  }
  return depth === 0 ? terms : [text];
}

/**
 * Replaces the relative times of an expression.
 * @param fix returns the time for `now-1h`
 */
export function withFixedTimes(text: string, fix: (relative: string) => string) {
  let fixed = '';
  let end = 0;
  for (const each of tokensOf(text)) {
    const at = text.indexOf(each, end);
    fixed += text.slice(end, at);
    end = at + each.length;
    const [, , sign = '', value = ''] = parts.exec(each) ?? [];
    if (each.startsWith('{')) {
      fixed += each.replace(
        /(?<="\$[gl]te?"\s*:\s*)\{\s*"\$now"\s*:\s*"(-?)\+?(\w+)"\s*\}/g,
        (_, minus, by) => `"${fix(`now${minus || '+'}${by}`)}"`,
      );
    } else {
      fixed += /^[<>]/.test(sign) && relativeTime.test(value.trim()) ? each.replace(/now[-+\w]*$/, fix) : each;
    }
  }
  return fixed;
}

/** Converts the parameter `filter` of a saved link to the console into the syntax of the filter bar. */
export function translated(old: string) {
  const conditions = splitConditions(old);
  const attempt = (parse: (refusal: Refusal) => string) => {
    try {
      return parse(() => new Error());
    } catch {
      return undefined;
    }
  };
  const meant = attempt((refusal) => filterOf(conditions, refusal, true));
  if (meant === undefined || meant === attempt((refusal) => expressionOf(old, refusal))) return old;
  const spelled = conditions.map((each) => {
    if (each.startsWith('{')) return each;
    const { field, sign, json } = comparisonOf(each.trim(), (why) => new Error(why));
    return JSON.stringify(field) + sign + json;
  });
  return spelled.join(' ');
}

/**
 * Translates one condition to JSON. `adjust` may rewrite its value. Without `adjust`, the word "now" is text, not the
 * current time.
 */
function conditionOf(condition: string, refusal: (why: string) => Error, adjust?: Adjust) {
  if (condition.startsWith('{')) {
    if (isJson(condition)) return condition;
    throw refusal('A filter that begins with { must be JSON, with names in double quotes.');
  }
  const { field, sign, name, given, json } = comparisonOf(condition, refusal);
  let constant = adjust && !(sign in textOperators) ? adjust(field, json) : json;
  if (adjust && /^[<>]/.test(sign) && /^now($|[-+])/.test(given)) {
    if (!relativeTime.test(given)) {
      throw refusal('Write a time such as now-15m, with one of the units s m h d w mo y. Put a text in double quotes.');
    }
    constant = `{"$now":"${given.slice(3) || '0s'}"}`;
  }
  return `{${JSON.stringify(field)}:{"${name}":${constant}}}`;
}

function comparisonOf(condition: string, refusal: (why: string) => Error) {
  const [, field = '', sign = '', rest = ''] = parts.exec(condition) ?? [];
  if (field === '') {
    throw refusal('Write a field, one of = != < <= > >= ^= ~=, and a value. Put what has spaces in double quotes.');
  }
  if (sign in foreignOperators) {
    throw refusal(
      `Write ${foreignOperators[sign]} in place of ${sign}, or put a text that begins with ${sign[1]} in double quotes.`,
    );
  }
  const given = rest.trimStart();
  // A code such as an EAN may be stored as a number or as text, and a table shows both alike.
  const value = sign in listOperators && literal.test(given) && given !== 'null' ? `[${given},"${given}"]` : given;
  const isList = value.startsWith('[') && isJson(value);
  const name = (isList ? listOperators : operators)[sign];
  if (name === undefined) throw refusal('A list goes only with = or !=.');
  const isLiteral = !(sign in textOperators) && literal.test(value);
  const isAsTyped = isList || isLiteral || (value.startsWith('"') && isJson(value));
  return { field: nameOf(field.trimEnd()), sign, name, given, json: isAsTyped ? value : JSON.stringify(value) };
}

function nameOf(text: string): string {
  return text.startsWith('"') && isJson(text) ? JSON.parse(text) : text;
}
