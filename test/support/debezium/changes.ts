import { Random } from '../protocol/mutations.ts';

export type Key = Readonly<Record<string, string | number>>;

export const tableNames = ['items', 'stock'] as const;
export type TableName = (typeof tableNames)[number];

export const createTables = `
  CREATE TABLE items (id integer PRIMARY KEY, name text, price numeric(12,2), ratio numeric, big bigint, day date, opens time,
    made timestamp, seen timestamptz);
  CREATE TABLE stock (shop text, item integer, count integer, weight numeric(30,10), PRIMARY KEY (shop, item));`;

/**
 * Each row as a line of JSON. PostgreSQL itself puts the values into the form that FORMATS.md promises. Debezium drops
 * the last zeros of `ratio`.
 */
export const selects: Readonly<Record<TableName, string>> = {
  items: `SELECT to_jsonb(items) || jsonb_build_object(
    'price', price::text,
    'ratio', trim_scale(ratio)::text,
    'big', CASE WHEN abs(big) < 9007199254740992 THEN to_jsonb(big) ELSE to_jsonb(big::text) END,
    'opens', to_char(opens, 'HH24:MI:SS.US'),
    'made', to_char(made, 'YYYY-MM-DD"T"HH24:MI:SS.US'),
    'seen', to_char(seen AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')) FROM items ORDER BY id`,
  stock: `SELECT to_jsonb(stock) || jsonb_build_object('weight', weight::text) FROM stock ORDER BY shop, item`,
};

export const keyColumns: Readonly<Record<TableName, readonly string[]>> = { items: ['id'], stock: ['shop', 'item'] };

const keysPerTable = 4_000;
const shops = ['north', 'south', 'A Coruña', '42'];
const words = ['', 'lamp', "it's", '"op":"d"', 'null', 'back\\slash', 'two\nlines', 'ñandú', '東京', '🙂'];

/**
 * Writes random statements that change exactly one row each. It knows which keys exist, and leaves the values to
 * PostgreSQL.
 */
export class Changes {
  /** All keys that have ever had a row, by their JSON. */
  readonly used: Readonly<Record<TableName, Set<string>>> = { items: new Set(), stock: new Set() };
  readonly #live: Readonly<Record<TableName, Set<string>>> = { items: new Set(), stock: new Set() };
  readonly #random: Random;
  #hasNote = false;
  #isWide = false;

  constructor(seed: number) {
    this.#random = new Random(seed);
  }

  addColumn(): string {
    this.#hasNote = true;
    return 'ALTER TABLE items ADD COLUMN note text;';
  }

  widenKeys(): string {
    this.#isWide = true;
    return 'ALTER TABLE items ALTER COLUMN id TYPE bigint; ALTER TABLE stock ALTER COLUMN item TYPE bigint;';
  }

  next(): string {
    const table = this.#random.pick(tableNames);
    const live = this.#live[table];
    const key = this.#key(table);
    if (!live.has(JSON.stringify(key))) {
      const row = { ...this.#take(table, key), ...this.#values(table) };
      return `INSERT INTO ${table} (${Object.keys(row)}) VALUES (${Object.values(row).map(literal)});`;
    }
    const where = `WHERE ${equations(key).join(' AND ')};`;
    const choice = this.#random.below(10);
    if (choice < 3) {
      live.delete(JSON.stringify(key));
      return `DELETE FROM ${table} ${where}`;
    }
    const other = this.#key(table);
    if (choice === 3 && !live.has(JSON.stringify(other))) {
      live.delete(JSON.stringify(key));
      return `UPDATE ${table} SET ${equations(this.#take(table, other))} ${where}`;
    }
    return `UPDATE ${table} SET ${equations(this.#values(table))} ${where}`;
  }

  #take(table: TableName, key: Key): Key {
    this.#live[table].add(JSON.stringify(key));
    this.used[table].add(JSON.stringify(key));
    return key;
  }

  #key(table: TableName): Key {
    const random = this.#random;
    const count = table === 'items' ? keysPerTable : keysPerTable / shops.length;
    const number = this.#isWide && random.below(10) === 0 ? 2 ** 40 + random.below(100) : random.below(count) - 100;
    return table === 'items' ? { id: number } : { shop: random.pick(shops), item: number };
  }

  #values(table: TableName): Record<string, string | null> {
    const random = this.#random;
    const digits = (count: number): string => Array.from({ length: count }, () => random.below(10)).join('');
    const signed = (countMax: number): string => random.pick(['', '-']) + digits(1 + random.below(countMax));
    // From 1901 to 2037, so half of them are negative numbers.
    const moment = (): string => new Date((random.next() - 2 ** 31) * 1_000).toISOString().slice(0, 20) + digits(6);
    const values =
      table === 'stock'
        ? { count: signed(9), weight: `${signed(20)}.${digits(10)}` }
        : {
            name: random.pick(words) + random.pick(words),
            price: `${signed(10)}.${digits(2)}`,
            ratio: `${signed(25)}.${digits(random.below(20))}`,
            big: signed(18),
            day: moment().slice(0, 10),
            opens: moment().slice(11),
            made: moment(),
            seen: moment() + random.pick(['Z', '+02', '-09:30']),
            ...(this.#hasNote && { note: random.pick(words) }),
          };
    return Object.fromEntries(Object.entries(values).map(([name, text]) => [name, random.below(10) ? text : null]));
  }
}

export function literal(value: string | number | null): string {
  return value === null ? 'NULL' : `'${String(value).replaceAll("'", "''")}'`;
}

export function equations(values: Readonly<Record<string, string | number | null>>): string[] {
  return Object.entries(values).map(([name, value]) => `${name} = ${literal(value)}`);
}
