// Decides which columns are shown, and draws the panel that chooses them.

import { splitFields } from '../../query/short-filter.ts';
import { keyText } from '../base/api.ts';
import { recordKey } from '../base/cells.ts';
import { button, count, h } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { quotedName } from './filter/conditions.ts';

/**
 * Decides the order of columns in a table of records. The first two are the histogram's time field and its split field.
 * `filled` has the columns in which some row has had a value.
 */
export type Lead = { time: string; split: string; filled?: Set<string> } | undefined;

const columnsMax = 40;
const listedMax = 300;
/** This value of `fields` selects no column. An empty value selects the default columns. */
const none = '%2C';
/** Matches the headers in which Kafka Connect and Spring say why a record is a dead letter. */
const reasonHeader = /^\$record\.headers\.(__connect\.errors\.exception\.|(kafka_dlt-|kafka_|x-)exception-)message$/;
const messageField = /^(@?message|msg|log|body|content)$/i;

/** Returns 2 for the reason of a dead letter, 1 for the message of a log, and 0 for any other column. */
export function prominence(name: string) {
  return reasonHeader.test(name) ? 2 : Number(messageField.test(name));
}

/**
 * Returns the columns to show, except a record's time, which is the row's header cell.
 * @param all the rows' columns
 * @param fields the user's choice, from the URL
 */
export function shownColumns(all: string[], fields: string, lead: Lead) {
  if (fields === none) return [];
  const isHidden = (name: string) =>
    lead && name !== lead.split && name.startsWith('$record.headers') && prominence(name) === 0;
  const names = fields === '' ? choices(all, lead).filter((name) => !isHidden(name)) : splitFields(keyText(fields));
  return [...new Set(names)].filter((name) => name !== lead?.time).slice(0, columnsMax);
}

/**
 * Orders columns: first the field that colors the histogram, the record's key, a reason and a message. Last come the
 * record's partition, offset and headers, and empty columns.
 */
function choices(all: string[], lead: Lead) {
  if (lead === undefined) return all;
  const rank = (name: string) => {
    if (name !== '' && name === lead.split) return 0;
    // A null in `$record.value` marks a deletion, so that column is not empty.
    if (lead.filled?.has(name) === false && name !== '$record.value') return 7;
    if (name === recordKey) return 1;
    if (prominence(name) > 0) return 4 - prominence(name);
    if (!name.startsWith('$record.')) return 4;
    return /^\$record\.(partition|offset|header)/.test(name) ? 6 : 5;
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
