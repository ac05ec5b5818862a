import { BitacoraError, knownError, orThrow } from '../../runtime/errors.ts';
import type { KeyRun } from '../../store/key-run.ts';
import { type Consistency, local, timed } from '../consistency.ts';
import type { WatchedRows } from '../keys/row-watch.ts';
import type { ReserveValues } from '../memory/page-memory.ts';
import type { HolderAnswer, HolderQuestion, Peeked, Reading } from '../peers.ts';
import { notCaughtUp } from '../read/lookup.ts';
import type { Scan } from '../read/scan.ts';
import { ValueRoom } from '../read/value-room.ts';
import type { ReplicaStatus } from '../replica/replica.ts';
import { errorAsAnswer } from '../slices.ts';
import { type QueryResult, type Readings, Table, type TableParts } from '../table.ts';
import type { ViewedQuery } from '../view.ts';
import type { ChangePage } from '../watch/change.ts';
import type { WatchRequest } from '../watch/watch-filter.ts';
import { answerFromMemory } from './answers.ts';
import { gatherKeys } from './sharded-keys.ts';
import { ShardedQuery } from './sharded-query.ts';
import { readShards, type ShardParts } from './sharded-reads.ts';
import { ShardedScan } from './sharded-scan.ts';

/**
 * A new node waits this long to find holders of all other partitions, and then reports ready anyway, because the first
 * node of a cluster is alone. It waits longer only while something keeps it from finding other nodes.
 */
const meetingMs = 10_000;

/**
 * A table of which this node keeps only some partitions. It asks other nodes for the rest. See
 * docs/adr/0019-tables-larger-than-one-node.md.
 */
export class ShardedTable extends Table {
  readonly #own: TableParts & ShardParts;
  readonly #startedMs: number;
  #hasMet = false;

  constructor(parts: TableParts & ShardParts) {
    // Turn off asking all peers for a key that is not in memory. A sharded table asks the holders of the key's
    // partitions instead.
    super({ ...parts, missLookup: 'never' });
    this.#own = parts;
    const { shard, holders, replica, clock } = parts;
    this.#startedMs = clock.monotonicMs();
    const hold = (question: HolderQuestion) => this.hold(question).catch(knownError);
    holders.self = { shard, areHomesKept: true, isLeftAlone: false, ageMsOf: () => replica.ageMs(), hold };
    const { finder } = this.keys;
    if (finder !== undefined) finder.gather = (...asked) => gatherKeys(holders, finder, ...asked);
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

  /**
   * `Table.view` returns a key's value straight from this node's memory. With SHARD, the key's latest value may be at
   * another node, so this override always returns undefined, and the caller falls back to `read`.
   */
  override view(): undefined {
    return undefined;
  }

  override find(run: KeyRun): void {
    run.giveUp();
  }

  /** Reads many keys. Each node answers for up to a thousand keys from one state of its memory. */
  override async readMany(
    keys: readonly Buffer[],
    asked: Consistency,
    valueBytesMax: number,
    reserve?: ReserveValues,
  ): Promise<Readings> {
    // The values arrive with the nodes' answers, so the wait for memory comes first. The timeout starts after it.
    const consistency = (await reserve?.(keys)?.then(() => timed({ ...asked, deadline: undefined }, this))) ?? asked;
    const refusals = await Promise.all(keys.map((key) => errorAsAnswer(() => this.check(key))));
    const isSound = (_: Buffer, i: number) => typeof refusals[i] === 'number';
    const found = (await readShards(this.#own, keys.filter(isSound), consistency, valueBytesMax)).values();
    const room = new ValueRoom(valueBytesMax);
    return refusals.map((refusal) => (refusal instanceof BitacoraError ? refusal : room.admit(found.next().value!)));
  }

  override async scan(consistency: Consistency, of?: 'bytes' | 'rows'): Promise<Scan> {
    if (this.replica.partitions === undefined) throw notCaughtUp('A scan would leave keys out.');
    return new ShardedScan(this.#own, consistency, of === 'rows' ? this.keys.finder : undefined);
  }

  override async query(query: ViewedQuery, consistency: Consistency): Promise<QueryResult> {
    if (this.replica.partitions === undefined) throw notCaughtUp('A query would leave keys out.');
    const { keys, format } = this;
    const finder = keys.finder?.haveSpellings ? keys.finder : undefined;
    const first = timed(consistency, this);
    const attempt = () => new ShardedQuery(this.#own, format, finder, query, first);
    if (query.grouping !== undefined) {
      return this.working.merging.run(first.deadline, (fits) => attempt().groups(fits), query.user);
    }
    return query.isCount ? attempt().count() : attempt().page();
  }

  /**
   * Watches the partitions that this node keeps. Rejects with `partition_unavailable` for a single key whose home this
   * node does not keep.
   */
  override watch(request: WatchRequest, rows?: WatchedRows): Promise<ChangePage> {
    const { keys } = request;
    const { shard } = this.#own;
    const home = 'key' in keys ? this.#homesOf(keys.key).find((each) => !shard.holds(each)) : undefined;
    if (home === undefined) return super.watch(request, rows);
    const detail = `This node does not keep partition ${home}, to which the key belongs. Watch it at a node with SHARD=${shard.holdersOf(home)}.`;
    return Promise.reject(new BitacoraError('partition_unavailable', detail));
  }

  override peek(key: Buffer): Peeked {
    // The key may be in a partition that this node does not keep. `caughtUp: false` stops the peer from trusting a "not
    // found".
    return { ...super.peek(key), caughtUp: false };
  }

  override hold(question: HolderQuestion): Promise<HolderAnswer> {
    return answerFromMemory(this, question);
  }

  /** Returns the partitions to which nodes may write the key. Its row may lie at another node, under its own bytes. */
  #homesOf(key: Buffer): number[] {
    const { homes, replica, store } = this.#own;
    const partitions = replica.partitions ?? 1;
    const ofRow = homes.of(this.keys.anchorOf(key), partitions);
    const liesThere = store.copies(key, 0).some(({ partition }) => partition === ofRow);
    return liesThere ? [ofRow] : [ofRow, homes.of(key, partitions)];
  }

  async #readOne(key: Buffer, consistency: Consistency): Promise<Reading> {
    return orThrow((await readShards(this.#own, [key], consistency))[0]!);
  }
}

function narrowed(consistency: Consistency, partition: number): Consistency {
  if (consistency.level !== 'session') return consistency;
  const position = consistency.positions.get(partition);
  return { ...consistency, positions: new Map(position === undefined ? [] : [[partition, position]]) };
}
