import type { Random } from '../protocol/mutations.ts';
import { type Kind, samples } from './grammar.ts';
import type { Judge } from './judge.ts';
import type { Term } from './statements.ts';
import type { Row, Table } from './tables.ts';

const shared = { id: 'int', ref: 'int', qty: 'int', price: 'num', name: 'text', paid: 'bool', seen: 'tstz' } as const;
const typed = { ...shared, score: 'float', born: 'date', made: 'ts', opens: 'time', note: 'text' } as const;

export const shopTables: readonly Table[] = [
  { name: 'events', format: 'json', columns: { ...shared, serial: 'big', doc: 'doc' } },
  { name: 'orders', format: 'registry', columns: typed },
  { name: 'customers', format: 'debezium', columns: { ...typed, serial: 'big', doc: 'doc' } },
];

/** The catalogue must give each kind of column a type that holds all its samples. */
const fittingTypes: Partial<Record<Kind, RegExp>> = {
  int: /^(integer|bigint)$/,
  big: /^bigint$/,
  num: /^numeric\(\d+,([3-9]|\d\d)\)$/,
  float: /^double precision$/,
  ts: /^timestamp( without time zone)?$/,
  tstz: /^timestamp(tz| with time zone)$/,
  doc: /^json$/,
};
const ids = 24;

/** Holds the rows of three tables, and gives the same rows to the topics and to PostgreSQL. */
export class Shop {
  readonly #rows = new Map(shopTables.map((table) => [table, new Map<string, Row>()]));
  readonly #judge: Judge;
  readonly #random: Random;

  constructor(judge: Judge, random: Random) {
    this.#judge = judge;
    this.#random = random;
  }

  /** Returns the columns of each table. */
  static get terms(): Record<string, Term[]> {
    const termsOf = ({ columns }: Table): Term[] =>
      Object.entries(columns).map(([sql, kind]) => ({ sql, kind: kind as Kind }));
    return Object.fromEntries(
      shopTables.map((table) => [table.name, [...termsOf(table), { sql: '_key', kind: 'text' }]]),
    );
  }

  /** Inserts, updates and deletes some rows of each table. */
  async change(): Promise<void> {
    const judge = this.#judge;
    const random = this.#random;
    for (const [table, rows] of this.#rows) {
      const isFirst = rows.size === 0;
      const changes = Array.from({ length: isFirst ? 2 * ids : random.below(6) }, (_, i) => {
        // The row 0 stays, and has values that need the widest types, so that the columns of JSON keep their kinds.
        const id = isFirst && i === 0 ? 0 : 1 + random.below(ids);
        const key = table.format === 'debezium' ? `{"id":${id}}` : `${id}`;
        const row = id > 0 && random.below(4) === 0 ? undefined : { ...this.#row(table, id), _key: key };
        if (row === undefined) rows.delete(key);
        else rows.set(key, row);
        return [key, row] as const;
      });
      await judge.produce(table, changes);
      const columns = await judge.columnsOf(table);
      for (const [name, kind] of Object.entries(table.columns)) {
        const type = columns.find((column) => column.name === name)?.type;
        if (!(fittingTypes[kind as Kind] ?? new RegExp(`^${kind}`)).test(`${type}`)) {
          throw new Error(`${table.name}.${name} has the type ${type}`);
        }
      }
      await judge.theirs(
        `DROP TABLE IF EXISTS ${table.name}; CREATE TABLE ${table.name} (${columns.map(({ name, type }) => `${name} ${type}`)})`,
      );
      const values = columns.map(({ name, type }) => `(given->>'${name}')::${type}`);
      await judge.theirs(`INSERT INTO ${table.name} SELECT ${values} FROM json_array_elements($1) AS given`, [
        JSON.stringify([...rows.values()]),
      ]);
    }
  }

  #row({ columns }: Table, id: number): Row {
    const random = this.#random;
    const drawn = (kind: string): string | null =>
      id > 0 && random.below(7) === 0 ? null : random.pick(samples[kind as keyof typeof samples]);
    const row = Object.fromEntries(Object.entries(columns).map(([name, kind]) => [name, drawn(kind)]));
    return {
      ...row,
      id: `${id}`,
      ref: row.ref ? `${random.below(ids / 2)}` : null,
      ...(id === 0 && { price: '9999.995', serial: '2147483648' }),
    };
  }
}
