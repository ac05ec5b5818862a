// Finds the parts of a value for which a filter has chosen its row.

import { folded, isBoundary } from '../../../formats/documents/fold.ts';
import { itemsOf, membersOf, withoutSpace } from '../../../formats/json/text.ts';

/** A text that a filter asks for. A word of a search has no field. */
export interface Sought {
  field: string | undefined;
  operator: string;
  text: string;
}

/** A search does not look at these fields. */
const unsearched = /^\$record\.(partition|offset|time|type)$/;
const rangesMax = 200;

/** Lists the texts that these filters ask for. Ranges and negations ask for none. */
export function soughtIn(filters: string[]): Sought[] {
  return filters.flatMap(membersIn).flatMap(([name, json]) => {
    if (name === '$and' || name === '$or') return soughtIn(itemsIn(json));
    if (name === '$search') return constant(undefined, '$contains', json);
    if (!json.startsWith('{')) return constant(name, '$eq', json);
    return membersIn(json).flatMap(([operator, operand]) => {
      if (operator === '$in') return itemsIn(operand).flatMap((item) => constant(name, '$eq', item));
      return ['$eq', '$prefix', '$contains'].includes(operator) ? constant(name, operator, operand) : [];
    });
  });
}

function membersIn(json: string) {
  return json.trimStart().startsWith('{') ? [...membersOf(withoutSpace(json))] : [];
}

function itemsIn(json: string) {
  return json.startsWith('[') ? itemsOf(json) : [];
}

function constant(field: string | undefined, operator: string, json: string): Sought[] {
  if (/^([[{]|null)/.test(json)) return [];
  const text = operator === '$contains' ? folded(textOf(json)) : textOf(json);
  return text === '' ? [] : [{ field, operator, text }];
}

export function textOf(json: string): string {
  return json.startsWith('"') ? JSON.parse(json) : json;
}

export function soughtFor(all: Sought[], name: string) {
  return all.filter(({ field }) => (field === undefined ? !unsearched.test(name) : field === name));
}

/** Returns the start and the end of each match in the text, in order. Matches that touch are joined. */
export function matchesIn(whole: string, sought: Sought[]) {
  const found = sought.flatMap(({ operator, text }): [number, number][] => {
    if (operator === '$contains') return partsIn(whole, text);
    return (operator === '$eq' ? whole === text : whole.startsWith(text)) ? [[0, text.length]] : [];
  });
  const joined: [number, number][] = [];
  for (const [from, to] of found.sort(([a], [b]) => a - b)) {
    const last = joined.at(-1);
    if (last && from <= last[1]) last[1] = Math.max(last[1], to);
    else joined.push([from, to]);
  }
  return joined;
}

/** Finds a folded text as the node does, whatever the case and the accents. */
function partsIn(whole: string, part: string): [number, number][] {
  const plain = folded(whole);
  const found: [number, number][] = [];
  for (let at = plain.indexOf(part); at >= 0 && found.length < rangesMax; at = plain.indexOf(part, at + part.length)) {
    if (isBoundary(plain, at + part.length)) found.push([at, at + part.length]);
  }
  if (found.length === 0 || !/[^\0-~]/.test(whole)) return found;
  // Folding changes lengths, as from ß to ss. So note the letter from which each folded character comes.
  const origins: { from: number; to: number }[] = [];
  for (const { 0: letter, index } of whole.matchAll(/.\p{M}*/gsu)) {
    for (let left = folded(letter).length; left > 0; left -= 1) {
      origins.push({ from: index, to: index + letter.length });
    }
    if (origins.length >= found.at(-1)![1]) break;
  }
  return found.map(([from, to]) => [origins[from]!.from, origins[to - 1]!.to]);
}

/** Cuts out some text before a first match that would otherwise lie beyond the edge of its cell. */
export function withMatchInSight(text: string, sought: Sought[]) {
  const from = matchesIn(text, sought)[0]?.[0] ?? 0;
  if (from <= 40) return text;
  // A cut may have split a pair of surrogates.
  return `${text.slice(0, 14)}…${text.slice(from - 12)}`.replace(/\p{Surrogate}/gu, '');
}
