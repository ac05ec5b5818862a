// Says that a chart leaves out some of its series, and lets the user choose them.

import { button, type Child, count, h } from './dom.ts';

interface Choice {
  id: string;
  /** Names the series in the plural, such as "lines". */
  noun: string;
  all: { key: string; label: Child; rows?: number }[];
  /** Whether the data has series that `all` lacks. */
  hasMore?: boolean;
  shown: string[];
  max: number;
  /** Gets undefined if the chart is to choose again. */
  choose: (keys: string[] | undefined) => void;
}

/** Draws nothing if the chart has all series. */
export function seriesChooser({ id, noun, all, hasMore, shown, max, choose }: Choice) {
  if (all.every(({ key }) => shown.includes(key))) return undefined;
  const isFull = shown.length >= max;
  const boxes = all.map(({ key, label, rows }) => {
    const checked = shown.includes(key);
    const onchange = () => choose(checked ? shown.filter((each) => each !== key) : [...shown, key]);
    return h(
      'label',
      h('input', { type: 'checkbox', checked, disabled: isFull && !checked, onchange }),
      h('code', label),
      rows !== undefined && h('span.muted', count(rows)),
    );
  });
  return h(
    'div.left-out',
    { id: `${id}-note` },
    h('span.muted', `Showing ${shown.length} of ${hasMore ? 'more than ' : ''}${count(all.length)} ${noun}. `),
    h('button.link', { type: 'button', popovertarget: id }, `Choose ${noun}`),
    h(
      'div.panel',
      { id, popover: true, role: 'group', 'aria-label': `The ${noun} to draw` },
      h(
        'div.toolbar',
        button('None', () => choose([])),
        button('Reset', () => choose(undefined)),
      ),
      h('div.choices', boxes),
      h(
        'p.hint',
        `Up to ${max} are drawn. `,
        isFull && 'Hide one to add another. ',
        hasMore && 'Only the most frequent are listed. Filter the rows to find others.',
      ),
    ),
  );
}
