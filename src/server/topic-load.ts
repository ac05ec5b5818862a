import type { TableFormat } from '../formats/format.ts';
import { type SchemaFiles, tableFormat } from '../formats/formats.ts';
import { findRows } from '../formats/packed-rows.ts';
import { type RegistryConnection, SchemaRegistry } from '../formats/registry.ts';
import { textOfJson } from '../formats/text-of-json.ts';
import { KafkaClient } from '../kafka/client.ts';
import { defaultPastMs, keptPastFault } from '../kafka/follow/kept-past.ts';
import { unfit, whyUnchecked } from '../kafka/follow/topic-guard.ts';
import { type Log, RecordRun, type TopicDescription } from '../kafka/log.ts';
import type { KafkaConnection } from '../kafka/options.ts';
import { partitioners } from '../kafka/partitioner.ts';
import { loadRecord } from '../kafka/side-topic.ts';
import type { TableSettings } from '../node/table-settings.ts';
import { membersSuffix } from '../runtime/access.ts';
import { systemClock as clock, pause } from '../runtime/clock.ts';
import { BitacoraError, FatalError } from '../runtime/errors.ts';
import { createLogger } from '../runtime/logger.ts';
import { Metrics } from '../runtime/metrics.ts';
import { rankMs } from '../store/copies.ts';
import type { TableApi, Write } from '../table/api/table-api.ts';
import { maxMessageBytesFor } from '../table/key-limits.ts';
import { headersOf } from '../table/protocol/records.ts';
import type { Table } from '../table/table.ts';
import { SideTopic } from '../table/write/side-topic.ts';
import { checkConversion, checkHash, checkTtl, checkValueSize } from '../table/write/write-checks.ts';
import { checkWrittenKey } from '../table/write/written-key.ts';

export interface TopicLoadOptions
  extends Pick<
    TableSettings,
    'topic' | 'keyFormat' | 'valueFormat' | 'kafkaPartitions' | 'partitioner' | 'allowRetention'
  > {
  readonly keepPast?: number | undefined;
  readonly kafka: KafkaConnection;
  readonly schemaRegistry: RegistryConnection | undefined;
  readonly schemaFiles?: SchemaFiles | undefined;
  readonly valueBytesMax: number;
  /** Each row expires this long after it is written, or earlier if it has an expiry of its own. */
  readonly ttlMs?: number | undefined;
  /**
   * Set this if the caller will list the topic's existing keys with `TopicLoad.storedKeys`. The load then reads the
   * topic into memory and sorts its keys.
   */
  readonly listsKeys: boolean;
}

/**
 * A row to write, or a key to delete. For a deletion, `json` is null, and `key` must be one of the strings that
 * `storedKeys` has listed.
 */
interface Entry {
  readonly key: string;
  readonly json: string | null;
  readonly expiresAtMs?: number | undefined;
  readonly contentType?: string | undefined;
}

interface Failure {
  readonly index: number;
  readonly code: string;
  readonly detail: string;
}

const timeoutMs = 30_000;
const lookEveryMs = 50;
/** The bytes that a record batch needs besides the key and value. They are subtracted from the topic's size limit. */
const recordOverheadBytes = 128;
const logger = createLogger('silent', { terminal: false });
const bytesFormats: readonly string[] = ['auto', 'bytes', 'string'];

/**
 * Writes rows straight to a topic for `bitacora load --topic`, as a node with these settings would. It reads the topic
 * into memory only when necessary: existing records may decide the partition and the bytes of a key, and the schema of
 * a value.
 */
export class TopicLoad {
  readonly name: string;
  readonly hasKeyFormat: boolean;
  readonly hasJsonKeys: boolean;
  readonly hasValueFormat: boolean;
  readonly keyDoubt: { readonly hasRegistry: boolean; readonly isDatedAhead: (key: Buffer) => boolean } | undefined;
  valueBytesMax: number;
  readonly #options: TopicLoadOptions;
  readonly #kafka: KafkaClient;
  readonly #log: Log;
  readonly #side: SideTopic;
  readonly #registry: SchemaRegistry | undefined;
  readonly #format: TableFormat;
  /** Keeps the process alive during the load. The clock's timers would not prevent it from exiting. */
  readonly #keepAliveTimer = setInterval(() => {}, 2 ** 30);
  readonly #startedMs = clock.nowMs();
  #description: TopicDescription | undefined;
  #table: Table | undefined;
  #api: TableApi | undefined;

  /** Inspects the topic and prepares the load. It neither creates the topic nor writes to it. */
  static async open(options: TopicLoadOptions): Promise<TopicLoad> {
    if (options.ttlMs !== undefined) checkTtl(options.ttlMs);
    const load = new TopicLoad(options);
    try {
      await load.#inspectTopic();
      return load;
    } catch (error) {
      await load.close();
      throw error;
    }
  }

  private constructor(options: TopicLoadOptions) {
    const { topic, keyFormat: key, valueFormat: value, schemaRegistry, schemaFiles } = options;
    this.name = `topic "${topic}"`;
    this.valueBytesMax = options.valueBytesMax;
    this.#options = options;
    this.#kafka = new KafkaClient({ connection: options.kafka, writeTimeoutMs: timeoutMs, clock, logger });
    this.#log = this.#kafka.topic(topic);
    this.#side = new SideTopic({
      log: this.#log.beside(membersSuffix),
      recreates: () => false,
      timeoutMs,
      clock,
      logger,
    });
    const registry = schemaRegistry && new SchemaRegistry(schemaRegistry, { clock, logger });
    this.#registry = registry;
    this.#format = tableFormat({ topic, key, value, registry, schemaFiles });
    this.hasKeyFormat = this.#format.keyValues !== undefined;
    this.hasJsonKeys = key === 'json' || key === 'connect';
    const doubt = { hasRegistry: registry !== undefined, isDatedAhead: (bytes: Buffer) => this.#isDatedAhead(bytes) };
    this.keyDoubt = key === 'auto' || key === 'json' ? doubt : undefined;
    this.hasValueFormat = this.#format.value.followsStored === true || ![...bytesFormats, 'json'].includes(value);
  }

  async storedKeys(): Promise<Set<string>> {
    const ids = new Set<string>();
    if (this.#api === undefined) return ids;
    const scan = await this.#api.scans.rows({ keysOnly: true }, { level: 'linearizable' });
    for await (const entries of scan.all()) for (const [key] of entries) ids.add(key.toString('latin1'));
    return ids;
  }

  async check(rows: readonly Entry[]): Promise<readonly string[]> {
    const table = this.#api;
    const keys = await (table === undefined
      ? Promise.all(rows.map((row) => this.#checkWithoutTable(row)))
      : table.writes.plan(rows.map((row) => this.#writeOf(row))));
    return keys.map((key) => key.toString('latin1'));
  }

  /** A warning if the topic exists, and keeps less of the past than `keepPast` asks for. */
  get warning(): string | undefined {
    const fault = this.#description && keptPastFault(this.#description, this.#options.keepPast);
    return fault && `${fault.problem} ${fault.advice}`;
  }

  /**
   * Marks the load as started, so that nodes know that the topic is incomplete. Then creates the topic if it is
   * missing.
   */
  async begin(): Promise<void> {
    await this.#mark('started');
    if (this.#description !== undefined) return;
    const { kafkaPartitions: partitions, keepPast: keepPastMs, valueBytesMax } = this.#options;
    await this.#log.create({
      partitions,
      keepPastMs,
      defaultPastMs,
      maxMessageBytes: maxMessageBytesFor(valueBytesMax),
    });
    // Wait until Kafka shows the topic, because brokers learn of a new topic one after the other.
    const untilMs = clock.monotonicMs() + timeoutMs;
    while ((await this.#describe()) === undefined) {
      if (clock.monotonicMs() > untilMs) throw new FatalError(`Kafka does not show the new ${this.name}: try again`);
      await pause(clock, lookEveryMs);
    }
  }

  async write(entries: readonly Entry[]): Promise<readonly Failure[]> {
    const table = this.#api;
    const nowMs = clock.nowMs();
    const outcomes = await Promise.allSettled(
      entries.map((entry) => {
        try {
          return table === undefined ? this.#append(entry, nowMs) : table.writes.one(this.#writeOf(entry), 'logged');
        } catch (error) {
          return Promise.reject(error);
        }
      }),
    );
    const failures: Failure[] = [];
    for (const [index, outcome] of outcomes.entries()) {
      if (outcome.status === 'fulfilled') continue;
      if (!(outcome.reason instanceof BitacoraError)) throw outcome.reason;
      failures.push({ index, code: outcome.reason.code, detail: outcome.reason.detail });
    }
    return failures;
  }

  /**
   * Writes packed rows as they are. Returns undefined, and writes nothing, if the load uses a table, a key or value
   * format, or an expiry.
   */
  async writeBlock({ bytes }: { readonly bytes: Buffer }): Promise<readonly Failure[] | undefined> {
    if (this.#table !== undefined || this.hasKeyFormat || this.hasValueFormat) return undefined;
    if (this.#options.ttlMs !== undefined) return undefined;
    const runs = new Map<number, { readonly run: RecordRun; readonly indexes: number[] }>();
    const hasOnePartition = this.#description!.partitions === 1;
    const timestampMs = clock.nowMs();
    let left = 0;
    findRows(bytes, {
      add: (keyStart, keyEnd, valueStart, valueEnd) => {
        const partition = hasOnePartition ? 0 : this.#partitionOf(bytes.subarray(keyStart, keyEnd));
        let own = runs.get(partition);
        if (own === undefined) {
          own = { run: Object.assign(new RecordRun(bytes), { partition, timestampMs }), indexes: [] };
          runs.set(partition, own);
        }
        own.run.add(keyStart, keyEnd, valueStart, valueEnd);
        own.indexes.push(left++);
      },
    });
    const failures: Failure[] = [];
    return new Promise((resolve) => {
      for (const { run, indexes } of runs.values()) {
        this.#log.beginAppend(run, clock.monotonicMs() + timeoutMs, (outcome, from, count) => {
          if (outcome instanceof BitacoraError) {
            const { code, detail } = outcome;
            for (const index of indexes.slice(from, from + count)) failures.push({ index, code, detail });
          }
          left -= count;
          if (left === 0) resolve(failures.sort((a, b) => a.index - b.index));
        });
      }
    });
  }

  finish(): Promise<void> {
    return this.#mark('finished');
  }

  async close(): Promise<void> {
    await Promise.all([this.#side.stop(), (this.#table ?? this.#log).stop()]);
    this.#registry?.stop();
    await this.#kafka.stop();
    clearInterval(this.#keepAliveTimer);
  }

  #isDatedAhead(key: Buffer): boolean {
    if (this.#table === undefined || this.#description!.partitions === 1) return false;
    const nowMs = clock.nowMs();
    return this.#table.store.copies(key, nowMs).some(({ timestampMs }) => rankMs(timestampMs) >= nowMs);
  }

  async #inspectTopic(): Promise<void> {
    const { topic, listsKeys } = this.#options;
    if (topic.endsWith(membersSuffix)) {
      throw new FatalError(`nodes use topics that end in ${membersSuffix} for themselves: choose another name`);
    }
    if (this.#format.deletions !== undefined) {
      throw new FatalError('a table with the format debezium follows a database: load the rows there');
    }
    const description = await this.#describe();
    await this.#side.refresh();
    this.#checkSide();
    if (description === undefined) return;
    const hasRecords = (await this.#log.ends()).some(({ earliest, end }) => end > earliest);
    const { keyValues, value } = this.#format;
    const mayDecide = description.partitions > 1 || keyValues?.areUnique === false || value.followsStored;
    const hasAgreement = this.#side.records.of(description.topicId) !== undefined;
    if (hasAgreement || (hasRecords && (listsKeys || mayDecide))) await this.#readTopic();
  }

  async #describe(): Promise<TopicDescription | undefined> {
    const description = await this.#log.describe();
    if (description === undefined) return undefined;
    const retention = { isAllowed: this.#options.allowRetention, option: 'ALLOW_RETENTION=true' };
    const problem = unfit(description, { retention }) ?? whyUnchecked(description, retention);
    if (problem !== undefined) throw new FatalError(problem);
    this.valueBytesMax = Math.min(this.valueBytesMax, description.maxMessageBytes - recordOverheadBytes);
    this.#description = description;
    return description;
  }

  async #readTopic(): Promise<void> {
    const { topic, kafkaPartitions: partitions, partitioner, allowRetention, listsKeys } = this.#options;
    // The table's code is imported only here, because it is slow to import and most loads need no table.
    const { openTable } = await import('../table/open-table.ts');
    const { TableApi } = await import('../table/api/table-api.ts');
    let fault: FatalError | undefined;
    const table = openTable({
      topic,
      format: this.#format,
      log: this.#log,
      partitions,
      partitioner,
      ordered: listsKeys,
      whyNotCreate: async () => `${this.name} was deleted during the load`,
      retention: { isAllowed: allowRetention, option: 'ALLOW_RETENTION=true' },
      isOwner: false,
      valueBytesMax: this.valueBytesMax,
      readTimeoutMs: 20 * timeoutMs,
      writeTimeoutMs: timeoutMs,
      readyLagMaxMs: Number.POSITIVE_INFINITY,
      clock,
      logger,
      metrics: new Metrics({ process: false }),
      onFatal: (error) => {
        fault = error;
      },
    });
    this.#table = table;
    await table.run();
    for (let answeredAtMs = clock.monotonicMs(); ; await pause(clock, lookEveryMs)) {
      const { state, logAnswers, reason } = table.status();
      if (fault !== undefined) throw fault;
      if (state === 'serving') break;
      if (logAnswers && state !== 'refused') answeredAtMs = clock.monotonicMs();
      if (clock.monotonicMs() - answeredAtMs > timeoutMs) throw new FatalError(`cannot read ${this.name}: ${reason}`);
    }
    await table.keys.indexed();
    this.#api = new TableApi(table);
  }

  async #mark(state: 'started' | 'finished'): Promise<void> {
    await this.#side.append(loadRecord(state, this.#startedMs));
    this.#checkSide();
  }

  #checkSide(): void {
    const { refusal } = this.#side;
    if (refusal === undefined) return;
    throw new FatalError(`cannot tell nodes whether the load of ${this.name} has finished: ${refusal}`);
  }

  #textOf(json: string): Buffer {
    return Buffer.from(textOfJson(json, this.#options.valueFormat));
  }

  /**
   * Encodes one row and writes it directly to Kafka. `bitacora load` does not read the topic into memory if the
   * existing records cannot affect how rows are written. It then has no table to write through, and uses this method.
   */
  #append(entry: Entry, nowMs: number): Promise<unknown> {
    const format = this.#format;
    const text = this.#textOf(entry.json!);
    const key = this.hasKeyFormat ? format.key.bytesOf(Buffer.from(entry.key), 'text') : Buffer.from(entry.key);
    const value = this.hasValueFormat ? format.value.bytesOf(text, 'text') : text;
    const append = (key: Buffer, value: Buffer): Promise<unknown> => {
      const contentType = value === text ? entry.contentType : undefined;
      const headers = headersOf({ expiresAtMs: this.#expiryOf(entry, nowMs), contentType }, undefined);
      return this.#log.append({ partition: this.#partitionOf(key), key, value, timestampMs: nowMs, headers });
    };
    if (!(key instanceof Promise || value instanceof Promise)) return append(key, value);
    return Promise.all([key, value]).then((bytes) => append(...bytes));
  }

  #expiryOf({ expiresAtMs }: Entry, nowMs: number): number | undefined {
    const { ttlMs } = this.#options;
    return ttlMs === undefined ? expiresAtMs : Math.min(nowMs + ttlMs, expiresAtMs ?? Number.POSITIVE_INFINITY);
  }

  #partitionOf(key: Buffer): number {
    const { partitions } = this.#description!;
    const { partitioner } = this.#options;
    return partitions === 1 ? 0 : partitioners[partitioner === 'auto' ? 'murmur2' : partitioner](key, partitions);
  }

  /** Checks a row's key and value when the load has not read the topic into memory. Returns the bytes of the key. */
  async #checkWithoutTable({ key: text, json, contentType }: Entry): Promise<Buffer> {
    const key = await this.#format.key.bytesOf(Buffer.from(text), 'text');
    const given = this.#textOf(json!);
    const value = await this.#format.value.bytesOf(given, 'text');
    if (value !== given) checkConversion(contentType);
    checkHash({ key, value, contentType });
    checkWrittenKey(key, this.#format);
    checkValueSize({ key, value }, this.valueBytesMax);
    return key;
  }

  #writeOf(entry: Entry): Write {
    const { key, json, contentType } = entry;
    if (json !== null) {
      const expiresAtMs = this.#expiryOf(entry, clock.nowMs());
      return {
        key: { text: Buffer.from(key) },
        value: { text: this.#textOf(json), form: 'text' },
        expiresAtMs,
        contentType,
      };
    }
    const bytes = Buffer.from(key, 'latin1');
    const { keyValues } = this.#format;
    // This entry deletes a key. If the key was encoded with a schema, give it to the table as text, not as bytes. The
    // table adds the headers that name a key's schema only when it encodes the key itself, and the tombstone needs
    // those headers.
    const hasSchema = keyValues?.mayHaveValue(bytes) && typeof keyValues.valueOf(bytes, false) === 'string';
    return { key: hasSchema ? { text: Buffer.from(keyValues!.textOf(bytes)) } : bytes, value: null };
  }
}
