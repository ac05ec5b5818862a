// The dialog of an undo: its plan, the user's consent, and the outcome.

import {
  actionText,
  commandLine,
  type DiffSummary,
  othersNote,
  ownersNote,
  shortfalls,
  type UndoSummary,
  undoActions,
} from '../../query/past.ts';
import { addressOf, type Place } from '../base/address.ts';
import { keyText } from '../base/api.ts';
import { button, type Child, copyButton, count, h, openDialog, rowCount, show } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { nodeUrl } from '../base/node-url.ts';
import { oldRecordsWarning } from '../rows/about.ts';
import { whereOf } from '../rows/query.ts';
import { PastRead, progressView, rowsView } from './past-read.ts';

const rowsMax = 20;

/**
 * Opens the plan for the positions of a diff, so that the undo covers what the user has seen.
 * @param onWritten is called when the dialog closes, if the undo may have written rows
 */
export function openUndo(host: Host, place: Place, diff: DiffSummary, leave: AbortSignal, onWritten: () => void) {
  const cutText = ({ time, position }: DiffSummary['since']) =>
    time ? host.zone.text(Date.parse(time)) : `position ${position}`;
  const content = h('div', { id: 'undo-plan' });
  const dialog = openDialog(
    'Undo these changes',
    h('p.hint', `From ${cutText(diff.since)} to ${cutText(diff.until)}`),
    content,
  );
  const closed = new AbortController();
  const options = host.options(closed.signal);
  const range = { since: diff.since.position, until: diff.until.position };
  const plan = new PastRead<UndoSummary>();
  let writing: PastRead<UndoSummary> | undefined;
  let deletesAdded = false;
  dialog.addEventListener('close', () => {
    closed.abort();
    if (writing && !leave.aborted) onWritten();
  });
  // Escape must not interrupt the writes by accident.
  dialog.addEventListener('cancel', (event) => writing?.isRunning && event.preventDefault());
  leave.addEventListener('abort', () => writing?.isRunning || dialog.close());

  const write = ({ earlierRecords }: UndoSummary) => {
    writing = new PastRead();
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
    const line = commandLine('undo', { node, table, ...range, prefix, author, header, where, ...consent, yes: true });
    return [
      h('p.hint', 'This command does the same, and finishes the work if it is interrupted:'),
      h('pre.value', line),
      h('div.actions', Object.assign(copyButton('Copy the command'), { className: '' })),
    ];
  };
  const planView = (result: UndoSummary): Child[] => {
    const { restore, delete: deletions, added } = result.actions;
    const writes = restore + deletions + (deletesAdded ? added : 0);
    const onchange = () => {
      deletesAdded = !deletesAdded;
      draw();
    };
    return [
      ...actionsView(plan, result, true),
      ...[...diff.notes.filter(({ code }) => code === 'burst_cut'), ...result.notes].map(({ message }) =>
        h('p', { class: 'problem advice' }, message),
      ),
      added > 0 &&
        h(
          'label.consent',
          h('input', { id: 'delete-added', type: 'checkbox', checked: deletesAdded, onchange }),
          `Also delete the ${rowCount(added)} without an earlier record`,
        ),
      writes > 0 && !host.table()?.ownership?.partitions && h('p.hint', ownersNote),
      oldRecordsWarning(host.table()),
      ...(writes > 0 ? commandView(result) : [h('p', 'There is nothing to write.')]),
      h(
        'div.actions',
        button('Cancel', () => dialog.close()),
        writes > 0 && button(`Write ${rowCount(writes)}`, () => write(result), { id: 'undo-write', class: 'danger' }),
      ),
    ];
  };
  const outcomeView = (read: PastRead<UndoSummary>, result: UndoSummary): Child[] => {
    const { written, actions } = result;
    const isWhole = shortfalls.every((action) => actions[action] === 0);
    const ends = written && {
      from: encodeURIComponent(written.since),
      to: encodeURIComponent(written.until),
      author: encodeURIComponent(written.author ?? ''),
    };
    const href = ends && addressOf('changes', { table: place.table, prefix: place.prefix, time: place.time, ...ends });
    return [
      h(
        isWhole ? 'p.message' : 'p.problem',
        { role: 'status' },
        isWhole ? 'The undo is done.' : 'The undo is not complete.',
      ),
      ...actionsView(read, result, false),
      written?.hasOthers && written.author === undefined && h('p.hint', othersNote),
      h(
        'div.actions',
        button('Close', () => dialog.close()),
        href && h('a', { href }, 'Show what the undo has changed'),
      ),
    ];
  };
  const actionsView = ({ rows }: PastRead<UndoSummary>, { actions }: UndoSummary, isPlan: boolean) =>
    undoActions
      .filter((action) => actions[action] > 0)
      .map((action) => {
        const title = [h('strong', count(actions[action])), ` ${actionText(action, actions[action], isPlan)}`];
        const own = rows.filter((row) => row.action === action);
        return h('details', { id: `undo-${action}` }, h('summary', title), rowsView(own, place, options));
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
      h(
        'div.actions',
        button(problem ? 'Close' : 'Stop', () => dialog.close()),
      ),
    );
  };
  void plan.run('/rpc/undo', place, { ...range, limit: rowsMax }, options, draw);
  draw();
}
