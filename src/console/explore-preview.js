// The newest rows of a topic, which the page shows while the table is read.
import { keyParameter, keyText } from './api.js';
import { hasNullValue } from './cells.js';
import { h } from './dom.js';
import { fieldsOf, membersOf, namesOf } from './fields.js';
import { cellView } from './time.js';
import { preview } from './value.js';

const columnsMax = 40;

/** @param {import('./api.js').Entry[]} entries @param {string | undefined} format of the values @param {import('./time.js').Context} context */
export function previewTable(entries, format, context) {
  const rows = entries.map((entry) => {
    const fields = fieldsOf(entry, format);
    return { ...entry, isNull: hasNullValue({ ...entry, fields }), fields: withRecord(fields) };
  });
  const names = namesOf(rows).slice(0, columnsMax);
  const titles = ['Key', ...(names.length > 0 ? names : ['Value'])].map((name) =>
    h('th', { scope: 'col' }, name || '""'),
  );
  const lines = rows.map((row) =>
    h(
      'tr',
      h(
        'th',
        { scope: 'row' },
        keyText(keyParameter(row.key, row.keyEncoding)) || '""',
        row.isNull && h('strong', ' Deleted or null'),
      ),
      row.fields
        ? names.map((name) => h('td', cellView(row.fields?.get(name), name, context)))
        : h('td.whole', { colspan: Math.max(1, names.length) }, preview(row)),
    ),
  );
  return h(
    'div.scroll',
    { id: 'preview', tabindex: 0, role: 'region', 'aria-label': 'Newest rows' },
    h('table.rows', h('thead', h('tr', titles)), h('tbody', lines)),
  );
}

/** Gives the time, key and value of a record their own columns. @param {import('./fields.js').Fields | undefined} fields */
function withRecord(fields) {
  const record = fields?.get('$record');
  if (fields === undefined || !record?.startsWith('{"')) return fields;
  const own = [...membersOf(record)].filter(([name, json]) => /^(time|key|value)$/.test(name) && json !== 'null');
  fields.delete('$record');
  return new Map([...own.map(([name, json]) => /** @type {const} */ ([`$record.${name}`, json])), ...fields]);
}
