// The dialog that edits one cell. It is not a child of the row, because the rows may move meanwhile.

import { isJson, withoutSpace } from '../../formats/json/text.ts';
import type { Entry } from '../base/api.ts';
import { ApiError, ifVersion, keyParameter, keyText, readEntries, request, type Table } from '../base/api.ts';
import type { EventAt } from '../base/dom.ts';
import { button, h, show } from '../base/dom.ts';
import { fieldsOf, membersOf, type Row } from '../base/fields.ts';
import { numberPattern } from './column-types.ts';

const attemptsMax = 5;
const kinds = { text: 'Text', number: 'Number', json: 'JSON' };

/** Converts the user's input to JSON. Throws if it is not of the chosen kind. */
function jsonOf(text: string, kind: string) {
  if (kind === 'text') return JSON.stringify(text);
  const typed = text.trim();
  if (kind === 'number' && !numberPattern.test(typed)) throw new Error('Write a number such as 12.50, or choose Text.');
  if (!isJson(typed)) throw new Error('Write JSON, such as true or ["a","b"], or choose Text.');
  if (/^[{n]/.test(typed)) throw new Error('To store an object or null, open the row and edit its whole value.');
  return withoutSpace(typed);
}

function explanation(error: Error) {
  if (error instanceof ApiError && error.code === 'key_not_found') {
    return 'Somebody has deleted this row, or it has expired. Nothing was written.';
  }
  const isUnknown = !(error instanceof ApiError) || [500, 502, 504].includes(error.status);
  if (!isUnknown) return error.message;
  const why = error instanceof ApiError ? error.message : 'The node did not respond.';
  return `The change may or may not have been saved. It is safe to save again. ${why}`;
}

export function closeCellEditor() {
  document.querySelector<HTMLDialogElement>('#cell')?.close();
}

/** @param cell `type` is the column's type */
export function editCell(
  table: Table,
  { row, path, type, opener }: { row: Row; path: string[]; type: string; opener: Element },
  onSaved: () => void,
) {
  const dialog = h('dialog.panel', { id: 'cell', 'aria-labelledby': 'cell-title' });
  const seen = cellAt(row, path).json;
  const isEmpty = seen === undefined || seen === 'null';
  const isQuoted = !isEmpty && seen.startsWith('"');
  let before = isEmpty ? '' : seen;
  if (isQuoted) before = JSON.parse(seen);
  const isNumber = type === 'number' || numberPattern.test(seen ?? '');
  const isText = isQuoted || (isEmpty && type !== 'boolean' && type !== 'list');
  const kind = isNumber ? 'number' : isText ? 'text' : 'json';
  let based = row;
  let problem = '';
  let isSaving = false;
  /** Whether a save was attempted. The cell may then have changed, even without a response. */
  let hasTried = false;

  const save = async (json: string) => {
    if (isSaving) return;
    isSaving = true;
    hasTried = true;
    problem = '';
    draw();
    try {
      const theirs = await patchCell(table, { row: based, path, json });
      if (theirs === undefined) {
        dialog.close();
        onSaved();
        return;
      }
      based = theirs;
      const stored = cellAt(theirs, path).json?.slice(0, 300);
      problem = `Somebody has ${stored === undefined ? 'removed this field' : `changed this field to ${stored}`}. Nothing was written.`;
    } catch (error) {
      problem = explanation(error as Error);
    }
    isSaving = false;
    if (!dialog.open) open();
    draw();
  };
  const submit = (event: EventAt<HTMLFormElement>) => {
    event.preventDefault();
    if (!isPatchable(based, path)) return;
    const data = new FormData(event.currentTarget);
    const typed = String(data.get('value')).replaceAll('\r\n', '\n');
    const chosen = String(data.get('kind'));
    // Close without saving if the user has not edited the text. A text area turns CRLF into LF, so a save could alter
    // the value.
    if (!hasTried && !isEmpty && chosen === kind && typed === before.replace(/\r\n?/g, '\n')) return dialog.close();
    try {
      const json = jsonOf(before.includes('\r\n') ? typed.replaceAll('\n', '\r\n') : typed, chosen);
      // If the API returned the number as a JSON string, as for a decimal, save it as a string too.
      void save(isQuoted && isNumber && chosen === 'number' ? `"${json}"` : json);
    } catch (error) {
      problem = (error as Error).message;
      draw();
    }
  };
  const onkeydown = (event: KeyboardEvent & { target: HTMLTextAreaElement }) => {
    if (event.key !== 'Enter' || event.shiftKey || event.isComposing) return;
    event.preventDefault();
    event.target.form?.requestSubmit();
  };
  const rows = Math.min(8, Math.max(before.split('\n').length, Math.ceil(before.length / 40)));
  const options = Object.entries(kinds).map(([value, title]) =>
    h('option', { value, selected: value === kind }, title),
  );
  const notes = h('div');
  const actions = h('div.actions');
  const input = h('textarea', {
    name: 'value',
    rows,
    'aria-label': 'New value',
    spellcheck: 'false',
    autocapitalize: 'none',
    onkeydown,
  });
  input.value = before;
  dialog.append(
    h(
      'form',
      { onsubmit: submit },
      h(
        'h2',
        { id: 'cell-title' },
        path.join('.'),
        h('span.muted', ` of ${keyText(keyParameter(row.key, row.keyEncoding))}`),
      ),
      h('div.toolbar', input, h('select', { name: 'kind', 'aria-label': 'Type' }, options)),
      notes,
      actions,
    ),
  );

  function draw() {
    const canSave = isPatchable(based, path);
    show(notes, problem !== '' && h('p.problem', { role: 'alert' }, problem));
    show(
      actions,
      canSave && h('button.primary', { 'aria-disabled': String(isSaving) }, based === row ? 'Save' : 'Save mine'),
      button('Cancel', () => dialog.close()),
      canSave &&
        cellAt(based, path).json !== undefined &&
        button('Remove field', () => save('null'), { class: 'link' }),
    );
  }
  function open() {
    document.body.append(dialog);
    dialog.showModal();
    const { left, bottom, top } = opener.getBoundingClientRect();
    // Leave room for an error message.
    const fitsBelow = bottom + dialog.offsetHeight + 90 < innerHeight;
    dialog.style.left = `${Math.max(8, Math.min(left, innerWidth - dialog.offsetWidth - 8))}px`;
    dialog.style.top = fitsBelow ? `${bottom + 4}px` : 'auto';
    dialog.style.bottom = fitsBelow ? 'auto' : `${Math.max(8, innerHeight - top + 4)}px`;
  }
  dialog.onclose = () => {
    if (!dialog.open) dialog.remove();
  };
  draw();
  open();
  input.select();
}

/**
 * Returns the row's JSON at a path. `isBlocked` means that a parent is not an object, so a merge patch of the cell
 * would overwrite that parent.
 */
function cellAt({ fields }: Row, [first = '', ...rest]: string[]): { json: string | undefined; isBlocked: boolean } {
  if (fields === undefined) return { json: undefined, isBlocked: true };
  let json = fields.get(first);
  for (const member of rest) {
    if (json === undefined || json === 'null') return { json: undefined, isBlocked: false };
    if (!json.startsWith('{')) return { json: undefined, isBlocked: true };
    json = membersOf(json).get(member);
  }
  return { json, isBlocked: false };
}

/** Whether a patch can set the cell. A patch merges objects, so it cannot replace one. */
export function isPatchable(row: Row, path: string[]) {
  const { json, isBlocked } = cellAt(row, path);
  return !isBlocked && !json?.startsWith('{');
}

/**
 * Sets the cell to `json` with a conditional merge patch; `null` removes the field. Values stay JSON text, so no number
 * is rounded. If others have changed only other fields, it retries on their version. Returns undefined if the cell has
 * the value now, and otherwise the conflicting row. Throws what `request` throws.
 */
async function patchCell(
  { table, format }: Table,
  { row, path, json }: { row: Row; path: string[]; json: string },
): Promise<Row | undefined> {
  const url = `/rpc?table=${table}&key=${keyParameter(row.key, row.keyEncoding)}`;
  const body = path.reduceRight((inner, member) => `{${JSON.stringify(member)}:${inner}}`, json);
  const seen = cellAt(row, path).json;
  let based = row;
  for (let attempt = 1; ; attempt += 1) {
    const { topic, topicId } = based;
    const headers = { 'Content-Type': 'application/merge-patch+json', ...ifVersion(based) };
    try {
      await request(url, { method: 'PATCH', headers, body });
      return undefined;
    } catch (error) {
      if (!(error instanceof ApiError && error.status === 412) || attempt === attemptsMax) throw error;
    }
    const entry = await readEntries<Entry>(`${url}&consistency=linearizable`);
    based = { ...entry, fields: fieldsOf(entry, format.value) };
    if (!isPatchable(based, path)) return based;
    const stored = cellAt(based, path).json;
    // An earlier attempt may have written the value although it got no response.
    if (stored === (json === 'null' ? undefined : json)) return undefined;
    // It is a conflict if the cell has changed, or if the table has a new topic, where the key names another row.
    if (stored !== seen || based.topic !== topic || based.topicId !== (topicId ?? based.topicId)) return based;
  }
}
