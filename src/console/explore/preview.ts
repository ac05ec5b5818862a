// The newest rows of a topic, which the page shows while the table is read.

import { type Entry, keyParameter, keyText } from '../base/api.ts';
import { hasNullValue } from '../base/cells.ts';
import { h } from '../base/dom.ts';
import { type Fields, fieldsOf, membersOf, namesOf } from '../base/fields.ts';
import { type Context, cellView } from '../base/time.ts';
import { preview } from '../base/value.ts';

const columnsMax = 40;

/** @param format of the values */
export function previewTable(entries: Entry[], format: string | undefined, context: Context) {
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

/** Gives the time, key and value of a record their own columns. */
function withRecord(fields: Fields | undefined) {
  const record = fields?.get('$record');
  if (fields === undefined || !record?.startsWith('{"')) return fields;
  const own = [...membersOf(record)].filter(([name, json]) => /^(time|key|value)$/.test(name) && json !== 'null');
  fields.delete('$record');
  return new Map([...own.map(([name, json]) => [`$record.${name}`, json] as const), ...fields]);
}
