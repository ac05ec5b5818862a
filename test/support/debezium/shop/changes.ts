import type { Random } from '../../protocol/mutations.ts';
import { equations, literal } from '../changes.ts';
import type { Postgres } from '../postgres.ts';
import { largeOrder, randomKey, type TableName, tables } from './tables.ts';

/** Debezium writes a tombstone after a delete, and a changed primary key as a delete and an insert. */
const recordsPerRow = { insert: 1, update: 1, delete: 2, rekey: 3 } as const;

export interface Change {
  readonly table: TableName;
  readonly kind: keyof typeof recordsPerRow;
  readonly sql: string;
}

export interface Transaction {
  readonly changes: readonly Change[];
  readonly end: 'COMMIT' | 'ROLLBACK';
}

const matching = (key: Record<string, string>): string => equations(key).join(' AND ');

function values(random: Random, table: TableName): [string, string | null][] {
  const { key, columns } = tables[table];
  return Object.entries(columns)
    .filter(([name]) => !key.includes(name))
    .map(([name, { value }]) => [name, random.below(8) === 0 ? null : value(random)]);
}

function insert(random: Random, table: TableName, key = randomKey(random, table)): Change {
  const row = { ...key, ...Object.fromEntries(values(random, table)) };
  const sql = `INSERT INTO ${table} (${Object.keys(row)}) VALUES (${Object.values(row).map(literal)}) ON CONFLICT DO NOTHING`;
  return { table, kind: 'insert', sql };
}

/** A change may find no row, and then does nothing. */
function randomChange(random: Random, table: TableName): Change {
  const where = `WHERE ${matching(randomKey(random, table))}`;
  const choice = random.below(10);
  if (choice < 3) return insert(random, table);
  if (choice < 4) return { table, kind: 'delete', sql: `DELETE FROM ${table} ${where}` };
  if (choice < 6) {
    const key = randomKey(random, table);
    const isFree = `NOT EXISTS (SELECT FROM ${table} WHERE ${matching(key)})`;
    return { table, kind: 'rekey', sql: `UPDATE ${table} SET ${equations(key)} ${where} AND ${isFree}` };
  }
  const all = values(random, table);
  const some = [random.pick(all), random.pick(all)];
  return { table, kind: 'update', sql: `UPDATE ${table} SET ${equations(Object.fromEntries(some))} ${where}` };
}

export function firstRows(random: Random): Transaction {
  const inserts = (table: TableName, count: number): Change[] =>
    Array.from({ length: count }, () => insert(random, table));
  const ofLargeOrder = Array.from({ length: 105 }, (_, i) =>
    insert(random, 'lines', { order_id: largeOrder, position: String(5 + i) }),
  );
  return {
    changes: [...inserts('customers', 50), ...inserts('orders', 120), ...inserts('lines', 300), ...ofLargeOrder],
    end: 'COMMIT',
  };
}

export function randomTransactions(random: Random, among: readonly TableName[], count: number): Transaction[] {
  return Array.from({ length: count }, () => ({
    changes: Array.from({ length: 1 + random.below(7) }, () => randomChange(random, random.pick(among))),
    end: random.below(10) === 0 ? 'ROLLBACK' : 'COMMIT',
  }));
}

/** Runs the transactions, and returns the changes that have taken effect. */
export async function run(postgres: Postgres, transactions: readonly Transaction[]): Promise<Change[]> {
  const statements = transactions.flatMap(({ changes, end }) => ['BEGIN', ...changes.map(({ sql }) => sql), end]);
  const results = await postgres.sql(`${statements.join(';\n')};`);
  const rowCounts = results.filter((line) => /^(INSERT|UPDATE|DELETE) /.test(line));
  return transactions
    .flatMap(({ changes, end }) => changes.map((change) => ({ change, end })))
    .filter(({ end }, i) => end === 'COMMIT' && rowCounts[i]!.endsWith(' 1'))
    .map(({ change }) => change);
}

export function recordCount(changes: readonly Change[], table: TableName): number {
  return changes.reduce((sum, change) => sum + (change.table === table ? recordsPerRow[change.kind] : 0), 0);
}
