// Draws one key: its value, its editor, and a conflict with somebody else's write.

import { isJson, withoutSpace } from '../../../formats/json/text.ts';
import { sizeText } from '../../../runtime/size-text.ts';
import { fromBase64, hex, keyText, versionOf } from '../../base/api.ts';
import { hasNullValue } from '../../base/cells.ts';
import type { EventAt } from '../../base/dom.ts';
import { button, duration, factList, h, type Props, verbatim } from '../../base/dom.ts';
import { fieldsOf } from '../../base/fields.ts';
import { may } from '../../base/rights.ts';
import { curlView } from '../../base/terminal.ts';
import { comparison, editable, formNames, indent, valueView } from '../../base/value.ts';
import { keepNote } from '../about.ts';
import { aroundButton, aroundOpener, hasAround } from '../around-button.ts';
import { markedValue, soughtAt } from '../filter/highlight.ts';
import { historyView } from './history.ts';
import type { Found, Header, KeyPanel, Task } from './key.ts';
import { begin, cancel, hasHistory, load, write } from './key.ts';
import { misfitRequest, misfitView } from './misfit-key.ts';
import { relatedView } from './related.ts';

export function keyDetail(panel: KeyPanel) {
  const { page, host, key, task } = panel;
  if (task?.conflict) return conflictView(panel, task, task.conflict);
  if (task !== undefined && task.kind !== 'delete') return editor(panel, task);
  if (key === '') return undefined;
  const head = [h('a.back', { href: page.address({ key: '' }) }, '← Rows'), h('h2.key', keyText(key))];
  const batch = misfitRequest(panel);
  if (batch) return [...head, ...valueTab(panel), ...misfitView(panel.misfit, batch, host)];
  return [
    ...head,
    h('p.message', { role: 'status' }, page.done.key === key && page.done.text),
    task === undefined && hasHistory(panel) && tabs(panel),
    ...(panel.history ? historyView(panel.history) : valueTab(panel)),
  ];
}

/** @param tab `history`, or a form of the value */
function chooseTab({ page }: KeyPanel, tab: string) {
  location.replace(page.address({ tab }));
}

function tabs(panel: KeyPanel) {
  return h(
    'div.tabs',
    button('Current', () => chooseTab(panel, ''), { 'aria-pressed': String(!panel.history) }),
    button('History', () => chooseTab(panel, 'history'), { 'aria-pressed': String(panel.history !== undefined) }),
  );
}

function valueTab(panel: KeyPanel) {
  const { problem, found } = panel;
  const { isView, isRecords } = panel.page;
  let absence = 'This key has no value. It was never written, was deleted, or has expired.';
  if (isView) absence = 'The view has no row with this key.';
  else if (isRecords) absence = 'Memory does not hold this record. The log may still have it.';
  return [
    problem !== undefined && h('p.problem', { role: 'alert' }, problem.message),
    found === null && h('p.empty', absence),
    ...(found ? valueDetail(panel, found) : []),
  ];
}

function valueDetail(panel: KeyPanel, { entry, forms, headers }: Found) {
  const { host, task } = panel;
  const table = host.table();
  const { partition, offset, timestamp, contentType, schema, decodeError } = entry;
  const agesAt = table?.maxAgeMs !== undefined && timestamp > 0 ? timestamp + table.maxAgeMs : undefined;
  const expiresAt = agesAt === undefined ? entry.expiresAt : Math.min(agesAt, entry.expiresAt ?? agesAt);
  const sought = soughtAt(panel.page.place, host.context());
  const isStored = !table?.view;
  const isTombstone =
    isStored &&
    panel.page.isRecords &&
    forms.bytes.length === 0 &&
    hasNullValue({ ...entry, fields: fieldsOf(entry, 'json') });
  const names = formNames(forms).filter((name) => isStored || name === 'JSON');
  const chosen = names.find((name) => name.toLowerCase() === panel.page.place.tab) ?? names[0] ?? 'Hex';
  const left = expiresAt !== undefined && duration(Math.max(0, expiresAt - Date.now()));
  const facts = Object.entries({
    Version: [`${partition}-${offset}`, h('span.muted', ` partition ${partition}, offset ${offset}`)],
    Written: host.zone.text(timestamp),
    Expires: expiresAt === undefined ? 'never' : `${host.zone.text(expiresAt)} (in ${left})`,
    'Content type': isStored && (contentType ?? 'not given'),
    Size: isStored && sizeText(forms.bytes.length),
    Schema: isStored && (schema ? `${schema.type} ${schema.id ?? ''}` : 'none'),
  });
  // The format `auto` saves plain JSON if the topic has no registry subject, so an edit could lose the value's schema.
  const canEdit = (forms.json ?? forms.text) !== undefined && !(schema && table?.format.value === 'auto');
  return [
    task === undefined
      ? may(table, 'write', panel.key) &&
        h(
          'div.actions',
          canEdit && button('Edit', () => begin(panel, 'edit'), { id: 'edit' }),
          button('Delete', () => begin(panel, 'delete'), { id: 'delete' }),
        )
      : confirmation(panel, task),
    table?.keep && h('p.hint', keepNote(table)),
    isTombstone && h('p', 'This record is a tombstone: it deletes its key.'),
    decodeError !== undefined && h('p.problem', `The value does not fit the format of the table: ${decodeError}`),
    isStored &&
      h(
        'div.forms',
        { role: 'group', 'aria-label': 'Show the value as' },
        names.map((name) =>
          button(name, () => chooseTab(panel, name.toLowerCase()), { 'aria-pressed': String(name === chosen) }),
        ),
      ),
    markedValue(valueView(forms, chosen), sought),
    table?.rows === 'records' && hasAround(table) && aroundButton(aroundOpener(host, table.table, entry, sought)),
    relatedView(panel.related, host.tables(), host.zone),
    h('h3', 'Record'),
    factList(facts),
    headersView(headers),
    h('h3', 'In a terminal'),
    curlView(host, { path: panel.path() }),
  ];
}

function headersView(headers: Header[] | Error | undefined) {
  if (headers instanceof Error) return h('p.muted', `The headers cannot be shown. ${headers.message}`);
  if (headers === undefined || headers.length === 0) return undefined;
  const rows = factList(headers.map((header) => [header.name, headerValue(header)]));
  return h('div', h('h3', 'Headers'), rows);
}

function headerValue({ value, encoding }: Header) {
  if (value === null || value === '') return h('span.muted', value === null ? 'null' : 'empty');
  return encoding === undefined ? value : [hex(fromBase64(value)).join(' '), h('span.muted', ' hex')];
}

function problemOf({ problem: text }: Task) {
  return text !== undefined && h('p.problem', { id: 'problem', role: 'alert', tabindex: -1 }, text);
}

function confirmation(panel: KeyPanel, current: Task) {
  return h(
    'div.actions',
    { id: 'task', role: 'group', 'aria-label': 'Delete this key?' },
    problemOf(current),
    h('span', 'Delete this key?'),
    button('Delete', () => write(panel, current, current.based), { class: 'danger' }),
    button('Cancel', () => cancel(panel)),
  );
}

function editor(panel: KeyPanel, current: Task) {
  const table = panel.host.table();
  const { id, based, mine, seconds } = current;
  const format = table?.format.value ?? 'auto';
  const isPlain = format === 'auto' || format === 'bytes';
  const save = (event: EventAt<HTMLFormElement>) => {
    event.preventDefault();
    const data = new FormData(event.currentTarget);
    const given = (name: string) => String(data.get(name) ?? '');
    // An HTML form submits line ends as CRLF. Undo that, unless the old value had CRLF.
    const hasCrlf = based?.forms.text?.includes('\r\n');
    const written = hasCrlf ? given('value') : given('value').replaceAll('\r\n', '\n');
    const holdsJson = isJson(written);
    const wasCompact = based?.forms.json !== undefined && !based.forms.json.includes('\n');
    // Guess the content type. A format such as Avro needs JSON to encode the value.
    const guess = holdsJson && format !== 'string' ? 'application/json' : isPlain ? '' : 'text/plain';
    const key = based === undefined ? encodeURIComponent(given('key')) : panel.key;
    const text = holdsJson && wasCompact ? withoutSpace(written) : written;
    const type = given('type') || (isPlain && based !== undefined ? '' : guess);
    void write(panel, { ...current, mine: { key, text, type, seconds: given('seconds') } }, based);
  };
  const input = (title: string, props: Props<HTMLInputElement>) =>
    h('label', title, h('input', { ...verbatim, ...props }));
  return h(
    'form',
    { id: 'task', onsubmit: save },
    h('h2.key', based === undefined ? 'New key' : keyText(panel.key)),
    panel.isOutdated &&
      h(
        'p.problem',
        { id: 'outdated', role: 'status' },
        'This value has changed since you opened it. You can compare both when you save.',
      ),
    problemOf(current),
    h(
      'div',
      { id: `fields-${id}` },
      based === undefined && input('Key', { name: 'key', required: true, value: mine && keyText(mine.key) }),
      h(
        'label',
        'Value',
        h('textarea', { ...verbatim, name: 'value', rows: 14 }, mine?.text ?? (based && editable(based.forms))),
      ),
      h(
        'div.row',
        input('Expires in seconds', {
          name: 'seconds',
          type: 'number',
          min: 1,
          placeholder: 'never',
          value: mine?.seconds ?? seconds,
        }),
        isPlain &&
          input('Content type', {
            name: 'type',
            maxlength: 256,
            placeholder: 'not given',
            value: mine?.type ?? based?.entry.contentType,
          }),
      ),
    ),
    h(
      'div.actions',
      h('button.primary', 'Save'),
      button('Cancel', () => cancel(panel)),
    ),
  );
}

/** Shows both versions of a conflict for the user to choose. */
function conflictView(panel: KeyPanel, current: Task, { theirs }: { theirs: Found | undefined }) {
  const { kind, based, mine } = current;
  const key = mine?.key ?? panel.key;
  const stored = theirs ? (editable(theirs.forms) ?? `${sizeText(theirs.forms.bytes.length)} that are not text`) : '';
  const own = mine && (isJson(mine.text) ? indent(mine.text) : mine.text);
  const keep = () => {
    panel.task = undefined;
    panel.page.showWritten(key);
    void load(panel);
  };
  return h(
    'div',
    { id: 'task' },
    h('h2.key', keyText(key)),
    h(
      'p.problem',
      { id: 'problem', role: 'alert', tabindex: -1 },
      kind === 'new' ? 'This key exists already.' : 'Somebody has changed this key since you opened it.',
      ' Nothing was written.',
    ),
    theirs
      ? comparison(`Stored now: version ${versionOf(theirs.entry)}`, stored, own ?? stored)
      : h('p', 'The key was deleted or has expired.'),
    own !== undefined && comparison(based ? `Yours, based on version ${versionOf(based.entry)}` : 'Yours', own, stored),
    h(
      'div.actions',
      button(mine ? 'Save mine' : 'Delete anyway', () => write(panel, current, theirs), {
        class: mine ? 'primary' : 'danger',
      }),
      button('Keep the stored one', keep),
    ),
  );
}
