import { deserialize, serialize } from 'node:v8';
import { BitacoraError, type ErrorCode, errorTable } from '../runtime/errors.ts';
import { bounded, type Consistency, sessionOf } from '../table/consistency.ts';
import {
  type HolderAnswer,
  type HolderFeed,
  type HolderPage,
  type HolderQuery,
  type HolderQuestion,
  type HolderWatch,
  heldKeysMax,
  sharedPagesMax,
} from '../table/peers.ts';
import { strayKeysMax } from '../table/stray-keys.ts';
import { isCount, isList, isMark, isOptional, isText } from './json-checks.ts';
import { isFromOtherTopic, partitionsMax, type RawAnswer } from './peer-answer.ts';

// Encodes and parses the messages of `POST /rpc/cluster/keys`, by which a node reads from partitions that only other
// nodes keep. The request is JSON. The response is one line of JSON, followed by the bytes of all values, or
// by a feed's reply in V8's serialization, as the SQL process gets it.

type Fields = Readonly<Record<string, unknown>>;
type Copy = HolderAnswer['copies'][number][number];

const lineEnd = 0x0a;
const rangeBounds = ['prefix', 'from', 'to', 'after'] as const;
const pageEntriesMax = 500;
const changesMax = 10_000;
const watchedKeysMax = 5_000;

export function encodeQuestion(question: HolderQuestion): Buffer {
  const { topic, partitions, consistency, keys, withValues, timeoutMs } = question;
  const { level } = consistency;
  const bound = level === 'linearizable' ? consistency.bound : undefined;
  const seen = sessionOf(consistency);
  const text = JSON.stringify({
    topic,
    maxAgeMs: question.maxAgeMs,
    partitions,
    level,
    positions: seen && [...seen],
    maxStaleMs: bound?.maxStaleMs,
    withValues,
    valueBytesMax: question.valueBytesMax,
    timeoutMs: Math.ceil(timeoutMs),
    keys: keys.map(base64Of),
    ...subjectOf(question),
  });
  return Buffer.from(text);
}

/** Returns the members of a request's JSON that only this kind of question has. */
function subjectOf(question: HolderQuestion): object {
  if (question.kind === 'keys') return {};
  if (question.kind === 'strays') return { listsStrays: true };
  if (question.kind === 'watch') return { watch: { ...question.watch, keys: watchedTexts(question.watch.keys) } };
  if (question.kind === 'query') return { query: withKeysAsTexts(question.query) };
  if (question.kind === 'pages') return { pages: question.pages.map(withKeysAsTexts) };
  if (question.kind === 'feed') return { feed: withKeysAsTexts(question.feed) };
  if (question.kind === 'meant') {
    const { meant, needsAllKeys } = question;
    return { meant: { texts: meant.texts.map(base64Of), keys: meant.keys.map(base64Of) }, needsAllKeys };
  }
  const bounds = Object.fromEntries(rangeBounds.map((name) => [name, question.range[name]?.toString('base64')]));
  const range = { ...bounds, limit: question.range.limit, byValue: question.range.byValue || undefined };
  return { range, orders: question.orders, example: question.example && base64Of(question.example) };
}

/** Parses the body of a request to a holder. Returns undefined if it is invalid. */
export function parseQuestion(body: Fields): HolderQuestion | undefined {
  const { topic, partitions, level, positions = [], keys, withValues, range, meant, query, orders, example } = body;
  if (typeof topic !== 'string' || !isList(partitions, isCount) || partitions.length > partitionsMax) return undefined;
  if (!isList(keys, isText) || typeof withValues !== 'boolean' || !isList(positions, isPair)) return undefined;
  if (level !== 'local' && level !== 'session' && level !== 'linearizable') return undefined;
  const { timeoutMs, maxStaleMs, maxAgeMs, valueBytesMax } = body;
  if (!isCount(timeoutMs) || !isOptional(maxStaleMs, isCount)) return undefined;
  if (!isOptional(maxAgeMs, isCount) || !isOptional(valueBytesMax, isCount)) return undefined;
  const session = { level: 'session', positions: new Map(positions) } as const;
  const isBounded = level === 'linearizable' && maxStaleMs !== undefined;
  const consistency: Consistency = isBounded ? bounded(session, maxStaleMs) : level === 'session' ? session : { level };
  // Further keys are ignored, which is safe because a response may always omit the last ones.
  const first = keys.slice(0, heldKeysMax);
  const asked = { topic, partitions, consistency, keys: first.map(bytesOf), withValues, timeoutMs };
  const limits = { ...(maxAgeMs !== undefined && { maxAgeMs }), ...(valueBytesMax !== undefined && { valueBytesMax }) };
  const question = { ...asked, ...limits };
  if (query !== undefined) {
    const parsed = queryOf(query);
    return parsed && { ...question, kind: 'query', query: parsed };
  }
  if (body.pages !== undefined) {
    const pages =
      Array.isArray(body.pages) && body.pages.length <= sharedPagesMax ? body.pages.map(queryOf) : undefined;
    return pages?.every((page) => page !== undefined) ? { ...question, kind: 'pages', pages } : undefined;
  }
  if (meant !== undefined) {
    const { texts, keys: others } = (meant ?? {}) as Fields;
    if (!isList(texts, isText) || !isList(others, isText)) return undefined;
    const parsed = { texts: texts.map(bytesOf), keys: others.map(bytesOf) };
    return { ...question, kind: 'meant', meant: parsed, needsAllKeys: body.needsAllKeys === true };
  }
  if (body.feed !== undefined) {
    const feed = feedOf((body.feed ?? {}) as Fields);
    return feed && { ...question, kind: 'feed', feed };
  }
  if (body.watch !== undefined) {
    const watch = watchOf((body.watch ?? {}) as Fields);
    return watch && { ...question, kind: 'watch', watch };
  }
  if (body.listsStrays === true) return { ...question, kind: 'strays' };
  if (range === undefined) return { ...question, kind: 'keys' };
  const { limit, byValue, ...bounds } = (range ?? {}) as Fields;
  if (!isCount(limit) || limit < 1 || limit > pageEntriesMax) return undefined;
  const given = rangeBounds.filter((name) => bounds[name] !== undefined);
  if (!given.every((name) => isText(bounds[name]))) return undefined;
  return {
    ...question,
    kind: 'range',
    ...(isList(orders, isNames) && { orders }),
    ...(isText(example) && { example: bytesOf(example) }),
    range: {
      limit,
      ...(byValue === true && { byValue }),
      ...Object.fromEntries(given.map((name) => [name, bytesOf(bounds[name] as string)])),
    },
  };
}

function queryOf(query: unknown): HolderPage | undefined {
  const fields = (query ?? {}) as Fields;
  const { where, group, nowMs, sort, limit, after, until, prefixes, types, view, except } = fields;
  if (!isText(where) || !isList(prefixes, isText) || !isOptional(sort, isNames)) return undefined;
  if (!isOptional(types, isText) || !isOptional(until, isText)) return undefined;
  if (!isOptional(limit, isCount) || !isOptional(after, isText) || !isOptional(group, isText)) return undefined;
  if (!isOptional(nowMs, isCount)) return undefined;
  if (!isOptional(view, isView) || !isOptional(except, isNames)) return undefined;
  return {
    where,
    group,
    sort,
    limit,
    after,
    types,
    count: fields.count === true,
    prefixes: prefixes.map(bytesOf),
    ...(nowMs !== undefined && { nowMs }),
    ...(until !== undefined && { until }),
    ...(view !== undefined && { view }),
    ...(except !== undefined && { except: except.map(bytesOf) }),
  };
}

function withKeysAsTexts(rows: Pick<HolderQuery, 'prefixes' | 'except'>): object {
  return { ...rows, prefixes: rows.prefixes.map(base64Of), except: rows.except?.map(base64Of) };
}

function feedOf({ id, call, reading, prefixes, view, except }: Fields): HolderFeed | undefined {
  if (!isText(id) || id.length > 100 || !isText(reading) || !isText((call as Fields | undefined)?.kind)) {
    return undefined;
  }
  if (!isNames(prefixes) || !isOptional(view, isView) || !isOptional(except, isNames)) return undefined;
  const rows = { prefixes: prefixes.map(bytesOf), view, except: except?.map(bytesOf) };
  return { id, call: call as HolderFeed['call'], reading, ...rows };
}

function watchedTexts(keys: HolderWatch['keys']): object {
  if ('prefix' in keys) return { prefix: base64Of(keys.prefix) };
  const { key, others, named } = keys;
  return { all: [key, ...others].map(base64Of), text: named && base64Of(named.text), exactCount: named?.exactCount };
}

function watchOf({ keys, after, where, limit, isExact, reading }: Fields): HolderWatch | undefined {
  const { prefix, all, text, exactCount } = (keys ?? {}) as Fields;
  if (!isText(after) || !isOptional(where, isText) || typeof isExact !== 'boolean') return undefined;
  if (!isText(reading)) return undefined;
  if (!isCount(limit) || limit < 1 || limit > changesMax) return undefined;
  const watch = { after, where, limit, isExact, reading };
  if (isText(prefix)) return { ...watch, keys: { prefix: bytesOf(prefix) } };
  const [key, ...others] = isNames(all) && all.length <= watchedKeysMax ? all.map(bytesOf) : [];
  if (!isOptional(exactCount, isCount)) return undefined;
  return (
    key && { ...watch, keys: { key, others, ...(isText(text) && { named: { text: bytesOf(text), exactCount } }) } }
  );
}

export function encodeHeld(answer: HolderAnswer): Buffer {
  const { partitions, positions, ageMs, dropped, strayMark, mayBeTorn } = answer;
  const { copies, keys, after, orders, matches, pages, changes, fed } = answer;
  const values: Buffer[] = fed === undefined ? [] : [serialize(fed)];
  const rows = copies.map((each) =>
    each.map(({ partition, offset, timestampMs, isTombstone, isLeftOut, isLive, found }) => {
      // A value that the table does not keep is sent as an expired value, because both compare alike with other copies.
      const row = [partition, offset, timestampMs, isTombstone && !isLeftOut, isLive];
      if (found === undefined) return row;
      const { value, expiresAtMs = null, contentType = null, hasHeaders = true } = found;
      values.push(value);
      return [...row, value.length, expiresAtMs, contentType, hasHeaders];
    }),
  );
  const head = {
    partitions,
    positions,
    ageMs,
    dropped,
    strayMark,
    mayBeTorn,
    copies: rows,
    keys: keys.map(base64Of),
    after: after && base64Of(after),
    orders,
    matches,
    pages,
    changes,
  };
  return Buffer.concat([Buffer.from(`${JSON.stringify(head)}\n`), ...values]);
}

/**
 * Parses a holder's response into its answer or its error. Returns undefined if the response is malformed, does not
 * match the request, or says that the holder cannot serve requests from this node now.
 */
export function parseHeld(raw: RawAnswer, question: HolderQuestion): HolderAnswer | BitacoraError | undefined {
  const { status, body } = raw;
  if (isFromOtherTopic(raw, question.topicId)) return undefined;
  const end = body.indexOf(lineEnd);
  try {
    const head = (JSON.parse(body.toString('utf8', 0, end < 0 ? undefined : end)) ?? {}) as Fields;
    // This node has already validated the query, so a holder that finds it invalid has other types.
    if (question.kind === 'query' && status === 400 && head.code === 'parameter_invalid') {
      const detail = `The nodes of this table differ in its settings. Give all nodes the same. One says: ${head.detail}`;
      return new BitacoraError('topic_unusable', detail.slice(0, 1_000));
    }
    return status === 200 ? answerOf(head, body.subarray(end + 1), question) : errorOf(head, raw);
  } catch {
    return undefined;
  }
}

/**
 * Returns the holder's error if it concerns the read itself. Returns undefined for other errors, such as a refused
 * signature.
 */
function errorOf({ code, detail, buildingColumns }: Fields, { status, headers }: RawAnswer): BitacoraError | undefined {
  if (![409, 410, 422, 501, 503].includes(status)) return undefined;
  if (!isText(code) || !Object.hasOwn(errorTable, code) || !isText(detail)) return undefined;
  const known = code as ErrorCode;
  if (errorTable[known].status !== status) return undefined;
  const ends = String(headers['bitacora-position'] ?? '').matchAll(/(\d{1,6}):(\d{1,15})/g);
  return new BitacoraError(known, detail.slice(0, 1_000), {
    ...(buildingColumns === true && { facts: { buildingColumns } }),
    ...(known === 'position_unknown' && { ends: new Map([...ends].map(([, a, b]) => [Number(a), Number(b)])) }),
  });
}

function answerOf(head: Fields, values: Buffer, question: HolderQuestion): HolderAnswer | undefined {
  const { partitions, positions, copies, keys, after, orders, matches, changes, pages } = head;
  const { ageMs, dropped, strayMark } = head;
  if (!isCount(ageMs) || !isCount(dropped) || !isMark(strayMark)) return undefined;
  if (!isCount(partitions) || partitions > partitionsMax || !isList(positions, isCount)) return undefined;
  if (positions.length !== question.partitions.length || !isList(copies, Array.isArray)) return undefined;
  // The response must cover at least the first key, or this node would repeat the request forever.
  if (copies.length === 0 && question.keys.length > 0) return undefined;
  const { kind } = question;
  const { limit = 0 } = kind === 'range' ? question.range : kind === 'query' ? question.query : {};
  const hasLimit = kind !== 'watch' && kind !== 'pages' && kind !== 'meant';
  if (!isList(keys, isText) || (hasLimit && keys.length > (kind === 'strays' ? strayKeysMax : limit))) return undefined;
  const listsRows = kind === 'query' || kind === 'watch' || kind === 'pages';
  if (copies.length > (listsRows ? keys : question.keys).length) return undefined;
  if (kind === 'watch' && !(areChanges(changes, keys.length) && copies.length === keys.length)) return undefined;
  if (kind === 'pages' && !(arePages(pages, question, keys.length) && copies.length === keys.length)) return undefined;
  if (!isOptional(after, isText) || (kind === 'query' && !areMatches(matches, keys.length))) return undefined;
  let at = 0;
  const parsed = copies.map((rows: readonly unknown[]) =>
    rows.map((row) => {
      const copy = copyOf(row, values, at);
      if (copy === undefined || !(kind === 'watch' || question.partitions.includes(copy.partition))) {
        throw new Error('no copy');
      }
      at += copy.found?.latin1.length ?? 0;
      return copy;
    }),
  );
  if (at !== values.length && kind !== 'feed') return undefined;
  return {
    partitions,
    positions,
    ageMs,
    dropped,
    strayMark,
    ...(head.mayBeTorn === true && { mayBeTorn: true }),
    copies: parsed,
    keys: keys.map(bytesOf),
    after: after === undefined ? undefined : bytesOf(after),
    ...(isList(orders, isNames) && { orders }),
    ...(kind === 'query' && { matches: matches as HolderAnswer['matches'] }),
    ...(kind === 'pages' && { pages: pages as HolderAnswer['pages'] }),
    ...(kind === 'feed' && { fed: deserialize(values) }),
    ...(kind === 'watch' && { changes: changes as HolderAnswer['changes'] }),
  } as HolderAnswer;
}

function areMatches(matches: unknown, keys: number): boolean {
  const { places, after, count, groups, passedOver, index, examined, notJson } = (matches ?? {}) as Fields;
  if (!isOptional(groups, isNames) || (passedOver !== undefined && !isList(passedOver, isNames))) return false;
  const hasPlaces = isList(places, isText) && places.length === keys && isOptional(after, isText);
  return hasPlaces && isOptional(count, isCount) && isOptional(index, isText) && isCount(examined) && isCount(notJson);
}

function arePages(pages: unknown, question: HolderQuestion<'pages'>, keys: number): boolean {
  if (!Array.isArray(pages) || pages.length !== question.pages.length) return false;
  const counts = pages.map((page) => page?.places?.length ?? 0);
  const areSound = pages.every((page, i) => page === null || areMatches(page, counts[i]));
  return areSound && counts.reduce((sum, count) => sum + count, 0) === keys;
}

function areChanges(changes: unknown, keys: number): boolean {
  const { items, position, isCurrent } = (changes ?? {}) as Fields;
  const isItem = (item: unknown): item is Fields => {
    const { gone, position: own } = (item ?? {}) as Fields;
    return isText(own) && [undefined, 'deleted', 'expired'].includes(gone as string);
  };
  return isList(items, isItem) && items.length === keys && isText(position) && typeof isCurrent === 'boolean';
}

function copyOf(row: unknown, values: Buffer, at: number): Copy | undefined {
  if (!Array.isArray(row)) return undefined;
  const [partition, offset, timestampMs, isTombstone, isLive, length, expiresAtMs, contentType, hasHeaders] =
    row as unknown[];
  if (!isCount(partition) || !isCount(offset) || !Number.isFinite(timestampMs)) return undefined;
  if (typeof isTombstone !== 'boolean' || typeof isLive !== 'boolean') return undefined;
  const copy = { partition, offset, timestampMs: timestampMs as number, isTombstone, isLive };
  if (length === undefined) return copy;
  if (!isCount(length) || at + length > values.length) return undefined;
  if (expiresAtMs !== null && !isCount(expiresAtMs)) return undefined;
  if (contentType !== null && !isText(contentType)) return undefined;
  const latin1 = values.toString('latin1', at, at + length);
  const found = {
    partition,
    offset,
    timestampMs: copy.timestampMs,
    latin1,
    expiresAtMs: expiresAtMs ?? undefined,
    contentType: contentType ?? undefined,
    hasHeaders: hasHeaders !== false,
    get value() {
      return Buffer.from(latin1, 'latin1');
    },
  };
  return { ...copy, found };
}

function bytesOf(text: string): Buffer {
  return Buffer.from(text, 'base64');
}

function base64Of(bytes: Buffer): string {
  return bytes.toString('base64');
}

function isView(value: unknown): value is NonNullable<HolderQuery['view']> {
  const { where, fields } = (value ?? {}) as Fields;
  return isText(where) && isNames(fields);
}

function isNames(value: unknown): value is readonly string[] {
  return isList(value, isText);
}

function isPair(value: unknown): value is [number, number] {
  return isList(value, isCount) && value.length === 2;
}
