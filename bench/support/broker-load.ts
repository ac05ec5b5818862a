import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { writeRequest } from '../../src/kafka/protocol/frames.ts';
import { fetchApi } from '../../src/kafka/protocol/messages/fetch.ts';
import { produceApi } from '../../src/kafka/protocol/messages/produce.ts';
import { writeBatch } from '../../src/kafka/protocol/record-batch.ts';
import type { Stage } from '../stage.ts';
import { flushDisks } from './topics.ts';

// A producer and a consumer that cost far less than any broker. They prepare their requests, and read only the start
// of each response.

/** A topic with one partition, to which nobody else writes. */
export interface BrokerTopic {
  readonly port: number;
  readonly topic: string;
}

interface Client {
  start(): void;
  /**
   * Takes what has arrived, and sends the next requests unless the time is over. Returns whether responses are still to
   * come.
   */
  take(bytes: Buffer, isOver: boolean): boolean;
  readonly records: number;
}

/**
 * Defaults of Kafka's Java clients: batch.size, max.in.flight.requests.per.connection, fetch.max.bytes,
 * max.partition.fetch.bytes.
 */
const batchBytesMax = 16_384;
const inFlight = 5;
const fetchBytesMax = 50 * 1024 * 1024;
const partitionBytesMax = 1024 * 1024;
/** The consumer reads this many records over and over, so that they stay in the page cache. */
const fetchedRecordsMax = 1_000_000;
const patienceMs = 60_000;
const inputBytes = 256 * 1024;
const lengthBytes = 4;

const valueBytes = 100;
const clientId = 'bench';
const batch = fullBatch();

function fullBatch(): { readonly bytes: Buffer; readonly records: number } {
  const value = Buffer.from(Array.from({ length: valueBytes }, () => 65 + Math.floor(Math.random() * 26)));
  const record = { key: null, value, timestampMs: Date.now() };
  let records = Math.ceil(batchBytesMax / valueBytes);
  for (;;) {
    const bytes = writeBatch({ records: Array.from({ length: records }, () => record) });
    if (bytes.length <= batchBytesMax) return { bytes, records };
    records -= 1;
  }
}

export function producer(socket: Socket, topic: string): Client {
  const topicData = [{ name: topic, partitionData: [{ index: 0, records: batch.bytes }] }];
  const request = Buffer.concat(
    writeRequest(
      produceApi.request,
      { acks: -1, timeoutMs: patienceMs, topicData },
      { version: 11, correlationId: 0, clientId },
    ),
  );
  const several = Buffer.concat(Array.from({ length: inFlight }, () => request));
  // Correlation id, tags, one topic with its name, one partition with its index.
  const errorAt = lengthBytes + 4 + 1 + 1 + (1 + topic.length) + 1 + 4;
  let sent = 0;
  let received = 0;
  const send = (count: number): void => {
    sent += count;
    socket.write(several.subarray(0, count * request.length));
  };
  return {
    start: () => send(inFlight),
    take(bytes, isOver) {
      let at = 0;
      let count = 0;
      for (; at < bytes.length; count += 1) {
        const error = bytes.readInt16BE(at + errorAt);
        if (error !== 0) throw new Error(`the broker refused a batch with error ${error}`);
        at += lengthBytes + bytes.readInt32BE(at);
      }
      if (at > bytes.length) throw new Error('a response came in two pieces');
      received += count;
      if (!isOver) send(count);
      return received < sent;
    },
    get records() {
      return received * batch.records;
    },
  };
}

export function consumer(socket: Socket, topic: string): Client {
  const partition = { partition: 0, fetchOffset: 0, partitionMaxBytes: partitionBytesMax };
  const requestFor = (fetchOffset: number): Buffer =>
    Buffer.concat(
      writeRequest(
        fetchApi.request,
        { minBytes: 1, maxBytes: fetchBytesMax, topics: [{ topic, partitions: [{ ...partition, fetchOffset }] }] },
        { version: 11, correlationId: 0, clientId },
      ),
    );
  // Correlation id, throttle time, error, session, one topic with its name, one partition with its index.
  const errorAt = lengthBytes + 4 + 4 + 2 + 4 + 4 + (2 + topic.length) + 4 + 4;
  // Error, three offsets, no aborted transactions, preferred replica.
  const recordBytesAt = errorAt + 2 + 3 * 8 + 4 + 4;
  const head = Buffer.alloc(recordBytesAt + 4 + 8);
  let arrived = 0;
  let expected = 0;
  let offset = 0;
  let records = 0;
  const begin = (): void => {
    const error = head.readInt16BE(errorAt);
    const baseOffset = Number(head.readBigInt64BE(recordBytesAt + 4));
    // Kafka cuts the last batch wherever the response is full.
    const count = Math.floor(head.readInt32BE(recordBytesAt) / batch.bytes.length) * batch.records;
    if (error !== 0 || baseOffset !== offset || count === 0) {
      throw new Error(`the broker returned error ${error} and ${count} records from ${baseOffset} on, not ${offset}`);
    }
    expected = lengthBytes + head.readInt32BE(0);
    records += count;
    offset += count;
    const endOffset = Number(head.readBigInt64BE(errorAt + 2));
    if (offset >= Math.min(endOffset, fetchedRecordsMax)) offset = 0;
  };
  return {
    start: () => void socket.write(requestFor(0)),
    take(bytes, isOver) {
      if (arrived < head.length) {
        bytes.copy(head, arrived);
        if (arrived + bytes.length >= head.length) begin();
      }
      arrived += bytes.length;
      if (arrived < head.length || arrived < expected) return true;
      if (arrived > expected) throw new Error('a response was longer than announced');
      arrived = 0;
      if (!isOver) socket.write(requestFor(offset));
      return !isOver;
    },
    get records() {
      return records;
    },
  };
}

/** Runs the producer or the consumer, and returns the records in a second. */
export async function brokerLoad(
  client: typeof producer,
  { port, topic }: BrokerTopic,
  durationMs: number,
): Promise<number> {
  const buffer = Buffer.allocUnsafe(inputBytes);
  let take = (_bytes: Buffer): void => {};
  const callback = (count: number): boolean => {
    take(buffer.subarray(0, count));
    return true;
  };
  const socket = connect({ host: '127.0.0.1', port, noDelay: true, onread: { buffer, callback } });
  await once(socket, 'connect');
  const load = client(socket, topic);
  const startMs = performance.now();
  try {
    await new Promise<void>((resolve, reject) => {
      take = (bytes) => {
        try {
          if (!load.take(bytes, performance.now() >= startMs + durationMs)) resolve();
        } catch (error) {
          reject(error);
        }
      };
      socket.once('error', reject);
      socket.once('end', () => reject(new Error('the broker closed the connection')));
      socket.setTimeout(patienceMs, () => reject(new Error('the broker does not respond')));
      load.start();
    });
    return (1_000 * load.records) / (performance.now() - startMs);
  } finally {
    socket.destroy();
  }
}

export function kafkaPortOf(stage: Stage): number {
  return Number(stage.kafka.brokerList.split(':')[1]);
}

/** Java's compilers need about ten million records, which is more than the usual warm-up has. */
export async function warmUpKafka(stage: Stage, client: typeof producer, topic: string): Promise<void> {
  await brokerLoad(client, { port: kafkaPortOf(stage), topic }, stage.size(12_000));
  flushDisks();
}
