// Which columns the rows have on the screen, and the panel in which the user chooses them.
import { keyText } from './api.js';
import { recordKey, recordTime } from './cells.js';
import { quotedName } from './conditions.js';
import { button, count, h } from './dom.js';
import { splitFields } from './where.js';

const columnsMax = 40;
const listedMax = 300;
/** The address's `fields` for no column at all. An empty one stands for the usual columns. */
const none = '%2C';

/**
 * The columns to show. A record's time is not among them, since it heads the row.
 * @param {string[]} all the columns that the rows have
 * @param {string} fields the user's choice, as the address has it
 * @param {boolean} isRecords
 */
export function shownColumns(all, fields, isRecords) {
  if (fields === none) return [];
  if (fields !== '') return [...new Set(splitFields(keyText(fields)))].slice(0, columnsMax);
  const isHidden = (/** @type {string} */ name) => isRecords && name.startsWith('$record.headers');
  return choices(all, isRecords)
    .filter((name) => !isHidden(name))
    .slice(0, columnsMax);
}

/** A record's key comes first, and its place in the log last. @param {string[]} all @param {boolean} isRecords */
function choices(all, isRecords) {
  if (!isRecords) return all;
  const rank = (/** @type {string} */ name) =>
    name === recordKey
      ? 0
      : /^\$record\.(partition|offset|header)/.test(name)
        ? 3
        : name.startsWith('$record.')
          ? 2
          : 1;
  return all.filter((name) => name !== recordTime).sort((a, b) => rank(a) - rank(b));
}

/**
 * A button, and the panel that it opens.
 * @param {{ all: string[], shown: string[], isRecords: boolean, typeOf: (name: string) => string }} columns
 * @param {(fields: string) => void} choose
 * @param {import('./app.js').Host} host
 */
export function columnChooser({ all, shown, isRecords, typeOf }, choose, host) {
  const names = [...new Set([...choices(all, isRecords), ...shown])];
  const set = (/** @type {string[]} */ next) => choose(encodeURIComponent(next.map(quotedName).join()) || none);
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
  const seek = (/** @type {{ target: HTMLInputElement }} */ { target }) => {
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
