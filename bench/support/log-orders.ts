import { compressedBatch, sealBatch } from '../../src/kafka/protocol/record-batch.ts';
import { keepsOldRecords } from '../../test/support/kafka/topics.ts';
import { Random } from '../../test/support/protocol/mutations.ts';
import type { Stage } from '../stage.ts';
import { asJson, type Encode, type Fields } from './encodings.ts';
import { type TopicQuestion, Totals } from './log-sql.ts';
import { batchOf, newTopic, produce } from './topics.ts';

// Fills topics with a week of made-up orders. Encoding each order would take longer than the benchmark itself. So each
// hour has a few batches, which are encoded once and produced over and over with later timestamps.

export const partitions = 12;
export const batchRecords = 200;
export const hourMs = 3_600_000;
export const weekHours = 168;
/** The number of a few orders in each topic. All other numbers are lower. */
export const rareNumber = 'ORD-99999990';
const rareOrders = 7;
const batchesPerHour = 8;
const statuses = ['open', 'paid', 'sent', 'done', 'failed'];
/** The week ends with the last full hour. */
export const weekStartMs = (Math.floor(Date.now() / hourMs) - weekHours) * hourMs;

export const orderFields: Fields = {
  id: 'int',
  number: 'string',
  customer: 'int',
  status: 'string',
  total: 'double',
  at: 'string',
  address: { city: 'string', zip: 'string' },
  trace: 'string',
  note: 'string',
};

export interface SearchedTopic {
  readonly name: string;
  /** The ids of the records with `rareNumber`. */
  readonly rareIds: readonly number[];
}

export interface OrderTopic extends SearchedTopic {
  /** The time and the first order's id of each batch, by ascending time. A batch lies within one second. */
  readonly batches: readonly { readonly timeMs: number; readonly firstId: number }[];
  /** Counts the orders of each status, and adds their totals. */
  readonly group: TopicQuestion;
  /** The number of failed orders in each hour that has any, by the start of the hour. */
  readonly failures: ReadonlyMap<number, number>;
}

/** Returns the orders of a batch, of about 280 bytes of JSON each. Their field `at` lies in the batch's hour. */
export function ordersOf(hour: number, variant: number) {
  const batch = hour * batchesPerHour + variant;
  const random = new Random(batch + 1);
  const below = (limit: number): number => Math.floor((random.next() / 2 ** 32) * limit);
  const hex = (): string => random.next().toString(16).padStart(8, '0');
  return Array.from({ length: batchRecords }, (_, i) => {
    const id = batch * batchRecords + i;
    const atMs = weekStartMs + (id * hourMs) / (batchesPerHour * batchRecords);
    return {
      id,
      number: `ORD-${String((id * 7_919) % 99_999_989).padStart(8, '0')}`,
      customer: below(20_000),
      status: statuses[below(statuses.length)]!,
      total: below(100_000) / 100,
      at: `${new Date(atMs).toISOString().slice(0, 19)}Z`,
      address: { city: `city-${below(300)}`, zip: String(below(100_000)).padStart(5, '0') },
      trace: hex() + hex() + hex() + hex(),
      note: `POST /api/orders took ${below(900)} ms on web-${below(40)} for user ${below(1_000_000)}`,
    };
  });
}

interface Encoded {
  readonly bytes: Buffer;
  readonly failures: number;
  readonly totals: Totals;
  readonly firstId: number;
}

/** Creates a topic with at least this many orders, in whole batches that are compressed with lz4. */
export async function orderTopic(stage: Stage, records: number, encoding: Encode = asJson): Promise<OrderTopic> {
  const name = await newTopic(stage, { partitions, config: keepsOldRecords });
  const count = Math.ceil(records / batchRecords);
  const rare = rareBatchesOf(count);
  const totals = new Totals();
  const batches: OrderTopic['batches'][number][] = [];
  const rareIds: number[] = [];
  const failures = new Map<number, number>();
  let variants: Encoded[] = [];
  let lastHour = -1;
  const batchAt = async (index: number): Promise<Buffer> => {
    const timeMs = weekStartMs + 1_000 * Math.floor((index * weekHours * 3_600) / count);
    const hour = Math.floor((timeMs - weekStartMs) / hourMs);
    if (hour !== lastHour) variants = [];
    lastHour = hour;
    const variant = index % batchesPerHour;
    variants[variant] ??= await encode(hour, variant, false, encoding);
    const batch = rare.has(index) ? await encode(hour, variant, true, encoding) : variants[variant];
    if (rare.has(index)) rareIds.push(batch.firstId);
    const hourStartMs = weekStartMs + hour * hourMs;
    failures.set(hourStartMs, (failures.get(hourStartMs) ?? 0) + batch.failures);
    totals.merge(batch.totals);
    batches.push({ timeMs, firstId: batch.firstId });
    return copyAt(batch.bytes, timeMs);
  };
  await produce(stage, name, partitions, count, batchAt);
  const sql = 'select status, count(*), sum(total) from TOPIC group by 1 order by 1';
  return { name, batches, rareIds, failures, group: { topic: name, sql, expected: totals.rows } };
}

/** Chooses the batches that have `rareNumber`, among this many. */
export function rareBatchesOf(count: number): Set<number> {
  return new Set(Array.from({ length: rareOrders }, (_, i) => Math.floor(((i + 0.5) * count) / rareOrders)));
}

/** Encodes a batch. With `isRare`, its first order gets `rareNumber`. */
async function encode(hour: number, variant: number, isRare: boolean, encoding: Encode): Promise<Encoded> {
  const orders = ordersOf(hour, variant);
  if (isRare) orders[0]!.number = rareNumber;
  const records = orders.map((order, i) => ({
    key: Buffer.from(String(order.id)),
    value: encoding(order),
    timestampMs: i,
  }));
  const totals = new Totals();
  for (const { status, total } of orders) totals.add(status, 1, total);
  return {
    totals,
    bytes: await compressedBatch(batchOf(records), 'lz4'),
    failures: orders.filter(({ status }) => status === 'failed').length,
    firstId: orders[0]!.id,
  };
}

/** The low bits of this byte of a batch name its codec. */
const codecByteAt = 22;

/** Returns a copy of a batch whose first record has this timestamp. The others follow a millisecond apart. */
function copyAt(batch: Buffer, timeMs: number): Buffer {
  const copy = Buffer.from(batch);
  const last = batchRecords - 1;
  const times = { baseTimestampMs: timeMs, maxTimestampMs: timeMs + last };
  sealBatch(copy, {}, { codecId: batch[codecByteAt]!, count: batchRecords, lastOffsetDelta: last, ...times });
  return copy;
}
