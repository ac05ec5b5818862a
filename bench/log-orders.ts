import { avroCodec } from '../src/formats/avro/codec.ts';
import { protobufCodec } from '../src/formats/protobuf/codec.ts';
import { BrokerConnection } from '../src/kafka/connection/connection.ts';
import { BatchEncoder } from '../src/kafka/protocol/batch-encoder.ts';
import type { Codec } from '../src/kafka/protocol/codecs.ts';
import { produceApi } from '../src/kafka/protocol/messages/produce.ts';
import { compressedBatch, sealBatch } from '../src/kafka/protocol/record-batch.ts';
import { systemClock } from '../src/runtime/clock.ts';
import { registered } from '../test/support/fakes/scripted-registry.ts';
import type { Kafka } from '../test/support/kafka/kafka.ts';
import { createTopic, freshTopicName, keepsOldRecords } from '../test/support/kafka/topics.ts';
import { Random } from '../test/support/protocol/mutations.ts';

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
const requestsInFlight = 4;
const statuses = ['open', 'paid', 'sent', 'done', 'failed'];
/** The week ends with the last full hour. */
export const weekStartMs = (Math.floor(Date.now() / hourMs) - weekHours) * hourMs;

export type OrderFormat = 'JSON' | 'Avro' | 'Protobuf';
export type OrderCodec = Codec | 'none';

export interface OrderTopic {
  readonly name: string;
  readonly records: number;
  /**
   * The time, the size and the first order's id of each batch as it was sent, by ascending time. A batch lies within
   * one second.
   */
  readonly batches: readonly { readonly timeMs: number; readonly bytes: number; readonly firstId: number }[];
  /** The ids of the orders with `rareNumber`. */
  readonly rareIds: readonly number[];
  /** The number of failed orders in each hour that has any, by the start of the hour. */
  readonly failures: ReadonlyMap<number, number>;
}

const avroRecord = (name: string, types: object): object => ({
  type: 'record',
  name,
  fields: Object.entries(types).map(([field, type]) => ({ name: field, type })),
});
const avroSchema = JSON.stringify(
  avroRecord('Order', {
    id: 'long',
    number: 'string',
    customer: 'int',
    status: { type: 'enum', name: 'Status', symbols: statuses },
    total: 'double',
    at: { type: 'long', logicalType: 'timestamp-millis' },
    address: avroRecord('Address', { city: 'string', zip: 'string' }),
    trace: 'string',
    note: 'string',
  }),
);
const protobufEnum = `enum Status { ${statuses.map((status, number) => `${status} = ${number};`).join(' ')} }`;
const protobufSchema = `syntax = "proto3";
import "google/protobuf/timestamp.proto";
message Order {
  ${protobufEnum}
  message Address { string city = 1; string zip = 2; }
  int64 id = 1; string number = 2; int32 customer = 3; Status status = 4; double total = 5;
  google.protobuf.Timestamp at = 6; Address address = 7; string trace = 8; string note = 9;
}`;

/** The responses of a schema registry that has the orders' schemas, by their paths. */
export const registryAnswers = {
  'schemas/ids/1': registered(avroSchema, { id: 1 }),
  'schemas/ids/2': registered(protobufSchema, { id: 2, schemaType: 'PROTOBUF' }),
};

function encoderOf(format: OrderFormat): (json: string) => Buffer {
  if (format === 'JSON') return (json) => Buffer.from(json);
  const codec = format === 'Avro' ? avroCodec(avroSchema, []) : protobufCodec(protobufSchema, []);
  const framing = Buffer.of(0, 0, 0, 0, format === 'Avro' ? 1 : 2);
  return (json) => Buffer.concat([framing, codec.write(json)]);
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
  readonly firstId: number;
}

/** Creates a topic with at least this many orders, in whole batches. Kafka must have a single broker. */
export async function orderTopic(
  kafka: Kafka,
  records: number,
  format: OrderFormat,
  codec: OrderCodec,
): Promise<OrderTopic> {
  const name = freshTopicName('bench-log');
  // Node.js 20 cannot write zstd, so the broker converts the batches.
  const config = { ...keepsOldRecords, 'compression.type': codec === 'zstd' ? codec : 'producer' };
  await createTopic(kafka, name, { partitions, config });
  const encode = batchEncoderOf(format, codec === 'zstd' ? 'lz4' : codec);
  const count = Math.ceil(records / batchRecords);
  const rare = new Set(Array.from({ length: rareOrders }, (_, i) => Math.floor(((i + 0.5) * count) / rareOrders)));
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
    variants[variant] ??= await encode(hour, variant, false);
    const batch = rare.has(index) ? await encode(hour, variant, true) : variants[variant];
    if (rare.has(index)) rareIds.push(batch.firstId);
    const hourStartMs = weekStartMs + hour * hourMs;
    failures.set(hourStartMs, (failures.get(hourStartMs) ?? 0) + batch.failures);
    batches.push({ timeMs, bytes: batch.bytes.length, firstId: batch.firstId });
    return copyAt(batch.bytes, timeMs);
  };
  await produce(kafka, name, count, batchAt);
  return { name, records: count * batchRecords, batches, rareIds, failures };
}

/** Returns a function that encodes a batch. With `isRare`, the batch's first order gets `rareNumber`. */
function batchEncoderOf(format: OrderFormat, codec: Exclude<OrderCodec, 'zstd'>) {
  const encoder = new BatchEncoder();
  const valueFor = encoderOf(format);
  return async (hour: number, variant: number, isRare: boolean): Promise<Encoded> => {
    const orders = ordersOf(hour, variant);
    if (isRare) orders[0]!.number = rareNumber;
    const records = orders.map((order, i) => ({
      key: Buffer.from(String(order.id)),
      value: valueFor(JSON.stringify(order)),
      timestampMs: i,
    }));
    const plain = Buffer.from(encoder.encode(records, { producerId: -1, producerEpoch: -1, baseSequence: -1 }));
    return {
      bytes: codec === 'none' ? plain : await compressedBatch(plain, codec),
      failures: orders.filter(({ status }) => status === 'failed').length,
      firstId: orders[0]!.id,
    };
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

/** Writes `count` batches to the partitions in turn. */
async function produce(
  { brokerList }: Kafka,
  topic: string,
  count: number,
  batchAt: (index: number) => Promise<Buffer>,
): Promise<void> {
  const { hostname: host, port } = new URL(`kafka://${brokerList.split(',')[0]}`);
  const timeoutMs = 60_000;
  const connection = await BrokerConnection.open(
    { host, port: Number(port) },
    {
      clientId: 'bench',
      tls: undefined,
      sasl: undefined,
      clock: systemClock,
      connectTimeoutMs: timeoutMs,
      loginTimeoutMs: timeoutMs,
      requestTimeoutMs: timeoutMs,
      answerBytesMax: 1024 * 1024,
    },
  );
  const send = async (partitionData: { index: number; records: Buffer }[]): Promise<void> => {
    const topicData = [{ name: topic, partitionData }];
    const { responses } = await connection.request(produceApi, { acks: -1, timeoutMs, topicData });
    const refused = responses[0]!.partitionResponses.find(({ errorCode }) => errorCode !== 0);
    if (refused) throw new Error(`Kafka has refused a batch with the error ${refused.errorCode}`);
  };
  const pending: Promise<void>[] = [];
  try {
    for (let first = 0; first < count; first += partitions) {
      const partitionData = [];
      for (let index = 0; index < Math.min(partitions, count - first); index += 1) {
        partitionData.push({ index, records: await batchAt(first + index) });
      }
      pending.push(send(partitionData));
      // The failure is thrown when this request's turn comes to be awaited.
      pending.at(-1)!.catch(() => undefined);
      if (pending.length >= requestsInFlight) await pending.shift();
    }
    await Promise.all(pending);
  } finally {
    connection.close();
  }
}

/**
 * Reads the topic `$2` from the brokers `$1`. With its default queue, kcat rests for a second whenever that is full,
 * and with its default wait, it notices the end of a partition late.
 */
export const kcatReading = `kcat -b "$1" -C -t "$2" -e -q -X queued.min.messages=10000000 -X queued.max.messages.kbytes=1048576 -X fetch.wait.max.ms=10`;
