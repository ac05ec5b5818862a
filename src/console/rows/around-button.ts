// The buttons that show the records around one.

import type { Entry, Table } from '../base/api.ts';
import { button, h, svg } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { mayName, mayReadLog } from '../base/rights.ts';
import type { Sought } from './filter/matches.ts';

const label = 'Surrounding records';

export function hasAround(table: Table | undefined) {
  return mayReadLog(table) && mayName(table, '$record.partition') && mayName(table, '$record.offset');
}

/** Returns the function that opens the records around this one. */
export function aroundOpener(host: Host, table: string, { partition, offset }: Entry, sought: Sought[]) {
  return async () => (await import('../log/around.ts')).showAround({ table, partition, offset }, host, sought);
}

export function aroundButton(open: () => unknown) {
  return h('div.actions', button(label, open));
}

/** Draws the icon in a row. Tab skips it, because the open record has the same button. */
export function aroundIcon(onclick: () => unknown) {
  return h(
    'button',
    { class: 'values around', type: 'button', tabindex: -1, onclick, title: label, 'aria-label': label },
    svg('svg', { viewBox: '0 0 12 12', 'aria-hidden': 'true' }, svg('path', { d: 'M3 2h6M0 6h12M3 10h6' })),
  );
}
