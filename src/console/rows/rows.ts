// Draws JSON objects as rows, with a column for each field.

import { keyParameter, keyText, type Table } from '../base/api.ts';
import { cellsOf, hasNullValue, recordKey, recordTime } from '../base/cells.ts';
import { button, h, opening, svg } from '../base/dom.ts';
import type { Row } from '../base/fields.ts';
import { may, mayName } from '../base/rights.ts';
import { type Context, cellView } from '../base/time.ts';
import { preview } from '../base/value.ts';
import { aroundIcon, aroundOpener, hasAround } from './around-button.ts';
import { chosenFields } from './cards/cards.ts';
import { editCell, isPatchable } from './cell-editor.ts';
import { marked, markedField, soughtAt } from './filter/highlight.ts';
import { soughtFor } from './filter/matches.ts';
import { isMisfit, linkedKey } from './key/misfit-key.ts';
import { keyFields, keyLabel, recordKeyView } from './key-label.ts';
import { type KeysPage, load } from './keys.ts';
import { newestFirst } from './query.ts';
import { offerValue } from './value-menu.ts';

/** `toggle` opens or closes a card. */
interface RowTableOptions {
  table: Table;
  toggle: (field: string) => void;
}

/** The longest value that a click can filter by. A longer one would not fit into the URL. */
const filteredLengthMax = 4_000;

/** Draws the rows. In a table of records, each row begins with its time instead of its key. */
export function rowTable(rows: Row[], page: KeysPage, view: RowTableOptions) {
  const { shownNames: names, isRecords, lead, changed, isBusy } = page;
  const context = page.host.context();
  const types = names.map((name) => page.typeOf(name));
  const ownKeys = rows.map((row) => (isRecords ? cellsOf(row).get(recordKey)?.json : keyOf(row)) ?? 'null');
  const fieldsOfKeys = keyFields(ownKeys.filter((key) => key !== 'null' || !isRecords));
  const isKey = (name: string) => isRecords && name === recordKey;
  const sought = soughtAt(page.place, context);
  const offersAround = page.mayReadLog && hasAround(view.table);
  const body = rows.map((row) => {
    const key = linkedKey(row, view.table);
    const href = page.address({ key });
    const cells = names.map((name, at) => {
      const json = cellsOf(row).get(name)?.json;
      const edit = editorOf(page, view.table, row, name);
      const own = soughtFor(sought, name);
      const shown = isKey(name)
        ? marked(recordKeyView(json, fieldsOfKeys !== ''), own)
        : markedField(json, own, (part) => cellView(part, name, context));
      const classes = [
        types[at] === 'number' && 'number',
        isKey(name) && 'own-key',
        changed.get(row.key)?.includes(name) && 'changed',
      ];
      const onclick = ({ currentTarget }: { currentTarget: Element }) => edit?.(currentTarget);
      const label = `Edit ${name} of ${keyText(key)}`;
      const offer = ({ currentTarget: opener }: { currentTarget: HTMLElement }) =>
        json &&
        getSelection()?.isCollapsed &&
        offerValue(page, { field: name, json, opener, href, isOptional: !isKey(name) });
      const canFilter =
        name !== '' && mayName(view.table, name) && json !== undefined && json.length <= filteredLengthMax;
      const value = canFilter ? h('span.pick', { tabindex: -1, onclick: offer }, shown) : shown;
      return h(
        'td',
        { class: classes.filter(Boolean).join(' '), title: json?.slice(0, 1_000) },
        edit ? h('button.cell', { type: 'button', tabindex: -1, 'aria-label': label, onclick }, shown) : value,
      );
    });
    const label = lead
      ? timeLabel(row, context, lead.time)
      : marked(keyLabel(keyText(key), fieldsOfKeys !== ''), view.table.rows ? [] : soughtFor(sought, recordKey));
    return h(
      'tr',
      { id: `row-${key}-${row.partition}`, onclick: opening(href) },
      h(
        'th',
        { scope: 'row' },
        h('a', { href, title: keyText(key), 'aria-current': key === page.place.key && 'true' }, label),
        offersAround && aroundIcon(aroundOpener(page.host, view.table.table, row, sought)),
      ),
      row.fields ? cells : h('td.whole', { colspan: Math.max(1, names.length) }, preview(row)),
    );
  });
  const head = h(
    'tr',
    lead
      ? title(lead.time, page.typeOf(lead.time), page, view)
      : h('th', { scope: 'col', 'data-type': fieldsOfKeys }, 'Key'),
    names.map((name, at) => title(name, (isKey(name) && fieldsOfKeys) || (types[at] ?? ''), page, view)),
    names.length === 0 &&
      h('th', { scope: 'col' }, rows.some(({ fields }) => !fields) ? 'Value' : 'No column is chosen'),
  );
  return h(
    'div.scroll',
    { id: 'rows', 'aria-busy': isBusy && 'true' },
    h('table.rows', h('thead', head), h('tbody', { onkeydown: moveFocus }, body)),
  );
}

/** Returns a function that opens the cell's editor, or undefined if the cell is not editable. */
function editorOf(page: KeysPage, table: Table, row: Row, name: string) {
  if (!page.isEditing || isMisfit(row, table)) return undefined;
  const path = cellsOf(row).get(name)?.path ?? page.columns.get(name);
  const key = keyParameter(row.key, row.keyEncoding);
  if (path === undefined || !isPatchable(row, path) || !may(table, 'write', key)) return undefined;
  return (opener: Element) =>
    editCell(table, { row, path, type: page.typeOf(name), opener }, () => void load(page, true));
}

function keyOf({ key, keyEncoding }: Row) {
  return keyText(keyParameter(key, keyEncoding));
}

export function timeLabel(row: Row, context: Context, field = recordTime) {
  const json = cellsOf(row).get(field)?.json ?? 'null';
  const time = json !== 'null' && cellView(json, field, context);
  return hasNullValue(row)
    ? [time, time && ' ', h('strong', 'Deleted or null')]
    : time || h('span.muted', `record ${row.key}`);
}

function title(name: string, type: string, page: KeysPage, { table, toggle }: RowTableOptions) {
  const [first] = keyText(page.place.sort).split(',');
  const order = first === name ? 'ascending' : first === `-${name}` ? 'descending' : undefined;
  const isTime = page.isRecords && keyText(newestFirst(page.place)).startsWith(`-${name},`);
  // Maps the column's order to the next sort. '' is the default sort, which for a record's time (`isTime`) is newest
  // first. From the log, the default is the order of writing, so the time needs a sort of its own.
  const orders = isTime
    ? { ascending: page.readsLog ? `-${name}` : '', descending: name }
    : { ascending: `-${name}`, descending: '' };
  const next = order === undefined ? (isTime ? '' : name) : orders[order];
  const choose = () => location.assign(page.address({ sort: encodeURIComponent(next), after: '' }));
  // Queries refuse a field name that is empty or begins with $, except `$record.…`.
  const canName = !/^(\$(?!record\.)|$)/.test(name) && mayName(table, name);
  const canSort = canName && !/^-|,/.test(name);
  const label = `Values of ${name}`;
  const values = h(
    'button.values',
    {
      type: 'button',
      onclick: () => toggle(name),
      title: label,
      'aria-label': label,
      'aria-expanded': String(chosenFields(page.place).includes(name)),
    },
    svg('svg', { viewBox: '0 0 12 12', 'aria-hidden': 'true' }, svg('path', { d: 'M2 11V6M6 11V1M10 11V4' })),
  );
  return h(
    'th',
    { scope: 'col', class: type === 'number' && 'number', 'aria-sort': canSort && order, 'data-type': type },
    canSort ? button(name, choose, { class: 'sort', title: `Sort by ${name}` }) : name || '""',
    canName && name !== recordTime && values,
  );
}

/** Moves the focus between keys and values with the arrow keys. Enter clicks a value. */
function moveFocus(event: KeyboardEvent & { target: HTMLElement }) {
  if (event.key === 'Enter' && event.target.matches('.pick')) {
    event.preventDefault();
    event.target.click();
  }
  const step = { ArrowDown: 1, ArrowUp: -1, ArrowRight: 1, ArrowLeft: -1 }[event.key];
  const cell = event.target.closest<HTMLTableCellElement>('td, th');
  const row = cell?.closest('tr');
  if (step === undefined || !cell || !row || event.altKey || event.metaKey) return;
  const isVertical = /Up|Down/.test(event.key);
  const line = isVertical
    ? [...(row.parentElement?.children ?? [])].map((each) => each.children[cell.cellIndex])
    : [...row.cells];
  const stops = line.flatMap((each) => each?.querySelector<HTMLElement>('a, button, .pick') ?? []);
  const next = stops[stops.indexOf(event.target) + step];
  if (next !== undefined || isVertical) event.preventDefault();
  next?.focus();
}
