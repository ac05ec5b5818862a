import type { Place } from '../../base/address.ts';
import { keyText } from '../../base/api.ts';
import type { EventAt } from '../../base/dom.ts';
import { button, h, part, verbatim } from '../../base/dom.ts';
import type { Host } from '../../base/host.ts';
import { type DisplayZone, isoText, utc } from '../../base/time.ts';
import { timeAdvice } from '../query.ts';
import type { Span } from './time-counts.ts';

/** The parts of a page that the choice of a range uses. */
interface PageWithRange {
  host: Host;
  place: Place;
  showRange: (range: Pick<Place, 'from' | 'to' | 'time'>) => void;
}

const usual: Record<string, string> = {
  'now-5m': 'Last 5 minutes',
  'now-15m': 'Last 15 minutes',
  'now-1h': 'Last hour',
  'now-6h': 'Last 6 hours',
  'now-24h': 'Last 24 hours',
  'now-7d': 'Last 7 days',
  'now-30d': 'Last 30 days',
  'now-1y': 'Last year',
  '': 'All time',
};

/**
 * Puts the time range into the address. The field is included, because another node may choose another default field.
 */
function showRange(page: PageWithRange, field: string, [from = '', to = '']: string[]) {
  page.showRange({ from: encodeURIComponent(from), to: encodeURIComponent(to), time: encodeURIComponent(field) });
}

export function showSpan(page: PageWithRange, field: string, { from, to }: Span) {
  showRange(page, field, [from, to].map(isoText));
}

/** Triples the time range. A range such as "last hour" stays relative to now. */
export function zoomOut(page: PageWithRange, field: string) {
  const ends = [page.place.from, page.place.to].map(keyText);
  const [, amount, unit] = /^now-(\d+)(\w+),now$/.exec(ends.join()) ?? [];
  const [from = 0, to = 0] = ends.map((end) => page.host.zone.moment(end));
  if (amount) showRange(page, field, [`now-${3 * Number(amount)}${unit}`, 'now']);
  else if (from < to) showSpan(page, field, { from: 2 * from - to, to: 2 * to - from });
  else showRange(page, field, ['', '']);
}

/** Formats a span so that both ends can be pasted into a filter. */
export function spanText({ from, to }: Span, zone: DisplayZone) {
  return [from, to].map((ms) => zone.text(ms).replace(/(:\d\d):00(?=[-+Z])/, '$1')).join(' to ');
}

export function rangePicker(page: PageWithRange, field: string) {
  const { zone } = page.host;
  const [from = '', to = ''] = [page.place.from, page.place.to].map(keyText).map((text) => {
    const time = zone.read(text);
    return time ? zone.text(time.ms, time.fraction) : text;
  });
  const choose = (ends: string[]) => {
    part('range').hidePopover();
    showRange(page, field, ends);
  };
  const onsubmit = (event: EventAt<HTMLFormElement>) => {
    event.preventDefault();
    const inputs = [...event.currentTarget.querySelectorAll('input')];
    const texts = inputs.map(({ value }) => value.trim());
    const [start = 0, end = 0] = texts.map((text) => zone.moment(text));
    const wrong = texts.findIndex((text) => text !== '' && Number.isNaN(zone.moment(text)));
    if (wrong >= 0) inputs[wrong]?.setCustomValidity(timeAdvice);
    else if (start >= end) inputs[1]?.setCustomValidity('The end must be later than the start.');
    const fixed = (text: string) => {
      const time = zone.read(text);
      return time ? utc.text(time.ms, time.fraction).replace(' ', 'T') : text;
    };
    if (event.currentTarget.reportValidity()) choose(texts.map(fixed));
  };
  const oninput = ({ currentTarget }: { currentTarget: HTMLFormElement }) => {
    for (const input of currentTarget.querySelectorAll('input')) input.setCustomValidity('');
  };
  const input = (title: string, value: string, placeholder: string) =>
    h('label', title, h('input', { ...verbatim, value, placeholder }));
  const endsAsUsual = to === (from === '' ? '' : 'now');
  const known = endsAsUsual && Object.hasOwn(usual, from) ? usual[from] : undefined;
  // Shorten the times, but keep their UTC offsets if those differ.
  const short = (text: string) =>
    from.slice(-6) !== to.slice(-6) && zone.name !== 'UTC'
      ? text
      : text.replace(/(:\d\d)(:00)?(Z|[-+]\d\d:\d\d)$/, '$1');
  const end = to.startsWith(from.slice(0, 11)) && zone.read(from) ? to.slice(11) : to;
  const title = known ?? `${short(from) || 'The beginning'} to ${short(end) || 'the end'}`;
  const ranges = Object.entries(usual).map(([start, text]) =>
    button(text, () => choose([start, start && 'now']), { 'aria-pressed': String(text === known) }),
  );
  return [
    h('button', { type: 'button', id: 'range-opener', popovertarget: 'range', title: 'Range of time' }, title),
    h(
      'div.panel',
      { id: 'range', popover: true, role: 'group', 'aria-label': 'Range of time' },
      h('div.usual', ranges),
      h(
        'form',
        { onsubmit, oninput },
        input('From', from, 'now-2h'),
        input('To', to, zone.parts(Date.now()).slice(0, 2).join(' ')),
        h('p.hint', `Times without an offset are in ${zone.name}.`),
        h('div.actions', h('button.primary', 'Apply')),
      ),
    ),
  ];
}
