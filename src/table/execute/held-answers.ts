import { Filter } from '../../query/filter.ts';
import { BoundView, NamedView } from '../../query/named-view.ts';
import { parseQuery, queryAt, typedQuery } from '../../query/query.ts';
import { BitacoraError, knownError } from '../../runtime/errors.ts';
import { bestOf } from '../../store/copies.ts';
import type { KeyCopy, StoredValue } from '../../store/store.ts';
import { type Consistency, Deadline } from '../consistency.ts';
import type { Keys } from '../keys/keys.ts';
import {
  comparingText,
  fillsMark,
  type HeldMatches,
  type HolderAnswer,
  type HolderQuery,
  type HolderQuestion,
  topicIn,
} from '../peers.ts';
import { resultBytesMax } from '../protocol/operation.ts';
import { AnswerAge } from '../read/answer-age.ts';
import type { ReadParts } from '../read/consistent-reads.ts';
import type { HeldWatches } from '../read/held-changes.ts';
import { firstPartitions } from '../read/holders.ts';
import { withoutValue } from '../read/key-questions.ts';
import { notCaughtUp } from '../read/lookup.ts';
import { Scan } from '../read/scan.ts';
import { ValueRoom } from '../read/value-room.ts';
import { inSlices } from '../slices.ts';
import { View, type ViewedQuery } from '../view.ts';
import { readingOf } from '../write/view-write.ts';
import type { Writes } from '../write/writes.ts';
import type { QueryResult } from './result.ts';
import type { GroupsEnd } from './sinks/groups.ts';

/** The members that a table needs to answer other nodes. */
interface HeldTable
  extends Pick<ReadParts, 'store' | 'replica' | 'placement' | 'format' | 'reads' | 'clock' | 'readTimeoutMs'> {
  readonly name: string;
  readonly keys: Keys;
  readonly writes: Writes;
  readonly heldWatches: HeldWatches;
  readonly strayMark: string;
  readonly strayKeys: readonly Buffer[];
  queryHere(query: ViewedQuery, consistency: Consistency, end?: GroupsEnd): Promise<QueryResult>;
  queryHereAtOnce(query: ViewedQuery): QueryResult | undefined;
}

type Found = Partial<HolderAnswer>;

/** The most bytes of values in one answer to another node, unless a single value or `valueBytesMax` is larger. */
const heldBytesMax = 4 * 1024 * 1024;
/** The time limit for all query pages of one request, which wait for each other. Unfinished pages are left out. */
const pagesMsMax = 50;

/** Answers another node's question from this node's memory, without asking any further node. */
export async function answerFromMemory(table: HeldTable, question: HolderQuestion): Promise<HolderAnswer> {
  const { kind, partitions, consistency, keys, withValues } = question;
  const { range, orders = [], example } = kind === 'range' ? question : {};
  const { store, replica, placement, clock, readTimeoutMs } = table;
  const deadline = new Deadline(clock, Math.min(readTimeoutMs, question.timeoutMs));
  const topic = replica.memoryName;
  if (topic !== undefined && topic !== question.topic) {
    const detail =
      topicIn(topic) === topicIn(question.topic)
        ? 'The nodes of this table differ in KEEP, KEEP_FIELDS or VALUE_FORMAT.'
        : `This node serves ${topic}, not ${question.topic}.`;
    throw new BitacoraError('topic_unusable', detail);
  }
  const other = partitions.find((partition) => !placement.holds(partition));
  if (other !== undefined) {
    const detail = `This node has SHARD=${placement} and does not keep partition ${other}.`;
    throw new BitacoraError('partition_unavailable', detail);
  }
  // List the stray keys even before this node has caught up. Without the list, the other nodes would have to assume
  // that any key may lie outside its home.
  if (kind === 'strays') {
    const { strayMark, strayKeys: listed } = table;
    const nothing = { positions: [], copies: [], after: undefined, ageMs: 0, dropped: 0 };
    return { ...nothing, partitions: replica.partitions ?? 0, strayMark, keys: listed };
  }
  if (question.maxAgeMs !== store.maxAgeMs) {
    throw new BitacoraError('topic_unusable', 'The nodes of this table differ in maxAge. Give all the same value.');
  }
  if (!replica.hasCaughtUp || replica.isFromSnapshot) throw notCaughtUp('Another node has to answer.');
  const { finder } = table.keys;
  if (finder === undefined && range?.byValue) {
    throw new BitacoraError('topic_unusable', 'The nodes of this table have different values of KEY_FORMAT.');
  }
  if (example !== undefined && finder?.values.hasAny === false) await finder.valueOf(example, true);
  finder?.index.learn(orders);
  const scan = range?.byValue ? table.keys.scan() : new Scan(table);
  const age = new AnswerAge(replica, consistency);
  const only = partitions.length === 1 ? partitions[0] : undefined;
  await Promise.all([
    range && scan.sorted(undefined, deadline),
    table.reads.reach({ ...consistency, deadline, age }, only),
  ]);
  const { meant, needsAllKeys } = kind === 'meant' ? question : {};
  const indexed = () => (needsAllKeys ? finder!.whole(deadline) : finder!.ready(true, false, deadline));
  const spellings = meant && (await finder?.meant(meant.texts, meant.keys, indexed));
  if (range !== undefined) await scan.fetch(range, deadline);
  const page = range && scan.page({ ...range, keysOnly: true });
  let found: Found | undefined;
  if (kind === 'watch') found = await changesOf(table, question);
  else if (kind === 'pages') found = await pagesOf(table, question);
  else if (kind === 'query') found = await matchesOf(table, question, deadline);
  if (!replica.hasCaughtUp) throw notCaughtUp('Another node has to answer.');
  const copies: KeyCopy[][] = [];
  let bytes = 0;
  const nowMs = clock.nowMs();
  let room = question.valueBytesMax ? new ValueRoom(Math.min(question.valueBytesMax, resultBytesMax)) : undefined;
  for (const key of keys) {
    const held = store.copies(key, nowMs, withValues).filter(({ partition }) => partitions.includes(partition));
    const best = bestOf(held);
    const valueBytes = best?.found?.latin1.length ?? 0;
    bytes += valueBytes;
    if (bytes > heldBytesMax && copies.length > 0 && room === undefined) break;
    // The first value that does not fit is still sent, because it tells the asking node that its response is full.
    if (room?.take(valueBytes) !== undefined) room = undefined;
    // Only the best copy can win at the asking node, so the other copies are sent without their values.
    copies.push(held.map((copy) => (copy === best ? copy : { ...copy, found: undefined })));
  }
  return {
    partitions: replica.partitions!,
    positions: partitions.map((partition) => replica.position(partition)),
    ageMs: Math.ceil(Math.min(age.ms, nowMs)),
    dropped: partitions.reduce((sum, partition) => sum + (replica.lineage?.logStarts[partition] ?? 0), 0),
    strayMark: table.strayMark,
    ...(replica.mayBeTorn && { mayBeTorn: true }),
    copies,
    keys: spellings ?? page?.entries.map(([key]) => key) ?? [],
    ...(range?.byValue && { orders: finder!.values.orders.all }),
    after: page?.after,
    ...found,
  };
}

async function changesOf(table: HeldTable, { watch, partitions }: HolderQuestion<'watch'>): Promise<Found> {
  if (watch.where !== undefined) checkReading(table, watch.reading);
  const { changes, facts } = await table.heldWatches.next(watch, partitions);
  const copies = changes.map(({ record, gone }) => [liveCopyOf(gone === undefined ? record : withoutValue(record))]);
  return { keys: changes.map(({ key }) => key), copies, changes: facts };
}

async function matchesOf(table: HeldTable, question: HolderQuestion<'query'>, deadline: Deadline): Promise<Found> {
  const query = queryOf(table, question.partitions, question.query);
  const result = await table.queryHere(query, { level: 'local', deadline }, asStates);
  const { entries, count, groups } = result;
  const passedOver = result.passedOver?.map((kinds) => [...kinds]);
  const matches = { ...placesOf(query, result), count, groups, passedOver };
  const copies = question.withValues ? entries.map(([, found]) => [liveCopyOf(found)]) : [];
  return { keys: entries.map(([key]) => key), copies, matches };
}

/**
 * Answers the query pages of one request. It leaves out a page that is slow or fails. The sender then asks for that
 * page in a request of its own, which reports any error.
 */
async function pagesOf(table: HeldTable, { pages: asked, partitions }: HolderQuestion<'pages'>): Promise<Found> {
  const deadline = new Deadline(table.clock, pagesMsMax);
  const positions = partitions.map((partition) => table.replica.position(partition));
  const keys: Buffer[] = [];
  const copies: KeyCopy[][] = [];
  const pages = asked.map((): HeldMatches | null => null);
  let bytes = 0;
  for (const [i, page] of asked.entries()) {
    if (bytes > heldBytesMax || deadline.leftMs <= 0) break;
    try {
      const query = queryOf(table, partitions, page);
      const result = table.queryHereAtOnce(query) ?? (await table.queryHere(query, { level: 'local', deadline }));
      const until = page.until === undefined ? undefined : query.order.parse(page.until);
      const entries = result.entries.filter(([, , place]) => until === undefined || place.text <= until.text);
      for (const [key, found] of entries) {
        keys.push(key);
        copies.push([liveCopyOf(found)]);
        bytes += key.length + found.latin1.length;
      }
      pages[i] = placesOf(
        query,
        entries.length < result.entries.length ? { ...result, entries, after: until } : result,
      );
    } catch (error) {
      knownError(error);
    }
  }
  return { positions, keys, copies, pages };
}

function placesOf({ order }: ViewedQuery, { entries, after, index, examined, notJson }: QueryResult): HeldMatches {
  const places = entries.map(([, , place]) => order.format(place));
  return { places, after: after && order.format(after), count: undefined, index, examined, notJson };
}

/** Parses another node's query. Throws `topic_unusable` if that node compares its fields in another way. */
function queryOf(table: HeldTable, partitions: readonly number[], sent: HolderQuery): ViewedQuery {
  const { where, sort, limit, after, count, types, nowMs, group } = sent;
  const asked = parseQuery({ where, sort, limit, after, group, count });
  const typed = queryAt(typedQuery(asked, table.format.value.types), nowMs ?? table.clock.nowMs());
  const query = viewOf(table, partitions, sent).ask(typed);
  const { filter, order, grouping } = query;
  const paths = [...[...filter.fields, ...order.fields].map(({ path }) => path), ...(grouping?.paths ?? [])];
  const own = comparingText(table.format, paths);
  if (own !== types) {
    const setting = Boolean(own?.endsWith(fillsMark)) === Boolean(types?.endsWith(fillsMark)) ? 'types' : fillsMark;
    const detail = `The nodes of this table differ in "${setting}": one has ${own ?? 'none'} for the fields of this query, and another ${types ?? 'none'}. Give all nodes the same.`;
    throw new BitacoraError('topic_unusable', detail);
  }
  return query;
}

/** Throws unless another node reads rows with the same formats and types. `reading` is that node's `readingOf`. */
export function checkReading({ format }: Pick<HeldTable, 'format'>, reading: string): void {
  if (reading === readingOf(format)) return;
  const detail = 'The nodes of this table differ in its formats or types. Give all the same.';
  throw new BitacoraError('topic_unusable', detail);
}

/** Describes a client's view for a request to a holder. The holder rebuilds the view with `viewOf`. */
export function narrowingOf(view: View): Pick<HolderQuery, 'prefixes' | 'view'> {
  return { prefixes: view.prefixes, view: view.filter && { where: view.filter.json, fields: view.shownFields!.names } };
}

/** Returns the rows that the asking node's client may see, as far as they lie in the requested partitions. */
export function viewOf(
  table: HeldTable,
  partitions: readonly number[],
  asked: Pick<HolderQuery, 'prefixes' | 'view' | 'except'>,
): View {
  const { prefixes, view: named, except } = asked;
  const all = firstPartitions(table.replica.partitions!);
  const isAll = all.every((each) => !table.placement.holds(each) || partitions.includes(each));
  let view = View.ofKeys(prefixes);
  if (!isAll || except !== undefined) view = view.inPart({ partitions: isAll ? undefined : partitions, except });
  if (named === undefined) return view;
  const definition = new NamedView({ name: table.name, where: '{}', fields: named.fields, relations: [] });
  return view.through(new BoundView(definition, Filter.parse(named.where).typed(table.format.value.types)));
}

function liveCopyOf(found: StoredValue): KeyCopy {
  const { partition, offset, timestampMs } = found;
  return { partition, offset, timestampMs, isTombstone: false, isLive: true, found };
}

/**
 * Ends a grouped query by returning each group's intermediate state instead of its result. The asking node merges the
 * states from all nodes.
 */
const asStates: GroupsEnd = async (_query, groups, facts) => {
  const states = await inSlices([...groups.counts.keys()], async (group) => groups.stateOf(group));
  return { ...facts, entries: [], after: undefined, count: undefined, groups: states, passedOver: groups.passedOver };
};
