// Draws the open record of a result from the log.

import { factList, h } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { aroundButton, aroundOpener, hasAround } from '../rows/around-button.ts';
import type { Sought } from '../rows/filter/matches.ts';
import type { LogRow } from './read.ts';
import { fractionOf } from './read-view.ts';
import { jsonView } from './record-view.ts';

/** @param back the address without an open record */
export function recordView(row: LogRow | undefined, back: string, host: Host, sought: Sought[]) {
  const link = h('a.back', { href: back }, '← Close');
  if (row === undefined) return [link, h('p.empty', 'This record is not among those that have been found so far.')];
  const { table, partition, offset, timestamp } = row;
  const around = aroundOf(row, host, sought);
  return [
    link,
    h('h2.key', table),
    factList([
      ['Place', `partition ${partition}, offset ${offset}`],
      ['Written', host.zone.text(timestamp, fractionOf(timestamp))],
    ]),
    around && aroundButton(around),
    jsonView(row, sought),
  ];
}

/** Returns the function that opens the records around this one, unless a view hides their places. */
export function aroundOf(row: LogRow, host: Host, sought: Sought[]) {
  const table = host.tables().find((each) => each.table === row.table);
  // Under `bitacora explore`, a topic needs no open table.
  return (table === undefined || hasAround(table)) && aroundOpener(host, row.table, row, sought);
}
