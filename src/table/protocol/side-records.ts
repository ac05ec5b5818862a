import { randomUUID } from 'node:crypto';
import { type Origin, originOf } from '../../kafka/origin.ts';
import { loadKey, sideKeyPrefix } from '../../kafka/side-topic.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import {
  type AgreedHomes,
  type Fence,
  type Fields,
  isCount,
  type Owner,
  parseFence,
  parseHomes,
  parseObject,
} from './old-records.ts';

// The records of a table's side topic. docs/contributors/STORED-FORMATS.md has their format.

const formatVersion = 1;
/**
 * Limits the topic ids that are remembered, because a topic that is recreated again and again leaves records under each
 * of its ids.
 */
const topicIdsMax = 100;
const entriesMax = 10_000;
/** A record of the register lists at most this many nodes, which is as many as a cluster can have. */
export const choiceNodesMax = 257;
const tablePrefix = `${sideKeyPrefix}table/`;
const idPrefix = `${sideKeyPrefix}id/`;

/** One version of the agreement on the homes of keys. */
export interface Generation extends AgreedHomes {
  readonly generation: number;
  /**
   * For each partition, the offset after the fence that stopped the owners of the previous version of the agreement. It
   * is undefined for the first version.
   */
  readonly markers?: readonly number[] | undefined;
}

export interface SideRecord {
  readonly key: Buffer;
  readonly value: Buffer;
}

/** The state that the side topic holds for one topic id. */
export class TableSide {
  /**
   * The newest version of the agreement that is in force. If several records activate the same version, the first one
   * counts.
   */
  active: Generation | undefined;
  /** A newer version of the agreement that `bitacora rehome` has proposed, and that is not in force yet. */
  pending: Generation | undefined;
  /**
   * An example key that shows how all nodes are to encode new keys, for example with which schema. If several records
   * in the side topic propose an example, the first one counts.
   */
  spelling: Buffer | undefined;
  readonly owners = new Map<number, Fence>();
}

/** The last record of `bitacora load`. */
export interface LoadMark {
  readonly isFinished: boolean;
  readonly offset: number;
  readonly timestampMs: number;
  /** The time at which the load began. If no record says so, it is the time of this one. */
  readonly startedMs: number;
}

/** A record of the register, which names the topic of one table of a cluster. */
export interface TopicChoice {
  readonly topic: string;
  /**
   * During a swap, the topic that the nodes are leaving: the last one that all of them served. No node takes writes
   * while this is set.
   */
  readonly from: string | undefined;
  /** The node that wrote the record. */
  readonly node: string;
  /**
   * The nodes in the cluster of the node that wrote the record, including that node. A record written by release 0.2.0
   * yields only the writer.
   */
  readonly nodes: readonly string[];
  /**
   * The number of the register entry that this record belongs to. Clusters that share the register's topic each use
   * their own number for a table.
   */
  readonly entry: number;
  /** The time of the swap to the last topic that all nodes served. It is absent if there was none. */
  readonly sinceMs?: number | undefined;
  /** The timestamp of the record. It is set only during a swap, in a record that has been read. */
  readonly writtenMs?: number | undefined;
}

/**
 * A record for detecting duplicate node ids. One process asks whether its id is in use, and a process with the same id
 * answers with `isTaken`.
 */
export interface IdCheck {
  /** Identifies the process that asked whether its node id is in use. */
  readonly instance: string;
  readonly isTaken: boolean;
}

/** The state of a side topic. It ignores records that no node would write. */
export class SideRecords {
  /**
   * Whether the topic has records that no node or command of bitacora has written. If so, it may be another program's
   * topic that happens to have the side topic's name.
   */
  hasForeign = false;
  /** Whether a later release has written records that this one cannot read. */
  hasNewer = false;
  load: LoadMark | undefined;
  /**
   * The register. For each table name, it has the latest record of each cluster that shares the register's topic, in
   * the order in which they were written. Only the cluster's topic has these records.
   */
  readonly tables = new Map<string, readonly TopicChoice[]>();
  /**
   * Nodes write records to detect that two running processes use the same node id. This maps each node id to its latest
   * such record. Only the cluster's topic has these records.
   */
  readonly idChecks = new Map<string, IdCheck>();
  #entryCount = 0;
  readonly #byTopicId = new Map<string, TableSide>();
  /**
   * Caches the result of the last look-up in `#byTopicId`. Every write needs that result several times, and each
   * look-up in the map would compare the topic id character by character.
   */
  #last: TableSide | undefined;
  #lastTopicId: string | undefined;

  get isEmpty(): boolean {
    return this.#byTopicId.size === 0;
  }

  of(topicId: string | undefined): TableSide | undefined {
    if (this.#last === undefined || this.#lastTopicId !== topicId) {
      this.#lastTopicId = topicId;
      this.#last = this.#byTopicId.get(topicId ?? '-');
    }
    return this.#last;
  }

  applied(key: string, value: Buffer, place: Pick<Fence, 'offset' | 'timestampMs'>): void {
    const fields = parseObject(value);
    if (!key.startsWith(sideKeyPrefix)) {
      this.hasForeign ||= typeof fields.instance !== 'string';
      return;
    }
    this.hasNewer ||= isCount(fields.version) && fields.version > formatVersion;
    if (key === loadKey) {
      const isFinished = fields.state === 'finished';
      const startedMs = isFinished && this.load?.isFinished === false ? this.load.startedMs : place.timestampMs;
      this.load = { isFinished, ...place, startedMs: isCount(fields.startedMs) ? fields.startedMs : startedMs };
    }
    if (key.startsWith(tablePrefix)) this.#applyTopicChoice(key.slice(tablePrefix.length), fields, place.timestampMs);
    else if (key.startsWith(idPrefix)) this.#applyIdCheck(key.slice(idPrefix.length), fields);
    else this.#applyTopicRecord(key, fields, place);
  }

  #applyTopicRecord(key: string, fields: Fields, place: Pick<Fence, 'offset' | 'timestampMs'>): void {
    const [kind, topicId = '', number] = key.slice(sideKeyPrefix.length).split('/');
    if (fields.version !== formatVersion || !/^\d{1,9}$/.test(number ?? '')) return;
    const side = this.#sideOf(topicId);
    if (kind === 'agreement') agreed(side, Number(number), fields);
    if (kind === 'spelling' && typeof fields.key === 'string') side.spelling ??= Buffer.from(fields.key, 'base64');
    const owner = kind === 'owner' ? parseFence(fields, place) : undefined;
    if (owner !== undefined) side.owners.set(Number(number), laterOwner(side.owners.get(Number(number)), owner));
  }

  #applyTopicChoice(key: string, { version, topic, from, node, nodes, sinceMs }: Fields, writtenMs: number): void {
    const [, table = key, number = 0] = /^(.*)#([1-9]\d{0,8})$/.exec(key) ?? [];
    const entry = Number(number);
    const choices = this.tables.get(table) ?? [];
    const before = choices.find((each) => each.entry === entry);
    if (version !== formatVersion || !isName(topic) || !isName(node) || !(from === undefined || isName(from))) return;
    if (before === undefined && this.#entryCount >= entriesMax) return;
    if (before === undefined) this.#entryCount += 1;
    // Work out which topic the nodes are leaving, in case this record changes the table's topic but has no `from`. That
    // happens if its writer had not read the previous record (`before`). If `before` belongs to an unfinished swap, the
    // nodes are still leaving `before.from`. Otherwise they are leaving `before.topic`.
    const former = before?.topic === topic ? undefined : (before?.from ?? before?.topic);
    const named = Array.isArray(nodes) ? nodes.filter(isName).slice(0, choiceNodesMax) : [];
    const times = { ...(isCount(sinceMs) && { sinceMs }), ...(from !== undefined && { writtenMs }) };
    const choice = { topic, from: from ?? former, node, nodes: [...new Set([node, ...named])], entry, ...times };
    this.tables.set(table, [...choices.filter((each) => each !== before), choice]);
  }

  #applyIdCheck(id: string, { version, instance, taken }: Fields): void {
    if (version !== formatVersion || !isName(instance)) return;
    this.idChecks.delete(id);
    if (this.idChecks.size >= entriesMax) this.idChecks.delete(this.idChecks.keys().next().value!);
    this.idChecks.set(id, { instance, isTaken: taken === true });
  }

  #sideOf(topicId: string): TableSide {
    const side = getOrAdd(this.#byTopicId, topicId, () => new TableSide());
    this.#last = undefined;
    if (this.#byTopicId.size > topicIdsMax) this.#byTopicId.delete(this.#byTopicId.keys().next().value!);
    return side;
  }
}

function isName(value: unknown): value is string {
  return typeof value === 'string' && /^[!-~]{1,300}$/.test(value);
}

function agreed(side: TableSide, generation: number, fields: Fields): void {
  const { state, markers } = fields;
  const homes = parseHomes(fields);
  const hasMarkers = Array.isArray(markers) && markers.every(isCount);
  if (homes === undefined || generation <= (side.active?.generation ?? 0)) return;
  const pending = side.pending?.generation ?? 0;
  if (state === 'pending' && generation > pending) side.pending = { ...homes, generation };
  if (state !== 'active' || (markers !== undefined && !hasMarkers)) return;
  side.active = { ...homes, generation, markers: hasMarkers ? markers : undefined };
  if (generation >= pending) side.pending = undefined;
}

/**
 * Returns the more recent of two records that announce a partition's owner. If both have the same producer id, the
 * higher epoch wins, because competing nodes may write their records out of order. Otherwise the later timestamp wins.
 */
export function laterOwner(a: Fence | undefined, b: Fence): Fence {
  if (a?.producerId === b.producerId) return a.producerEpoch > b.producerEpoch ? a : b;
  return a !== undefined && a.timestampMs > b.timestampMs ? a : b;
}

/**
 * Builds the side topic's record for one version of the agreement. If several nodes write a record for the same
 * version, the earliest counts. Each record therefore gets a unique key, because compaction would keep only the latest
 * record of a shared key.
 */
export function agreementRecord(
  topicId: string | undefined,
  state: 'pending' | 'active',
  { generation, partitioner, partitions, markers }: Generation,
): SideRecord {
  const key = `agreement/${topicId ?? '-'}/${generation}/${randomUUID()}`;
  return recordOf(key, { state, partitioner, partitions, markers });
}

export function spellingRecord(topicId: string | undefined, example: Buffer): SideRecord {
  return recordOf(`spelling/${topicId ?? '-'}/1/${randomUUID()}`, { key: example.toString('base64') });
}

export function ownerRecord(topicId: string | undefined, partition: number, owner: Owner): SideRecord {
  return recordOf(`owner/${topicId ?? '-'}/${partition}`, owner);
}

export function tableRecord(table: string, { topic, from, node, nodes, entry, sinceMs }: TopicChoice): SideRecord {
  return recordOf(`table/${table}${entry === 0 ? '' : `#${entry}`}`, { topic, from, node, nodes, sinceMs });
}

export function idRecord(id: string, { instance, isTaken }: IdCheck): SideRecord {
  return recordOf(`id/${id}`, { instance, taken: isTaken });
}

/** Returns a side record's value with the member `origin`, which identifies the side topic that it is written to. */
export function withOrigin(value: Buffer, topic: Origin | undefined): Buffer {
  return Buffer.from(JSON.stringify({ ...parseObject(value), origin: topic && originOf(topic) }));
}

function recordOf(key: string, fields: object): SideRecord {
  const value = JSON.stringify({ version: formatVersion, ...fields });
  return { key: Buffer.from(`${sideKeyPrefix}${key}`), value: Buffer.from(value) };
}
