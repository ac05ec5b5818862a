import { isSameNumber } from '../numbers.ts';
import { compact, itemsOf, membersOf, nestsTooDeep } from './text.ts';

const number = /^[-\d]/;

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
    const items = itemsOf(a);
    const others = itemsOf(b);
    return items.length === others.length && items.every((item, i) => isSame(item, others[i]));
  }
  if (a[0] !== '{') return compact(a) === compact(b);
  const members = new Map(membersOf(a));
  const others = new Map(membersOf(b));
  return members.size === others.size && [...members].every(([name, json]) => isSame(json, others.get(name)));
}
