import type { Document } from 'mongodb';
import { type Product, productBatches } from './query-documents.ts';

/** The cells of a result, in the form that all databases can give. */
export type Rows = readonly (readonly unknown[])[];

export interface QueryAnswer {
  readonly entries: readonly { readonly value: Product }[];
  readonly groups?: readonly Readonly<Record<string, unknown>>[];
  readonly count?: number;
}

/** One query in the language of each database. */
export interface ColumnQuestion {
  readonly body: object;
  readonly pipeline: Document[];
  /** `field` gives the expression for a field. */
  sql(field: (name: keyof Product) => string): string;
  /** How many cells of each row are compared. */
  readonly cells: number;
  /** Plain JavaScript: it is given each product, and then asked for the result. */
  judge(): { add(product: Product): void; rows(): Rows };
}

const topLimit = 20;

/** The count, the sum of prices and the highest stock of each category, for all products or for those of one brand. */
export function groupOf(brand?: string): ColumnQuestion {
  const where = brand === undefined ? {} : { brand };
  const values = { products: { $count: {} }, worth: { $sum: 'price' }, most: { $max: 'stock' } };
  return {
    body: { where, group: { by: ['category'], values }, limit: 1_000 },
    pipeline: [
      { $match: where },
      { $group: { _id: '$category', products: { $count: {} }, worth: { $sum: '$price' }, most: { $max: '$stock' } } },
      { $sort: { _id: 1 } },
    ],
    sql: (field) => `SELECT ${field('category')}, count(*), sum(${field('price')}), max(${field('stock')}) FROM products
      ${brand === undefined ? '' : `WHERE ${field('brand')} = '${brand}'`} GROUP BY 1 ORDER BY 1`,
    cells: 4,
    judge() {
      const groups = new Map<string, [count: number, cents: number, most: number]>();
      return {
        add(product) {
          if (brand !== undefined && product.brand !== brand) return;
          const [count, cents, most] = groups.get(product.category) ?? [0, 0, 0];
          groups.set(product.category, [
            count + 1,
            cents + Math.round(product.price * 100),
            Math.max(most, product.stock),
          ]);
        },
        rows: () =>
          [...groups]
            .sort(([a], [b]) => (a < b ? -1 : 1))
            .map(([name, [count, cents, most]]) => [name, count, cents / 100, most]),
      };
    },
  };
}

/**
 * Each database returns whole products. Only brands and prices are compared, because equal prices may come in any
 * order.
 */
export function topOf(brand: string): ColumnQuestion {
  return {
    body: { where: { brand }, sort: ['-price'], limit: topLimit },
    pipeline: [
      { $match: { brand } },
      { $sort: { price: -1 } },
      { $limit: topLimit },
      { $project: { _id: '$brand', highest: '$price', product: '$$ROOT' } },
    ],
    sql: (field) => `SELECT ${field('brand')}, ${field('price')}, * FROM products
      WHERE ${field('brand')} = '${brand}' ORDER BY 2 DESC LIMIT ${topLimit}`,
    cells: 2,
    judge() {
      const prices: number[] = [];
      return {
        add: (product) => void (product.brand === brand && prices.push(product.price)),
        rows: () =>
          prices
            .sort((a, b) => b - a)
            .slice(0, topLimit)
            .map((price) => [brand, price]),
      };
    },
  };
}

function countOf(
  where: object,
  match: Document,
  condition: ColumnQuestion['sql'],
  matches: (product: Product) => boolean,
): ColumnQuestion {
  return {
    body: { where, count: true },
    // `$count` gives no document if nothing matches.
    pipeline: [
      { $match: match },
      { $count: 'count' },
      { $unionWith: { pipeline: [{ $documents: [{ count: 0 }] }] } },
      { $limit: 1 },
    ],
    sql: (field) => `SELECT count(*) FROM products WHERE ${condition(field)}`,
    cells: 1,
    judge() {
      let count = 0;
      return { add: (product) => void (matches(product) && count++), rows: () => [[count]] };
    },
  };
}

export function rangesFrom(least: number): ColumnQuestion {
  const where = { price: { $gte: least, $lt: least + 4_000 }, stock: { $gte: 10, $lt: 60 } };
  return countOf(
    where,
    where,
    (field) =>
      `${field('price')} >= ${least} AND ${field('price')} < ${least + 4_000} AND ${field('stock')} >= 10 AND ${field('stock')} < 60`,
    ({ price, stock }) => price >= least && price < least + 4_000 && stock >= 10 && stock < 60,
  );
}

/** The names have no accents, so the other databases ignore only letter case. */
export function searchFor(text: string): ColumnQuestion {
  return countOf(
    { name: { $contains: text.toUpperCase() } },
    { name: { $regex: text, $options: 'i' } },
    (field) => `lower(${field('name')}) LIKE '%${text}%'`,
    ({ name }) => name.toLowerCase().includes(text),
  );
}

/** What each question must give, from one pass over the products. */
export function judged(questions: readonly ColumnQuestion[], documents: number): Map<ColumnQuestion, Rows> {
  const judges = questions.map((question) => question.judge());
  for (const products of productBatches(documents, 1_000)) {
    for (const judge of judges) for (const product of products) judge.add(product);
  }
  return new Map(questions.map((question, i) => [question, judges[i]!.rows()]));
}

export function rowsIn({ entries, groups, count }: QueryAnswer): Rows {
  if (count !== undefined) return [[count]];
  return groups?.map(Object.values) ?? entries.map(({ value }) => [value.brand, value.price]);
}
