// A dialog with the records that lie before and after one in its partition, whatever the page's filter.

import { cellsOf, recordTime } from '../base/cells.ts';
import { button, h, openDialog, show } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { cellView } from '../base/time.ts';
import type { Sought } from '../rows/filter/matches.ts';
import { timeFieldOf } from '../rows/query.ts';
import { LogRead, type LogRow } from './read.ts';
import { gapsView, progressView } from './read-view.ts';
import { jsonView, keyAndContent, timeView } from './record-view.ts';

const stepRows = 10;

export async function showAround(
  { table, partition, offset }: Pick<LogRow, 'table' | 'partition' | 'offset'>,
  host: Host,
  sought: Sought[],
) {
  const context = host.context();
  // The records show the same time field as the row that was clicked. The page Search has no table.
  const timeField = (context.table && timeFieldOf(host.place(), context.table)) ?? recordTime;
  const content = h('div', { id: 'around', tabindex: -1, 'data-keeps-focus': true });
  const dialog = openDialog(
    'Surrounding records',
    h('p.hint', `Partition ${partition} of ${table}, in the order of the log and without the filter.`),
    content,
    h(
      'div.actions',
      button('Close', () => dialog.close()),
    ),
  );
  const earlier = new LogRead(draw);
  const later = new LogRead(draw);
  const unfolded = new Set<LogRow>();
  dialog.addEventListener('close', stop);
  await readMore(earlier, stepRows + 1);
  if (dialog.isConnected) await readMore(later, stepRows);
  content.querySelector('[aria-current]')?.scrollIntoView({ block: 'center' });

  function stop() {
    earlier.stop();
    later.stop();
  }

  /** Counts records and not offsets, because compaction and transactions leave holes. */
  function readMore(read: LogRead, limit: number) {
    const oldestFirst = read === later;
    const where = { '$record.partition': partition, '$record.offset': { [oldestFirst ? '$gt' : '$lte']: offset } };
    return read.readPage((members) => JSON.stringify(members), { tables: [table], where, oldestFirst, limit });
  }

  function endView(read: LogRead, more: string, end: string) {
    if (read.running) return progressView(read);
    return read.isAtEnd ? h('span.muted', read.isComplete && end) : button(more, () => readMore(read, stepRows));
  }

  function rowView(row: LogRow) {
    const toggle = () => {
      if (!unfolded.delete(row)) unfolded.add(row);
      draw();
    };
    const onclick = () => getSelection()?.isCollapsed && toggle();
    const state = { 'aria-expanded': String(unfolded.has(row)), 'aria-current': row.offset === offset && 'true' };
    const time =
      timeField === recordTime
        ? timeView(row, host.zone)
        : cellView(cellsOf(row).get(timeField)?.json, timeField, context);
    return [
      h(
        'tr',
        { id: `around-${row.offset}`, onclick },
        h('th', { scope: 'row' }, h('button.link', { type: 'button', ...state }, row.offset)),
        h('td.number', time),
        keyAndContent(row, sought),
      ),
      unfolded.has(row) && h('tr', h('td', { colspan: 4 }, jsonView(row, sought))),
    ];
  }

  function draw() {
    if (!dialog.isConnected) return stop();
    const rows = [...[...earlier.rows.values()].reverse(), ...later.rows.values()];
    const isGone = earlier.result !== undefined && !rows.some((row) => row.offset === offset);
    const timeTitle = timeField === recordTime ? 'Time' : timeField;
    const titles = ['Offset', timeTitle, 'Key', 'Content'].map((title) => h('th', { scope: 'col' }, title));
    show(
      content,
      gapsView([earlier, later]),
      h('div', isGone && h('p', { class: 'problem advice' }, `The record at offset ${offset} was not found again.`)),
      h('div.actions', endView(earlier, 'Earlier records', 'There is no earlier record.')),
      h('div.scroll', h('table.rows', h('thead', h('tr', titles)), h('tbody', rows.flatMap(rowView)))),
      h('div.actions', endView(later, 'Later records', 'There is no later record.')),
    );
  }
}
