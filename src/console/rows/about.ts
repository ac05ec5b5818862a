// Notes about a table: its indexes and columns, what the last query cost, and what a write does to its topic.

import { sizeText } from '../../runtime/size-text.ts';
import { upTo } from '../../runtime/with-commas.ts';
import type { Table } from '../base/api.ts';
import { count, factList, h, rowCount } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { curlView } from '../base/terminal.ts';
import type { DisplayZone } from '../base/time.ts';
import type { Page } from './query.ts';

export function costNote({ index, examined }: Page) {
  if (examined === undefined) return undefined;
  return `Examined ${rowCount(examined)} for this page, ${index ? `with the index on ${index}` : 'without an index'}.`;
}

/** Returns a note if an open transaction hides records. */
export function hiddenNote({ hiddenOffsets }: Table) {
  if (hiddenOffsets === undefined) return undefined;
  const records = upTo(hiddenOffsets, 'record');
  return `An open transaction hides ${records} until it ends. If it stays open, find it with “bitacora transactions list”.`;
}

/** @param since as a table of records reports it */
export function completeNote(since: string | undefined, zone: DisplayZone) {
  if (since === undefined) return undefined;
  const time = zone.read(since);
  return since === 'beginning'
    ? 'Complete since the beginning of the topic.'
    : `Complete since ${time ? zone.text(time.ms, time.fraction) : since}. Older records are left out.`;
}

/** Returns a note on which records are not shown. */
export function coverageNote(table: Table, since: string | undefined, zone: DisplayZone) {
  const hidden = hiddenNote(table);
  if (hidden === undefined) return completeNote(since, zone);
  return since === undefined || since === 'beginning' ? hidden : `${hidden} The oldest records are left out too.`;
}

export function keepNote(table: Table | undefined) {
  if (table?.view) return `“${table.table}” is a read-only view.`;
  if (!table?.keep) return undefined;
  const where = table.keepWhere ? ` where ${table.keepWhere}` : '';
  return `Read-only: the node keeps only ${table.keepFields ? `the fields ${table.keepFields.join(', ')}` : 'the rows'}${where}.`;
}

/** Returns a button and its panel with facts about the table. */
export function aboutTable(table: Table, { sent }: Page, host: Host) {
  const { format, keys, memoryBytes, topic, indexes = [], columns = [], rights } = table;
  const facts = Object.entries({
    Topic: topic ?? table.table,
    Formats: `${format.key} → ${format.value}`,
    Rows: keys !== undefined && count(keys),
    Memory: memoryBytes !== undefined && sizeText(memoryBytes),
  });
  const mayNotSee = rights !== undefined && memoryBytes === undefined;
  const terminal = [h('h3', 'These rows in a terminal'), curlView(host, sent)];
  const panel = { id: 'about', popover: true, role: 'region', tabindex: 0 };
  const opener = { type: 'button', id: 'about-opener', popovertarget: 'about' };
  if (table.view) {
    const fields = factList([['Fields', table.fields?.join(', ')]]);
    const content = h(
      'div.panel',
      { ...panel, 'aria-label': 'About this view' },
      h('h2', table.table),
      fields,
      terminal,
    );
    return [h('button', opener, 'About'), content];
  }
  return [
    h('button', opener, 'Indexes'),
    h(
      'div.panel',
      { ...panel, 'aria-label': 'Indexes and columns' },
      h('h2', table.table),
      factList(facts),
      h('h3', 'Indexes'),
      partList(
        indexes.map(({ fields, state, reason, bytes }) => ({ name: fields.join(' + '), state, reason, size: bytes })),
        'None. An index finds few rows among many: add “indexes” to the table’s settings, or set INDEXES.',
      ),
      h('h3', 'Columns in memory'),
      partList(
        columns.map(({ field, complete, bytes }) => ({
          name: field,
          state: complete ? 'ready' : 'building',
          size: bytes,
        })),
        mayNotSee
          ? 'Only a token for the whole table sees them.'
          : 'None. The node makes one for each field that a query reads in many rows.',
      ),
      terminal,
    ),
  ];
}

function partList(
  parts: { name: string; state: string; reason?: string | undefined; size: number | undefined }[],
  none: string,
) {
  if (parts.length === 0) return h('p.hint', none);
  const items = parts.map(({ name, state, reason, size }) =>
    h(
      'li',
      h('code', name),
      h('span.muted', size !== undefined && sizeText(size)),
      h('span', { class: `state ${{ ready: 'good', failed: 'bad' }[state] ?? 'warn'}` }, state),
      reason !== undefined && h('p.reason', reason),
    ),
  );
  return h('ul.parts', items);
}
