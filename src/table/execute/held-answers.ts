import { joined, readsOuter, withoutOuter } from '../../query/expr.ts';
import { Filter } from '../../query/filter.ts';
import { BoundView, NamedView } from '../../query/named-view.ts';
import { parseQuery, queryAt, typedQuery } from '../../query/query.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { bestOf } from '../../store/copies.ts';
import type { KeyCopy, StoredValue } from '../../store/store.ts';
import { type Consistency, Deadline } from '../consistency.ts';
import type { Keys } from '../keys/keys.ts';
import {
  comparingText,
  fillsMark,
  type HolderAnswer,
  type HolderQuery,
  type HolderQuestion,
  topicIn,
} from '../peers.ts';
import { AnswerAge } from '../read/answer-age.ts';
import type { ReadParts } from '../read/consistent-reads.ts';
import type { HeldWatches } from '../read/held-changes.ts';
import { firstPartitions, withoutValue } from '../read/holders.ts';
import { notCaughtUp } from '../read/lookup.ts';
import { Scan } from '../read/scan.ts';
import { inSlices } from '../slices.ts';
import { View, type ViewedQuery } from '../view.ts';
import type { Writes } from '../write/writes.ts';
import type { QueryResult } from './result.ts';
import type { GroupsEnd } from './sinks/groups.ts';

/** The members of a table with which it answers other nodes. */
interface HeldTable
  extends Pick<ReadParts, 'store' | 'replica' | 'placement' | 'format' | 'reads' | 'clock' | 'readTimeoutMs'> {
  readonly name: string;
  readonly keys: Keys;
  readonly writes: Writes;
  readonly heldWatches: HeldWatches;
  readonly strayMark: string;
  readonly strayKeys: readonly Buffer[];
  queryHere(query: ViewedQuery, consistency: Consistency, end?: GroupsEnd): Promise<QueryResult>;
}

/** The most bytes of values in one answer to another node, unless a single value is larger. */
const heldBytesMax = 4 * 1024 * 1024;

/** Answers another node's question from this node's memory, without asking any further node. */
export async function answerFromMemory(table: HeldTable, question: HolderQuestion): Promise<HolderAnswer> {
  const { partitions, consistency, keys, withValues, range, meant, orders = [], example } = question;
  const { store, replica, placement, clock, readTimeoutMs } = table;
  const deadline = new Deadline(clock, Math.min(readTimeoutMs, question.timeoutMs ?? readTimeoutMs));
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
  // A node that is still reading lists its stray keys too, because the others would otherwise take any key for one.
  if (question.listsStrays) {
    const { strayMark, strayKeys: listed } = table;
    const nothing = { positions: [], owners: [], copies: [], after: undefined };
    return { ...nothing, partitions: replica.partitions ?? 0, strayMark, keys: listed };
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
  const indexed = (): Promise<unknown> =>
    question.needsAllKeys ? finder!.whole(deadline) : finder!.ready(true, false, deadline);
  const spellings = meant && (await finder?.meant(meant.texts, meant.keys, indexed));
  if (range !== undefined) await scan.fetch(range, deadline);
  const page = range && scan.page({ ...range, keysOnly: true });
  const found = question.watch
    ? await changesOf(table, question)
    : question.query && (await matchesOf(table, question, deadline));
  if (!replica.hasCaughtUp) throw notCaughtUp('Another node has to answer.');
  const copies: KeyCopy[][] = [];
  let bytes = 0;
  const nowMs = clock.nowMs();
  for (const key of keys) {
    const held = store.copies(key, nowMs, withValues).filter(({ partition }) => partitions.includes(partition));
    const best = bestOf(held);
    bytes += best?.found?.latin1.length ?? 0;
    if (bytes > heldBytesMax && copies.length > 0) break;
    // Only the best copy can win at the asking node, so the other copies are sent without their values.
    copies.push(held.map((copy) => (copy === best ? copy : { ...copy, found: undefined })));
  }
  return {
    partitions: replica.partitions!,
    positions: partitions.map((partition) => replica.position(partition)),
    ageMs: Math.ceil(Math.min(age.ms, nowMs)),
    dropped: partitions.reduce((sum, partition) => sum + (replica.lineage?.logStarts[partition] ?? 0), 0),
    strayMark: table.strayMark,
    owners: partitions.map((partition) => table.writes.agreement.ownerOf(partition)?.node),
    copies,
    keys: spellings ?? page?.entries.map(([key]) => key) ?? [],
    ...(range?.byValue && { orders: finder!.values.orders.all }),
    after: page?.after,
    ...found,
  };
}

async function changesOf(table: HeldTable, { watch, partitions }: HolderQuestion): Promise<Partial<HolderAnswer>> {
  const { changes, facts } = await table.heldWatches.next(watch!, partitions);
  const copies = changes.map(({ record, gone }) => [liveCopyOf(gone === undefined ? record : withoutValue(record))]);
  return { keys: changes.map(({ key }) => key), copies, changes: facts };
}

async function matchesOf(
  table: HeldTable,
  question: HolderQuestion,
  deadline: Deadline,
): Promise<Partial<HolderAnswer>> {
  const { where, sort, limit, after: cursor, count: counts, ...rest } = question.query!;
  const { types, nowMs, addsItems, rangeGroup, group = rangeGroup } = rest;
  const view = viewOf(table, question.partitions, rest);
  const asked = parseQuery({ where, sort, limit, after: cursor, group, count: counts && group === undefined });
  const query = view.ask(queryAt(typedQuery(asked, table.format.value.types), nowMs ?? table.clock.nowMs()));
  const { filter, order, grouping } = query;
  const paths = [...[...filter.fields, ...order.fields].map(({ path }) => path), ...(grouping?.paths ?? [])];
  const own = comparingText(table.format, paths, false);
  if (own !== types && comparingText(table.format, paths, true) !== types) {
    const setting = Boolean(own?.endsWith(fillsMark)) === Boolean(types?.endsWith(fillsMark)) ? 'types' : fillsMark;
    const detail = `The nodes of this table differ in "${setting}": one has ${own ?? 'none'} for the fields of this query, and another ${types ?? 'none'}. Give all nodes the same.`;
    throw new BitacoraError('topic_unusable', detail);
  }
  const hasOlderNodes = own === types && paths.some(({ readsKeyOrValue }) => readsKeyOrValue);
  const agreed = hasOlderNodes ? await asInOlderNodes(table, query, deadline) : query;
  const result = await table.queryHere(agreed, { level: 'local', deadline }, addsItems ? asStates : forOlderNode);
  const { entries, count, groups: groups1, index, examined, notJson } = result;
  const places = entries.map(([, , place]) => order.format(place));
  const after = result.after && order.format(result.after);
  const passedOver = result.passedOver?.map((kinds) => [...kinds]);
  const matches = { places, after, count, groups1, passedOver, index, examined, notJson, nowMs, types, addsItems };
  const copies = question.withValues ? entries.map(([, found]) => [liveCopyOf(found)]) : [];
  return { keys: entries.map(([key]) => key), copies, matches: { ...matches, narrows: true } };
}

/** Describes a client's view for a holder, which `viewOf` turns into a view again. */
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
 * Returns the query as releases before 0.5.0 read it, so that all shares of a result agree. Throws `topic_unusable` if
 * it would sort or group a match by its key or bare value.
 */
async function asInOlderNodes(table: HeldTable, query: ViewedQuery, deadline: Deadline): Promise<ViewedQuery> {
  const { order, grouping, view } = query;
  const filter = query.filter.changed(withoutOuter);
  const paths = grouping?.paths ?? order.fields.map(({ path }) => path);
  for (const path of paths.filter(({ readsKeyOrValue }) => readsKeyOrValue)) {
    const exists = Filter.parse(JSON.stringify({ [path.name]: { $exists: true } }));
    const isOuter = exists.changed((expr) => joined('and', [expr, readsOuter(path)]));
    const both = Filter.both(filter, isOuter).typed(table.format.value.types);
    const probe = view.ask({ ...parseQuery({ limit: 1 }), filter: both });
    const { entries, after } = await table.queryHere(probe, { level: 'local', deadline }, asStates);
    if (entries.length > 0 || after !== undefined) {
      throw new BitacoraError('topic_unusable', `To sort or group by "${path.name}", upgrade all nodes of this table.`);
    }
  }
  return { ...query, filter };
}

/**
 * Ends a grouped query by returning each group's intermediate state instead of its result. The asking node merges the
 * states from all nodes.
 */
const asStates: GroupsEnd = async (_query, groups, facts) => {
  const states = await inSlices([...groups.counts.keys()], async (group) => groups.stateOf(group));
  return { ...facts, entries: [], after: undefined, count: undefined, groups: states, passedOver: groups.passedOver };
};

const forOlderNode: GroupsEnd = async (query, groups, ...rest) => {
  if (groups.hasAddedItems) throw partialSum();
  return asStates(query, groups, ...rest);
};

/** Nodes before 0.5.0 skip the items of an array, so a sum would have those of only some partitions. */
export function partialSum(): BitacoraError {
  return new BitacoraError('topic_unusable', 'To add up a path through an array, upgrade all nodes of this table.');
}
