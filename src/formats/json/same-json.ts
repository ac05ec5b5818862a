import { isSameNumber } from '../numbers.ts';
import { compact, JsonReader, membersOf, nestsTooDeep } from './text.ts';

const number = /^[-\d]/;
const hasItem = ({ first }: JsonReader): boolean => first !== ']' && first !== '';

/**
 * Whether two valid JSON texts have equal values, whatever their order of members and their spelling of texts and
 * numbers. An undefined text stands for a missing value.
 */
export function isSameJson(a: string | undefined, b: string | undefined): boolean {
  if (a === b) return true;
  if (a === undefined || b === undefined) return false;
  return nestsTooDeep(a) ? compact(a) === compact(b) : isSame(a, b);
}

function isSame(a: string, b: string | undefined): boolean {
  if (a === b || b === undefined) return a === b;
  if (number.test(a) && number.test(b)) return isSameNumber(a, b);
  if (a[0] !== b[0]) return false;
  if (a[0] === '[') {
    // Long arrays mostly differ early, so their items are not listed first.
    const items = new JsonReader(a.slice(1));
    const others = new JsonReader(b.slice(1));
    while (hasItem(items) && hasItem(others)) if (!isSame(items.value(), others.value())) return false;
    return hasItem(items) === hasItem(others);
  }
  if (a[0] !== '{') return compact(a) === compact(b);
  const members = new Map(membersOf(a));
  const others = new Map(membersOf(b));
  return members.size === others.size && [...members].every(([name, json]) => isSame(json, others.get(name)));
}
