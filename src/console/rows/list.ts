// The toolbar and list that the pages with keys and changes share.

import { addressOf, type Place } from '../base/address.ts';
import { type Entry, keyText } from '../base/api.ts';
import type { EventAt } from '../base/dom.ts';
import { type Child, h, verbatim } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { beginsWith, prefixesOf } from '../base/rights.ts';
import { type Context, shortTime } from '../base/time.ts';
import { preview } from '../base/value.ts';
import { linkedKey } from './key/misfit-key.ts';
import { keyFields, keyLabel } from './key-label.ts';

export function toolbar(page: string, host: Host, place: Place, ...more: Child[]) {
  const { table, prefix } = place;
  const within = (keys: string) => addressOf(page, { ...host.place(), prefix: keys, after: '', key: '', tab: '' });
  const narrow = (text: string) => location.replace(within(encodeURIComponent(text)));
  const tables = host.tables();
  const shown = host.table();
  const isRecords = shown?.rows === 'records';
  const own = prefixesOf(shown, 'read').filter((each) => each !== '');
  const parts = own.map((each) =>
    isRecords
      ? h('code', keyText(each))
      : h('a', { href: within(each), 'aria-current': beginsWith(prefix, each) && 'true' }, keyText(each)),
  );
  const choose = ({ target }: Event & { target: HTMLSelectElement }) => location.assign(`#/${page}/${target.value}`);
  const options = tables
    .filter(({ view }) => !view || page === 'keys')
    .map((each) => h('option', { selected: each.table === table }, each.table));
  if (shown === undefined) options.unshift(h('option', { selected: true, disabled: true }, table));
  const bar = h(
    'div.toolbar',
    { role: 'search' },
    options.length > 1 && h('select', { 'aria-label': 'Table', onchange: choose }, options),
    !isRecords &&
      h('input', {
        type: 'search',
        placeholder: 'Prefix of keys',
        'aria-label': 'Prefix of keys',
        value: keyText(prefix),
        ...verbatim,
        oninput: ({ target }) => {
          clearTimeout(host.prefixTimer);
          host.prefixTimer = setTimeout(narrow, 150, target.value);
        },
      }),
    more,
  );
  const limit = `Your token reads the ${isRecords ? 'records whose keys' : 'keys that'} begin with`;
  return [bar, own.length > 0 && h('p.prefixes', { id: 'prefixes' }, limit, parts)];
}

/** Lists keys with a preview of their values. */
export function entryTable(
  entries: (Entry & { event?: string; reason?: string; difference?: () => Child[] })[],
  address: (key: string) => string,
  { table, zone }: Context,
  current?: string,
) {
  const names = keyFields(entries.map(({ key }) => key));
  const titles = ['Key', 'Value', 'Version', 'Written', 'Expires'].map((title, at) =>
    h('th', { scope: 'col', 'data-type': at === 0 && names !== '' && names }, title),
  );
  const rows = entries.map((entry) => {
    const { partition, offset, timestamp, expiresAt, event, reason, difference } = entry;
    const key = linkedKey(entry, table);
    const isCurrent = key === current;
    return h(
      'tr',
      { id: `${event === undefined ? key : offset}-${partition}` },
      h(
        'td',
        h(
          'a',
          { href: address(key), title: keyText(key), 'aria-current': isCurrent && 'true' },
          keyLabel(keyText(key), names !== ''),
        ),
      ),
      difference
        ? h('td.difference', difference())
        : h('td', event === 'delete' ? h('span.muted', reason) : preview(entry)),
      h('td', `${partition}-${offset}`),
      h('td', shortTime(timestamp, zone)),
      h('td', expiresAt !== undefined && shortTime(expiresAt, zone)),
    );
  });
  return h('table.keys', { onkeydown: moveFocus }, h('thead', h('tr', titles)), h('tbody', rows));
}

export function moveFocus(event: EventAt<HTMLElement, KeyboardEvent>) {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step === undefined) return;
  const links: HTMLElement[] = [...event.currentTarget.querySelectorAll('a')];
  event.preventDefault();
  links[links.indexOf(event.target) + step]?.focus();
}
