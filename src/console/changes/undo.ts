// The dialog of an undo: its plan, the user's consent, and the outcome.

import {
  actionText,
  type DiffSummary,
  fieldsFlag,
  leavesWholeRows,
  othersNote,
  ownersNote,
  partitionNotes,
  shortfallOf,
  stayingWords,
  type UndoSummary,
  undoActions,
  writeCountOf,
} from '../../query/past.ts';
import { commandLine } from '../../runtime/shell-words.ts';
import { addressOf, type Place } from '../base/address.ts';
import { keyText } from '../base/api.ts';
import { button, type Child, copyButton, count, h, openDialog, rowCount, show } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { nodeUrl } from '../base/node-url.ts';
import { whereOf } from '../rows/query.ts';
import { PastRead, progressView, rowsView } from './past-read.ts';
import { addedAndDeleted, byFields, fieldsQuestion, type Selection, selectedIn } from './selection.ts';

const rowsMax = 20;

/**
 * Opens the plan for the positions of a diff, so that the undo covers what the user has seen.
 * @param onWritten is called when the dialog closes, if the undo may have written rows
 */
export function openUndo(
  host: Host,
  shown: Place,
  diff: DiffSummary & { topicId: string | undefined },
  leave: AbortSignal,
  onWritten: () => void,
) {
  const cutText = ({ time, position }: DiffSummary['since']) =>
    time ? host.zone.text(Date.parse(time)) : `position ${position}`;
  const content = h('div', { id: 'undo-plan', tabindex: -1, 'data-keeps-focus': true });
  const dialog = openDialog(
    'Undo these changes',
    h('p.hint', `From ${cutText(diff.since)} to ${cutText(diff.until)}`),
    content,
  );
  const close = () => dialog.close();
  const closed = new AbortController();
  const options = host.options(closed.signal);
  const range = { since: diff.since.position, until: diff.until.position };
  let place = shown;
  let hasWritten = false;
  let plan = new PastRead<UndoSummary>();
  let writing: PastRead<UndoSummary> | undefined;
  let deletesAdded = false;
  dialog.addEventListener('close', () => {
    closed.abort();
    if (hasWritten && !leave.aborted) onWritten();
  });
  // Escape must not interrupt the writes by accident.
  dialog.addEventListener('cancel', (event) => writing?.isRunning && event.preventDefault());
  leave.addEventListener('abort', () => writing?.isRunning || dialog.close());

  const makePlan = (selection: Selection) => {
    place = { ...place, ...selection };
    plan = new PastRead(diff.topicId);
    writing = undefined;
    deletesAdded = false;
    void plan.run('/rpc/undo', place, { ...range, limit: rowsMax }, options, draw);
    draw();
  };
  const write = ({ earlierRecords }: UndoSummary) => {
    writing = new PastRead(diff.topicId);
    hasWritten = true;
    const consent = deletesAdded ? { deleteAdded: true, ifRecords: earlierRecords } : {};
    void writing.run('/rpc/undo', place, { ...range, ...consent, write: true, limit: rowsMax }, options, draw);
    draw();
  };
  const commandView = ({ earlierRecords }: UndoSummary) => {
    const [table, prefix, author, header] = [place.table, place.prefix, place.author, place.header].map(
      (each) => keyText(each) || undefined,
    );
    const where = place.filter !== '' && whereOf(place, options);
    const node = nodeUrl('/').replace(/\/$/, '');
    const consent = { 'delete-added': deletesAdded, 'if-records': deletesAdded && String(earlierRecords) };
    const { fields, only } = selectedIn(place);
    const narrowing = { prefix, author, header, where, fields: fieldsFlag(fields), only: only?.join() };
    const line = commandLine(['undo'], { node, table, ...range, ...narrowing, ...consent, yes: true });
    return [
      h('p.hint', 'This command does the same, and finishes the work if it is interrupted:'),
      h('pre.value', line),
      h('div.actions', Object.assign(copyButton('Copy the command'), { className: '' })),
    ];
  };
  const scopeView = (result: UndoSummary) => {
    const { fields, only } = selectedIn(place);
    if (fields) return h('p', 'This puts back only ', h('b', fields.join(', ')), '. All else stays as it is now.');
    const names = result.fields.map(({ name }) => name);
    if (names.length > 1) return h('p', { class: 'problem advice' }, `This puts back all of ${names.join(', ')}.`);
    return only && h('p', `This takes back only the ${only.join(' and ')} rows.`);
  };
  const stayingView = (result: UndoSummary, deletions = 0) => {
    const { staying, repairFields } = result;
    if (staying === undefined) return undefined;
    // A new plan replaces this one, so the fields come first.
    const offersRest = leavesWholeRows(result) && (writing !== undefined || writeCountOf(result) === 0);
    return h(
      'div.actions',
      { id: 'undo-staying' },
      h('strong', stayingWords(staying - deletions, result)),
      repairFields && button(`Repair ${repairFields.join(', ')} by field…`, () => makePlan(byFields(repairFields))),
      offersRest && button('Undo the added and deleted rows…', () => makePlan(addedAndDeleted)),
    );
  };
  const planView = (result: UndoSummary): Child[] => {
    const { added } = result.actions;
    const deletions = deletesAdded ? added : 0;
    const writes = writeCountOf(result) + deletions;
    const onchange = () => {
      deletesAdded = !deletesAdded;
      draw();
    };
    return [
      scopeView(result),
      ...actionsView(plan, result, true),
      stayingView(result, deletions),
      ...[...diff.notes.filter(({ code }) => code === 'burst_cut'), ...result.notes].map(({ message }) =>
        h('p', { class: 'problem advice' }, message),
      ),
      added > 0 &&
        !result.hasLostRecords &&
        h(
          'label.consent',
          h('input', { id: 'delete-added', type: 'checkbox', checked: deletesAdded, onchange }),
          `Also delete the ${rowCount(added)} without an earlier record`,
        ),
      writes > 0 && !host.table()?.ownership?.partitions && h('p.hint', ownersNote),
      ...(writes > 0 ? commandView(result) : [h('p', 'There is nothing to write.')]),
      h(
        'div.actions',
        button('Cancel', close),
        writes > 0 && button(`Write ${rowCount(writes)}`, () => write(result), { id: 'undo-write', class: 'danger' }),
      ),
    ];
  };
  const outcomeView = (read: PastRead<UndoSummary>, result: UndoSummary): Child[] => {
    const { written } = result;
    const isWhole = shortfallOf(result) === 0;
    const ends = written && {
      from: encodeURIComponent(written.since),
      to: encodeURIComponent(written.until),
      author: encodeURIComponent(written.author ?? ''),
      changed: place.changed,
    };
    const href = ends && addressOf('changes', { table: place.table, prefix: place.prefix, time: place.time, ...ends });
    return [
      h(
        isWhole ? 'p.message' : 'p.problem',
        { role: 'status' },
        isWhole ? 'The undo is done.' : 'The undo is not complete.',
      ),
      ...actionsView(read, result, false),
      ...result.notes.map(
        ({ code, message }) => partitionNotes.includes(code) && h('p', { class: 'problem advice' }, message),
      ),
      stayingView(result),
      written?.hasOthers && written.author === undefined && h('p.hint', othersNote),
      h('div.actions', button('Close', close), href && h('a', { href }, 'Show what the undo has changed')),
    ];
  };
  const actionsView = ({ rows }: PastRead<UndoSummary>, result: UndoSummary, isPlan: boolean) =>
    undoActions
      .filter((action) => result.actions[action] > 0)
      .map((action) => {
        const total = result.actions[action];
        const title = [h('strong', count(total)), ` ${actionText(action, total, isPlan)}`];
        const own = rows.filter((row) => row.action === action);
        return h('details', { id: `undo-${action}` }, h('summary', title), rowsView(own, result, place, options));
      });
  const draw = () => {
    const read = writing ?? plan;
    const { result, problem } = read;
    if (result) return show(content, writing ? outcomeView(read, result) : planView(result));
    const mayHaveWritten = writing !== undefined && plan.result !== undefined;
    return show(
      content,
      problem ? h('p.problem', { role: 'alert' }, problem.message) : progressView(read),
      mayHaveWritten && commandView(plan.result!),
      h('div.actions', button(problem ? 'Close' : 'Stop', close)),
    );
  };
  if (place.changed !== '' || diff.fields.length < 2) makePlan({});
  else show(content, fieldsQuestion(diff, makePlan, close));
}
