import { parseQuery } from '../../formats/query/query.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { bestOf } from '../../store/copies.ts';
import type { KeyCopy, StoredValue } from '../../store/store.ts';
import { Deadline } from '../deadline.ts';
import type { KeyFinder } from '../keys/key-finder.ts';
import type { WatchedRows } from '../keys/row-watch.ts';
import {
  type Consistency,
  type HolderAnswer,
  type HolderQuery,
  type HolderQuestion,
  local,
  type Peeked,
  type Reading,
  timed,
  topicIn,
} from '../peers.ts';
import { Allowance } from '../query/allowance.ts';
import type { GroupsEnd } from '../query/sinks/groups.ts';
import { notCaughtUp } from '../read/lookup.ts';
import { Scan } from '../read/scan.ts';
import { ValueRoom } from '../read/value-room.ts';
import type { ReplicaStatus } from '../replica/replica.ts';
import { errorAsAnswer, inSlices } from '../slices.ts';
import { type QueryResult, type Readings, Table, type TableParts } from '../table.ts';
import { View, type ViewedQuery } from '../view.ts';
import type { ChangePage, WatchRequest } from '../watch/changes.ts';
import { firstPartitions, type HeldCopies, type Holders } from './holders.ts';
import type { Shard } from './shard.ts';
import { gatherKeys } from './sharded-keys.ts';
import { queryShards } from './sharded-query.ts';
import { ShardedScan } from './sharded-scan.ts';

export interface ShardedTableParts extends TableParts {
  readonly shard: Shard;
  readonly holders: Holders;
}

/** Values in one answer to another node, unless a single one is larger. */
const heldBytesMax = 4 * 1024 * 1024;
/**
 * A node that has just started is not ready before it knows who keeps the rest. It waits for longer only if it cannot meet other nodes,
 * because the first node is alone.
 */
const meetingMs = 10_000;

/**
 * A table of which this node keeps some partitions. It asks other nodes for the rest. See docs/adr/0019-tables-larger-than-one-node.md.
 */
export class ShardedTable extends Table {
  readonly #own: ShardedTableParts;
  readonly #startedMs: number;
  readonly #allowance: Allowance;
  #hasMet = false;

  constructor(parts: ShardedTableParts) {
    // A missing key is asked for where it can be, and not at any node.
    super({ ...parts, missLookup: 'never' });
    this.#own = parts;
    const { shard, holders, clock } = parts;
    this.#startedMs = clock.monotonicMs();
    this.#allowance = parts.memory?.queries.merging ?? new Allowance();
    const hold = (question: HolderQuestion) =>
      this.hold(question).catch((error: unknown) => {
        if (error instanceof BitacoraError) return error;
        throw error;
      });
    holders.self = { shard, areHomesKept: true, isLeftAlone: false, hold };
    const { finder } = this.keys;
    if (finder !== undefined) finder.gather = (...asked) => gatherKeys(parts, finder, ...asked);
  }

  override get shard(): Shard {
    return this.#own.shard;
  }

  override status(): ReplicaStatus {
    const status = super.status();
    if (!status.ready || this.#hasMet) return status;
    const { holders, peers, clock } = this.#own;
    const { orphan } = holders;
    const isOverdue = clock.monotonicMs() - this.#startedMs > meetingMs;
    const why = isOverdue ? peers?.whyIsolated : undefined;
    this.#hasMet = orphan === undefined || (isOverdue && why === undefined);
    if (this.#hasMet) return status;
    const reason = `the node has not found another one that keeps partition ${orphan}${why === undefined ? '' : `: ${why}`}`;
    return { ...status, ready: false, reason };
  }

  override read(key: Buffer, consistency: Consistency = local): Reading | Promise<Reading> {
    const { holders, homes, replica, shard } = this.#own;
    const partitions = this.check(key);
    const home = homes.of(key, partitions);
    const isHere = shard.holds(home) && replica.hasCaughtUp && holders.areHomesKept(partitions);
    if (!isHere) return this.#readOne(key, consistency);
    const reading = super.read(key, narrowed(consistency, home));
    if (!(reading instanceof Promise)) return reading;
    // Partitions may have been added during the wait.
    return reading.then((found) => (replica.partitions === partitions ? found : this.#readOne(key, consistency)));
  }

  /** The value may be at another node. */
  override view(): undefined {
    return undefined;
  }

  /** Each node answers for up to a thousand keys from one state. */
  override async readMany(keys: readonly Buffer[], consistency: Consistency, valueBytesMax: number): Promise<Readings> {
    const refusals = await Promise.all(keys.map((key) => errorAsAnswer(() => this.check(key))));
    const isSound = (_: Buffer, i: number) => typeof refusals[i] === 'number';
    const found = (await this.#readMany(keys.filter(isSound), consistency, valueBytesMax)).values();
    const room = new ValueRoom(valueBytesMax);
    return refusals.map((refusal) => (refusal instanceof BitacoraError ? refusal : room.admit(found.next().value!)));
  }

  override async scan(consistency: Consistency): Promise<Scan> {
    return this.#scan(consistency, undefined);
  }

  override async scanRows(consistency: Consistency): Promise<Scan> {
    return this.#scan(consistency, this.keys.finder);
  }

  #scan(consistency: Consistency, finder: KeyFinder | undefined): Scan {
    if (this.#own.replica.partitions === undefined) throw notCaughtUp('A scan would leave keys out.');
    return new ShardedScan(this.#own, { consistency, read: this.#readMany.bind(this), finder });
  }

  override async query(query: ViewedQuery, consistency: Consistency): Promise<QueryResult> {
    const { holders, replica } = this.#own;
    const { partitions } = replica;
    if (partitions === undefined) throw notCaughtUp('A query would leave keys out.');
    const { keys, format } = this;
    const finder = keys.finder?.haveSpellings ? keys.finder : undefined;
    const read = this.#readMany.bind(this);
    const parts = { holders, partitions, format: format.value, finder, read };
    return queryShards(parts, query, timed(consistency, this), this.#allowance);
  }

  /** Watches see only what this node keeps. */
  override watch(request: WatchRequest, rows?: WatchedRows): Promise<ChangePage> {
    const { keys } = request;
    const { homes, replica, shard } = this.#own;
    const home = 'key' in keys ? homes.of(keys.key, replica.partitions ?? 1) : undefined;
    if (home === undefined || shard.holds(home)) return super.watch(request, rows);
    const detail = `This node does not keep partition ${home}, to which the key belongs. Watch it at a node with SHARD=${shard.holdersOf(home)}.`;
    return Promise.reject(new BitacoraError('partition_unavailable', detail));
  }

  override peek(key: Buffer): Peeked {
    // This node cannot say that a key does not exist.
    return { ...super.peek(key), caughtUp: false };
  }

  /** Answers another node from memory. It never asks others in turn. */
  override async hold(question: HolderQuestion): Promise<HolderAnswer> {
    const { partitions, consistency, keys, withValues, range, meant, orders = [], example } = question;
    const { store, replica, shard, clock, readTimeoutMs } = this.#own;
    const deadline = new Deadline(clock, Math.min(readTimeoutMs, question.timeoutMs ?? readTimeoutMs));
    const topic = replica.memoryName;
    if (topic !== undefined && topic !== question.topic) {
      const detail =
        topicIn(topic) === topicIn(question.topic)
          ? 'The nodes of this table differ in KEEP, KEEP_FIELDS or VALUE_FORMAT.'
          : `This node serves ${topic}, not ${question.topic}.`;
      throw new BitacoraError('topic_unusable', detail);
    }
    const other = partitions.find((partition) => !shard.holds(partition));
    if (other !== undefined) {
      throw new BitacoraError(
        'partition_unavailable',
        `This node has SHARD=${shard} and does not keep partition ${other}.`,
      );
    }
    if (!replica.hasCaughtUp || replica.staleMs !== undefined) throw notCaughtUp('Another node has to answer.');
    const { finder } = this.keys;
    if (finder === undefined && range?.byValue) {
      throw new BitacoraError('topic_unusable', 'The nodes of this table have different values of KEY_FORMAT.');
    }
    if (example !== undefined && finder?.values.hasAny === false) await finder.valueOf(example, true);
    finder?.index.learn(orders);
    const scan = range?.byValue ? this.keys.scan() : new Scan(this.#own);
    const only = partitions.length === 1 ? partitions[0] : undefined;
    await Promise.all([
      range && scan.sorted(undefined, deadline),
      this.reads.reach({ ...consistency, deadline }, only),
    ]);
    if (meant !== undefined && finder?.isPlain === false) await finder.ready(true);
    const spellings = meant && (await finder?.meant(meant.texts, meant.keys));
    if (range !== undefined) await scan.fetch(range);
    const page = range && scan.page({ ...range, keysOnly: true });
    const found = question.query && (await this.#matches(question.query, partitions, deadline));
    if (!replica.hasCaughtUp) throw notCaughtUp('Another node has to answer.');
    const copies: KeyCopy[][] = [];
    let bytes = 0;
    const nowMs = clock.nowMs();
    for (const key of keys) {
      const held = store.copies(key, nowMs, withValues).filter(({ partition }) => partitions.includes(partition));
      const best = bestOf(held);
      bytes += best?.found?.latin1.length ?? 0;
      if (bytes > heldBytesMax && copies.length > 0) break;
      // No other value can count.
      copies.push(held.map((copy) => (copy === best ? copy : { ...copy, found: undefined })));
    }
    return {
      partitions: replica.partitions!,
      positions: partitions.map((partition) => replica.position(partition)),
      owners: partitions.map((partition) => this.writes.ownerOf(partition)),
      copies,
      keys: spellings ?? page?.entries.map(([key]) => key) ?? [],
      ...(range?.byValue && { orders: finder!.values.orders.all }),
      after: page?.after,
      ...found,
    };
  }

  async #matches(
    { prefixes, ...texts }: HolderQuery,
    partitions: readonly number[],
    deadline: Deadline,
  ): Promise<Pick<HolderAnswer, 'keys' | 'matches'>> {
    const { replica, shard } = this.#own;
    const isAll = firstPartitions(replica.partitions!).every((each) => !shard.holds(each) || partitions.includes(each));
    // The sender may ask for a client with prefixes.
    const view = isAll ? View.ofKeys(prefixes) : View.ofKeys(prefixes).inPartitions(partitions);
    const query = view.ask(parseQuery({ ...texts, count: texts.count && texts.group === undefined }));
    const { order } = query;
    const { entries, after, count, groups, index, examined, notJson } = await this.queries.result(
      query,
      { level: 'local', deadline },
      asStates,
    );
    const places = entries.map(([, , place]) => order.format(place));
    return {
      keys: entries.map(([key]) => key),
      matches: {
        places,
        after: after && order.format(after),
        count,
        ...(groups && { groups1: groups }),
        index,
        examined,
        notJson,
      },
    };
  }

  async #readOne(key: Buffer, consistency: Consistency): Promise<Reading> {
    const [reading] = await this.#readMany([key], consistency);
    if (reading instanceof BitacoraError) throw reading;
    return reading!;
  }

  /** `count`: how many partitions the topic has. */
  async #readMany(
    keys: readonly Buffer[],
    consistency: Consistency,
    valueBytesMax = Number.POSITIVE_INFINITY,
    count = this.#own.replica.partitions ?? 0,
  ): Promise<(Reading | BitacoraError)[]> {
    const { holders, homes } = this.#own;
    const all = keys.map((key) => homes.of(key, count));
    const only = holders.areHomesKept(count) ? all : undefined;
    // A client may have seen partitions that this node does not know yet.
    const seen = consistency.level === 'session' ? [...consistency.positions.keys()] : [];
    const partitions = [...new Set(only ?? [...firstPartitions(count), ...seen])];
    const held = await holders.copies(keys, { partitions, homes: only, consistency, valueBytesMax });
    if (held.partitions > count) return this.#readMany(keys, consistency, valueBytesMax, held.partitions);
    return held.copies.map((copies, i) =>
      copies instanceof BitacoraError ? copies : readingOf(copies, all[i]!, held),
    );
  }
}

/** The node that asks merges the states of all groups. */
const asStates: GroupsEnd = async (_query, groups, facts) => {
  const states = await inSlices([...groups.counts.keys()], async (group) => groups.stateOf(group));
  return { ...facts, entries: [], after: undefined, count: undefined, groups: states };
};

function readingOf(copies: readonly KeyCopy[], home: number, { places }: HeldCopies): Reading {
  const best = bestOf(copies);
  const partition = best?.partition ?? home;
  const { position, isOwn } = places.get(partition) ?? { position: 0, isOwn: false };
  const found = best?.found ?? (best?.isLive ? withoutValue(best) : undefined);
  return { partition, position, found, source: isOwn ? 'log' : 'peer' };
}

function withoutValue({ partition, offset, timestampMs }: KeyCopy): StoredValue {
  const value = Buffer.alloc(0);
  return { partition, offset, timestampMs, expiresAtMs: undefined, contentType: undefined, value, latin1: '' };
}

function narrowed(consistency: Consistency, partition: number): Consistency {
  if (consistency.level !== 'session') return consistency;
  const position = consistency.positions.get(partition);
  return { ...consistency, positions: new Map(position === undefined ? [] : [[partition, position]]) };
}
