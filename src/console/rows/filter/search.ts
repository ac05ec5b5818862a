import { keyText } from '../../base/api.ts';
import { h, svg, verbatim } from '../../base/dom.ts';

const pauseMs = 150;

/** @typedef {{ timer?: ReturnType<typeof setTimeout>, sent?: string | undefined }} Box `sent` is the last text that the box has put into the address */

/**
 * Copies the URL's search text into the search input, unless the user typed it there and may still be typing.
 * @param {Box} box @param {string} search percent-encoded
 */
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
  const send = (/** @type {HTMLInputElement} */ input, /** @type {string} */ text) => {
    // The user may have left the page meanwhile.
    if (!input.isConnected) return;
    box.sent = encodeURIComponent(text.trim());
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
      ...{ type: 'search', value: keyText(search), placeholder: 'Search anything', 'aria-label': 'Search text' },
      ...verbatim,
      maxlength: 500,
      oninput: ({ target }) => {
        clearTimeout(box.timer);
        box.timer = setTimeout(send, pauseMs, target, target.value);
      },
    }),
  );
}
