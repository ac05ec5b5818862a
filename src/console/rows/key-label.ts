// Shows keys so that they can be told apart in a narrow column.

import { isJson, withoutSpace } from '../../formats/json/text.ts';
import { h } from '../base/dom.ts';
import { membersOf } from '../base/fields.ts';
import { fieldView } from '../base/value.ts';

const keyLengthMax = 120;

function partsOf(key: string) {
  return key.startsWith('{"') && isJson(key) ? membersOf(withoutSpace(key)) : undefined;
}

/** Returns the keys' field names if all keys are objects with the same fields, and otherwise ''. */
export function keyFields(keys: string[]) {
  const [first = '', ...others] = new Set(keys.map((key) => [...(partsOf(key)?.keys() ?? [])].join(' · ')));
  return others.length === 0 ? first : '';
}

/** @param isNamed the column's header names the key's fields, so show only their values */
export function keyLabel(key: string, isNamed: boolean) {
  const parts = isNamed ? partsOf(key) : undefined;
  if (parts === undefined) return shortened(key) || '""';
  return [...parts.values()].flatMap((json, at) => {
    const text = json.startsWith('"') ? JSON.parse(json) : json;
    // Quotes tell the text "1" from the number.
    const needsQuotes = isJson(text) || /^$|^\s|\s$|·/.test(text);
    return [at > 0 && h('span.muted', ' · '), h('span.part', shortened(needsQuotes ? json : text))];
  });
}

export function recordKeyView(json: string | undefined = 'null', isNamed = false) {
  if (json === 'null') return fieldView(json);
  return json.startsWith('"') ? keyLabel(JSON.parse(json), false) : keyLabel(json, isNamed);
}

/** Cuts the middle out of a long key, because keys mostly differ at their end. */
function shortened(text: string) {
  return text.length > keyLengthMax
    ? `${text.slice(0, keyLengthMax / 3)}…${text.slice((-2 * keyLengthMax) / 3)}`
    : text;
}
