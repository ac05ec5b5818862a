// Marks the matches of a filter in values that are drawn. It only splits text nodes, so text stays text.

import type { Place } from '../../base/address.ts';
import { type Child, h } from '../../base/dom.ts';
import type { Context } from '../../base/time.ts';
import { filtersOf } from '../query.ts';
import { matchesIn, type Sought, soughtFor, soughtIn, textOf, withMatchInSight } from './matches.ts';

export function soughtAt(place: Place, context: Context) {
  try {
    return soughtIn(filtersOf(place, context));
  } catch {
    // The query for the rows reports an invalid filter.
    return [];
  }
}

export function marked(view: Child | Child[], sought: Sought[]): Child[] {
  return [view].flat().flatMap((child): Child[] => {
    if (sought.length === 0) return [child];
    if (child instanceof Element) child.replaceChildren(...h('div', marked([...child.childNodes], sought)).childNodes);
    const text = child instanceof Text ? child.data : child;
    if (typeof text !== 'string') return [child];
    const edges = [0, ...matchesIn(text, sought).flat()];
    const parts = edges.map((from, at) => text.slice(from, edges[at + 1]));
    return parts.map((part, at) => part !== '' && (at % 2 === 1 ? h('mark.match', part) : part));
  });
}

/** Draws a field with `view`, so that its first match can be seen. */
export function markedField(json: string | undefined, sought: Sought[], view: (json: string | undefined) => Child) {
  if (json === undefined || json === 'null' || sought.length === 0) return [view(json)];
  const text = withMatchInSight(textOf(json), sought);
  return marked(view(json.startsWith('"') ? JSON.stringify(text) : text), sought);
}

/** Marks the values in the JSON that `valueView` has drawn, and not the names. */
export function markedValue(view: Child[], sought: Sought[]) {
  const whole = h('div', view);
  /** Has the name of the member at each level of nesting. An array has none. */
  const path: string[] = [];
  for (const token of sought.length === 0 ? [] : (whole.querySelector('pre:has(> span)')?.childNodes ?? [])) {
    const text = token.textContent ?? '';
    if (text === '{' || text === '[') path.push('');
    else if (text === '}' || text === ']') path.pop();
    if (!(token instanceof Element) || text === 'null') continue;
    if (token.matches('.json-name')) path[path.length - 1] = textOf(text);
    if (token.matches('.json-string')) token.replaceChildren('"', text.slice(1, -1), '"');
    if (token.matches('.json-string, .json-literal')) marked(token, soughtFor(sought, path.filter(Boolean).join('.')));
  }
  return whole;
}
