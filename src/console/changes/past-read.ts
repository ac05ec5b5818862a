// Sends a diff or an undo to the node, and keeps its lines.

import { itemsOf } from '../../formats/json/text.ts';
import {
  type DiffSummary,
  type GroupedRow,
  groupOf,
  type Move,
  moveText,
  type PastProgress,
  showsWrite,
  type UndoAction,
  type WritesOverTime,
} from '../../query/past.ts';
import { relativeTime } from '../../query/short-filter.ts';
import type { Place } from '../base/address.ts';
import {
  ApiError,
  base64,
  type Entry,
  keyText,
  lines,
  type Problem,
  parseEntries,
  request,
  sameTopic,
  topicIdOf,
} from '../base/api.ts';
import { h } from '../base/dom.ts';
import { membersOf } from '../base/fields.ts';
import { type Context, isoText } from '../base/time.ts';
import { preview } from '../base/value.ts';
import { linkedKey } from '../rows/key/misfit-key.ts';
import { moveFocus } from '../rows/list.ts';
import { whereOf } from '../rows/query.ts';
import { differenceView, type FieldChange } from './difference.ts';
import { selectedIn } from './selection.ts';

export interface PastRow extends Pick<Entry, 'key' | 'keyEncoding'>, GroupedRow {
  action?: UndoAction;
  move?: Move;
  error?: { detail: string };
  authors?: string[];
  before?: Entry;
  after?: Entry;
  present?: Partial<Entry> & { author?: string };
  fields: FieldChange[];
}

export class PastRead<Result extends DiffSummary> {
  progress: PastProgress | undefined;
  writes: WritesOverTime | undefined;
  rows: PastRow[] = [];
  result: Result | undefined;
  problem: Error | undefined;
  /** The id of the topic that was read. If it is given, the node refuses to read another. */
  topicId: string | undefined;

  constructor(topicId?: string) {
    this.topicId = topicId;
  }

  get isRunning() {
    return this.result === undefined && this.problem === undefined;
  }

  /** `members` are added to those of the address. It never rejects, and calls `onChange` until `signal` aborts. */
  async run(
    path: string,
    place: Place,
    members: object,
    options: Context & { signal: AbortSignal },
    onChange: () => void,
  ) {
    const { signal } = options;
    try {
      const init = {
        method: 'POST',
        headers: { 'Content-Type': 'application/json', ...sameTopic(this.topicId) },
        signal,
      };
      const response = await request(`${path}?table=${place.table}`, {
        ...init,
        body: bodyOf(place, members, options),
      });
      this.topicId = topicIdOf(response);
      for await (const part of lines(response)) {
        for (const line of part) this.take(line);
        onChange();
      }
      if (this.result === undefined) throw new TypeError();
    } catch (error) {
      if (signal.aborted) return;
      this.problem = error instanceof TypeError ? new Error('The connection to the node broke.') : (error as Error);
      onChange();
    }
  }

  take(line: string) {
    if (line.startsWith('{"row"')) {
      // The fields stay text, so that their numbers keep their digits.
      const members = membersOf(membersOf(line).get('row')!);
      const fields = itemsOf(members.get('fields') ?? '[]').map(membersOf);
      const changes = fields.map((each) => ({
        name: JSON.parse(each.get('name')!),
        before: each.get('before'),
        after: each.get('after'),
        present: each.get('present'),
        outcome: each.has('outcome') ? JSON.parse(each.get('outcome')!) : undefined,
      }));
      this.rows.push({ ...parseEntries<{ row: PastRow }>(line).row, fields: changes });
      return;
    }
    const { error, ...news }: { error?: Problem } = JSON.parse(line);
    if (error) throw new ApiError(500, error);
    Object.assign(this, news);
  }
}

function bodyOf(place: Place, members: object, context: Context) {
  const [name, value] = keyText(place.header).split(/=(.*)/s);
  const bytes = place.prefix.replace(/%([0-9a-f]{2})/gi, (_, digits) =>
    String.fromCharCode(Number.parseInt(digits, 16)),
  );
  const own = JSON.stringify({
    since: momentOf(keyText(place.from), context) ?? (place.from === '' ? '1970-01-01' : '0s'),
    until: momentOf(keyText(place.to), context),
    prefix: base64(Uint8Array.from(bytes, (byte) => byte.charCodeAt(0))),
    prefixEncoding: 'base64',
    author: keyText(place.author) || undefined,
    headers: name ? [{ name, value }] : [],
    ...selectedIn(place),
    ...members,
  });
  return place.filter === '' ? own : `{"where":${whereOf(place, context)},${own.slice(1)}`;
}

/** The node resolves a relative time, because the browser's clock may be wrong. Any other text may be a position. */
function momentOf(text: string, { zone }: Context) {
  const [isRelative, amount, unit] = relativeTime.exec(text) ?? [];
  if (Number(amount) > 0) return isoText(Math.ceil(zone.moment(text)));
  if (isRelative) return Number(amount) < 0 ? `${-Number(amount)}${unit}` : undefined;
  return zone.read(text) ? isoText(Math.ceil(zone.moment(text))) : text || undefined;
}

export function progressView({ progress }: PastRead<DiffSummary>) {
  const { stage = 'reading', done, total } = progress ?? {};
  const text = stage === 'reading' ? 'Reading the log…' : 'Writing…';
  return h('p.reading', { role: 'status' }, h('progress', { 'aria-label': text, max: total, value: done }), text);
}

export function rowsView(rows: PastRow[], summary: DiffSummary, place: Place, { table }: Context) {
  const titles = ['Key', 'Difference', 'Change', 'Author'].map((title) => h('th', { scope: 'col' }, title));
  const body = rows.map((row) => {
    const { present, error } = row;
    const group = groupOf(row, summary);
    const key = linkedKey(row as unknown as Entry, table);
    return h(
      'tr',
      h('td', h('a', { href: `#/keys/${place.table}?key=${key}&tab=history` }, keyText(key))),
      h(
        'td.difference',
        changeView(row),
        row.move && h('div.muted', moveText(row.move)),
        error && h('div.muted', error.detail),
      ),
      h('td', group === 'doubtful' ? 'perhaps new' : group),
      h('td', present ? present.author : row.authors?.join(', ')),
    );
  });
  return h('table', { class: 'keys past', onkeydown: moveFocus }, h('thead', h('tr', titles)), h('tbody', body));
}

function changeView({ action, before, after, present, fields, rewritten }: PastRow) {
  if (present) {
    return present.offset === undefined ? ['It has no value now.'] : [`It is now ${preview(present as Entry)}`];
  }
  if (rewritten) return [h('span.muted', 'The values are equal.')];
  // A plan shows the write that it is going to make.
  const isReversed = showsWrite(action);
  const [from, to] = isReversed ? [after, before] : [before, after];
  if (fields.length === 0) return [from && h('del', preview(from)), from && to && ' → ', to && h('ins', preview(to))];
  return differenceView(fields, isReversed);
}
