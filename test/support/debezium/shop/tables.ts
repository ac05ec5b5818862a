// Three related tables. Values come from small sets, so that foreign keys mostly find a row. PostgreSQL does not
// enforce them, so some dangle.
import { createHash } from 'node:crypto';
import type { Random } from '../../protocol/mutations.ts';

export const tableNames = ['customers', 'orders', 'lines'] as const;
export type TableName = (typeof tableNames)[number];

export interface Column {
  readonly type: string;
  /** Returns a value as text that PostgreSQL reads. */
  readonly value: (random: Random) => string;
}

export interface Table {
  readonly key: readonly string[];
  readonly columns: Readonly<Record<string, Column>>;
}

/** This order has more lines than an include returns by default. */
export const largeOrder = '9007199254740993';

function uuidOf(number: number): string {
  const hex = createHash('sha256').update(String(number)).digest('hex');
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, '$1-$2-$3-$4-$5');
}

/** Half of these lie around 2^53 or below 2^63, where neighbours are the same double. */
function orderId(random: Random): string {
  const first = random.pick([-5n, 95n, 2n ** 53n - 5n, 2n ** 63n - 25n]);
  return String(first + BigInt(random.below(25)));
}

const oneOf = (...texts: string[]): Column => ({ type: 'text', value: (random) => random.pick(texts) });
const customer: Column = { type: 'uuid', value: (random) => uuidOf(random.below(40)) };
const order: Column = { type: 'bigint', value: orderId };
const position: Column = { type: 'integer', value: (random) => String(1 + random.below(4)) };
const amount = (random: Random): string => String((random.below(80) - 8) * 1.25);

/** Pairs of these differ by a microsecond. */
const moment = (random: Random): string =>
  `${random.pick([1969, 2026])}-03-${10 + random.below(15)}T23:30:00.12345${random.below(2)}`;

function document(random: Random): string {
  if (random.below(8) === 0) return random.pick(['[]', '["a", 1]', '{}', '"text"', '7', 'null']);
  const note = random.pick(['ñandú', 'say "hi"', '{"a":1}', null]);
  const giftFor = random.below(2) === 0 ? customer.value(random) : undefined;
  return JSON.stringify({ weight: random.below(10), giftFor, more: { note } });
}

export const tables: Readonly<Record<TableName, Table>> = {
  customers: {
    key: ['id'],
    columns: {
      id: customer,
      name: oneOf('Ada', 'Ángel', "O'Neil", '東京', '', 'null', 'two\nlines'),
      referrer_id: customer,
      first_order: { type: 'numeric(19,0)', value: orderId },
      born: { type: 'date', value: (random) => moment(random).slice(0, 10) },
      attrs: { type: 'jsonb', value: document },
    },
  },
  orders: {
    key: ['id'],
    columns: {
      id: order,
      customer_id: customer,
      status: oneOf('open', 'paid', 'sent'),
      total: { type: 'numeric(12,2)', value: amount },
      placed: { type: 'timestamptz', value: (random) => `${moment(random)}Z` },
      replaces_order: order,
      replaces_position: position,
      attrs: { type: 'jsonb', value: document },
    },
  },
  lines: {
    key: ['order_id', 'position'],
    columns: {
      order_id: order,
      position,
      sku: oneOf('cup', 'lamp', 'desk', '42', '🙂'),
      price: { type: 'numeric(14,4)', value: amount },
      packed: { type: 'timestamp', value: moment },
    },
  },
};

/** The column of type `jsonb` in the tables that have one. */
export const jsonColumn = 'attrs';

export const createTables = tableNames
  .map((name) => {
    const { key, columns } = tables[name];
    const definitions = Object.entries(columns).map(([column, { type }]) => `${column} ${type}`);
    return `CREATE TABLE ${name} (${definitions}, PRIMARY KEY (${key}));`;
  })
  .join('\n');

/** SQL for a column in the form that FORMATS.md promises. */
export function shown(column: string, type: string): string {
  if (type.startsWith('numeric')) return `${column}::text`;
  if (type === 'timestamp') return `to_char(${column}, 'YYYY-MM-DD"T"HH24:MI:SS.US')`;
  if (type === 'timestamptz') return `to_char(${column}, 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')`;
  if (type !== 'bigint') return column;
  return `CASE WHEN abs(${column}) < 9007199254740992 THEN to_json(${column}) ELSE to_json(${column}::text) END`;
}

export function randomKey(random: Random, table: TableName): Record<string, string> {
  const { key, columns } = tables[table];
  return Object.fromEntries(key.map((name) => [name, columns[name]!.value(random)]));
}
