// Writes the conditions that a click on a value or a bar adds to the filter bar.
import { isAtMost } from '../cards/ranges.ts';
import { expressionOf, termsOf } from './where.ts';

/** Quotes a field's name if the filter syntax needs that. @param {string} field */
export function quotedName(field) {
  return /^(\$record\.)?[\p{L}_][\p{L}\d_.]*$/u.test(field) ? field : JSON.stringify(field);
}

/**
 * @param {string} field
 * @param {string} json
 * @param {boolean} mayHaveTwin whether the field may hold both 500 and "500". `=500` matches both, so the exact form `=[500]` is used
 * @param {string} [sign]
 */
export function valueCondition(field, json, mayHaveTwin, sign = '=') {
  const word = /^"(?!(?:true|false|null)")(\p{L}[\p{L}\d_-]*)"$/u.exec(json)?.[1];
  const needsList = /^[[{]/.test(json) || (mayHaveTwin && /^[^"n]/.test(json));
  return `${quotedName(field)}${sign}${word ?? (needsList ? `[${json}]` : json)}`;
}

/** @param {string} field @param {{ from: string, to: string }} range */
export function rangeConditions(field, { from, to }) {
  return [`${quotedName(field)}>=${from}`, `${quotedName(field)}<${to}`];
}

/** The filter as JSON. Throws if its syntax is wrong. @param {string} filter @param {(field: string, json: string) => string} [adjust] */
export function jsonOf(filter, adjust) {
  return expressionOf(filter, (text, why) => new Error(`“${text}” is not a condition. ${why}`), adjust);
}

/** Adds conditions to a filter, and drops those that become redundant, such as `a<9` after `a<5`. @param {string} filter @param {string[]} added */
export function narrowed(filter, added) {
  const kept = termsOf(filter).filter((old) => !added.some((each) => implies(each, old)));
  return [...kept, ...added].join(' ');
}

/** @param {string} condition @param {string} other */
function implies(condition, other) {
  const [, start, bound = ''] = /^(.+(?:>=|<))([-\d.e]+)$/s.exec(condition) ?? [];
  if (start === undefined || !other.startsWith(start)) return condition === other;
  const otherBound = other.slice(start.length);
  return start.endsWith('<') ? isAtMost(bound, otherBound) : isAtMost(otherBound, bound);
}

/** @param {string} filter @param {(condition: string) => boolean} isRemoved */
export function widened(filter, isRemoved) {
  const conditions = termsOf(filter);
  return conditions.some(isRemoved) ? conditions.filter((each) => !isRemoved(each)).join(' ') : filter;
}

/** @param {string} condition @param {string} field */
export function isAbout(condition, field) {
  const name = [field, JSON.stringify(field)].find((each) => condition.startsWith(each));
  return name !== undefined && /^\s*([!^~]=|[=<>])/.test(condition.slice(name.length));
}
