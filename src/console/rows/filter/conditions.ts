// Writes the conditions that a click on a value or a bar adds to the filter bar.

import { expressionOf, termsOf } from '../../../query/short-filter.ts';
import { isAtMost } from '../cards/ranges.ts';

/** Quotes a field's name if the filter syntax needs that. */
export function quotedName(field: string) {
  return /^(\$record\.)?[\p{L}_][\p{L}\d_.]*$/u.test(field) ? field : JSON.stringify(field);
}

/**
 * @param mayHaveTwin whether the field may hold both 500 and "500". `=500` matches both, so the exact form `=[500]` is
 * used
 */
export function valueCondition(field: string, json: string, mayHaveTwin: boolean, sign = '=') {
  const word = /^"(?!(?:true|false|null)")(\p{L}[\p{L}\d_-]*)"$/u.exec(json)?.[1];
  const needsList = /^[[{]/.test(json) || (mayHaveTwin && /^[^"n]/.test(json));
  return `${quotedName(field)}${sign}${word ?? (needsList ? `[${json}]` : json)}`;
}

/**
 * Returns the condition for a null that a row really has. `=null` also matches a missing field, and most records lack
 * `$record.value`, which is null in a deletion.
 */
export function nullCondition(field: string, sign: string) {
  const test = { $eq: null, $exists: true };
  return JSON.stringify({ [field]: sign === '=' ? test : { $not: test } });
}

export function rangeConditions(field: string, { from, to }: { from: string; to: string }) {
  return [`${quotedName(field)}>=${from}`, `${quotedName(field)}<${to}`];
}

/** The filter as JSON. Throws if its syntax is wrong. */
export function jsonOf(filter: string, adjust?: (field: string, json: string) => string) {
  return expressionOf(filter, (text, why) => new Error(`“${text}” is not a condition. ${why}`), adjust);
}

/** Adds conditions to a filter, and drops those that become redundant, such as `a<9` after `a<5`. */
export function narrowed(filter: string, added: string[]) {
  const kept = termsOf(filter).filter((old) => !added.some((each) => implies(each, old)));
  return [...kept, ...added].join(' ');
}

function implies(condition: string, other: string) {
  const [, start, bound = ''] = /^(.+(?:>=|<))([-\d.e]+)$/s.exec(condition) ?? [];
  if (start === undefined || !other.startsWith(start)) return condition === other;
  const otherBound = other.slice(start.length);
  return start.endsWith('<') ? isAtMost(bound, otherBound) : isAtMost(otherBound, bound);
}

export function widened(filter: string, isRemoved: (condition: string) => boolean) {
  const conditions = termsOf(filter);
  return conditions.some(isRemoved) ? conditions.filter((each) => !isRemoved(each)).join(' ') : filter;
}

export function isAbout(condition: string, field: string) {
  if (['=', '!='].some((sign) => condition === nullCondition(field, sign))) return true;
  const name = [field, JSON.stringify(field)].find((each) => condition.startsWith(each));
  return name !== undefined && /^\s*([!^~]=|[=<>])/.test(condition.slice(name.length));
}
