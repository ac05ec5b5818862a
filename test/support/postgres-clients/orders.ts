// Has the same orders as Debezium's change events and as a table of PostgreSQL.
import { wrapped } from '../samples/connect-records.ts';

const dayMs = 86_400_000;
const customers = ['Ada', 'Zoë', "O'Neil", '東京'];
const decimal = { scale: '2', 'connect.decimal.precision': '10' };
const fields = [
  { field: 'id', type: 'int32' },
  { field: 'customer', type: 'string' },
  { field: 'amount', type: 'bytes', name: 'org.apache.kafka.connect.data.Decimal', parameters: decimal },
  { field: 'placed', type: 'string', name: 'io.debezium.time.ZonedTimestamp' },
  { field: 'paid', type: 'boolean' },
  { field: 'due', type: 'int32', name: 'io.debezium.time.Date' },
  { field: 'ref', type: 'string', name: 'io.debezium.data.Uuid' },
  { field: 'big', type: 'int64' },
  { field: 'weight', type: 'double' },
  { field: 'details', type: 'string', name: 'io.debezium.data.Json' },
].map((field) => ({ ...field, optional: true }));

const orders = Array.from({ length: 500 }, (_, index) => {
  const id = index + 1;
  const placedMs = Date.UTC(2026, 2, 1) + Math.round(Math.sqrt(id) * dayMs) + id;
  return {
    id,
    customer: id % 7 === 0 ? null : customers[id % customers.length],
    amount: 100 + ((id * 3_701) % 30_000),
    placed: new Date(placedMs).toISOString(),
    paid: id % 3 > 0,
    due: Math.floor(placedMs / dayMs) + 14,
    ref: `00000000-0000-4000-8000-${String(id).padStart(12, '0')}`,
    big: id * 2 ** 40,
    weight: id / 8,
    details: JSON.stringify({ gift: id % 2 === 0, box: { size: id % 5 } }),
  };
});

export const orderRecords = orders.map((order) => {
  const after = { ...order, amount: Buffer.of(order.amount >> 8, order.amount).toString('base64') };
  const row = (field: string) => ({ field, type: 'struct', optional: true, fields });
  const envelope = [
    row('before'),
    row('after'),
    { field: 'source', type: 'struct', fields: [{ field: 'table', type: 'string' }] },
    { field: 'op', type: 'string' },
  ];
  return {
    key: wrapped([fields[0]!], JSON.stringify({ id: order.id })),
    value: wrapped(envelope, JSON.stringify({ before: null, after, source: { table: 'orders' }, op: 'c' })),
  };
});

const rows = orders.map((order) => {
  const due = new Date(order.due * dayMs).toISOString();
  return {
    ...order,
    amount: order.amount / 100,
    due,
    details: JSON.parse(order.details),
    _key: JSON.stringify({ id: order.id }),
  };
});

export const createOrders = `create table orders (id integer, customer text, amount numeric(10,2), placed timestamptz, paid boolean, due date,
    ref uuid, big bigint, weight double precision, details json, _key text constraint "orders~pkey" primary key, _version text, _timestamp timestamptz, _unfit json);
  insert into orders select * from json_populate_recordset(null::orders, $$${JSON.stringify(rows)}$$);`;
