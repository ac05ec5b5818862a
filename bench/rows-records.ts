import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import type { RowTemplate } from './java-replay.ts';

export type Row = Readonly<Record<string, unknown>>;

interface Schema {
  readonly field?: string;
  readonly fields: readonly Schema[];
}

interface Recorded {
  readonly key: string;
  readonly value: string;
  readonly headers: readonly (readonly [name: string, value: string])[];
}

const file = readFileSync(new URL('../test/fixtures/debezium/dflt.public.items.jsonl.gz', import.meta.url));
/** The first record that Debezium wrote for the table `items`, with all its defaults. */
const recorded = JSON.parse(gunzipSync(file).toString().split('\n')[0]!) as Recorded;
const event = JSON.parse(recorded.value) as { schema: Schema; payload: { after: Row } };

export const recordedHeaders = recorded.headers;

/** Returns the text before and after a row in the recorded envelope, for a table whose columns have these schemas. */
export function envelopeOf(table: string, fields: readonly object[]): [before: string, after: string] {
  const parts = event.schema.fields.map((part) => (/^(before|after)$/.test(part.field!) ? { ...part, fields } : part));
  const value = JSON.stringify({
    schema: { ...event.schema, fields: parts },
    payload: { ...event.payload, after: '@' },
  });
  return value.replaceAll(/items(?!":)/g, table).split('"@"') as [string, string];
}

/**
 * Returns a function that puts a row of another table into the recorded envelope. The table's key is `id`. `columns`
 * names, for each of its columns, the recorded column that has the same type.
 */
export function recordsOf(
  table: string,
  columns: Readonly<Record<string, string>>,
): (row: Row) => [key: string, value: string] {
  const types = event.schema.fields.find(({ field }) => field === 'after')!.fields;
  const fields = Object.entries(columns).map(([field, like]) => ({
    ...types.find((type) => type.field === like)!,
    field,
  }));
  const [before, after] = envelopeOf(table, fields);
  const key = recorded.key.replaceAll('items', table);
  return (row) => [key.replace('"id":1', `"id":${row.id}`), before + JSON.stringify(row) + after];
}

/** Rows that differ only in their number. */
export interface Items {
  readonly template: RowTemplate;
  /** The JSON that a node must show for a row. `@` stands for its number. */
  readonly row: string;
}

/** Seven of the eleven recorded columns make a row of 160 bytes, if its number has six digits. */
const shown = {
  id: '@',
  name: 'item @',
  price: '12.50',
  ratio: '0.125',
  made: '2024-03-01T10:15:30.123456',
  ref: '0b7c1f0e-1111-4222-8333-444455556666',
  notes: null,
};
const names = Object.keys(shown);
const written = {
  ...Object.fromEntries(names.map((name) => [name, event.payload.after[name]])),
  id: shown.id,
  name: shown.name,
};
const withNumber = (json: string): string => json.replace('"id":"@"', '"id":@');
const [key, value] = recordsOf('items', Object.fromEntries(names.map((name) => [name, name])))(written);
const payloadOf = (json: string): string => json.replace(/^.*"payload":(.*)\}$/, '$1');
const row = withNumber(JSON.stringify(shown));

export const items = {
  defaults: { template: [key, withNumber(value)], row },
  /** Without a schema, a node shows decimals and times as they were written. */
  schemaless: { template: [payloadOf(key), withNumber(payloadOf(value))], row: withNumber(JSON.stringify(written)) },
  json: { template: ['@', row], row },
} as const satisfies Record<string, Items>;
