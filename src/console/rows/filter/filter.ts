// The filter bar, with its help and the completion of fields' names.

import { cellsOf, namesInLists } from '../../base/cells.ts';
import { quotedName } from './conditions.ts';
import { factList, h, show, verbatim } from '../../base/dom.ts';

const offersMax = 8;
const namesMax = 2_000;

export class Completion {
  /** The field names seen so far in this table's rows. @type {Set<string>} */
  known = new Set();
  /** @type {string[]} */
  offers = [];
  active = -1;
  /** The part of the text that a completion replaces. */
  word = { start: 0, end: 0 };
}

/** @param {Completion} completion @param {string} filter @param {(filter: string) => void} apply */
export function filterBar(completion, filter, apply) {
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    apply(String(new FormData(/** @type {HTMLFormElement} */ (event.target)).get('filter')).trim());
  };
  const examples = Object.entries({
    'category=bikes price<500': 'Both hold. There are also != <= > >=',
    'app=shop (level=error or ms>900)': 'One of two holds. Parentheses group',
    'ts>now-15m': 'A time before now, in s m h d w mo y',
    'ts>=2026-03-01 14:30': 'A time in the zone of the page. A date alone is its midnight',
    'name^="Mountain b"': 'Text that begins with this',
    'name~=bike': 'Text with this in it, whatever its case and accents',
    'size=["S","M"]': 'One of these; with != none of them',
    'maker.zip="41001"': 'A nested field. With quotes, only text matches',
    '"unit price">=5': 'A field with a space or an operator in its name',
    '{"$or":[{"a":1},{"b":2}]}': 'A whole filter in JSON',
  });
  return h(
    'form',
    { id: 'filter', onsubmit: submit },
    h('input', {
      ...{ type: 'search', name: 'filter', value: filter, 'aria-label': 'Filter' },
      placeholder: 'Filter: city=Porto price<500',
      ...verbatim,
      ...completing(completion, (text) => text === '' && apply('')),
    }),
    h('div', { id: 'offers' }, offerList(completion)),
    h('button', 'Filter'),
    h('button', { type: 'button', popovertarget: 'syntax', 'aria-label': 'How to write a filter' }, '?'),
    h(
      'div.panel',
      { id: 'syntax', popover: true },
      h('h2', 'Filters'),
      factList(examples.map(([example, meaning]) => [h('code', example), meaning])),
    ),
  );
}

/** @param {Completion} state @param {import('../../base/fields.ts').Row[]} rows */
export function learnNames({ known }, rows) {
  for (const row of rows) {
    const leaves = [...cellsOf(row)].filter(([, { isParent }]) => !isParent).map(([name]) => name);
    for (const name of [...leaves, ...namesInLists(row)])
      if (known.size < namesMax && !/^(\$(?!record\.)|$)/.test(name)) known.add(name);
  }
}

/**
 * Returns the partial field name at the end of `text`, or undefined if a value or JSON is being typed.
 * @param {string} text
 */
export function typedName(text) {
  if (text.trimStart().startsWith('{')) return undefined;
  // Mask strings and lists, because no name is completed inside or right after one.
  const bare = text.replace(/"(?:[^"\\]|\\.)*"|\[[^\]]*\]?/g, '=').replace(/(?<=^|\s)\(+/g, ' ');
  const [, before = '', typed = ''] = /^(.*?)("[^"]*|[^\s"]*)$/s.exec(bare) ?? [];
  const isValue = /\S$|\s[!^~]?[=<>]+\s+$/.test(before) || (!typed.startsWith('"') && /[=<>!^~]/.test(typed));
  return isValue ? undefined : typed;
}

/** @param {Completion} state @param {HTMLInputElement} input @param {boolean} isAsked suggest names even if nothing is typed */
function offer(state, input, isAsked) {
  const caret = input.selectionStart ?? 0;
  const typed = typedName(input.value.slice(0, caret));
  const sought = (typed ?? '').replace(/^"/, '').toLowerCase();
  const place = (/** @type {string} */ name) => Math.min(1, name.toLowerCase().indexOf(sought));
  const names =
    typed === undefined || (/^(or|and|)$/i.test(typed) && !isAsked)
      ? []
      : [...state.known].filter((name) => place(name) >= 0);
  state.offers = names.sort((a, b) => place(a) - place(b)).slice(0, offersMax);
  const rest = /^[^\s=<>!^~)]*/.exec(input.value.slice(caret))?.[0] ?? '';
  state.word = { start: caret - (typed ?? '').length, end: caret + rest.length };
  state.active = -1;
}

/** @param {Completion} state @param {HTMLInputElement} input @param {string} name */
function accept(state, input, name) {
  input.setRangeText(quotedName(name), state.word.start, state.word.end, 'end');
  state.offers = [];
}

const filterInput = () => /** @type {HTMLInputElement} */ (document.querySelector('#filter input'));
const activeId = (/** @type {Completion} */ { offers, active }) => (active in offers ? `offer-${active}` : undefined);

/** Redraws only the suggested names, because redrawing the rows on each keystroke is too slow. @param {Completion} state */
function draw(state) {
  const list = document.getElementById('offers');
  if (list === null) return;
  show(list, offerList(state));
  const id = activeId(state);
  if (id === undefined) filterInput().removeAttribute('aria-activedescendant');
  else filterInput().setAttribute('aria-activedescendant', id);
}

/** @param {Completion} state */
function offerList(state) {
  const options = state.offers.map((name, at) => {
    // Use mousedown, because a click would first take the focus from the input.
    const onmousedown = (/** @type {MouseEvent & { currentTarget: Element }} */ event) => {
      event.preventDefault();
      accept(state, filterInput(), event.currentTarget.textContent ?? '');
      draw(state);
    };
    return h(
      'li',
      { id: `offer-${at}`, role: 'option', 'aria-selected': String(at === state.active), onmousedown },
      name,
    );
  });
  return options.length > 0 && h('ul', { role: 'listbox', 'aria-label': 'Fields' }, options);
}

/** @param {Completion} state @param {(text: string) => void} onText */
function completing(state, onText) {
  return {
    'aria-autocomplete': 'list',
    'aria-controls': 'offers',
    'aria-activedescendant': activeId(state),
    oninput: (/** @type {{ target: HTMLInputElement }} */ { target }) => {
      offer(state, target, false);
      draw(state);
      onText(target.value);
    },
    onclick: (/** @type {{ target: HTMLInputElement }} */ { target }) => {
      offer(state, target, target.value === '');
      draw(state);
    },
    onblur: () => {
      state.offers = [];
      // Draw later, because blur also fires while the page removes the input.
      queueMicrotask(() => draw(state));
    },
    onkeydown: (/** @type {KeyboardEvent & { target: HTMLInputElement }} */ event) => {
      const { key, target, shiftKey } = event;
      const { offers, active } = state;
      const chosen =
        key === 'Tab' && !shiftKey ? offers[Math.max(0, active)] : key === 'Enter' ? offers[active] : undefined;
      const isOpen = offers.length > 0;
      if (chosen !== undefined) accept(state, target, chosen);
      else if (key === 'ArrowDown') {
        if (!isOpen) offer(state, target, true);
        state.active = (state.active + 1) % Math.max(1, state.offers.length);
      } else if (key === 'ArrowUp' && isOpen) state.active = (Math.max(0, active) + offers.length - 1) % offers.length;
      else if (/^(Escape|Enter|Arrow|Home|End)/.test(key)) state.offers = [];
      else return;
      if (chosen !== undefined || (isOpen && /^(Escape|ArrowUp)$/.test(key)) || key === 'ArrowDown')
        event.preventDefault();
      draw(state);
    },
  };
}
