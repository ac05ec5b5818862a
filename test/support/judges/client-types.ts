import { type Client, connect, type Include, type Match, type QueryOptions } from '../../../src/client/client.ts';

// The compiler checks this file in `npm run typecheck`, and again with the packed types in
// test/integration/client/package.test.ts. It fails at each `@ts-expect-error` whose line compiles.

interface Order {
  id: number;
  customer_id: number | null;
}
interface Customer {
  name: string;
  city: string;
}
interface Line {
  order_id: number;
  product_id: number;
}
interface Product {
  title: string;
}
interface Related {
  customer: Customer;
  lines: (Line & { $included: { product: Product } })[];
}
type AnyRow = Record<string, unknown>;

type Same<A, B> = [A, B] extends [B, A] ? (0 extends 1 & A ? false : true) : false;
const isOfType =
  <Expected>() =>
  <Actual>(_: Actual, ..._error: Same<Actual, Expected> extends true ? [] : ['another type']) => {};

const orders = await connect<Order, Related>({ nodes: [], table: 'orders' });
const untyped = await connect({ nodes: [] });

export async function valid(include: Include<Order, Related>) {
  for await (const { value, included, cut } of orders.query({ include: ['customer', 'lines.product'], limit: 1 })) {
    isOfType<Order>()(value);
    isOfType<{ customer: Customer | null; lines: (Line & { $included: { product: Product | null } })[] }>()(included);
    isOfType<readonly string[] | undefined>()(cut);
  }
  const written = orders.query({
    include: {
      customer: { table: 'customers', key: 'customer_id', fields: ['name'] },
      lines: { table: 'lines', on: { order_id: 'id' }, where: { product_id: { $gt: 1n } }, sort: ['-product_id'] },
    },
  });
  for await (const { included } of written) isOfType<{ customer: { name: string } | null; lines: Line[] }>()(included);
  for await (const { value, included } of orders.query({ include })) if (included.lines) isOfType<Order>()(value);

  const undeclared = untyped.query({
    include: { a: { table: 'a', key: 'id' }, b: { table: 'b', on: { x: 'id' } }, c: {} },
  });
  for await (const { included } of undeclared) {
    isOfType<{ a: AnyRow | null; b: AnyRow[]; c: AnyRow | AnyRow[] | null }>()(included);
  }
  for await (const { value, included } of untyped.query<Order>({ include: ['a'] })) {
    isOfType<Order>()(value);
    isOfType<AnyRow | AnyRow[] | null | undefined>()(included.a);
  }
}

/** These compiled before a query could have `include`. */
export async function withoutIncludes(options: QueryOptions, plain: Client) {
  isOfType<AsyncGenerator<Match, void>>()(untyped.query(options));
  isOfType<AsyncGenerator<Match<Order>, void>>()(untyped.query<Order>({ where: { id: 1 } }));
  isOfType<AsyncGenerator<Match, void>>()(undefined as never as ReturnType<Client['query']>);
  const declared: AsyncGenerator<Match<Order>, void> = plain.query();
  const connected: Awaited<ReturnType<typeof connect>> = plain;
  const any: Client[] = [untyped, connected];
  return [declared, any];
}

export async function mistakes() {
  // @ts-expect-error
  orders.query({ include: ['costumer'] });
  // @ts-expect-error
  orders.query({ include: ['lines'], wher: {} });
  // @ts-expect-error
  orders.query({ include: { lines: { limit: 1, wher: {} } } });
  // @ts-expect-error
  orders.query({ include: { customer: { table: 'customers', key: 'customer' } } });
  // @ts-expect-error
  orders.query({ include: { customer: { table: 'customers', key: 'id', limit: 1 } } });
  // @ts-expect-error
  await orders.count({ include: ['lines'] });
  // @ts-expect-error
  await orders.get('1', { include: ['lines'] });
  // @ts-expect-error
  for await (const { included } of orders.query({ include: ['customer'] })) included.customer.name;
  // @ts-expect-error
  for await (const { included } of orders.query({ include: ['customer'] })) included.lines;
  const named = orders.query({ include: { customer: { fields: ['name'] } } });
  // @ts-expect-error
  for await (const { included } of named) included.customer?.city;
  // @ts-expect-error
  for await (const match of orders.query()) match.included;
}
