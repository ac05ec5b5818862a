import type { Postgres } from '../test/support/debezium/postgres.ts';
import type { Kafka } from '../test/support/kafka/kafka.ts';
import { createTopic, freshTopicName } from '../test/support/kafka/topics.ts';
import { built } from './built.ts';
import { type Row, recordedHeaders, recordsOf } from './rows-records.ts';

const linesPerOrder = 5;
const ordersPerCustomer = 4;
const batchRows = 1_000;

interface ColumnType {
  readonly sql: string;
  /** The recorded column of this type. */
  readonly like: string;
  /** Returns a value as Debezium writes it. Absent: it writes the value as it is. */
  readonly written?: (value: string) => unknown;
}

const integer: ColumnType = { sql: 'integer NOT NULL', like: 'id' };
const text: ColumnType = { sql: 'text NOT NULL', like: 'name' };
const money: ColumnType = {
  sql: 'numeric(10,2)',
  like: 'price',
  written(value) {
    const hex = Number(value.replace('.', '')).toString(16);
    // The first bit is the sign.
    const padded = hex.length % 2 === 1 ? `0${hex}` : hex.replace(/^[89a-f]/, '00$&');
    return Buffer.from(padded, 'hex').toString('base64');
  },
};
const timestamp: ColumnType = {
  sql: 'timestamp',
  like: 'made',
  written: (value) => Date.parse(`${value.slice(0, -3)}Z`) * 1_000 + Number(value.slice(-3)),
};

export interface ShopTable {
  readonly name: string;
  readonly columns: Readonly<Record<string, ColumnType>>;
  /** The ids go from 1 to this. */
  readonly count: number;
  /** Returns the row as a node shows it. */
  rowAt(id: number): Row;
}

export type Shop = Readonly<Record<'orders' | 'customers' | 'lines', ShopTable>>;

/** A number that looks random, and is the same for the same `id`. */
export function scattered(id: number): number {
  return Math.imul(id, 0x9e3779b1) >>> 8;
}

const moneyAt = (id: number): string => ((scattered(id) % 100_000) / 100).toFixed(2);
/** The last digit is not 0, which PostgreSQL would leave out. */
const timeAt = (id: number): string => new Date(Date.UTC(2026, 0, 1) + id * 61_001).toISOString().replace('Z', '123');

export function shopOf(orders: number): Shop {
  const customers = Math.ceil(orders / ordersPerCustomer);
  return {
    orders: {
      name: 'orders',
      columns: { id: integer, customer_id: integer, status: text, total: money, placed: timestamp },
      count: orders,
      rowAt: (id) => ({
        id,
        customer_id: 1 + (scattered(id) % customers),
        status: id % 10 === 0 ? 'open' : 'shipped',
        total: moneyAt(id),
        placed: timeAt(id),
      }),
    },
    customers: {
      name: 'customers',
      columns: { id: integer, name: text, email: text, joined: timestamp },
      count: customers,
      rowAt: (id) => ({ id, name: `Customer ${id}`, email: `customer-${id}@example.com`, joined: timeAt(id) }),
    },
    lines: {
      name: 'lines',
      columns: { id: integer, order_id: integer, position: integer, product: text, quantity: integer, price: money },
      count: orders * linesPerOrder,
      rowAt: (id) => ({
        id,
        order_id: Math.ceil(id / linesPerOrder),
        position: 1 + ((id - 1) % linesPerOrder),
        product: `product-${scattered(id) % 10_000}`,
        quantity: 1 + (id % 7),
        price: moneyAt(id),
      }),
    },
  };
}

/** The companies are numbered from 1, and take turns in placing orders. */
export function ordersOfCompanies(count: number, companies: number): ShopTable {
  return {
    name: 'orders',
    columns: { id: integer, company_id: integer, status: text, total: money, margin: money, buyer: text },
    count,
    rowAt: (id) => ({
      id,
      company_id: 1 + ((id - 1) % companies),
      status: scattered(id) % 10 === 0 ? 'open' : 'shipped',
      total: moneyAt(id),
      margin: moneyAt(id + 1),
      buyer: `buyer-${scattered(id) % 1_000}@example.com`,
    }),
  };
}

export type WholeOrder = readonly [order: Row, customer: Row, lines: readonly Row[]];

export function wholeOrder({ orders, customers, lines }: Shop, id: number): WholeOrder {
  const order = orders.rowAt(id);
  const own = Array.from({ length: linesPerOrder }, (_, i) => lines.rowAt((id - 1) * linesPerOrder + i + 1));
  return [order, customers.rowAt(order.customer_id as number), own];
}

function* batchesOf({ count, rowAt }: ShopTable): Generator<Row[]> {
  for (let done = 0; done < count; done += batchRows) {
    yield Array.from({ length: Math.min(batchRows, count - done) }, (_, i) => rowAt(done + i + 1));
  }
}

/** Writes the table to a new topic as Debezium does with its defaults, and returns the topic's name. */
export function intoKafka(kafka: Kafka, table: ShopTable): Promise<string> {
  const columns = Object.entries(table.columns);
  const textsOf = recordsOf(table.name, Object.fromEntries(columns.map(([name, { like }]) => [name, like])));
  const headers = new Map(recordedHeaders.map(([name, value]) => [name, [Buffer.from(value)]]));
  return intoTopic(kafka, table, headers, (row) =>
    textsOf(
      Object.fromEntries(columns.map(([name, { written }]) => [name, written?.(row[name] as string) ?? row[name]])),
    ),
  );
}

/** Writes the table to a new topic as plain JSON, and returns the topic's name. */
export function intoKafkaAsJson(kafka: Kafka, table: ShopTable): Promise<string> {
  return intoTopic(kafka, table, new Map(), (row) => [String(row.id), JSON.stringify(row)]);
}

async function intoTopic(
  kafka: Kafka,
  table: ShopTable,
  headers: Map<string, Buffer[]>,
  textsOf: (row: Row) => readonly [key: string, value: string],
): Promise<string> {
  const { RecordWriter } =
    await built<typeof import('../src/cli/kafka/record-writer.ts')>('cli/kafka/record-writer.js');
  const topic = freshTopicName(`bench-${table.name}`);
  await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '86400000' } });
  const connection = { brokers: kafka.brokerList.split(','), clientId: 'bench', tls: undefined, sasl: undefined };
  const writer = await RecordWriter.open({ connection, topic, partitioner: 'murmur2' });
  const recordOf = (row: Row) => {
    const [key, value] = textsOf(row);
    return { key: Buffer.from(key), value: Buffer.from(value), headers, partition: 0, timestampMs: undefined };
  };
  try {
    for (const rows of batchesOf(table)) await writer.add(rows.map(recordOf));
    await writer.finish();
  } finally {
    await writer.close();
  }
  return topic;
}

export async function intoPostgres(postgres: Postgres, table: ShopTable): Promise<void> {
  const columns = Object.entries(table.columns).map(([name, { sql }]) => `${name} ${sql}`);
  const lines = [...batchesOf(table)].flat().map((row) => `${Object.values(row).join('\t')}\n`);
  await postgres.sql(`CREATE TABLE ${table.name} (${columns.join(', ')}, PRIMARY KEY (id));
    COPY ${table.name} FROM STDIN;\n${lines.join('')}\\.\n`);
}
