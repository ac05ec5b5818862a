import { deepStrictEqual } from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Postgres } from '../test/support/debezium/postgres.ts';
import { type BenchContext, type Measure, median } from './bench.ts';
import { answerTo, byteLoop, httpAnswerEnd, type Server } from './byte-loop.ts';
import { execution, rowsOf, withStatements } from './postgres-wire.ts';
import { alternate, ratio } from './rounds.ts';
import { withNode } from './rows-node.ts';
import { intoKafka, intoPostgres, type Shop, scattered, shopOf, wholeOrder } from './rows-shop.ts';

const connections = 16;
const roundMs = 1_000;
const warmUpMs = 2_000;
const checkedOrders = 20;

/** Each returns three columns of JSON, which costs PostgreSQL less than one object around them. */
const statements = {
  'GROUP BY': `SELECT row_to_json(o), row_to_json(c), json_agg(l ORDER BY l.position)
    FROM orders o LEFT JOIN customers c ON c.id = o.customer_id LEFT JOIN lines l ON l.order_id = o.id
    WHERE o.id = $1 GROUP BY o.id, c.id`,
  subqueries: `SELECT row_to_json(o), (SELECT row_to_json(c) FROM customers c WHERE c.id = o.customer_id),
      (SELECT json_agg(l ORDER BY l.position) FROM lines l WHERE l.order_id = o.id)
    FROM orders o WHERE o.id = $1`,
  // The index has the lines in order, so this one needs no sort.
  LATERAL: `SELECT row_to_json(o), row_to_json(c), own.lines
    FROM orders o LEFT JOIN customers c ON c.id = o.customer_id, LATERAL (
      SELECT json_agg(l) AS lines FROM (SELECT * FROM lines WHERE order_id = o.id ORDER BY position) l) own
    WHERE o.id = $1`,
};

interface OrderServer extends Server {
  request(id: number): Buffer;
  /** Returns what should equal `wholeOrder`. */
  read(answer: Buffer): unknown;
}

/** An order with its customer and lines, from a node and from PostgreSQL. */
export async function includes(context: BenchContext, orders: number): Promise<Measure[]> {
  const shop = shopOf(orders);
  const postgres = await Postgres.launch();
  const folder = await mkdtemp(join(tmpdir(), 'bitacora-shop-'));
  try {
    const theirs = await fillPostgres(postgres, shop);
    const environment = { CONFIG_FILE: join(folder, 'bitacora.yaml') };
    await writeFile(environment.CONFIG_FILE, await fillKafka(context, shop));
    const rows = Object.values(shop).reduce((sum, { count }) => sum + count, 0);
    const { bitacora, ...others } = await withNode(
      context,
      { name: 'include', environment, rows },
      async ({ port }) => {
        const runs: Record<string, () => Promise<number>> = {};
        for (const [name, server] of Object.entries({ bitacora: nodeAt(port), ...theirs })) {
          runs[name] = await checkedLoad(server, shop);
        }
        return alternate(context.quick ? 5 : 9, runs);
      },
    );
    const fastest = Object.values(others).reduce((a, b) => (median(b) > median(a) ? b : a));
    return [
      ...Object.entries({ bitacora: bitacora!, ...others }).map(
        ([what, rounds]): Measure => ({ what, unit: 'per second', rounds }),
      ),
      ratio("bitacora / PostgreSQL's fastest", bitacora!, fastest, { atLeast: 2 }),
    ];
  } finally {
    await Promise.all([postgres.stop(), rm(folder, { recursive: true })]);
  }
}

/** Returns the text of a CONFIG_FILE for the topics. */
async function fillKafka(context: BenchContext, { orders, customers, lines }: Shop): Promise<string> {
  const kafka = await context.kafka();
  const common = 'keyFormat: connect, valueFormat: debezium, keep: rows';
  const relations = `{ customer: { table: customers, key: customer_id }, lines: { table: lines, on: { order_id: id }, sort: [position] } }`;
  return `brokerList: ${kafka.brokerList}
tables:
  orders: { topic: ${await intoKafka(kafka, orders)}, ${common}, relations: ${relations} }
  customers: { topic: ${await intoKafka(kafka, customers)}, ${common} }
  lines: { topic: ${await intoKafka(kafka, lines)}, ${common}, indexes: [[order_id, position]] }
`;
}

function nodeAt(port: number): OrderServer {
  return {
    port,
    answerEnd: httpAnswerEnd,
    request: (id) =>
      Buffer.from(`GET /rpc?table=orders&key=${id}&include=customer,lines HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`),
    read(answer) {
      const { value, included } = JSON.parse(answer.toString('utf8', answer.indexOf('\r\n\r\n')));
      return [value, included.customer, included.lines];
    },
  };
}

/** Returns a server for each statement. */
async function fillPostgres(postgres: Postgres, shop: Shop): Promise<Record<string, OrderServer>> {
  await postgres.sql(`ALTER SYSTEM SET shared_buffers = '1GB'; ALTER SYSTEM SET plan_cache_mode = force_generic_plan;`);
  await postgres.restart();
  for (const table of Object.values(shop)) await intoPostgres(postgres, table);
  await postgres.sql('CREATE INDEX ON lines (order_id, position); VACUUM ANALYZE; CHECKPOINT;');
  // PostgreSQL shows a decimal as a number, and a node as text.
  const asNodeShows = (name: string, value: unknown): unknown =>
    name === 'total' || name === 'price' ? (value as number).toFixed(2) : value;
  return Object.fromEntries(
    Object.entries(statements).map(([name, sql]): [string, OrderServer] => [
      `PostgreSQL, ${name}`,
      {
        ...withStatements(postgres, { order: sql }),
        request: (id) => execution('order', String(id)),
        read: (answer) => rowsOf(answer)[0]!.map((json) => JSON.parse(json, asNodeShows)),
      },
    ]),
  );
}

/**
 * Checks some answers and warms the server up. Returns a function that runs a round, and returns its answers per
 * second.
 */
async function checkedLoad(server: OrderServer, shop: Shop): Promise<() => Promise<number>> {
  const ids = Array.from({ length: shop.orders.count }, (_, i) => i + 1).sort((a, b) => scattered(a) - scattered(b));
  for (const id of ids.slice(0, checkedOrders)) {
    deepStrictEqual(server.read(await answerTo(server, server.request(id))), wholeOrder(shop, id));
  }
  const requests = ids.map(server.request);
  const own = Array.from({ length: connections }, (_, i) => requests.filter((_, at) => at % connections === i));
  const load = { ...server, connections, inFlight: 1, requestsOf: (i: number) => own[i]!, staysAwake: false };
  await byteLoop({ ...load, durationMs: warmUpMs });
  return async () => (await byteLoop({ ...load, durationMs: roundMs })).perSecond;
}
