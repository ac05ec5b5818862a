// Draws a record from the log, in one line or in full.

import type { Table } from '../base/api.ts';
import { cellsOf, hasNullValue, recordKey, recordTime } from '../base/cells.ts';
import { h } from '../base/dom.ts';
import { cellView, type DisplayZone, isoText } from '../base/time.ts';
import { fieldView, valueView } from '../base/value.ts';
import { prominence } from '../rows/chooser.ts';
import { marked, markedField, markedValue } from '../rows/filter/highlight.ts';
import { matchesIn, type Sought, soughtFor, textOf } from '../rows/filter/matches.ts';
import { recordKeyView } from '../rows/key-label.ts';
import type { LogRow } from './read.ts';

/** In the log, each topic is a table of records, whose only known time is `$record.time`. */
export const anyTopic = { rows: 'records', timeFields: [recordTime] } as Table;
const shownFieldsMax = 12;

export function jsonView({ valueJson }: LogRow, sought: Sought[]) {
  return markedValue(valueView({ bytes: new Uint8Array(), text: undefined, json: valueJson }, 'JSON'), sought);
}

export function timeView(row: LogRow, zone: DisplayZone) {
  return cellView(cellsOf(row).get(recordTime)?.json ?? `"${isoText(row.timestamp)}"`, recordTime, {
    table: anyTopic,
    zone,
  });
}

export function keyAndContent(row: LogRow, sought: Sought[]) {
  const key = cellsOf(row).get(recordKey)?.json;
  return [
    h('td.own-key', key && marked(recordKeyView(key), soughtFor(sought, recordKey))),
    h('td.content', hasNullValue(row) ? h('strong', 'Deleted or null') : contentOf(row, sought)),
  ];
}

/** Shows a record's first fields in one line: a dead letter's reason, the sought ones, a message, and the others. */
function contentOf(row: LogRow, all: Sought[]) {
  return [...cellsOf(row)]
    .filter(([name, { json, isParent }]) => !isParent && json !== 'null' && name !== recordKey)
    .map(([name, { json }]) => {
      const sought = soughtFor(all, name);
      const isSought = sought.some(({ field }) => field === name) || matchesIn(textOf(json), sought).length > 0;
      return { name, json, sought, rank: Math.max(prominence(name), isSought ? 1.5 : 0) };
    })
    .filter(({ name, rank }) => !name.startsWith('$record') || name === '$record.value' || rank > 0)
    .sort((a, b) => b.rank - a.rank)
    .slice(0, shownFieldsMax)
    .flatMap(({ name, json, sought }) => [
      h('span.muted', `${prominence(name) > 1 ? 'reason' : name} `),
      ...markedField(json, sought, fieldView),
      ' ',
    ]);
}
