import type { Table } from '../../../src/console/base/api.ts';
import { fieldsOf, type Row } from '../../../src/console/base/fields.ts';

/** A ready table without special settings. */
export const plainTable: Table = {
  table: 't',
  state: 'serving',
  ready: true,
  lagMs: 0,
  logAnswers: true,
  format: { key: 'string', value: 'json' },
};

/** Returns the row that the console makes of a value in a table with this format. */
export function rowOf(entry: Pick<Row, 'key' | 'value' | 'valueJson'>, format: string): Row {
  return { ...entry, partition: 0, offset: 0, timestamp: 0, fields: fieldsOf(entry, format) };
}
