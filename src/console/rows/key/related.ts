// Shows the rows of other tables that the setting `relations` links to the selected key.

import { itemsOf, withoutSpace } from '../../../formats/json/text.ts';
import type { Entry, Relation } from '../../base/api.ts';
import { parseEntries, request, type Table } from '../../base/api.ts';
import { count, h, pause, restAfter, rowCount } from '../../base/dom.ts';
import { fieldsOf, membersOf } from '../../base/fields.ts';
import type { Host } from '../../base/host.ts';
import { type Context, cellView, type DisplayZone } from '../../base/time.ts';
import { fieldView } from '../../base/value.ts';

/** `rows`, `where` and the parent's `values` are JSON. */
export interface Related {
  name: string;
  relation: Relation;
  rows: string[];
  isList?: boolean;
  isCut?: boolean | undefined;
  values?: string[];
  where?: string | undefined;
  problem?: string;
}

/** The parts of the open key's state that reading its related rows needs. */
interface PanelWithRelated {
  host: Host;
  related: Related[];
  path: () => string;
}

const rowsMax = 10;
const columnsMax = 12;
/** Related rows are polled, because the key's watch does not cover other tables. */
const refreshEveryMs = 3_000;

/** Reads the related rows now, and again from time to time. */
export async function followRelated(panel: PanelWithRelated, signal: AbortSignal) {
  const path = panel.path();
  while (!signal.aborted) {
    const startMs = performance.now();
    const table = panel.host.table();
    const next: Related[] = [];
    // Each relation has a request of its own, so that one that fails does not hide the others.
    for (const [name, relation] of Object.entries(table?.relations ?? {})) {
      const found = await read(path, table, name, relation, signal).catch(({ message }) => ({
        rows: [],
        problem: message,
      }));
      next.push({ name, relation, ...found });
    }
    if (signal.aborted) return;
    if (JSON.stringify(next) !== JSON.stringify(panel.related)) {
      panel.related = next;
      panel.host.render();
    }
    await pause(restAfter(startMs, refreshEveryMs), signal);
  }
}

async function read(path: string, table: Table | undefined, name: string, relation: Relation, signal: AbortSignal) {
  const text = withoutSpace(await (await request(`${path}&include=${encodeURIComponent(name)}`, { signal })).text());
  const entry = parseEntries<Entry & { cut?: string[] }>(text);
  const found = at(text, 'included', name) ?? 'null';
  const rows = found.startsWith('[') ? itemsOf(found) : found === 'null' ? [] : [found];
  const parent = fieldsOf(entry, table?.format.value) ?? new Map<string, string>();
  const own = (field: string) => {
    const [first = '', ...rest] = field.split('.');
    return at(parent.get(first), ...rest) ?? parent.get(field) ?? 'null';
  };
  const where = relation.on && relation.where && (await whereOf(table?.table, name, signal));
  const { key, on } = relation;
  const values = (typeof key === 'string' ? [key] : Object.values(key ?? on ?? {})).map(own);
  return { rows, isList: found.startsWith('['), isCut: entry.cut?.includes(name), values, where };
}

/** Returns the JSON text at a path. */
function at(outer: string | undefined, ...path: string[]) {
  let text = outer;
  for (const part of path) {
    if (text?.startsWith('{')) text = membersOf(text).get(part);
    else if (text?.startsWith('[')) text = itemsOf(text)[Number(part)];
    else return undefined;
  }
  return text;
}

/** Fetches a relation's filter as JSON text, so that no number is rounded. */
async function whereOf(table: string | undefined, name: string, signal: AbortSignal) {
  const tables = itemsOf(at(withoutSpace(await (await request('/tables', { signal })).text()), 'tables') ?? '[]');
  return at(
    tables.find((each) => at(each, 'table') === JSON.stringify(table)),
    'relations',
    name,
    'where',
  );
}

/** Returns the URL parameters that show a relation's rows on the Rows page. */
function searchOf({ relation: { table, key, on, sort }, values = [], where }: Related, tables: Table[]) {
  if (typeof key === 'string') {
    const [value = ''] = values;
    // Turn the field's JSON into a key of the related table. Unquote a string, unless the keys are JSON.
    const isText = value[0] === '"' && tables.find((each) => each.table === table)?.format.key !== 'json';
    return `key=${encodeURIComponent(isText ? JSON.parse(value) : value.replace(/\.0+$/, ''))}`;
  }
  const members = Object.keys(key ?? on ?? {}).map((name, i) => {
    const value = values[i] ?? '';
    return `${JSON.stringify(name)}:${on && value[0] === '{' ? `{"$eq":${value}}` : value}`;
  });
  if (key) return `key=${encodeURIComponent(`{${members}}`)}`;
  const filter = where ? `{"$and":[{${members}},${where}]}` : `{${members}}`;
  return `q=${encodeURIComponent(filter)}${sort ? `&sort=${encodeURIComponent(sort.join())}` : ''}`;
}

export function relatedView(all: Related[], tables: Table[], zone: DisplayZone) {
  return h(
    'div',
    { id: 'related' },
    all.map((related) => relationView(related, tables, zone)),
  );
}

function relationView(related: Related, tables: Table[], zone: DisplayZone) {
  const { name, relation, rows, isList, isCut, values, problem } = related;
  const { table } = relation;
  const total = `${isCut ? 'More than ' : ''}${rowCount(rows.length)}`;
  const shown = rows.slice(0, rowsMax);
  const none = values?.includes('null')
    ? 'None, because this row has no value to look for.'
    : `No row${table ? ` of ${table}` : ''} matches.`;
  return h(
    'section',
    { 'aria-label': `Related: ${name}` },
    h(
      'h3',
      name,
      isList && rows.length > 0 && h('span.muted', total),
      table &&
        rows.length > 0 &&
        h('a', { href: `#/keys/${table}?${searchOf(related, tables)}` }, `Open in ${table} →`),
    ),
    problem === undefined ? rows.length === 0 && h('p.hint', none) : h('p.problem', problem),
    rows.length > 0 && gridOf(shown, name, { table: tables.find((each) => each.table === table), zone }),
    (isCut || shown.length < rows.length) &&
      h(
        'p.hint',
        `Showing the first ${count(shown.length)}.`,
        isCut && ` The relation cuts the list at ${count(rows.length)}.`,
      ),
  );
}

function gridOf(rows: string[], label: string, context: Context) {
  const fields = rows.map((row) => (row.startsWith('{"') ? membersOf(row) : new Map()));
  const names = [...new Set(fields.flatMap((each) => [...each.keys()]))].filter(
    (name) => !/^\$(included|decodeError)$/.test(name),
  );
  const shown = names.slice(0, columnsMax);
  const body = fields.map((row, i) =>
    h(
      'tr',
      row.has('$decodeError') || row.size === 0
        ? h(
            'td',
            { colspan: shown.length || 1 },
            row.size > 0 && h('span.bad', 'not decoded '),
            fieldView(row.get('$decodeError') ?? rows[i]),
          )
        : shown.map((name) => h('td', cellView(row.get(name), name, context))),
    ),
  );
  const head = shown.map((name) => h('th', { scope: 'col' }, name));
  return [
    h(
      'div.scroll',
      { tabindex: 0, role: 'group', 'aria-label': label },
      h('table', h('thead', h('tr', head)), h('tbody', body)),
    ),
    names.length > shown.length && h('p.hint', `Showing ${columnsMax} of ${count(names.length)} fields.`),
  ];
}
