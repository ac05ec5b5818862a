import { setMaxListeners } from 'node:events';
import { type TypeList, withTypes } from '../formats/documents/types/types.ts';
import { plain } from '../formats/format.ts';
import { keepPastType } from '../kafka/follow/kept-past.ts';
import type { Log, RecordSlices } from '../kafka/log.ts';
import { type Aggregates, type Group, parseGroup, type Where } from '../query/javascript.ts';
import { parseQuery, type Query, queryLimitMax } from '../query/query.ts';
import { Backoff, pause, systemClock } from '../runtime/clock.ts';
import { BitacoraError, type FatalError } from '../runtime/errors.ts';
import { Metrics } from '../runtime/metrics.ts';
import { checkFixed } from '../runtime/options/fixed-settings.ts';
import type { StoredValue } from '../store/store.ts';
import { otherTopic, TableApi, type Write } from '../table/api/table-api.ts';
import { openTable as makeTable } from '../table/open-table.ts';
import { contentTypeOf } from '../table/protocol/records.ts';
import type { ChangePage, QueryResult, Table, WatchPosition, Written as WrittenRecord } from '../table/table.ts';
import { ttlMsMax } from '../table/write/write-checks.ts';
import { DecodedValues, type Entry } from './decoded-values.ts';
import { type DefaultsOption, Kafka, type KafkaOptions, noAnswer, whileOpen } from './kafka.ts';
import {
  type LiveCountOptions,
  type LiveEntries,
  type LiveFindOptions,
  type LiveGroupOptions,
  type LiveGroups,
  type LiveOptions,
  type LiveParts,
  type LiveResult,
  liveResults,
} from './live.ts';
import { Openable, whenOpen } from './openable.ts';
import {
  type ChangesOptions,
  type CountOptions,
  changesTexts,
  checkedTypes,
  columnListOf,
  countTexts,
  type FindOptions,
  findTexts,
  type GroupOptions,
  groupTexts,
  type Indexes,
  indexListOf,
  refuseIncludes,
  refuseNodeSettings,
} from './queries.ts';
import {
  asBuffer,
  bytes,
  type Format,
  type FormatOf,
  formatOf,
  givenValue,
  type KeysByValue,
  keysByValue,
  queriedAs,
  searchedAs,
  string,
} from './value-formats.ts';

export type { ChangesOptions };

/** The result of a write, with the partition and offset of its record. */
export type Written = Omit<WrittenRecord, 'key'>;

/** How much of the topic has been read since the start. */
export interface Progress {
  readonly offsetsDone: number;
  readonly offsetsTotal: number;
}

interface TableOptions<V, K> extends DefaultsOption {
  readonly topic: string;
  /** By default, values are bytes. */
  readonly value?: Format<V> | FormatOf<V>;
  /** By default, keys are text. */
  readonly key?: Format<K> | FormatOf<K>;
  /**
   * Called for a value that cannot be decoded. It returns a substitute, or undefined to treat the key as missing.
   * Without this callback, such reads throw.
   */
  readonly onUndecodable?: (error: UndecodableError) => V | undefined;
  /** Creates the topic with this many partitions if it does not exist. */
  readonly createWithPartitions?: number;
  /**
   * How long Kafka should keep old values for an undo, in milliseconds or as a time such as `'7d'`. A topic that this
   * call creates gets it as `min.compaction.lag.ms`, and one day by default. If an existing topic keeps less than this
   * option says, the logger gets a warning.
   */
  readonly keepPast?: number | string;
  /** Open the topic although Kafka deletes its old records. A value vanishes when Kafka deletes its record. */
  readonly allowRetention?: boolean;
  /**
   * Makes queries compare fields as times or numbers, such as `{ ts: 'time', created: 'epoch_ms', price: 'number' }`.
   * Values stay as they are.
   */
  readonly types?: TypeList;
  /**
   * The fields to index, such as `['ean', ['category', 'price']]`. Indexes make `find` and `count` fast, and never
   * change results.
   */
  readonly indexes?: Indexes;
  /**
   * The fields to decode and cache for queries before the table opens. Any other field is cached by the first query
   * that scans it.
   */
  readonly columns?: readonly string[];
  /** Keeps a snapshot in this file, so that the next start need not read the whole topic. */
  readonly snapshotPath?: string;
  /** Called while the topic is read for the first time. */
  readonly onProgress?: (progress: Progress) => void;
}

/** The options of a table, with either a shared `Kafka` or the options to connect to Kafka. */
export type OpenTableOptions<V, K> = TableOptions<V, K> & ({ readonly kafka: Kafka } | KafkaOptions);

/** An event of `changes`. It has the same form as an event of the client's `watch`. */
export type TableChange<V, K, Reason = 'deleted' | 'expired'> =
  | ({ readonly type: 'put'; readonly key: K } & Entry<V>)
  | {
      readonly type: 'delete';
      readonly key: K;
      readonly partition: number;
      readonly offset: number;
      readonly reason: Reason;
    }
  | { readonly type: 'synced' }
  | { readonly type: 'reset' };

/**
 * An event of `changes` with `where`. A key whose value stops matching gets a `delete` event with the reason
 * `unmatched`.
 */
type MatchChange<V, K> = TableChange<V, K, 'deleted' | 'expired' | 'unmatched'>;

/** The error for a stored value that the table's format cannot decode. */
export class UndecodableError extends BitacoraError {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;

  constructor(topic: string, key: Buffer, { value, partition, offset }: StoredValue, cause: unknown) {
    const place = `at offset ${offset} of partition ${partition} of topic "${topic}"`;
    const detail = `The value ${place} is not in the format of the table: ${(cause as Error).message}. To go on, set onUndecodable.`;
    super('value_mismatch', detail, { cause });
    this.name = 'UndecodableError';
    this.key = key;
    this.value = value;
    this.topic = topic;
    this.partition = partition;
    this.offset = offset;
  }
}

const valueBytesMax = 1024 * 1024;
const snapshotEveryMs = 60_000;
const progressEveryMs = 500;
const pageEntries = 500;
/** How long to wait for a change before looking again whether the table was closed. */
const waitMs = 10_000;
const noBytes = Buffer.alloc(0);
const local = { level: 'local' } as const;
const anyKey = Buffer.from('any');

/**
 * Refuses the options that a write does not know. The clients take conditions, and ignoring one here could overwrite a
 * value. An undefined `onlyIf` counts too, because `get` returns undefined for a missing key.
 */
function refuseOptions(method: string, options: object, advice: string): void {
  const name = Object.entries(options).find(([each, value]) => value !== undefined || each === 'onlyIf')?.[0];
  if (name === undefined) return;
  throw new BitacoraError('parameter_unknown', `A table's ${method} has no option "${name}"; ${advice}.`);
}

/**
 * Reads a topic into memory. Resolves when the table has everything that the topic held. Rejects with a
 * `BitacoraError`.
 */
export async function openTable<V = Buffer, K = string>(options: OpenTableOptions<V, K>): Promise<TopicTable<V, K>> {
  return whenOpen(new TopicTable(options));
}

/**
 * A topic as a map in this process. All errors are of the class `BitacoraError`, with a `code` that
 * docs/reference/OPERATIONS.md explains.
 */
export class TopicTable<V, K = string> extends Openable {
  readonly #options: OpenTableOptions<V, K>;
  readonly #kafka: Kafka;
  readonly #value: Format<V>;
  readonly #key: Format<K>;
  readonly #byValue: KeysByValue<K> | undefined;
  readonly #log: Log;
  readonly #table: Table;
  readonly #api: TableApi;
  readonly #decoded: DecodedValues<V>;
  readonly #closing = new AbortController();
  readonly #stopWaiting: () => void;
  /** Resolves when the table has read all records that the topic held. */
  readonly opened: Promise<void>;

  constructor(options: OpenTableOptions<V, K>) {
    super();
    const { topic, createWithPartitions, snapshotPath } = options;
    this.#options = options;
    refuseNodeSettings(options);
    const indexes = indexListOf(options.indexes ?? []);
    const { keepPast } = options;
    const keepPastMs = keepPast === undefined ? undefined : keepPastMsOf(keepPast ?? 0);
    checkFixed(options);
    const types = checkedTypes(options.types ?? {});
    const columns = columnListOf(options.columns ?? []);
    this.#kafka = 'kafka' in options ? options.kafka : new Kafka(options);
    const { client, logger, writeTimeoutMs } = this.#kafka;
    // The casts are safe: if the options name no format, `V` and `K` default to `Buffer` and `string`.
    this.#value = formatOf(options.value ?? (bytes as Format<unknown> as Format<V>), {
      topic,
      part: 'value',
      logger,
    });
    this.#key = formatOf(options.key ?? (string as Format<unknown> as Format<K>), {
      topic,
      part: 'key',
      logger,
    });
    this.#byValue = keysByValue(this.#key);
    this.#decoded = new DecodedValues((this.#key as Format<unknown>) === string);
    const queried = queriedAs(this.#value, indexes.length + columns.length > 0);
    let fail = (_error: BitacoraError): void => {};
    const failed = new Promise<never>((_, reject) => {
      fail = reject;
    });
    this.#log = client.topic(topic);
    this.#table = makeTable({
      topic,
      log: this.#log,
      format: {
        ...(this.#byValue?.format ?? { ...plain, key: searchedAs(this.#key) }),
        value: withTypes(queried, types),
      },
      indexes,
      columns,
      partitions: createWithPartitions ?? 1,
      keepPastMs,
      whyNotCreate: async () =>
        createWithPartitions === undefined
          ? `topic "${topic}" does not exist. Create it, or set createWithPartitions`
          : undefined,
      retention: { isAllowed: options.allowRetention === true, option: 'allowRetention: true' },
      partitioner: 'auto',
      ordered: true,
      snapshots: snapshotPath === undefined ? undefined : { path: snapshotPath, intervalMs: snapshotEveryMs },
      isOwner: false,
      prepare: (records: RecordSlices) => this.#prepare(records),
      valueBytesMax,
      readTimeoutMs: writeTimeoutMs,
      writeTimeoutMs,
      readyLagMaxMs: Number.POSITIVE_INFINITY,
      clock: systemClock,
      logger,
      metrics: new Metrics({ process: false }),
      onFatal: (error: FatalError) => fail(new BitacoraError('topic_unusable', error.message, { cause: error })),
    });
    this.#table.store.listeners.add(this.#decoded);
    // Each waiting call of `changes` adds a listener to this signal.
    setMaxListeners(0, this.#closing.signal);
    this.#api = new TableApi(this.#table);
    this.#stopWaiting = whileOpen(() => {
      const { state, reason } = this.#table.status();
      if (state === 'connecting' || state === 'degraded') fail(noAnswer(reason));
    });
    this.opened = Promise.race([failed, this.#open()]);
    // `openTable` reports a failure to open, and reads report later failures.
    this.opened.catch(() => {});
    failed.catch(() => {});
  }

  get topic(): string {
    return this.#options.topic;
  }

  /** How many keys have a value. */
  get size(): number {
    return this.#table.rowCount;
  }

  /**
   * Tells whether the table is current, and if not, why, as text for people. While Kafka is down, reads continue from
   * memory, and only `ageMs` grows: the time since Kafka last confirmed that memory has all records. It is infinite
   * while the topic is read from its beginning.
   */
  get status(): {
    readonly isReady: boolean;
    readonly lagMs: number;
    readonly ageMs: number;
    readonly reason: string | undefined;
  } {
    const { ready, lagMs, ageMs = Number.POSITIVE_INFINITY, reason } = this.#table.status();
    return { isReady: ready && !this.isClosed, lagMs, ageMs, reason };
  }

  /**
   * Returns the key's entry from memory, without waiting. Throws `not_caught_up` while the topic has to be read again,
   * because somebody recreated it.
   */
  get(key: K): Entry<V> | undefined;
  get(key: K, options?: object): Entry<V> | undefined {
    if (options !== undefined) refuseIncludes(options);
    const name = this.#decoded.areKeysText ? (key as string) : this.#bytesOf(key)?.toString('latin1');
    const known = name === undefined ? undefined : this.#decoded.get(name);
    if (known !== undefined || name === undefined) return known;
    const entry = this.fresh(key);
    if (entry !== undefined) this.#decoded.keep(name, entry);
    return entry;
  }

  has(key: K): boolean {
    return this.get(key) !== undefined;
  }

  /**
   * All entries whose keys begin with the prefix, in the order of the keys' bytes. Entries that are written during the
   * loop may be included.
   */
  async *entries(options: Pick<ChangesOptions, 'prefix'> = {}): AsyncGenerator<[K, Entry<V>], void> {
    refuseIncludes(options);
    const { prefix = noBytes } = options;
    const range = { prefix: Buffer.from(prefix as string), limit: pageEntries };
    let after: Buffer | undefined;
    const checkTopic = this.#topicCheck();
    do {
      const page = await this.#whenReady(async () =>
        (await (await this.#api.scans.rows({ ...range, after }, local)).first())(),
      );
      checkTopic();
      for (const [key, stored] of page.entries) {
        const name = this.#nameOf(key);
        const entry = name && this.#entryOf(key, stored);
        if (entry !== undefined) yield [name!.key, entry];
      }
      after = page.after;
    } while (after !== undefined);
  }

  /**
   * Yields the entries whose values match a filter. They are read in pages, and each page shows the table at one
   * moment. An entry whose sort fields change between two pages may be yielded twice, or not at all.
   */
  async *find(options: FindOptions = {}): AsyncGenerator<[K, Entry<V>], void> {
    const texts = findTexts(options);
    const query = parseQuery({ ...texts, limit: undefined });
    let left = texts.limit;
    let after: Query['after'];
    const checkTopic = this.#topicCheck();
    do {
      const page = await this.#query({ ...query, after, limit: Math.min(left, queryLimitMax) });
      checkTopic();
      for (const [key, stored] of page.entries) {
        const name = this.#nameOf(key);
        const entry = name && this.#entryOf(key, stored);
        if (entry === undefined) continue;
        left -= 1;
        yield [name!.key, entry];
      }
      after = page.after;
    } while (after !== undefined && left > 0);
  }

  /** How many values match a filter. */
  async count(options: CountOptions = {}): Promise<number> {
    return (await this.#query(parseQuery(countTexts(options)))).count!;
  }

  /**
   * Groups the values that match a filter, and yields the groups. They are read in pages, and the table may change
   * between two pages.
   */
  async *groups<By extends string = never, Values extends Aggregates = Record<never, never>>(
    options: GroupOptions<By, Values>,
  ): AsyncGenerator<Group<By, Values>, void> {
    const texts = groupTexts(options);
    const query = parseQuery({ ...texts, limit: undefined });
    let left = texts.limit;
    let after: Query['after'];
    const checkTopic = this.#topicCheck();
    do {
      const page = await this.#query({ ...query, after, limit: Math.min(left, queryLimitMax) });
      checkTopic();
      for (const json of page.groups!) yield parseGroup(json) as Group<By, Values>;
      left -= page.groups!.length;
      after = page.after;
    } while (after !== undefined && left > 0);
  }

  /**
   * Yields the result of a query, and each later one that differs. A slow loop gets only the latest. Ends with `break`,
   * `signal`, or when the table is closed.
   */
  live(options: LiveCountOptions): AsyncGenerator<{ readonly count: number }, void>;
  live<By extends string = never, Values extends Aggregates = Record<never, never>>(
    options: LiveGroupOptions<By, Values>,
  ): AsyncGenerator<LiveGroups<By, Values>, void>;
  live(options?: LiveFindOptions): AsyncGenerator<LiveEntries<[K, Entry<V>]>, void>;
  live(options: LiveOptions = {}): AsyncGenerator<LiveResult<[K, Entry<V>]>, void> {
    const entryOf: LiveParts<[K, Entry<V>]>['entryOf'] = ({ key, stored }) => {
      const name = this.#nameOf(key);
      const entry = name && this.#entryOf(key, stored);
      return entry && [name!.key, entry];
    };
    const whenReady = (attempt: () => Promise<void>) => this.#whenReady(attempt);
    return liveResults({ api: this.#api, closing: this.#closing.signal, whenReady, entryOf }, options);
  }

  #query(query: Query): Promise<QueryResult> {
    return this.#whenReady(() => this.#api.queries.result(query, local));
  }

  /**
   * Yields the entries that exist, then `synced`, then every change. Ends with `break`, or when the table is closed.
   */
  changes(options: ChangesOptions & { readonly where: Where }): AsyncGenerator<MatchChange<V, K>, void>;
  changes(options?: ChangesOptions): AsyncGenerator<TableChange<V, K>, void>;
  async *changes(options: ChangesOptions = {}): AsyncGenerator<MatchChange<V, K>, void> {
    const { filter, texts } = parseQuery(changesTexts(options));
    const { signal } = this.#closing;
    const leaving = new AbortController();
    const query = options.where === undefined ? undefined : this.#api.watches.filter(filter, leaving.signal);
    const prefix = texts.prefix ?? noBytes;
    const next = await this.#api.watches.rows({ prefix });
    const expiries = this.#api.watches.expiries(prefix, leaving.signal);
    let after: WatchPosition | 'start' | 'now' = (options.initial ?? true) ? 'start' : 'now';
    let isSynced = false;
    try {
      while (!signal.aborted) {
        try {
          const request = { after, query, expiries, limit: pageEntries, waitMs: isSynced ? waitMs : 0, signal };
          const page: ChangePage = await this.#whenReady(() => next(request));
          for (const { key, record, gone, isUnmatched } of page.changes) {
            const { partition, offset } = record;
            const name = this.#nameOf(key);
            if (name === undefined) continue;
            const entry = gone === undefined ? this.#entryOf(key, record) : undefined;
            yield entry === undefined
              ? { type: 'delete', ...name, partition, offset, reason: isUnmatched ? 'unmatched' : (gone ?? 'deleted') }
              : { type: 'put', ...name, ...entry };
          }
          after = page.position;
          if (!page.isCurrent || isSynced) continue;
          isSynced = true;
          yield { type: 'synced' };
        } catch (error) {
          if (signal.aborted) return;
          if (!(error instanceof BitacoraError) || error.code !== 'position_gone') throw error;
          after = 'start';
          isSynced = false;
          yield { type: 'reset' };
        }
      }
    } finally {
      leaving.abort();
    }
  }

  /**
   * Writes a value. Resolves when all in-sync replicas have it and `get` returns it. After the error
   * `write_outcome_unknown`, Kafka may or may not have it.
   */
  async put(key: K, value: V, { ttlMs, ...others }: { readonly ttlMs?: number } = {}): Promise<Written> {
    refuseOptions('put', others, 'it takes only ttlMs');
    if (ttlMs !== undefined && !Number.isFinite(ttlMs)) {
      throw new BitacoraError('parameter_invalid', 'ttlMs must be a finite number of milliseconds.');
    }
    return this.#write(key, await givenValue(this.#value, value), ttlMs);
  }

  delete(key: K): Promise<Written>;
  async delete(key: K, options: object = {}): Promise<Written> {
    refuseOptions('delete', options, 'it takes none');
    return this.#write(key, null, undefined);
  }

  /** Returns a check for each page of a loop. It throws if the page is from another topic than the first. */
  #topicCheck(): () => void {
    let first: string | undefined;
    return () => {
      const { topicId } = this.#api;
      first ??= topicId;
      if ((topicId ?? first) !== first) throw otherTopic('The loop', 'Begin it again.');
    };
  }

  async #write(key: K, value: Write['value'], ttlMs: number | undefined): Promise<Written> {
    const text = this.#byValue?.textOf(key);
    const given = text === undefined ? asBuffer(await this.#key.encode(key)) : { text };
    this.#checkOpen();
    // Unlike a node's APIs, this accepts any finite time to live. It may be negative, for example if it was computed
    // from a deadline that has passed.
    const expiresAtMs =
      ttlMs === undefined ? undefined : Math.max(1, Date.now() + Math.min(Math.ceil(ttlMs), ttlMsMax));
    const { key: _, ...written } = await this.#api.writes.one({ key: given, value, expiresAtMs }, 'applied');
    return written;
  }

  /**
   * Not part of the public interface. Resolves when the table has applied all records that the partition had at the
   * time of the call.
   */
  async reach(partition: number): Promise<void> {
    // Use the high watermarks, because the last stable offset lags a few milliseconds behind a commit.
    const ends = await this.#log.highWatermarks();
    const positions = new Map([[partition, ends[partition] ?? 0]]);
    await this.#api.reads.readExactly(anyKey, { level: 'session', positions });
  }

  protected override async end(): Promise<void> {
    this.#closing.abort();
    await this.#table.stop();
    this.#stopWaiting();
    if (!('kafka' in this.#options)) await this.#kafka.close();
  }

  async #open(): Promise<void> {
    const { onProgress } = this.#options;
    let isReady = false;
    await this.#table.run();
    const ready = this.#table.replica.caughtUp.then(() => {
      isReady = true;
    });
    while (!isReady && !this.isClosed) {
      await Promise.race([ready, pause(systemClock, progressEveryMs, this.#closing.signal)]);
      const { progress } = this.#table.status();
      if (progress !== undefined) onProgress?.(progress);
    }
    // Values from a snapshot have not passed through `prepare`, so their schemas must be fetched now.
    if (this.#options.snapshotPath !== undefined) await this.#prepareStored();
    const { keys, columns } = this.#table;
    await this.#whenReady(() => keys.indexed());
    while (columns?.isPreparing && !this.isClosed) await pause(systemClock, 10, this.#closing.signal);
  }

  async #prepareStored(): Promise<void> {
    const key = this.#key;
    const value = this.#value;
    if (key.prepare === undefined && value.prepare === undefined) return;
    const scan = await this.#whenReady(() => this.#api.scans.bytes({}, local));
    for await (const entries of scan.all()) {
      await Promise.all(
        entries.flatMap(([name, stored]) => [key.prepare?.(name), value.prepare?.(stored.value, stored.contentType)]),
      );
    }
  }

  /** Retries while the keys are being sorted, or the topic is read again. */
  async #whenReady<T>(attempt: () => Promise<T>): Promise<T> {
    const backoff = new Backoff(10, 500);
    for (;;) {
      this.#checkOpen();
      try {
        return await attempt();
      } catch (error) {
        const isTransient =
          error instanceof BitacoraError && (error.code === 'scan_not_ready' || error.code === 'not_caught_up');
        if (!isTransient || this.#table.status().state === 'refused') throw error;
        await pause(systemClock, backoff.nextMs(), this.#closing.signal);
      }
    }
  }

  #checkOpen(): void {
    if (this.isClosed) throw new BitacoraError('shutting_down', 'The table was closed.');
  }

  /** Not part of the public interface. Works like `get`, but decodes a new copy of the value for each call. */
  fresh(key: K): Entry<V> | undefined {
    const bytes = this.#bytesOf(key);
    if (bytes === undefined) return undefined;
    // This read is synchronous, because it asks no peers and demands no consistency level.
    const { found } = this.#api.reads.readExactly(bytes) as { found: StoredValue | undefined };
    return found && this.#entryOf(bytes, found);
  }

  /**
   * Returns the bytes under which the key is stored. If the table compares keys in decoded form, this needs a look-up,
   * and returns undefined if the row does not exist.
   */
  #bytesOf(key: K): Buffer | undefined {
    this.#checkOpen();
    if (this.#byValue !== undefined) return this.#api.reads.keyAtOnce(this.#byValue.textOf(key));
    const encoded = this.#key.encode(key);
    if (!(encoded instanceof Promise)) return asBuffer(encoded);
    throw new BitacoraError('parameter_invalid', 'The format of the keys takes time to encode them. Use `entries`.');
  }

  /** Lets the formats fetch what they need to decode these records, such as schemas. */
  #prepare({ count, buffer, headers, ...at }: RecordSlices): Promise<unknown> | undefined {
    const key = this.#key;
    const value = this.#value;
    if (key.prepare === undefined && value.prepare === undefined) return undefined;
    const waits: Promise<unknown>[] = [];
    const wait = (needed: Promise<unknown> | undefined) => needed && waits.push(needed.catch(() => {}));
    for (let i = 0; i < count; i += 1) {
      const keyStart = at.keyStarts[i]!;
      const valueStart = at.valueStarts[i]!;
      if (at.keyLengths[i]! > 0) wait(key.prepare?.(buffer.subarray(keyStart, keyStart + at.keyLengths[i]!)));
      if (at.valueLengths[i]! < 0) continue;
      const own = headers?.get(i);
      wait(value.prepare?.(buffer.subarray(valueStart, valueStart + at.valueLengths[i]!), own && contentTypeOf(own)));
    }
    return waits.length === 0 ? undefined : Promise.all(waits);
  }

  /** Decodes a key. Returns undefined if it is not in the key format, and the table then leaves it out. */
  #nameOf(key: Buffer): { readonly key: K } | undefined {
    try {
      return { key: this.#key.decode(key) };
    } catch {
      return undefined;
    }
  }

  #entryOf(key: Buffer, stored: StoredValue): Entry<V> | undefined {
    const { partition, offset, timestampMs, expiresAtMs, contentType } = stored;
    let value: V | undefined;
    try {
      value = this.#value.decode(stored.value, contentType);
    } catch (cause) {
      // Fetch the schema again, because it may have been unavailable when the record arrived.
      void this.#value.prepare?.(stored.value, contentType)?.catch(() => {});
      const error = new UndecodableError(this.topic, key, stored, cause);
      if (this.#options.onUndecodable === undefined) throw error;
      value = this.#options.onUndecodable(error);
      if (value === undefined) return undefined;
    }
    return { value, partition, offset, timestampMs, expiresAtMs };
  }
}

function keepPastMsOf(keepPast: number | string): number {
  const ms = keepPastType.parse(String(keepPast));
  if (ms === undefined) throw new TypeError(`keepPast must be ${keepPastType.label}`);
  return ms;
}
