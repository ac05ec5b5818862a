import {
  type Aggregates,
  checkOptions,
  fieldNames,
  type Group,
  groupJson,
  parseExactly,
  parseGroup,
  type Where,
  whereJson,
} from '../query/javascript.ts';
import { getOrAdd } from '../runtime/maps.ts';
import { checkFixed } from '../runtime/options/fixed-settings.ts';
import { OwnWrites, type Reached, WriteCheck } from '../web/own-writes.ts';
import { TopicSessions, withTopicId } from '../web/topic-ids.ts';
import type { AnyRelated, Include, Including, Strict } from '../web/types.ts';
import {
  addressesOf,
  type Bytes,
  bytesOf,
  checkWriteOptions,
  choiceOf,
  conditionOf,
  contentTypeOf,
  countOf,
  flagOf,
  listOf,
  optionalBytesOf,
  tableOf,
  timeoutOf,
  tokenOf,
  ttlOf,
  withTopic,
} from './arguments.ts';
import { CallQueue, type Identified } from './call-queue.ts';
import { DatabaseError, errorOf } from './errors.ts';
import { includeText, refuseInclude } from './includes.ts';
import { SessionPositions } from './session.ts';
import type {
  ConnectOptions,
  Consistency,
  CountOptions,
  Entry,
  GroupOptions,
  ManyWriteOptions,
  Match,
  PutOptions,
  QueryOptions,
  ReadOptions,
  ScannedEntry,
  ScannedKey,
  ScanRange,
  Write,
  WriteOptions,
  Written,
} from './types.ts';
import { type Change, type MatchChange, Watches, type WatchOptions } from './watches.ts';
import type {
  ConsistencySymbol,
  CountedData,
  EachFailure,
  EachReading,
  EachWritten,
  GroupPageData,
  PositionData,
  QueryFactsData,
  QueryPageData,
  ReadingData,
  ScanPageData,
  WaitSymbol,
  WriteData,
  WrittenData,
} from './wire/database-data.ts';

export type { Aggregate, Aggregates, Every, Group, Where } from '../query/javascript.ts';
export type { Include } from '../web/types.ts';
export type { Bytes, OnlyIf } from './arguments.ts';
export type { TlsOptions } from './connection.ts';
export { DatabaseError } from './errors.ts';
export type * from './types.ts';
export type { Change, MatchChange, WatchOptions } from './watches.ts';

/**
 * Maps the name of each relation that a query may `include` to the type of its rows. It is the user's type argument
 * `Related`. If the user has given none, it is `AnyRelated`, which allows any relation name.
 */
type Declared<Related> = unknown extends Related ? AnyRelated : Related;

const writeOptions = ['onlyIf', 'wait', 'ttlMs', 'contentType'];
const defaultTimeoutMs = 15_000;
/** A scan asks for this many entries per page. The node may return fewer. */
const pageEntries = 1_000;
/** Without an index, each page of a sorted query reads the whole table, so pages are as large as a node allows. */
const queryPageEntries = 5_000;
const readOptions = ['consistency', 'maxStaleMs'];
const noBytes = Buffer.alloc(0);
const waits: Readonly<Record<'applied' | 'logged', WaitSymbol>> = { applied: 'APPLIED', logged: 'LOGGED' };
const consistencies: Readonly<Record<Consistency, ConsistencySymbol>> = {
  session: 'SESSION',
  local: 'LOCAL',
  linearizable: 'LINEARIZABLE',
};

/**
 * The writes of all clients in this thread, by their option `nodes`. A client has only one table, so other clients make
 * the writes that its view or its included tables must show.
 */
const writesByNodes = new Map<string, OwnWrites>();

/** Connects to the first node that answers. Rejects with a `DatabaseError` when none does within `timeoutMs`. */
export async function connect<Row = unknown, Related = unknown>(
  options: ConnectOptions,
): Promise<Client<Row, Related>> {
  const client = new Client<Row, Related>(options);
  try {
    await client.ping();
    return client;
  } catch (error) {
    await client.close();
    throw error;
  }
}

/**
 * A client of a bitacora cluster. It is connected to one node at a time, and fails over to the next node when that one
 * stops, hangs or cannot serve. Its reads carry the positions that it has seen, so that no node returns older data. If
 * the topic is recreated, truncated or swapped, the client starts a new session by itself. A scan or a query
 * whose topic is replaced between two pages rejects with `position_unknown`.
 *
 * Calls are sent in the order in which they are made, without waiting for each other's responses. Every method rejects
 * with a `DatabaseError`, or with a `TypeError` for invalid arguments. The client retries reads at other nodes, but
 * gives up after some refusals. It retries a write only if a node said that it did nothing, and no later write of the
 * same key was made. A write that was sent and not answered rejects with `write_outcome_unknown`.
 *
 * `Row` is the type of the values that `query` returns, and `Related` has the types of included rows:
 * `{ customer: Customer; lines: Line[] }`.
 */
export class Client<Row = unknown, Related = unknown> {
  readonly #calls: CallQueue;
  readonly #sessions = new TopicSessions(() => new SessionPositions());
  readonly #sessionTopicId = (): string | undefined => this.#sessions.topicId;
  readonly #ownWrites: OwnWrites;
  readonly #check = new WriteCheck();
  readonly #table: string | null;
  readonly #watches: Watches;

  constructor(options: ConnectOptions) {
    checkFixed(options);
    const { nodes, timeoutMs = defaultTimeoutMs, table, token, tls } = options;
    this.#table = tableOf(table);
    const common = {
      nodes: addressesOf(nodes),
      token: tokenOf(token),
      tls: tls === true ? {} : tls || undefined,
      sessions: this.#sessions,
    };
    this.#calls = new CallQueue({ ...common, timeoutMs: timeoutOf(timeoutMs), table: this.#table });
    this.#watches = new Watches(common, this.#table);
    this.#ownWrites = getOrAdd(writesByNodes, nodes.join(), () => new OwnWrites());
  }

  /** Resolves when a node has answered. */
  async ping(): Promise<void> {
    await this.#calls.call({ message: '', bytes: 0, parameters: () => null });
  }

  /** The value of the key, or undefined if there is none. */
  async get(key: Bytes, options: ReadOptions = {}): Promise<Entry | undefined> {
    const bytes = bytesOf('key', key);
    const level = levelOf('get', options);
    const maxStaleMs = boundOf(options);
    const consistency = sentLevel(level, maxStaleMs);
    // The objects here and in `#entryOf` list every member, because object spread would take half of a call's time.
    const table = this.#table;
    const parameters = () => ({ table, key: bytes, consistency, positions: this.#positionsFor(level), maxStaleMs });
    const reading = (await this.#calls.call({
      message: 'get',
      // Once the client has written, local reads stay at the current node, because others may lack its writes.
      key: level === 'LOCAL' && this.#calls.hasWritten ? undefined : bytes,
      bytes: bytes.length,
      parameters,
      topicId: this.#topicIdFor(level),
    })) as Identified<ReadingData>;
    return this.#entryOf(reading, reading.topicId);
  }

  /**
   * Returns one outcome for each key, in order. All keys that the node has in memory are read from the same state of
   * the table.
   */
  async getMany(keys: readonly Bytes[], options: ReadOptions = {}): Promise<PromiseSettledResult<Entry | undefined>[]> {
    const list = listOf('keys', keys).map((key) => bytesOf('key', key));
    const level = levelOf('getMany', options);
    const maxStaleMs = boundOf(options);
    const consistency = sentLevel(level, maxStaleMs);
    const table = this.#table;
    const parameters = () => ({ table, keys: list, consistency, positions: this.#positionsFor(level), maxStaleMs });
    const call = { message: 'multiGet', bytes: sizeOf(list), parameters, topicId: this.#topicIdFor(level) } as const;
    const results = (await this.#calls.call(call)) as Identified<EachReading[]>;
    checkCount(results, list.length, 'internal', 500);
    return results.map((each) =>
      'bitacora.rpc.Reading' in each
        ? { status: 'fulfilled', value: this.#entryOf(each['bitacora.rpc.Reading'], results.topicId) }
        : rejectedBy(each),
    );
  }

  /**
   * Iterates over the entries of a range in byte order of their keys, and fetches them page by page. Concurrent writes
   * may or may not be included. A key that exists during the whole scan is returned exactly once. The scan continues at
   * another node if its node fails. With `keysOnly`, no values are sent.
   */
  scan(range: ScanRange & { readonly keysOnly: true }): AsyncGenerator<ScannedKey, void>;
  scan(range?: ScanRange & { readonly keysOnly?: false }): AsyncGenerator<ScannedEntry, void>;
  async *scan(
    range: ScanRange & { readonly keysOnly?: boolean } = {},
  ): AsyncGenerator<ScannedKey | ScannedEntry, void> {
    const level = levelOf('scan', range);
    const maxStaleMs = boundOf(range);
    const bounds = {
      table: this.#table,
      prefix: bytesOf('prefix', range.prefix ?? noBytes),
      fromKey: optionalBytesOf('from', range.from),
      toKey: optionalBytesOf('to', range.to),
      keysOnly: flagOf('keysOnly', range.keysOnly ?? false),
      consistency: sentLevel(level, maxStaleMs),
      maxStaleMs,
    };
    let after = optionalBytesOf('after', range.after);
    let cursorTopicId: string | undefined;
    let left = range.limit === undefined ? Number.POSITIVE_INFINITY : countOf('limit', range.limit);
    do {
      const page = { ...bounds, after, limit: Math.min(left, pageEntries) };
      const bytes = sizeOf([page.prefix, page.fromKey, page.toKey, after].flatMap((bound) => bound ?? []));
      const parameters = () => ({ ...page, positions: this.#positionsFor(level) });
      const found = (await this.#calls.call({
        message: 'scan',
        bytes,
        parameters,
        topicId: this.#topicIdFor(level),
        cursorTopicId,
      })) as Identified<ScanPageData>;
      cursorTopicId ??= found.topicId;
      checkPage(found, page);
      this.#sawAll(found);
      for (const entry of found.entries) {
        const { value, expiresAtMs, contentType, ...version } = entry;
        const rest = withTopic(
          { expiresAtMs: expiresAtMs ?? undefined, contentType: contentType ?? undefined },
          found.topic,
        );
        yield withTopicId(value === null ? { ...version, ...rest } : { ...version, ...rest, value }, found.topicId);
      }
      left -= found.entries.length;
      after = found.after;
    } while (after !== null && left > 0);
  }

  /**
   * Iterates over the entries whose values match a filter, and fetches them page by page. The query continues at
   * another node if its node fails. An entry whose sort fields change meanwhile may be returned twice, or not at all.
   * With `include`, each entry has related rows of other tables in `included`.
   */
  query<T = Row, const I extends Include<T, Declared<Related>> = Include<T, Declared<Related>>>(
    options: QueryOptions & { readonly include: I & Strict<I, Include<T, Declared<Related>>> },
  ): AsyncGenerator<Match<T> & Including<Declared<Related>, I>, void>;
  query<T = Row>(options?: QueryOptions): AsyncGenerator<Match<T>, void>;
  async *query(options: QueryOptions & { readonly include?: unknown } = {}): AsyncGenerator<Match, void> {
    checkOptions('query', options, ['where', 'sort', 'fields', 'include', 'limit', 'prefix', ...readOptions]);
    const include = options.include === undefined ? undefined : includeText(options.include);
    const message = include === undefined ? 'query' : 'queryIncluding';
    const query = {
      ...this.#filterOf(options),
      sort: fieldNames('sort', options.sort ?? []),
      fields: options.fields === undefined ? null : fieldNames('fields', options.fields),
      include,
    };
    for await (const page of this.#pages(message, query, options.limit, (each: QueryPageData) => each.entries)) {
      for (const {
        key,
        json,
        partition,
        offset,
        timestampMs,
        expiresAtMs,
        contentType,
        included,
        cut,
      } of page.entries) {
        const match: Match = {
          key,
          value: parseExactly(json),
          json,
          partition,
          offset,
          timestampMs,
          expiresAtMs: expiresAtMs ?? undefined,
          contentType: contentType ?? undefined,
        };
        if (included !== null) {
          Object.assign(match, { included: parseExactly(included) }, cut && { cut: cut.split(',') });
        } else if (include !== undefined) {
          throw wrongPage('query');
        }
        yield withTopicId(withTopic(match, page.topic), page.topicId);
      }
    }
  }

  /** Returns the number of entries that `query` would return. */
  async count(options: CountOptions = {}): Promise<number> {
    checkOptions('count', options, ['where', 'prefix', ...readOptions]);
    return (await this.#ask<CountedData>('count', this.#filterOf(options))).count;
  }

  /** Groups the entries that match a filter, and iterates over the groups. They are fetched page by page. */
  async *groups<By extends string = never, Values extends Aggregates = Record<never, never>>(
    options: GroupOptions<By, Values>,
  ): AsyncGenerator<Group<By, Values>, void> {
    checkOptions('groups', options, ['by', 'values', 'where', 'sort', 'limit', 'prefix', ...readOptions]);
    const request = {
      ...this.#filterOf(options),
      group: groupJson(options),
      sort: fieldNames('sort', options.sort ?? []),
    };
    for await (const page of this.#pages('groups', request, options.limit, (each: GroupPageData) => each.groups)) {
      for (const json of page.groups) yield parseGroup(json) as Group<By, Values>;
    }
  }

  /** Yields the pages of a result. `most` limits the items of all pages together. */
  async *#pages<Page extends QueryPageData | GroupPageData>(
    message: 'query' | 'queryIncluding' | 'groups',
    request: FilterRequest,
    most: number | undefined,
    itemsOf: (page: Page) => readonly unknown[],
  ): AsyncGenerator<Identified<Page>, void> {
    let left = most === undefined ? Number.POSITIVE_INFINITY : countOf('limit', most);
    let after: string | null = null;
    let cursorTopicId: string | undefined;
    do {
      const limit = Math.min(left, queryPageEntries);
      const page: Identified<Page> = await this.#ask<Page>(message, { ...request, after, limit }, cursorTopicId);
      cursorTopicId ??= page.topicId;
      const { length } = itemsOf(page);
      if (length > limit || (after !== null && page.after === after)) throw wrongPage('query');
      yield page;
      left -= length;
      after = page.after;
    } while (after !== null && left > 0);
  }

  #filterOf(options: CountOptions): FilterRequest {
    const { where, prefix = noBytes, consistency = 'session' } = options;
    return {
      table: this.#table,
      where: whereJson(where),
      prefix: bytesOf('prefix', prefix),
      consistency: choiceOf('consistency', consistencies, consistency),
      maxStaleMs: boundOf(options),
    };
  }

  async #ask<T extends QueryFactsData>(
    message: 'query' | 'queryIncluding' | 'count' | 'groups',
    request: FilterRequest & Record<string, unknown>,
    cursorTopicId?: string,
  ): Promise<Identified<T>> {
    const bytes = request.where.length + request.prefix.length + (request.include?.length ?? 0);
    const ask = async (consistency: ConsistencySymbol): Promise<T> => {
      const maxStaleMs = consistency === 'LINEARIZABLE' ? null : request.maxStaleMs;
      const sent = { ...request, consistency: sentLevel(consistency, maxStaleMs), maxStaleMs };
      const parameters = () => ({ ...sent, positions: this.#positionsFor(consistency) });
      const found = (await this.#calls.call({
        message,
        bytes,
        parameters,
        topicId: this.#topicIdFor(consistency),
        cursorTopicId,
      })) as T;
      this.#sawAll(found);
      return found;
    };
    if (request.consistency !== 'SESSION') return ask(request.consistency);
    const due = [...writesByNodes.values()].flatMap((writes) => writes.now());
    const found = await ask('SESSION');
    if (!this.#check.misses(due, reachedBy(found))) return found;
    const latest = await ask('LINEARIZABLE');
    this.#check.learn(due, reachedBy(latest));
    return latest;
  }

  /**
   * Watches one key, the keys with a prefix, or all keys. By default, it yields their current entries first. Then it
   * yields every change. The watch does not end by itself. If the node fails, the watch continues at another node, and
   * waits until one is available. `break` and `close` end the watch.
   */
  watch(options: WatchOptions & { readonly where: Where }): AsyncGenerator<MatchChange, void>;
  watch(options?: WatchOptions): AsyncGenerator<Change, void>;
  watch(options: WatchOptions = {}): AsyncGenerator<MatchChange, void> {
    return this.#watches.start(options);
  }

  async put(key: Bytes, value: Bytes, options: PutOptions = {}): Promise<Written> {
    checkWriteOptions(options, writeOptions);
    const { wait = 'applied', ttlMs, contentType } = options;
    const write = {
      table: this.#table,
      key: bytesOf('key', key),
      value: bytesOf('value', value),
      ttlMs: ttlOf(ttlMs),
      contentType: contentTypeOf(contentType),
      onlyIf: conditionOf(options),
      wait: choiceOf('wait', waits, wait),
    };
    const bytes = write.key.length + write.value.length;
    const { count } = this.#ownWrites;
    const written = await this.#calls.call({ message: 'put', bytes, writes: [write.key], parameters: () => write });
    return this.#writtenOf(written as WrittenData, count);
  }

  /** Deletes the key. The key need not exist. */
  delete(key: Bytes, options: WriteOptions = {}): Promise<Written> {
    return this.#change('remove', key, options);
  }

  /**
   * Sets the value to expire `ttlMs` from now, or never if `ttlMs` is undefined. The client does not send the value
   * again. Rejects with `key_not_found` if the key has no value.
   */
  expire(key: Bytes, ttlMs: number | undefined, options: WriteOptions = {}): Promise<Written> {
    return this.#change('expire', key, options, { ttlMs: ttlOf(ttlMs) });
  }

  async #change(message: 'remove' | 'expire', key: Bytes, options: WriteOptions, more: object = {}): Promise<Written> {
    checkWriteOptions(options, writeOptions);
    const { wait = 'applied' } = options;
    const onlyIf = conditionOf(options);
    const bytes = bytesOf('key', key);
    const common = { table: this.#table, key: bytes, wait: choiceOf('wait', waits, wait), onlyIf };
    const parameters = () => ({ ...common, ...more });
    const { count } = this.#ownWrites;
    const written = await this.#calls.call({ message, bytes: bytes.length, writes: [bytes], parameters });
    return this.#writtenOf(written as WrittenData, count);
  }

  /**
   * Makes several writes in one call, and returns the outcome of each, in order. Each write succeeds or fails by
   * itself, and the client does not retry a single write that failed. With `atomic`, the node makes all writes or none,
   * and the call rejects if it makes none.
   */
  async putMany(writes: readonly Write[], given: ManyWriteOptions = {}): Promise<PromiseSettledResult<Written>[]> {
    checkWriteOptions(given, ['wait', 'atomic']);
    const { wait = 'applied', atomic = false } = given;
    const list = listOf('writes', writes).map(dataOf);
    const options = { wait: choiceOf('wait', waits, wait), atomic: flagOf('atomic', atomic) };
    const parameters = { table: this.#table, writes: list, ...options };
    const keys = list.map(({ key }) => key);
    const bytes = sizeOf(keys) + sizeOf(list.flatMap(({ value }) => value ?? []));
    const call = { message: 'multiPut', bytes, writes: keys, parameters: () => parameters } as const;
    const { count } = this.#ownWrites;
    const results = (await this.#calls.call(call)) as Identified<EachWritten[]>;
    checkCount(results, list.length, 'write_outcome_unknown', 504);
    return results.map((each) =>
      'bitacora.rpc.Written' in each
        ? { status: 'fulfilled', value: this.#writtenOf(each['bitacora.rpc.Written'], count, results.topicId) }
        : rejectedBy(each, results.topicId),
    );
  }

  /**
   * Ends all watches, accepts no more calls, waits up to `timeoutMs` for those in progress, and closes the connections.
   */
  async close(): Promise<void> {
    await Promise.all([this.#watches.close(), this.#calls.close()]);
  }

  #positionsFor(level: ConsistencySymbol): readonly PositionData[] {
    return level === 'SESSION' ? this.#sessions.current.data() : [];
  }

  #topicIdFor(level: ConsistencySymbol): (() => string | undefined) | undefined {
    return level === 'SESSION' ? this.#sessionTopicId : undefined;
  }

  #sawAll({ positions, topic, topicId }: Identified<Pick<ScanPageData, 'positions' | 'topic'>>): void {
    const session = this.#sessions.of(topicId);
    for (const { partition, position } of positions) session.saw(partition, position, topic);
  }

  #entryOf({ found, source, partition, position, topic }: ReadingData, topicId: string | undefined): Entry | undefined {
    this.#sessions.of(topicId).saw(partition, position, topic);
    if (found === null) return undefined;
    const entry: Entry = {
      value: found.value,
      partition: found.partition,
      offset: found.offset,
      timestampMs: found.timestampMs,
      expiresAtMs: found.expiresAtMs ?? undefined,
      contentType: found.contentType ?? undefined,
      source: source === 'LOG' ? 'log' : 'peer',
    };
    return withTopicId(withTopic(entry, topic), topicId);
  }

  #writtenOf(written: Identified<WrittenData>, countBefore: number, topicId = written.topicId): Written {
    const { partition, offset, timestampMs, applied, topic } = written;
    this.#ownWrites.add(topic ?? this.#table ?? undefined, partition, offset + 1, countBefore);
    this.#sessions.of(topicId).saw(partition, offset + 1, topic);
    return withTopicId(withTopic({ partition, offset, timestampMs, applied }, topic), topicId);
  }
}

/**
 * Returns how far the node had read the included tables, and the table behind a view, whose positions name its topic.
 */
function reachedBy({ positions, tables = [] }: QueryFactsData & Partial<QueryPageData>): Reached[] {
  const viewed = positions[0]?.topic;
  return [...tables, ...(viewed ? [{ table: viewed, positions }] : [])].map((each) => ({
    topic: each.positions[0]?.topic ?? each.table,
    positions: each.positions.map(({ position }) => position),
  }));
}

function levelOf(method: string, options: ReadOptions): ConsistencySymbol {
  refuseInclude(method, options);
  const { consistency = 'session' } = options;
  return choiceOf('consistency', consistencies, consistency);
}

/** Returns the `maxStaleMs` to send. A linearizable read needs none. */
function boundOf({ maxStaleMs, consistency }: ReadOptions): number | null {
  if (maxStaleMs === undefined) return null;
  if (!Number.isInteger(maxStaleMs) || maxStaleMs < 1 || maxStaleMs >= 2 ** 31) {
    throw new TypeError(`maxStaleMs must be a whole number from 1 to ${2 ** 31 - 1}.`);
  }
  return consistency === 'linearizable' ? null : maxStaleMs;
}

/** Returns the level to send. A bounded read is a linearizable one that may skip its question to Kafka. */
function sentLevel(level: ConsistencySymbol, maxStaleMs: number | null): ConsistencySymbol {
  return maxStaleMs === null ? level : 'LINEARIZABLE';
}

function dataOf(write: Write): WriteData {
  const { key, value, ttlMs, contentType } = write;
  return {
    key: bytesOf('key', key),
    value: value === null ? null : bytesOf('value', value),
    ttlMs: ttlOf(ttlMs),
    contentType: contentTypeOf(contentType),
    onlyIf: conditionOf(write),
  };
}

function sizeOf(list: readonly Buffer[]): number {
  return list.reduce((bytes, { length }) => bytes + length, 0);
}

type FilterRequest = {
  readonly table: string | null;
  readonly where: string;
  readonly include?: string | undefined;
  readonly prefix: Buffer;
  readonly consistency: ConsistencySymbol;
  readonly maxStaleMs: number | null;
};

interface PageRequest {
  readonly after: Buffer | null;
  readonly limit: number;
  readonly keysOnly: boolean;
}

/**
 * Throws a `DatabaseError` if a scan's page does not match the request, or if its cursor does not advance, which would
 * make the scan loop forever.
 */
function checkPage({ entries, after: next }: ScanPageData, { after, limit, keysOnly }: PageRequest): void {
  const last = entries.at(-1)?.key ?? after;
  const isForward = next === null || last === null || Buffer.compare(next, last) >= 0;
  const isStill = next !== null && after !== null && Buffer.compare(next, after) <= 0;
  const matches = entries.length <= limit && entries.every(({ value }) => (value === null) === keysOnly);
  if (matches && isForward && !isStill) return;
  throw wrongPage('scan');
}

function wrongPage(message: 'scan' | 'query'): DatabaseError {
  return new DatabaseError('internal', `The node returned a page that does not match the ${message}.`, 500);
}

/** Throws a `DatabaseError` when the number of results is wrong: it is unknown which result belongs to which key. */
function checkCount(results: readonly unknown[], count: number, code: string, status: number): void {
  if (results.length === count) return;
  throw new DatabaseError(code, `The node returned ${results.length} results for ${count} keys.`, status);
}

function rejectedBy(failure: EachFailure, topicId?: string): PromiseRejectedResult {
  const reason = errorOf(failure);
  if (reason.current !== undefined) withTopicId(reason.current, topicId);
  return { status: 'rejected', reason };
}
