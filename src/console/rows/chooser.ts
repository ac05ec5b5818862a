// Decides which columns are shown, and draws the panel that chooses them.

import { splitFields } from '../../query/short-filter.ts';
import { keyText } from '../base/api.ts';
import { recordKey } from '../base/cells.ts';
import { button, count, h } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { quotedName } from './filter/conditions.ts';

/** The first two columns of a table of records: the histogram's time field and its split field. */
export type Lead = { time: string; split: string } | undefined;

const columnsMax = 40;
const listedMax = 300;
/** This value of `fields` selects no column. An empty value selects the default columns. */
const none = '%2C';

/**
 * Returns the columns to show, except a record's time, which is the row's header cell.
 * @param all the rows' columns
 * @param fields the user's choice, from the URL
 */
export function shownColumns(all: string[], fields: string, lead: Lead) {
  if (fields === none) return [];
  const isHidden = (name: string) => lead && name !== lead.split && name.startsWith('$record.headers');
  const names = fields === '' ? choices(all, lead).filter((name) => !isHidden(name)) : splitFields(keyText(fields));
  return [...new Set(names)].filter((name) => name !== lead?.time).slice(0, columnsMax);
}

/**
 * Orders columns: first the field that colors the histogram and the record's key, last its partition, offset and
 * headers.
 */
function choices(all: string[], lead: Lead) {
  if (lead === undefined) return all;
  const rank = (name: string) => {
    if (name !== '' && name === lead.split) return 0;
    if (name === recordKey) return 1;
    if (!name.startsWith('$record.')) return 2;
    return /^\$record\.(partition|offset|header)/.test(name) ? 4 : 3;
  };
  return all.filter((name) => name !== lead.time).sort((a, b) => rank(a) - rank(b));
}

export function columnChooser(
  { all, shown, lead, typeOf }: { all: string[]; shown: string[]; lead: Lead; typeOf: (name: string) => string },
  choose: (fields: string) => void,
  host: Host,
) {
  const names = [...new Set([...choices(all, lead), ...shown])];
  const set = (next: string[]) => choose(encodeURIComponent(next.map(quotedName).join()) || none);
  const matching = names.filter((name) => name.toLowerCase().includes(host.soughtField.toLowerCase()));
  const isFull = shown.length === columnsMax;
  const boxes = matching.slice(0, listedMax).map((name) => {
    const checked = shown.includes(name);
    const onchange = () => set(names.filter((each) => (each === name ? !checked : shown.includes(each))));
    return h(
      'label',
      { id: `choice-${encodeURIComponent(quotedName(name))}` },
      h('input', { type: 'checkbox', checked, disabled: isFull && !checked, onchange, 'aria-label': name || '""' }),
      h('code', name || '""'),
      h('span.muted', checked && typeOf(name)),
    );
  });
  const seek = ({ target }: { target: HTMLInputElement }) => {
    host.soughtField = target.value;
    host.render();
  };
  const title = shown.length < names.length ? `Columns: ${shown.length} of ${count(names.length)}` : 'Columns';
  return [
    h('button', { type: 'button', id: 'chooser-opener', popovertarget: 'chooser' }, title),
    h(
      'div.panel',
      { id: 'chooser', popover: true, role: 'group', 'aria-label': 'Columns to show' },
      h(
        'div.toolbar',
        h('input', {
          placeholder: 'Find a field',
          'aria-label': 'Find a field',
          value: host.soughtField,
          oninput: seek,
        }),
        button('None', () => set([])),
        button('Reset', () => choose('')),
      ),
      h('div.choices', boxes),
      h(
        'p.hint',
        matching.length === 0 && 'No field on this page has such a name. ',
        matching.length > listedMax && `The first ${listedMax} of ${count(matching.length)} fields are listed. `,
        isFull && `Up to ${columnsMax} columns are shown. Hide one to add another.`,
      ),
    ),
  ];
}
