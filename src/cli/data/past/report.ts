import { compact, itemsOf } from '../../../formats/json/text.ts';
import {
  type CutJson,
  type DiffSummary,
  type GroupedRow,
  groupsOf,
  type Move,
  moveText,
  showsWrite,
  type Tally,
  type UndoAction,
  type WritesOverTime,
} from '../../../query/past.ts';
import { typedFlag } from '../../../runtime/shell-words.ts';
import { printable } from '../../../runtime/terminal-text.ts';
import { withCommas } from '../../../runtime/with-commas.ts';
import { timeInZone, zoneOf } from '../../moments.ts';
import { memberOf } from '../../print/entry-text.ts';

/** A listed row, with its line for people. */
export interface Listed extends GroupedRow {
  readonly action: UndoAction | undefined;
  readonly move: Move | undefined;
  readonly line: string;
}

interface RowJson extends Omit<Listed, 'line'> {
  readonly key: string;
  readonly keyEncoding?: 'base64';
  readonly authors?: readonly string[];
  readonly present?: { readonly value?: unknown; readonly author?: string };
  readonly error?: { readonly detail: string };
}

const barWidth = 40;
const valueLengthMax = 100;
const fieldsMax = 8;
const talliesMax = 10;

/** Formats a time such as `2026-03-01 11:00:00 UTC (12:00:00 Europe/Madrid)`. A given zone stands first. */
function timeText(ms: number, zone: string | undefined): string {
  const clock = (at: number): string =>
    new Date(at)
      .toISOString()
      .replace('T', ' ')
      .replace(/(\.000)?Z$/, '');
  const utc = clock(ms);
  if (zone === 'UTC') return `${utc} UTC`;
  if (zone !== undefined) return `${clock(ms + zoneOf(zone).offsetAt(ms))} ${zone} (${utc} UTC)`;
  const local = clock(ms - 60_000 * new Date(ms).getTimezoneOffset());
  const { timeZone } = Intl.DateTimeFormat().resolvedOptions();
  if (utc === local) return `${utc} UTC (the same in local time)`;
  return `${utc} UTC (${local.startsWith(utc.slice(0, 11)) ? local.slice(11) : local} ${timeZone})`;
}

export function cutText({ position, time }: CutJson, zone: string | undefined): string {
  return time === undefined ? `position ${position}` : `${timeText(Date.parse(time), zone)}, position ${position}`;
}

export function rangeLines({ since, until, keptPast }: DiffSummary, zone: string | undefined): string[] {
  const past = keptPast === undefined ? [] : [`Past   ${printable(keptPast.message)}`];
  return [`Since  ${cutText(since, zone)}`, `Until  ${cutText(until, zone)}`, ...past];
}

export function histogramLines({ bars, bursts }: WritesOverTime, zone: string | undefined): string[] {
  if (bars.length === 0) return [];
  const most = Math.max(...bars.map(({ writes }) => writes));
  const iso = (ms: number): string =>
    (zone === undefined ? new Date(ms).toISOString() : timeInZone(zoneOf(zone), ms)).replace('.000', '');
  const lines = bars.map(({ fromMs, writes }) => {
    const bar = '#'.repeat(Math.ceil((barWidth * writes) / most)).padEnd(barWidth);
    return `  ${iso(fromMs)}  ${bar}  ${withCommas(writes).padStart(withCommas(most).length)}`;
  });
  const zoneFlag = zone === undefined ? '' : ` ${typedFlag('zone', zone)}`;
  const standing = bursts.flatMap(({ fromMs, toMs, writes }, i) => {
    const outer = bursts.slice(0, i).find((burst) => burst.toMs >= toMs);
    const among = outer === undefined ? '' : ` among those ${withCommas(outer.writes)}`;
    return [
      `${withCommas(writes)} writes stand out${among}, from ${timeText(fromMs, zone)}:`,
      `  --since ${iso(fromMs)} --until ${iso(toMs)}${zoneFlag}`,
    ];
  });
  return ['', 'Writes, in the intervals that have any', ...lines, ...standing];
}

export function summaryLines(summary: DiffSummary): string[] {
  const { fields, authors } = summary;
  const tallies = (title: string, all: readonly Tally[]): string[] => {
    const shown = all.slice(0, talliesMax).map(({ name, rows }) => `${printable(name)} ${withCommas(rows)}`);
    return all.length === 0 ? [] : [`${title}  ${shown.join(', ')}${all.length > talliesMax ? ', and more' : ''}`];
  };
  const rows = groupsOf(summary)
    .map((group) => `${withCommas(group.rows)} ${group.words}`)
    .join(', ');
  return ['', `Rows     ${rows}`, ...tallies('Fields ', fields), ...tallies('Authors', authors)];
}

/** Returns a warning if an undo of whole rows would also take back changes that may have had another cause. */
export function wholeRowsNotes({ fields }: DiffSummary): string[] {
  if (fields.length < 2) return [];
  const names = fields.slice(0, talliesMax).map(({ name }) => printable(name));
  return [
    `Several fields have changed: ${names.join(', ')}. An undo puts all of them back, unless you name the damaged ones with --fields.`,
  ];
}

/** Lists some rows under a title, and says how many of `count` are not listed, and that `limit` lists them. */
export function groupLines(title: string, count: number, rows: readonly Listed[], limit = count): string[] {
  const rest = count - rows.length;
  const more = rest > 0 && rows.length > 0 ? [`  and ${withCommas(rest)} more; --limit ${limit} lists all`] : [];
  return count === 0 ? [] : ['', title, ...rows.map(({ line }) => `  ${line}`), ...more];
}

export function listedOf(json: string): Listed {
  const { key, keyEncoding, change, unproven, rewritten, action, move, authors, present, error } = JSON.parse(
    json,
  ) as RowJson;
  const cut = (text: string): string => (text.length > valueLengthMax ? `${text.slice(0, valueLengthMax)}…` : text);
  const side = (name: string): string => {
    const entry = memberOf(json, name);
    const value = entry && memberOf(entry, 'value');
    if (!value.startsWith('"')) return cut(compact(value));
    return cut(JSON.parse(value) || value) + (memberOf(entry, 'encoding') && ' (base64)');
  };
  const order = showsWrite(action) ? ['after', 'before'] : ['before', 'after'];
  const fields = itemsOf(memberOf(json, 'fields') || '[]').map((field) => {
    const shown = (name: string): string => cut(memberOf(field, name)) || 'none';
    const texts: Record<string, string> = {
      '"conflict"': `conflict (was ${shown('before')}, then ${shown('after')}, now ${shown('present')})`,
      '"unfit"': `cannot take ${shown('before')}`,
      '"done"': 'as it was',
    };
    return `${JSON.parse(memberOf(field, 'name'))}: ${texts[memberOf(field, 'outcome')] ?? order.map(shown).join(' -> ')}`;
  });
  const sides = action === undefined ? order.map(side).filter(Boolean) : order.map((name) => side(name) || 'none');
  const difference = fields.slice(0, fieldsMax).join(', ') + (fields.length > fieldsMax ? ', and more' : '');
  const now = present && (present.value === undefined ? 'has no value now' : `is now ${side('present')}`);
  const writers = present === undefined ? authors?.join(', ') : present.author;
  const parts = [
    cut(keyEncoding === undefined ? key : `${key} (base64)`),
    now ?? (difference || (change === 'unknown' || rewritten ? '' : sides.join(' -> '))),
    writers && `by ${writers}`,
    move && moveText(move),
    error?.detail,
  ];
  return { change, unproven, rewritten, action, move, line: printable(parts.filter(Boolean).join('  ')) };
}
