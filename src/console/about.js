// How the node finds a table's rows: its indexes and columns, and what the last query cost.
import { bytes, count, h, rowCount } from './dom.js';
import { curlView } from './terminal.js';

/** @param {import('./query.js').Page} page */
export function costNote({ index, examined }) {
  if (examined === undefined) return undefined;
  return `Examined ${rowCount(examined)} for this page, ${index ? `with the index on ${index}` : 'without an index'}.`;
}

/** @param {string | undefined} since as a table of records reports it */
export function completeNote(since) {
  if (since === undefined) return undefined;
  return since === 'beginning'
    ? 'Complete since the beginning of the topic.'
    : `Complete since ${since}. Older records are left out.`;
}

/** @param {import('./api.js').Table | undefined} table */
export function keepNote(table) {
  if (!table?.keep) return undefined;
  return `Read-only: the node keeps only ${table.keepFields ? `the fields ${table.keepFields.join(', ')}` : 'the rows'}.`;
}

/**
 * A button, and the panel that it opens.
 * @param {import('./api.js').Table} table
 * @param {import('./query.js').Page} page
 * @param {() => void} render
 */
export function aboutTable(table, { sent }, render) {
  const { format, keys, memoryBytes, topic, indexes = [], columns = [], rights } = table;
  const facts = Object.entries({
    Topic: topic ?? table.table,
    Formats: `${format.key} → ${format.value}`,
    Rows: keys !== undefined && count(keys),
    Memory: memoryBytes !== undefined && bytes(memoryBytes),
  });
  const mayNotSee = rights !== undefined && memoryBytes === undefined;
  return [
    h('button', { type: 'button', id: 'about-opener', popovertarget: 'about' }, 'Indexes'),
    h(
      'div.panel',
      { id: 'about', popover: true, role: 'region', 'aria-label': 'Indexes and columns', tabindex: 0 },
      h('h2', table.table),
      h(
        'dl',
        facts.map(([name, value]) => value && h('div', h('dt', name), h('dd', value))),
      ),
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
      h('h3', 'These rows in a terminal'),
      curlView(table, sent, render),
    ),
  ];
}

/** @param {{ name: string, state: string, reason?: string | undefined, size: number | undefined }[]} parts @param {string} none */
function partList(parts, none) {
  if (parts.length === 0) return h('p.hint', none);
  const items = parts.map(({ name, state, reason, size }) =>
    h(
      'li',
      h('code', name),
      h('span.muted', size !== undefined && bytes(size)),
      h('span', { class: `state ${{ ready: 'good', failed: 'bad' }[state] ?? 'warn'}` }, state),
      reason !== undefined && h('p.reason', reason),
    ),
  );
  return h('ul.parts', items);
}
