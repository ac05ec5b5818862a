import { deepStrictEqual } from 'node:assert/strict';
import type { NodeProcess } from '../../test/support/nodes/node-process.ts';
import { post } from './nodes.ts';

/** A product of about 300 bytes as JSON. `sku` is also its key, and no two have the same `ean`. */
export interface Product {
  readonly sku: string;
  readonly ean: number;
  readonly name: string;
  readonly category: string;
  readonly price: number;
  readonly tags: readonly string[];
  readonly brand: string;
  readonly stock: number;
  readonly size: { readonly width: number; readonly height: number };
  readonly description: string;
}

export const categories = 200;
const brands = 1_000;

const description = 'Light and strong, for every day and all seasons, with two years of warranty and returns for free.';

/** A bijection of 32-bit numbers that looks random. */
function scrambled(number: number): number {
  const half = Math.imul(number ^ (number >>> 16), 0x45d9f3b);
  const whole = Math.imul(half ^ (half >>> 16), 0x45d9f3b);
  return (whole ^ (whole >>> 16)) >>> 0;
}

/** Neither keys nor values follow the order of `number`. */
export function productAt(number: number): Product {
  const draw = (field: number): number => scrambled(number * 16 + field);
  return {
    sku: `SKU-${scrambled(number).toString(16).padStart(8, '0')}`,
    ean: 4_000_000_000_000 + draw(0),
    name: `Product ${draw(1)}`,
    category: `category-${draw(2) % categories}`,
    price: (draw(3) % 1_000_000) / 100,
    tags: [`tag-${draw(4) % 500}`, `tag-${500 + (draw(5) % 500)}`],
    brand: `brand-${draw(6) % brands}`,
    stock: draw(7) % 100,
    size: { width: draw(8) % 200, height: draw(9) % 200 },
    description,
  };
}

/** The rows of a result, with each cell as a text or a number. */
export type Rows = readonly (readonly unknown[])[];

/** One query in both languages, with the result that plain JavaScript gives. */
export interface Question {
  readonly body: object;
  readonly sql: string;
  readonly expected: Rows;
}

/** Asks for the count, the sum of prices and the highest stock of each category. */
export function groupQuestion(products: number): Question {
  const groups = new Map<string, [count: number, cents: number, most: number]>();
  for (let i = 0; i < products; i += 1) {
    const { category, price, stock } = productAt(i);
    const [count, cents, most] = groups.get(category) ?? [0, 0, 0];
    groups.set(category, [count + 1, cents + Math.round(price * 100), Math.max(most, stock)]);
  }
  const values = { products: { $count: {} }, worth: { $sum: 'price' }, most: { $max: 'stock' } };
  return {
    body: { group: { by: ['category'], values }, limit: 1_000 },
    sql: 'SELECT category, count(*), sum(price), max(stock) FROM products GROUP BY 1 ORDER BY 1',
    expected: [...groups]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, [count, cents, most]]) => [name, count, cents / 100, most]),
  };
}

/** Asks for the number of products of each brand, which is a field that `groupQuestion` does not name. */
export function brandsQuestion(products: number): Omit<Question, 'body'> {
  const counts = new Map<string, number>();
  for (let i = 0; i < products; i += 1) {
    const { brand } = productAt(i);
    counts.set(brand, (counts.get(brand) ?? 0) + 1);
  }
  const expected = [...counts].sort(([a], [b]) => (a < b ? -1 : 1));
  return { sql: 'SELECT brand, count(*) FROM products GROUP BY 1 ORDER BY 1', expected };
}

/** Asks for the number of products within two ranges, which a fifth of them are. */
export function rangesQuestion(products: number): Question {
  let count = 0;
  for (let i = 0; i < products; i += 1) {
    const { price, stock } = productAt(i);
    if (price >= 1_000 && price < 5_000 && stock >= 10 && stock < 60) count += 1;
  }
  return {
    body: { where: { price: { $gte: 1_000, $lt: 5_000 }, stock: { $gte: 10, $lt: 60 } }, count: true },
    sql: 'SELECT count(*) FROM products WHERE price >= 1000 AND price < 5000 AND stock >= 10 AND stock < 60',
    expected: [[count]],
  };
}

/** Asks a node for a count or for groups. */
export async function rowsAt(node: NodeProcess, { body }: Question): Promise<Rows> {
  const { count, groups } = await post<{ count?: number; groups: object[] }>(node, '/rpc/query', body);
  return count === undefined ? groups.map(Object.values) : [[count]];
}

/** Compares numbers to the cent, because DuckDB adds doubles when it reads JSON. */
export function checkRows(rows: Rows, { expected }: Pick<Question, 'expected'>): void {
  const cellOf = (cell: unknown): unknown => (Number.isNaN(Number(cell)) ? cell : Number(Number(cell).toFixed(2)));
  deepStrictEqual(
    rows.map((row) => row.map(cellOf)),
    expected,
  );
}
