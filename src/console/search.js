// The search box: it finds words in the fields that hold text.
import { keyText } from './api.js';
import { h, svg, verbatim } from './dom.js';

/** The node keeps a column for each field, and a filter may have 200 conditions. */
const fieldsMax = 16;
const wordsMax = 8;
const depthMax = 4;
const pauseMs = 150;
/** It also holds for the decimals and longs of a schema, which look like text in a row. */
export const numberAdvice = 'To find a number, use the filter: price=500.';

/**
 * @typedef {Map<string, boolean>} TextFields the fields in which the page has seen text, and whether that had a letter
 * @typedef {{ timer?: ReturnType<typeof setTimeout>, sent?: string | undefined }} Box `sent` is the last text that the box has put into the address
 */

/** A table has no list of its fields, so the page learns them from rows. @param {TextFields} textFields @param {import('./fields.js').Row[]} rows */
export function learnFields(textFields, rows) {
  for (const { fields = new Map() } of rows) {
    // A filter cannot name such a field.
    for (const [name, json] of fields) if (!/^(\$|$)/.test(name)) learn(textFields, name, JSON.parse(json), 1);
    const { key, value, headers } = JSON.parse(fields.get('$record') ?? 'null') ?? {};
    if (key !== undefined) learn(textFields, '$record', { key, value, headers }, 1);
  }
}

/** @param {TextFields} textFields @param {string} path @param {unknown} value @param {number} depth */
function learn(textFields, path, value, depth) {
  if (path.length > 200 || textFields.size >= 1_000) return;
  for (const item of Array.isArray(value) ? value : [value]) {
    if (typeof item === 'string') textFields.set(path, textFields.get(path) || /\p{L}/u.test(item));
    if (typeof item !== 'object' || item === null || Array.isArray(item) || depth === depthMax) continue;
    for (const [name, inner] of Object.entries(item))
      if (/^[^.]+$/.test(name)) learn(textFields, `${path}.${name}`, inner, depth + 1);
  }
}

/** Fields without letters come last, because schemas show their decimals and longs as text. @param {TextFields} textFields */
export function searchedFields(textFields) {
  const sorted = [...textFields].sort(([, a], [, b]) => Number(b) - Number(a));
  return sorted.slice(0, fieldsMax).map(([path]) => path);
}

/** Tells the user where the search has looked. @param {TextFields} textFields */
export function searchNote(textFields) {
  const fields = searchedFields(textFields);
  const left = textFields.size - fields.length;
  const rest = left > 0 ? `, but not in ${left} more. The filter searches any field: name~=text` : '';
  return fields.length > 0 && `Searched in ${fields.join(', ')}${rest}.`;
}

/** A filter for each word, or words in double quotes. More words than a filter can take count as one text. @param {string} text @param {string[]} fields */
export function searchFilters(text, fields) {
  const words = [...text.matchAll(/"([^"]+)"?|[^\s"]\S*/g)].map(([word, phrase]) => phrase ?? word);
  return (words.length > wordsMax || words.length === 0 ? [text.trim()] : words).map((word) =>
    JSON.stringify({ $or: fields.map((field) => ({ [field]: { $contains: word } })) }),
  );
}

/** Follows the address, as after the browser's Back button, but leaves alone what the user is typing. @param {Box} box @param {string} search percent-encoded */
export function showSearch(box, search) {
  const isOwn = search === box.sent;
  box.sent = undefined;
  if (isOwn) return;
  clearTimeout(box.timer);
  const input = /** @type {HTMLInputElement | null} */ (document.querySelector('#search input'));
  if (input !== null) input.value = keyText(search);
}

/** @param {Box} box @param {string} search percent-encoded @param {(search: string) => void} apply */
export function searchBox(box, search, apply) {
  const send = (/** @type {HTMLInputElement} */ input) => {
    // The user may have left the page meanwhile.
    if (!input.isConnected) return;
    box.sent = encodeURIComponent(input.value.trim());
    apply(box.sent);
  };
  return h(
    'div',
    { id: 'search' },
    svg(
      'svg',
      { class: 'magnifier', viewBox: '0 0 14 14', 'aria-hidden': 'true' },
      svg('path', { d: 'M9 9a4.3 4.3 0 1 0-.1.1L13 13' }),
    ),
    h('input', {
      ...{ type: 'search', value: keyText(search), placeholder: 'Search text', 'aria-label': 'Search text' },
      ...verbatim,
      maxlength: 500,
      oninput: ({ target }) => {
        clearTimeout(box.timer);
        box.timer = setTimeout(send, pauseMs, target);
      },
    }),
  );
}
