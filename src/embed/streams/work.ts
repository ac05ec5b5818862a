import type { RecordHeaders } from '../../kafka/log.ts';
import { partitioners } from '../../kafka/partitioner.ts';
import type { EncodableRecord } from '../../kafka/protocol/batch-encoder.ts';
import type { PartitionRecords } from '../../kafka/write/transactional-writer.ts';
import { cloneOf, isExactNumber } from '../json-numbers.ts';
import type { TopicTable } from '../topic-table.ts';
import { asBuffer, type Format } from '../value-formats.ts';
import type { Step, StreamRecord, TablePlan } from './plan.ts';

/** Processes the records of one partition. */
export interface Work {
  /** The format of the input values. */
  readonly format: Format<unknown>;
  /** Whether so much is buffered that the caller should commit it and call `begin`. */
  readonly isFull: boolean;
  /**
   * Starts afresh, and drops all results that are buffered in memory. Call it before the first record, after a failure,
   * and after a commit if `isFull` is set.
   */
  begin(): Promise<void>;
  /** Processes one value. If a user's function throws, the error passes through and nothing has changed. */
  take(value: unknown, source: SourceRecord): void;
  /**
   * Returns the output records for the values that `take` has processed since the last call. The caller must write them
   * to Kafka.
   */
  written(): Promise<readonly PartitionRecords[]>;
}

export interface SourceRecord {
  readonly record: StreamRecord;
  readonly keyBytes: Buffer | null;
  readonly valueBytes: Buffer;
  readonly headers: RecordHeaders | undefined;
}

/** Records to write to one topic. */
export class TopicOutbox {
  readonly #topic: string;
  #partitions = new Map<number, (EncodableRecord | Promise<EncodableRecord>)[]>();
  size = 0;

  constructor(topic: string) {
    this.#topic = topic;
  }

  add(partition: number, record: EncodableRecord | Promise<EncodableRecord>): void {
    this.size += 1;
    const records = this.#partitions.get(partition);
    if (records === undefined) this.#partitions.set(partition, [record]);
    else records.push(record);
  }

  /** Removes and returns all records, by partition. */
  async take(): Promise<readonly PartitionRecords[]> {
    const partitions = [...this.#partitions];
    this.clear();
    const topic = this.#topic;
    return Promise.all(
      partitions.map(async ([partition, records]) => {
        const isEncoded = records.every((record) => !(record instanceof Promise));
        return { topic, partition, records: isEncoded ? (records as EncodableRecord[]) : await Promise.all(records) };
      }),
    );
  }

  clear(): void {
    this.size = 0;
    this.#partitions = new Map();
  }
}

/** The limit on buffered results. It is needed because `flatMap` may make many records out of one. */
const waitingMax = 50_000;

const noBytes = Buffer.alloc(0);

export interface RouteOptions {
  /** The name of an empty header that each result gets. */
  readonly mark: string | undefined;
  readonly format: Format<unknown>;
  readonly steps: readonly Step[];
  /** The format of the results, or undefined if values are written as they were read. */
  readonly changedFormat: Format<unknown> | undefined;
  /** Computes the new key. If it is undefined, records keep their keys. */
  readonly keyOf: TablePlan['keyOf'] | undefined;
  readonly target: { readonly topic: string; readonly partitions: number };
}

/**
 * Applies a stream's `filter`, `map` and `flatMap` functions to the records of its source topic, and buffers the
 * results for another topic.
 */
export class Route implements Work {
  readonly format: Format<unknown>;
  readonly #options: RouteOptions;
  readonly #outbox: TopicOutbox;

  constructor(options: RouteOptions) {
    this.format = options.format;
    this.#options = options;
    this.#outbox = new TopicOutbox(options.target.topic);
  }

  get isFull(): boolean {
    return this.#outbox.size > waitingMax;
  }

  async begin(): Promise<void> {
    this.#outbox.clear();
  }

  take(value: unknown, source: SourceRecord): void {
    const { steps, changedFormat, keyOf, target, mark } = this.#options;
    const { record, keyBytes, valueBytes } = source;
    const { timestampMs } = record;
    // Headers may describe the value's format, so a changed value does not keep them.
    const kept = changedFormat === undefined ? source.headers : undefined;
    const headers = mark === undefined ? kept : [...(kept ?? []), [mark, noBytes] as const];
    const results: unknown[] = [];
    advance(steps, 0, value, record, results);
    const records = results.map((result) => {
      const key = keyOf === undefined ? keyBytes : groupKey(keyOf(result, record));
      const bytes = changedFormat === undefined ? valueBytes : changedFormat.encode(result);
      // Records without keys stay together by their source partition.
      const partition = key === null ? record.partition : partitioners.murmur2(key, target.partitions);
      return {
        partition: partition % target.partitions,
        encoded: withValue(bytes, { key, timestampMs, ...(headers && { headers }) }),
      };
    });
    for (const { partition, encoded } of records) this.#outbox.add(partition, encoded);
  }

  written(): Promise<readonly PartitionRecords[]> {
    return this.#outbox.take();
  }
}

export interface FoldOptions {
  readonly format: Format<unknown>;
  readonly resultFormat: Format<unknown>;
  readonly plan: TablePlan;
  readonly table: TopicTable<unknown>;
  readonly partition: number;
  /**
   * Whether a key keeps its previous result if the user's `reduce` function throws. To ensure that, the function gets a
   * copy of the previous result, because it may modify its argument before it throws.
   */
  readonly keepsFailedResults: boolean;
}

/**
 * The limits on a `Fold`'s cache of `reduce` results, in keys and in bytes. Beyond either limit, the results are
 * committed to the output topic and the cache is cleared. The `Fold` then reads earlier results from the output table.
 */
const resultsMax = 500_000;
const resultBytesMax = 128 * 1024 * 1024;

/**
 * Reduces the values of each key to one result, for one partition of the internal topic that regroups a stream's values
 * by key. The results go to the output table's partition with the same number.
 */
export class Fold implements Work {
  readonly format: Format<unknown>;
  readonly #options: FoldOptions;
  /**
   * Caches the latest `reduce` result of each changed key, because the output table may not have read it back from
   * Kafka yet. A deleted key maps to undefined.
   */
  readonly #results = new Map<string, unknown>();
  #changed = new Set<string>();
  /** The bytes of the results that were written since `begin`. */
  #bytes = 0;

  constructor(options: FoldOptions) {
    this.format = options.format;
    this.#options = options;
  }

  get isFull(): boolean {
    return this.#results.size > resultsMax || this.#bytes > resultBytesMax;
  }

  async begin(): Promise<void> {
    const { table, partition } = this.#options;
    await table.reach(partition);
    this.#results.clear();
    this.#changed.clear();
    this.#bytes = 0;
  }

  take(value: unknown, { record }: SourceRecord): void {
    const { plan, table, keepsFailedResults } = this.#options;
    const key = record.key!;
    let result = this.#results.get(key);
    if (result === undefined && !this.#results.has(key)) result = table.fresh(key)?.value;
    // The user's `reduce` function may modify the result that it gets. So a key without a result starts from a copy of
    // the initial value. With `keepsFailedResults`, a key's previous result is copied too.
    if (result === undefined) {
      const { initial } = plan;
      result = Buffer.isBuffer(initial) ? Buffer.from(initial) : cloneOf(initial);
    } else if (keepsFailedResults) result = this.#copy(result);
    this.#results.set(key, returned('reduce', plan.fold(result, value, record)));
    this.#changed.add(key);
  }

  async written(): Promise<readonly PartitionRecords[]> {
    const { resultFormat, table, partition } = this.#options;
    const outbox = new TopicOutbox(table.topic);
    const timestampMs = Date.now();
    const changed = this.#changed;
    this.#changed = new Set();
    for (const name of changed) {
      const result = this.#results.get(name);
      const key = Buffer.from(name);
      const isDeleted = result === undefined;
      outbox.add(
        partition,
        isDeleted ? { key, value: null, timestampMs } : withValue(resultFormat.encode(result), { key, timestampMs }),
      );
    }
    const written = await outbox.take();
    for (const { records } of written) for (const { value } of records) this.#bytes += value?.length ?? 0;
    return written;
  }

  #copy(result: unknown): unknown {
    if (typeof result !== 'object') return result;
    const { resultFormat } = this.#options;
    const encoded = resultFormat.encode(result);
    // Copy the result by encoding and decoding it. If encoding is asynchronous, clone the result instead. That is safe,
    // because only the formats of a schema registry are asynchronous, and they decode to plain data.
    if (!(encoded instanceof Promise)) return resultFormat.decode(Buffer.from(encoded));
    encoded.catch(() => {});
    return cloneOf(result);
  }
}

function advance(steps: readonly Step[], from: number, start: unknown, record: StreamRecord, results: unknown[]): void {
  let value = start;
  for (let at = from; at < steps.length; at += 1) {
    const { name, apply } = steps[at]!;
    const result = returned(name, apply(value, record));
    if (name === 'flatMap') {
      for (const each of result as Iterable<unknown>) advance(steps, at + 1, each, record, results);
      return;
    }
    if (name === 'map') value = result;
    else if (!result) return;
  }
  results.push(value);
}

function returned(name: string, result: unknown): unknown {
  if (result instanceof Promise) {
    result.catch(() => {});
    throw new TypeError(`the function of ${name} returned a promise, but the functions of a stream must not wait`);
  }
  return result;
}

function groupKey(key: unknown): Buffer {
  if (typeof key === 'string' && key !== '') return Buffer.from(key);
  // A long id in JSON has the same key as its digits in a string.
  if (isExactNumber(key)) return Buffer.from(String(key));
  throw new TypeError(`groupBy needs a text that is not empty, not ${JSON.stringify(key)}`);
}

function withValue(
  value: Uint8Array | Promise<Uint8Array>,
  rest: Omit<EncodableRecord, 'value'>,
): EncodableRecord | Promise<EncodableRecord> {
  if (value instanceof Promise) {
    const record = value.then((bytes) => ({ ...rest, value: asBuffer(bytes) }));
    // `TopicOutbox.take` reports a failure to encode.
    record.catch(() => {});
    return record;
  }
  return { ...rest, value: asBuffer(value) };
}
