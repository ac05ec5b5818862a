import type { TableName } from './tables.ts';

export type Where = Readonly<Record<string, Readonly<Record<string, unknown>>>>;

/** What a query and an include have in common. */
export interface Selection {
  readonly table: TableName;
  readonly where?: Where;
  readonly fields?: readonly string[];
  readonly sort?: readonly string[];
  readonly limit?: number;
  readonly include?: Includes;
}

export interface Include extends Selection {
  readonly key?: string | Readonly<Record<string, string>>;
  readonly on?: Readonly<Record<string, string>>;
}

export type Includes = Readonly<Record<string, Include>>;

/** The nodes have these in their settings. Questions name them, or spell them out. */
export const relations: Readonly<Record<TableName, Includes>> = {
  customers: {
    orders: { table: 'orders', on: { customer_id: 'id' } },
    lastOpen: {
      table: 'orders',
      on: { customer_id: 'id' },
      where: { status: { $eq: 'open' } },
      sort: ['-placed'],
      limit: 1,
    },
    referrer: { table: 'customers', key: 'referrer_id', fields: ['id', 'name'] },
    referred: { table: 'customers', on: { referrer_id: 'id' } },
    // A numeric leads to a bigint.
    firstOrder: { table: 'orders', key: 'first_order' },
    firstLines: { table: 'lines', on: { order_id: 'first_order' } },
    gifts: { table: 'orders', on: { 'attrs.giftFor': 'id' } },
  },
  orders: {
    customer: { table: 'customers', key: 'customer_id' },
    lines: { table: 'lines', on: { order_id: 'id' }, sort: ['position'] },
    replaced: { table: 'lines', key: { position: 'replaces_position', order_id: 'replaces_order' } },
    recipient: { table: 'customers', key: 'attrs.giftFor' },
    // These columns differ in their scale, and in having a time zone.
    samePrice: { table: 'lines', on: { price: 'total' } },
    sameTime: { table: 'lines', on: { packed: 'placed' } },
  },
  lines: {
    order: { table: 'orders', key: 'order_id' },
    replacements: { table: 'orders', on: { replaces_order: 'order_id', replaces_position: 'position' } },
    sameTotal: { table: 'orders', on: { total: 'price' } },
  },
};

export const indexes: Readonly<Record<TableName, readonly (string | readonly string[])[]>> = {
  customers: ['referrer_id'],
  orders: [['customer_id', 'placed'], ['replaces_order', 'replaces_position'], 'total', 'attrs.giftFor'],
  lines: [['order_id', 'position'], 'price', 'packed'],
};
