// The buttons that choose the time zone and share a link to the page.

import { withFixedTimes } from '../../query/short-filter.ts';
import { addressOf, changedAddress, readAddress } from './address.ts';
import { keyText } from './api.ts';
import { button, copyButton, h, openDialog, show, verbatim } from './dom.ts';
import type { ExploreExtras, Host } from './host.ts';
import { nodeUrl } from './node-url.ts';
import { DisplayZone, isoText } from './time.ts';

/** The storage key of the last chosen time zone, for URLs that name none. */
export const zoneStorageName = 'bitacora-zone';

export function viewButtons({ zone }: Host, explore: ExploreExtras | undefined) {
  const label = `Time zone: ${zone.name}`;
  return [
    button(zone.name, () => chooseZone(zone), { id: 'zone', title: label, 'aria-label': label }),
    button('Share', () => share(zone, explore)),
  ];
}

function chooseZone(zone: DisplayZone) {
  const own = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const all = Intl.supportedValuesOf('timeZone');
  const input = h('input', { ...verbatim, list: 'zones', placeholder: 'Asia/Tokyo' });
  const choose = (name: string) => {
    localStorage.setItem(zoneStorageName, name);
    dialog.close();
    location.assign(changedAddress({ zone: encodeURIComponent(name) }));
  };
  const onsubmit = (event: SubmitEvent) => {
    event.preventDefault();
    const typed = input.value.trim().replaceAll(' ', '_');
    const name = all.find((each) => `/${each}`.toLowerCase().endsWith(`/${typed.toLowerCase()}`)) ?? typed;
    if (DisplayZone.named(name)) return choose(name);
    input.setCustomValidity('No zone has this name. Write one such as Europe/Madrid.');
    input.reportValidity();
  };
  input.oninput = () => input.setCustomValidity('');
  const choice = (text: string, name: string) =>
    button(text, () => choose(name), { 'aria-pressed': String(name === zone.name) });
  const options = all.map((value) => h('option', { value }));
  const dialog = openDialog(
    'Time zone',
    h('p', `All times are in ${zone.name}, and so are those that you type without an offset.`),
    h('div.actions', choice('UTC', 'UTC'), own !== 'UTC' && choice(`This browser: ${own}`, own)),
    h(
      'form',
      { onsubmit },
      h('label', 'Another zone', input),
      h('datalist', { id: 'zones' }, options),
      h(
        'div.actions',
        h('button.primary', 'Apply'),
        button('Cancel', () => dialog.close()),
      ),
    ),
  );
  input.focus();
}

async function share(zone: DisplayZone, explore: ExploreExtras | undefined) {
  const { page, place } = readAddress(location.hash);
  place.zone = encodeURIComponent(zone.name);
  const nowMs = Date.now();
  const fix = (text: string) => {
    const ms = zone.moment(text, nowMs);
    return text.startsWith('now') && !Number.isNaN(ms) ? isoText(ms) : text;
  };
  const from = encodeURIComponent(fix(keyText(place.from)));
  const to = encodeURIComponent(fix(keyText(place.to)));
  const filter = encodeURIComponent(withFixedTimes(keyText(place.filter), fix));
  // Escape the characters that would break the link in a chat or a shell.
  const escaped = (address: string) =>
    address.replace(/[!'()*\\]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`);
  const relative = escaped(addressOf(page, place));
  const fixed = escaped(addressOf(page, { ...place, from, to, filter }));
  const commandView = await explore?.commandView();
  const body = h('div');
  const draw = (address: string) =>
    show(
      body,
      commandView?.(address),
      h('h3', explore ? 'In this browser' : 'Link'),
      h('pre.value', { tabindex: 0, role: 'region', 'aria-label': 'Link' }, nodeUrl(`/${address}`)),
      h('div.actions', copyButton('Copy the link'), h('span.hint', 'It has no token.')),
    );
  draw(fixed);
  const onchange = ({ target }: { target: HTMLInputElement }) => draw(target.checked ? fixed : relative);
  const dialog = openDialog(
    'Share this page',
    fixed !== relative &&
      h(
        'div.choices',
        h(
          'label',
          h('input', { type: 'checkbox', checked: true, onchange }),
          'Fix the times, so that others see the same rows later',
        ),
      ),
    body,
    h(
      'div.actions',
      button('Close', () => dialog.close()),
    ),
  );
}
