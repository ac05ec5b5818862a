import { keyText } from '../../base/api.ts';
import { h, svg, verbatim } from '../../base/dom.ts';

const pauseMs = 150;

/** `sent` is the last text that the box has put into the address. */
export interface Box {
  timer?: ReturnType<typeof setTimeout>;
  sent?: string | undefined;
}

/**
 * Copies the URL's search text into the search input, unless the user typed it there and may still be typing.
 * @param search percent-encoded
 */
export function showSearch(box: Box, search: string) {
  const isOwn = search === box.sent;
  box.sent = undefined;
  if (isOwn) return;
  clearTimeout(box.timer);
  const input = document.querySelector<HTMLInputElement>('#search input');
  if (input !== null) input.value = keyText(search);
}

/** @param search percent-encoded */
export function searchBox(box: Box, search: string, apply: (search: string) => void) {
  const send = (input: HTMLInputElement, text: string) => {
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
      type: 'search',
      value: keyText(search),
      placeholder: 'Search anything',
      'aria-label': 'Search text',
      ...verbatim,
      maxlength: 500,
      oninput: ({ target }) => {
        clearTimeout(box.timer);
        box.timer = setTimeout(send, pauseMs, target, target.value);
      },
    }),
  );
}
