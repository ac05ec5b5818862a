import {
  connect,
  type Decimal,
  type Entry,
  ExactNumber,
  type Include,
  type Query,
  type Where,
} from '../../../src/web/web.ts';

// The compiler checks this file in `npm run typecheck`, and again with the packed types in
// test/integration/client/package.test.ts. It fails at each `@ts-expect-error` whose line compiles.

interface Movie {
  title: string;
  year: number;
  rating: 'G' | 'R';
  price: Decimal;
  tags: string[];
  note?: string;
  studio: { name: string; address?: { city: string } };
  cast: { name: string; age: number }[];
}

interface Folder {
  name: string;
  parent?: Folder;
  children: Folder[];
}

type Same<A, B> = [A, B] extends [B, A] ? (0 extends 1 & A ? false : true) : false;
const isOfType =
  <Expected>() =>
  <Actual>(_: Actual, ..._error: Same<Actual, Expected> extends true ? [] : ['another type']) => {};

const db = connect({ url: 'http://127.0.0.1' });
const movies = db.table<Movie>('movies');

export async function valid(movie: Movie, where: Where<Movie>, query: Query<Movie>, isNewFirst: boolean) {
  isOfType<Entry<Movie> | undefined>()(await movies.get({ shop: 'north', item: 2 }));
  await movies.put(7, { ...movie, year: new ExactNumber('1e400'), price: '0.10' }, { onlyIf: 'absent' });
  await movies.patch('a', { note: null, studio: { address: { city: 'Cádiz' } } });
  await movies.query({ where: { 'studio.address.city': 'Cádiz', 'cast.age': { $gt: 3 }, 'cast.0.name': 'Ana' } });
  await movies.query({ where: { tags: 'a', note: null, price: { $lt: 20 }, rating: { $in: ['G'] } } });
  await movies.query({ where: { $or: [{ tags: ['a'] }, { title: { $not: { $contains: 'x' } } }] } });
  await movies.query({ where: { $and: [where, { studio: { name: 'A' } }] }, sort: [isNewFirst ? '-year' : 'title'] });
  await movies.query({ where: { $and: [{ $search: 'dark' }, { $search: '2008', tags: 'a' }] } });
  await movies.query({ where: isNewFirst ? { year: 1 } : {}, after: undefined });
  await movies.query(query);
  isOfType<Movie>()((await movies.query({})).entries[0]!.value);
  isOfType<Movie>()((await movies.query({ where })).entries[0]!.value);
  isOfType<number>()((await movies.query({ where, count: true })).count);
  const cut = await movies.query({ fields: ['title', 'studio.name', 'cast.age'], sort: ['-studio.name'] });
  isOfType<{ title: string; studio: { name: string }; cast: { age: number }[] }>()(cut.entries[0]!.value);

  const { groups } = await movies.query({
    group: {
      by: ['tags', 'studio.address.city', 'price'],
      values: { n: { $count: {} }, sum: { $sum: 'price' }, mean: { $avg: 'year' }, first: { $min: 'title' } },
    },
    sort: ['-n', 'tags'],
  });
  isOfType<{
    tags: string;
    'studio.address.city': string | null;
    price: number | ExactNumber;
    n: number;
    sum: number | ExactNumber;
    mean: number | null;
    first: string | null;
  }>()(groups[0]!);
  const ranged = await movies.query({
    where: { note: { $gte: { $now: '-1h' } } },
    group: { by: [{ field: 'note', every: '1d', zone: 'Asia/Tokyo' }, { field: 'year', every: 10 }, 'rating'] },
    sort: ['-note'],
  });
  isOfType<{ note: string | null; year: number | ExactNumber | null; rating: 'G' | 'R' }>()(ranged.groups[0]!);
  movies.live({ where, group: { by: ['rating'] } }, (result) => isOfType<{ rating: 'G' | 'R' }[]>()(result.groups));

  await db.table<Folder>().query({ where: { 'parent.children.name': 'a' }, sort: ['parent.name'] });
  await db.table<{ sizes: Record<string, number> }>().query({ where: { 'sizes.any': { $gt: 1 } } });
  const untyped = db.table();
  await untyped.put('a', { any: [1] });
  await untyped.query({ where: { 'a.b': { $gt: 1 }, $or: [{ c: 1 }] }, sort: ['-x'], fields: ['y'] });
  const sums = await untyped.query({ group: { by: ['a'], values: { sum: { $sum: 'b' } } } });
  isOfType<{ a: unknown; sum: number | ExactNumber }[]>()(sums.groups);
}

export async function mistakes(movie: Movie) {
  // @ts-expect-error
  await movies.query({ where: { titel: 'a' } });
  // @ts-expect-error
  await movies.query({ where: { year: 1, titel: 'a' } });
  const kept = { year: 1, titel: 'a' };
  // @ts-expect-error
  await movies.query({ where: kept });
  // @ts-expect-error
  await movies.query({ where: { year: 1, 'studio.adress.city': 'a' } });
  // @ts-expect-error
  await movies.query({ where: { year: 1, 'cast.0.nam': 'a' } });
  // @ts-expect-error
  await movies.query({ where: { $or: [{ year: 1 }, { year: 2, titel: 'a' }] } });
  // @ts-expect-error
  await movies.query({ where: { year: { $gt: 1, $lessThan: 2 } } });
  // @ts-expect-error
  await movies.query({ where: { year: { $not: { $gt: 1, $lq: 2 } } } });
  // @ts-expect-error
  await movies.query({ where: { year: 1, $nor: [] } });
  // @ts-expect-error
  await movies.query({ where: { year: '1999' } });
  // @ts-expect-error
  await movies.query({ where: { year: { $contains: '9' } } });
  // @ts-expect-error
  await movies.query({ where: { rating: { $in: ['X'] } } });
  // @ts-expect-error
  await movies.query({ limit: 1, wher: {} });
  // @ts-expect-error
  await movies.query({ sort: ['year', '-titel'] });
  // @ts-expect-error
  await movies.query({ fields: ['title', 'studio.nam'] });
  // @ts-expect-error
  (await movies.query({ fields: ['title'] })).entries[0]?.value.year;
  // @ts-expect-error
  await movies.query({ group: { by: ['yaer'] } });
  // @ts-expect-error
  await movies.query({ group: { by: [{ field: 'yaer', every: 10 }] } });
  // @ts-expect-error
  await movies.query({ group: { by: [{ field: 'note', every: '1d', zon: 'UTC' }] } });
  // @ts-expect-error
  await movies.query({ where: { note: { $eq: { $now: '0s' } } } });
  // @ts-expect-error
  await movies.query({ group: { by: ['year'], value: {} } });
  // @ts-expect-error
  await movies.query({ group: { values: { sum: { $sum: 'prize' } } } });
  // @ts-expect-error
  await movies.query({ group: { values: { sum: { $sum: 'title' } } } });
  // @ts-expect-error
  await movies.query({ group: { values: { last: { $max: 'studio.nam' } } } });
  // @ts-expect-error
  await movies.query({ group: { values: { sum: { $total: 'year' } } } });
  // @ts-expect-error
  await movies.query({ group: { by: ['year'], values: { n: { $count: {} } } }, sort: ['title'] });
  // @ts-expect-error
  await movies.query({ group: { by: ['year'] }, fields: ['title'] });
  // @ts-expect-error
  (await movies.query({ group: { by: ['year'] } })).groups[0]?.title;
  // @ts-expect-error
  movies.live({ where: { year: 1, titel: 'a' } }, () => {});
  // @ts-expect-error
  await db.table<Folder>().query({ where: { name: 'a', 'parent.nam': 'a' } });
  // @ts-expect-error
  await movies.put('a', { ...movie, titel: 'a' });
  // @ts-expect-error
  await movies.put('a', { title: 'a' });
  // @ts-expect-error
  await movies.patch('a', { studio: { nam: 'a' } });
  // @ts-expect-error
  await movies.patch('a', { title: null });
}

interface Order {
  id: number;
  customer_id: number | null;
}
interface Customer {
  name: string;
  address: { city: string; street: string };
}
interface Line {
  order_id: number;
  product_id: number;
  price: Decimal;
}
interface Product {
  title: string;
  stock: number;
}
interface Related {
  customer: Customer;
  lines: (Line & { $included: { product: Product } })[];
}
type AnyRow = Record<string, unknown>;

const orders = db.table<Order, Related>('orders');

export async function includes(names: ('customer' | 'lines')[], include: Include<Order, Related>, isFull: boolean) {
  const named = (await orders.get(1, { include: ['customer', 'lines'], consistency: 'local' }))!;
  isOfType<Order>()(named.value);
  isOfType<{ customer: Customer | null; lines: Line[] }>()(named.included);
  isOfType<readonly string[] | undefined>()(named.cut);
  isOfType<Readonly<Record<string, string>>>()(named.positions);
  const nested = await orders.query({ include: ['lines.product'], fields: ['id'] });
  isOfType<{ id: number }>()(nested.entries[0]!.value);
  isOfType<{ lines: (Line & { $included: { product: Product | null } })[] }>()(nested.entries[0]!.included);
  isOfType<Readonly<Record<string, string>>>()(nested.positions);

  const { entries } = await orders.query({
    include: {
      customer: { table: 'customers', key: 'customer_id', fields: ['address.city'] },
      lines: {
        table: 'lines',
        on: { order_id: 'id' },
        where: { price: { $gt: 1n } },
        sort: ['-price'],
        limit: 5,
        fields: ['price'],
        include: { product: { table: 'products', key: { id: 'product_id' }, fields: ['title'] } },
      },
    },
  });
  isOfType<{
    customer: { address: { city: string } } | null;
    lines: { price: Decimal; $included: { product: { title: string } | null } }[];
  }>()(entries[0]!.included);
  orders.live({ include: { lines: { limit: 1, include: ['product'] } } }, (result) =>
    isOfType<Product | null>()(result.entries[0]!.included.lines[0]!.$included.product),
  );

  isOfType<Line[] | undefined>()((await orders.get(1, { include: names }))!.included.lines);
  const maybe = await orders.get(1, { include: { lines: isFull ? { limit: 1 } : undefined } });
  isOfType<Line[] | undefined>()(maybe!.included.lines);
  await orders.get(1, { include });
  await orders.query({ include, limit: 1 });

  const undeclared = await db.table<Order>().get(1, {
    include: { a: { table: 'a', key: 'id' }, b: { table: 'b', on: { any: 'id' }, where: { x: 1 } }, c: {} },
  });
  isOfType<{ a: AnyRow | null; b: AnyRow[]; c: AnyRow | AnyRow[] | null }>()(undeclared!.included);
  isOfType<AnyRow | AnyRow[] | null>()((await db.table().query({ include: ['a'] })).entries[0]!.included.a);
}

/** These compiled before a query could have `include`. */
export async function withoutIncludes(base: Omit<Query<Movie>, 'sort' | 'fields' | 'count' | 'group'>) {
  isOfType<number>()((await movies.query({ ...base, count: true })).count);
  isOfType<{ year: number }[]>()((await movies.query({ ...base, group: { by: ['year'] } })).groups);
  isOfType<Entry<Movie>[]>()((await movies.query({ ...base, limit: 1 })).entries);
  isOfType<Entry<Movie> | undefined>()(undefined as Awaited<ReturnType<typeof movies.get>>);
  return async <T extends object>(): Promise<T | undefined> => (await db.table<T>().get('a'))?.value;
}

export async function mistakenIncludes() {
  // @ts-expect-error
  await orders.get(1, { include: ['costumer'] });
  // @ts-expect-error
  await orders.query({ include: ['lines.produce'] });
  // @ts-expect-error
  await orders.get(1, { include: { customer: {}, line: {} } });
  // @ts-expect-error
  await orders.query({ include: { lines: { limit: 1, wher: {} } } });
  // @ts-expect-error
  await orders.get(1, { include: { lines: { where: { order_id: 1, prize: 1 } } } });
  // @ts-expect-error
  await orders.query({ include: { lines: { include: { product: { fields: ['titel'] } } } } });
  // @ts-expect-error
  await orders.query({ include: { lines: { include: { product: { include: ['maker'] } } } } });
  // @ts-expect-error
  await orders.query({ include: { customer: { table: 'customers', key: 'customer' } } });
  // @ts-expect-error
  await orders.query({ include: { customer: { table: 'customers', key: 'id', limit: 1 } } });
  // @ts-expect-error
  await orders.query({ include: { customer: { table: 'customers' } } });
  // @ts-expect-error
  await orders.query({ include: { lines: { table: 'lines', on: { id: 'order_id' } } } });
  // @ts-expect-error
  await orders.query({ include: ['lines'], count: true });
  // @ts-expect-error
  await orders.query({ include: ['lines'], group: { by: ['id'] } });
  // @ts-expect-error
  (await orders.get(1, { include: ['customer'] }))?.included.customer.name;
  // @ts-expect-error
  (await orders.get(1, { include: ['customer'] }))?.included.lines;
  // @ts-expect-error
  (await orders.get(1, { include: ['lines'] }))?.included.lines[0]?.$included;
  // @ts-expect-error
  (await orders.get(1))?.included;
}
