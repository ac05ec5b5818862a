// The filter bar, with its help and the completion of fields' names.

import { cellsOf, namesInLists } from '../../base/cells.ts';
import type { EventAt } from '../../base/dom.ts';
import { factList, h, show, verbatim } from '../../base/dom.ts';
import type { Row } from '../../base/fields.ts';
import { quotedName } from './conditions.ts';

const offersMax = 8;
const namesMax = 2_000;

export class Completion {
  /** The field names seen so far in this table's rows. */
  known: Set<string> = new Set();
  offers: string[] = [];
  active = -1;
  /** The part of the text that a completion replaces. */
  word = { start: 0, end: 0 };
}

/** @param own the texts of a bar that applies only when it is submitted, and not also when it is emptied */
export function filterBar(
  completion: Completion,
  filter: string,
  apply: (filter: string) => void,
  own?: { label: string; placeholder: string; action: string },
) {
  const submit = (event: EventAt<HTMLFormElement>) => {
    event.preventDefault();
    apply(String(new FormData(event.currentTarget).get('filter')).trim());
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
      type: 'search',
      name: 'filter',
      value: filter,
      'aria-label': own?.label ?? 'Filter',
      placeholder: own?.placeholder ?? 'Filter, such as city=Porto price<500',
      ...verbatim,
      ...completing(completion, (text) => text === '' && filter !== '' && !own && apply('')),
    }),
    h('div', { id: 'offers' }, offerList(completion)),
    own ? h('button.primary', { type: 'submit' }, own.action) : h('button', 'Filter'),
    h('button', { type: 'button', popovertarget: 'syntax', 'aria-label': 'How to write a filter' }, '?'),
    h(
      'div.panel',
      { id: 'syntax', popover: true },
      h('h2', 'Filters'),
      factList(examples.map(([example, meaning]) => [h('code', example), meaning])),
    ),
  );
}

export function learnNames({ known }: Completion, rows: Row[]) {
  for (const row of rows) {
    const leaves = [...cellsOf(row)].filter(([, { isParent }]) => !isParent).map(([name]) => name);
    for (const name of [...leaves, ...namesInLists(row)]) {
      if (known.size < namesMax && !/^(\$(?!record\.)|$)/.test(name)) known.add(name);
    }
  }
}

/** Returns the partial field name at the end of `text`, or undefined if a value or JSON is being typed. */
export function typedName(text: string) {
  if (text.trimStart().startsWith('{')) return undefined;
  // Mask strings and lists, because no name is completed inside or right after one.
  const bare = text.replace(/"(?:[^"\\]|\\.)*"|\[[^\]]*\]?/g, '=').replace(/(?<=^|\s)\(+/g, ' ');
  const [, before = '', typed = ''] = /^(.*?)("[^"]*|[^\s"]*)$/s.exec(bare) ?? [];
  const isValue = /\S$|\s[!^~]?[=<>]+\s+$/.test(before) || (!typed.startsWith('"') && /[=<>!^~]/.test(typed));
  return isValue ? undefined : typed;
}

/** @param isAsked suggest names even if nothing is typed */
function offer(state: Completion, input: HTMLInputElement, isAsked: boolean) {
  const caret = input.selectionStart ?? 0;
  const typed = typedName(input.value.slice(0, caret));
  const sought = (typed ?? '').replace(/^"/, '').toLowerCase();
  const place = (name: string) => Math.min(1, name.toLowerCase().indexOf(sought));
  const names =
    typed === undefined || (/^(or|and|)$/i.test(typed) && !isAsked)
      ? []
      : [...state.known].filter((name) => place(name) >= 0);
  state.offers = names.sort((a, b) => place(a) - place(b)).slice(0, offersMax);
  const rest = /^[^\s=<>!^~)]*/.exec(input.value.slice(caret))?.[0] ?? '';
  state.word = { start: caret - (typed ?? '').length, end: caret + rest.length };
  state.active = -1;
}

function accept(state: Completion, input: HTMLInputElement, name: string) {
  input.setRangeText(quotedName(name), state.word.start, state.word.end, 'end');
  state.offers = [];
}

const filterInput = () => document.querySelector<HTMLInputElement>('#filter input')!;
const activeId = ({ offers, active }: Completion) => (active in offers ? `offer-${active}` : undefined);

/** Redraws only the suggested names, because redrawing the rows on each keystroke is too slow. */
function draw(state: Completion) {
  const list = document.getElementById('offers');
  if (list === null) return;
  show(list, offerList(state));
  const id = activeId(state);
  if (id === undefined) filterInput().removeAttribute('aria-activedescendant');
  else filterInput().setAttribute('aria-activedescendant', id);
}

function offerList(state: Completion) {
  const options = state.offers.map((name, at) => {
    // Use mousedown, because a click would first take the focus from the input.
    const onmousedown = (event: MouseEvent & { currentTarget: Element }) => {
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

function completing(state: Completion, onText: (text: string) => void) {
  return {
    'aria-autocomplete': 'list',
    'aria-controls': 'offers',
    'aria-activedescendant': activeId(state),
    oninput: ({ target }: { target: HTMLInputElement }) => {
      offer(state, target, false);
      draw(state);
      onText(target.value);
    },
    onclick: ({ target }: { target: HTMLInputElement }) => {
      offer(state, target, target.value === '');
      draw(state);
    },
    onblur: () => {
      state.offers = [];
      // Draw later, because blur also fires while the page removes the input.
      queueMicrotask(() => draw(state));
    },
    onkeydown: (event: KeyboardEvent & { target: HTMLInputElement }) => {
      const { key, target, shiftKey } = event;
      const { offers, active } = state;
      let chosen: string | undefined;
      if (key === 'Tab' && !shiftKey) chosen = offers[Math.max(0, active)];
      else if (key === 'Enter') chosen = offers[active];
      const isOpen = offers.length > 0;
      if (chosen !== undefined) accept(state, target, chosen);
      else if (key === 'ArrowDown') {
        if (!isOpen) offer(state, target, true);
        state.active = (state.active + 1) % Math.max(1, state.offers.length);
      } else if (key === 'ArrowUp' && isOpen) state.active = (Math.max(0, active) + offers.length - 1) % offers.length;
      else if (/^(Escape|Enter|Arrow|Home|End)/.test(key)) state.offers = [];
      else return;
      if (chosen !== undefined || (isOpen && /^(Escape|ArrowUp)$/.test(key)) || key === 'ArrowDown') {
        event.preventDefault();
      }
      draw(state);
    },
  };
}
