import { BitacoraError, hasCode, knownError, orError, orThrow } from '../../runtime/errors.ts';
import { type KeyRun, keyStates } from '../../store/key-run.ts';
import { type Consistency, local, timed } from '../consistency.ts';
import { gatherKeys } from '../keys/gathered-keys.ts';
import type { WatchedRows } from '../keys/row-watch.ts';
import type { ReserveValues } from '../memory/page-memory.ts';
import type { Holder, Peeked, PeekedMany, Reading } from '../peers.ts';
import { mayBeTorn, refusingTorn } from '../read/batch-reads.ts';
import { notCaughtUp } from '../read/lookup.ts';
import type { Scan } from '../read/scan.ts';
import { ValueRoom } from '../read/value-room.ts';
import type { ReplicaStatus } from '../replica/replica.ts';
import { type Asked, type QueryResult, type Readings, Table, type TableParts } from '../table.ts';
import type { ViewedQuery } from '../view.ts';
import type { ChangePage } from '../watch/change.ts';
import type { WatchRequest } from '../watch/watch-filter.ts';
import { HomeReads } from './home-reads.ts';
import { queryShards } from './sharded-query.ts';
import { readShards, type ShardParts } from './sharded-reads.ts';
import { ShardedScan } from './sharded-scan.ts';
import { ShardedWatch } from './sharded-watch.ts';
import { SharedPages } from './shared-pages.ts';

type Session = Extract<Consistency, { level: 'session' }>;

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
  readonly #homeReads: HomeReads;
  readonly #pages: SharedPages;
  readonly #allParts: ShardedWatch;
  readonly #startedMs: number;
  #hasMet = false;

  constructor(parts: TableParts & ShardParts) {
    // Turn off asking all peers for a key that is not in memory. A sharded table asks the holders of the key's
    // partitions instead.
    super({ ...parts, missLookup: 'never' });
    this.#own = parts;
    this.#homeReads = new HomeReads(parts);
    this.#pages = new SharedPages(parts, this);
    this.#allParts = new ShardedWatch(parts, this);
    const { holders, peers, clock } = parts;
    this.#startedMs = clock.monotonicMs();
    holders.self = asHolder(this, peers.ownId);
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
    const { homes, replica, placement } = this.#own;
    const partitions = this.check(key);
    const home = homes.of(key, partitions);
    if (!this.#areAtHome([key], consistency)) return this.#readEverywhere(key, consistency);
    if (!placement.holds(home)) {
      if (consistency.level === 'linearizable') return this.#readEverywhere(key, consistency);
      return this.#homeReads.read([key], [home], consistency, Number.POSITIVE_INFINITY).then(firstOf);
    }
    const reading = super.read(
      key,
      narrowed(consistency, (partition) => partition === home),
    );
    if (!(reading instanceof Promise)) return reading;
    // Partitions may have been added during the wait.
    return reading.then((found) =>
      replica.partitions === partitions ? found : this.#readEverywhere(key, consistency),
    );
  }

  /**
   * Always returns undefined, so that callers use `read`. They would otherwise mistake a key that another node keeps
   * for a missing key.
   */
  override view(): undefined {
    return undefined;
  }

  /**
   * Looks up the keys whose homes this node keeps. It marks the other keys as `unknown`, and stray keys as `unusual`,
   * which leaves those to the slower read.
   */
  override find(run: KeyRun): void {
    const { holders, homes, replica, placement } = this.#own;
    const strays = replica.hasCaughtUp && !this.keys.haveSpellings ? holders.strayKeys : undefined;
    if (strays === undefined) {
      run.giveUp();
      return;
    }
    super.find(run);
    const { bytes, starts, ends, states, references } = run;
    for (let i = 0; i < run.count; i += 1) {
      if (states[i] === keyStates.unusual) continue;
      if (strays.size > 0 && strays.has(bytes.toString('latin1', starts[i], ends[i]))) states[i] = keyStates.unusual;
      else if (references[i] === 0 && !placement.holds(homes.of(run.keyAt(i), replica.partitions!))) {
        states[i] = keyStates.unknown;
      }
    }
  }

  /** Reads the keys that `find` has left unknown from the holders of their homes. */
  override async askPeers(run: KeyRun, from: number, asked: Asked, valueBytesMax: number): Promise<void> {
    const places = [...asked.keys()].filter((i) => run.states[from + i] === keyStates.unknown && !asked[i]);
    if (places.length === 0) return;
    // Copy the keys, because the caller may reuse the buffer of `run` as soon as this method returns.
    const keys = places.map((i) => Buffer.from(run.keyAt(from + i)));
    const homes = keys.map((key) => this.homeOf(key));
    const room = new ValueRoom(valueBytesMax);
    for (const [i, result] of (await this.#homeReads.read(keys, homes, local, valueBytesMax)).entries()) {
      asked[places[i]!] = room.admit(result);
    }
  }

  /** Reads many keys. One node answers for each partition, from one state of its memory. */
  override async readMany(
    keys: readonly Buffer[],
    asked: Consistency,
    valueBytesMax: number,
    reserve?: ReserveValues,
  ): Promise<Readings> {
    // The values arrive with the nodes' answers, so the wait for memory comes first. The timeout starts after it.
    const consistency = (await reserve?.(keys)?.then(() => timed({ ...asked, deadline: undefined }, this))) ?? asked;
    const isBatch = this.batches.isBatch(keys.length);
    const readings = await this.readPortion(keys, consistency, valueBytesMax, isBatch);
    return isBatch ? refusingTorn(readings) : readings;
  }

  /**
   * Reads keys as `readMany` does, but refuses no readings that may be torn. `isBatch` says that
   * the keys must be of one moment, with each other or with those of another call.
   */
  async readPortion(
    keys: readonly Buffer[],
    consistency: Consistency,
    valueBytesMax: number,
    isBatch: boolean,
  ): Promise<Readings> {
    const homes = keys.map((key) => orError(() => this.homeOf(key)));
    const soundHomes = homes.filter((home) => typeof home === 'number');
    const sound = keys.filter((_, i) => typeof homes[i] === 'number');
    const isAtHome =
      consistency.level !== 'linearizable' && !this.replica.mayBeTorn && this.#areAtHome(sound, consistency);
    let found =
      (isAtHome ? await this.#readAtHomes(sound, soundHomes, consistency, valueBytesMax) : undefined) ??
      (await readShards(this.#own, sound, consistency, valueBytesMax));
    if (isBatch && found.some(mayBeTorn)) {
      found = await this.#readAgain(sound, found, consistency, valueBytesMax);
    }
    const room = new ValueRoom(valueBytesMax);
    let at = 0;
    return homes.map((home) => (home instanceof BitacoraError ? home : room.admit(found[at++]!)));
  }

  /** Asks other holders for keys whose `first` readings may show a part of an atomic batch. */
  async #readAgain(
    keys: readonly Buffer[],
    first: Readings,
    asked: Consistency,
    valueBytesMax: number,
  ): Promise<Readings> {
    const again = await readShards(this.#own, keys, asked, valueBytesMax, { avoidsTorn: true });
    const fails = (each: Readings[number]): boolean =>
      each instanceof BitacoraError ? each.code !== 'answer_too_large' : mayBeTorn(each);
    // One holder answers for all keys of a partition, so they fail together.
    return again.map((each, i) => (fails(each) ? first[i]! : each));
  }

  /**
   * Reads each key from its home partition, here or at a holder. Returns undefined if partitions were added meanwhile,
   * or if memory may be torn by now.
   */
  async #readAtHomes(
    keys: readonly Buffer[],
    homes: readonly number[],
    consistency: Consistency,
    valueBytesMax: number,
  ): Promise<Readings | undefined> {
    const { placement, replica } = this.#own;
    const { partitions } = replica;
    const areHere = homes.map((home) => placement.holds(home));
    const own = keys.filter((_, i) => areHere[i]);
    const isElsewhere = (_: unknown, i: number): boolean => !areHere[i];
    const ownConsistency = narrowed(
      consistency,
      (partition) => placement.holds(partition) && homes.includes(partition),
    );
    const [here, elsewhere] = await Promise.all([
      own.length === 0 ? [] : super.readMany(own, ownConsistency, valueBytesMax),
      own.length === keys.length
        ? []
        : this.#homeReads.read(keys.filter(isElsewhere), homes.filter(isElsewhere), consistency, valueBytesMax),
    ]);
    let [hereAt, elsewhereAt] = [0, 0];
    const all = areHere.map((isHere) => (isHere ? here[hereAt++]! : elsewhere[elsewhereAt++]!));
    return replica.partitions === partitions && !replica.mayBeTorn ? all : undefined;
  }

  #areAtHome(keys: readonly Buffer[], { level }: Consistency): boolean {
    const { replica, holders } = this.#own;
    return replica.hasCaughtUp && holders.areAtHome(keys, level === 'linearizable');
  }

  /**
   * Whether this node has reached the session's positions in the partitions that it keeps. The others do not matter,
   * because `find` does not answer for them.
   */
  override isReached(session: Session): boolean {
    return super.isReached(narrowed(session, (partition) => this.placement.holds(partition)));
  }

  override async reach(consistency: Consistency): Promise<void> {
    const own = narrowed(consistency, (partition) => this.placement.holds(partition));
    await Promise.all([super.reach(own), this.#own.holders.reach(consistency)]);
  }

  override get spread(): Table['spread'] {
    const areHomesKept = this.areHomesKept && this.#own.holders.strayKeys?.size === 0;
    return { areHomesKept, hasSplitKeys: !areHomesKept };
  }

  override position(partition: number): number {
    return this.placement.holds(partition) ? super.position(partition) : this.#own.holders.position(partition);
  }

  override async scan(consistency: Consistency, of?: 'bytes' | 'rows'): Promise<Scan> {
    if (this.replica.partitions === undefined) throw notCaughtUp('A scan would leave keys out.');
    return new ShardedScan(this.#own, consistency, of === 'rows' ? this.keys.finder : undefined);
  }

  override async query(query: ViewedQuery, consistency: Consistency): Promise<QueryResult> {
    if (this.replica.partitions === undefined) throw notCaughtUp('A query would leave keys out.');
    const first = timed(consistency, this);
    return (await this.#pages.page(query, first)) ?? queryShards(this.#own, this, query, first);
  }

  /**
   * Watches all partitions if the request has `hasAllParts`. Otherwise it watches only those that this node keeps, and
   * rejects with `partition_unavailable` for a single key whose home is not among them.
   */
  override watch(request: WatchRequest, rows?: WatchedRows): Promise<ChangePage> {
    const { keys, after } = request;
    const { placement, replica } = this.#own;
    const home = 'key' in keys ? this.#homesOf(keys.key).find((each) => !placement.holds(each)) : undefined;
    // If a watch of all partitions is not possible, a holder of the key's home watches the key locally. Such a local
    // watch continues from its position.
    const isOwnKey = 'key' in keys && rows === undefined && home === undefined && this.isPartitionerFollowed;
    const isOwnWatch = isOwnKey && typeof after !== 'string' && replica.changes.positions.isOwnName(after.topic);
    if (request.hasAllParts && !isOwnWatch) {
      if ('key' in keys) this.check(keys.key);
      return this.#allParts.next(request, rows).catch((error: unknown) => {
        const isImpossible = hasCode(error, 'watch_partial') || hasCode(error, 'partition_unavailable');
        if (!isImpossible || !isOwnKey || typeof after !== 'string') throw error;
        return super.watch(request, rows);
      });
    }
    if (home === undefined) return super.watch(request, rows);
    const detail = `This node does not keep partition ${home}, to which the key belongs. Add parts=all, or watch it at a node with SHARD=${placement.holdersOf(home).join(', ')}.`;
    return Promise.reject(new BitacoraError('partition_unavailable', detail));
  }

  override peek(key: Buffer): Peeked {
    // The key may be in a partition that this node does not keep. `caughtUp: false` stops the peer from trusting a "not
    // found".
    return { ...super.peek(key), caughtUp: false };
  }

  override peekMany(run: KeyRun): PeekedMany {
    return { ...super.peekMany(run), caughtUp: false };
  }

  /** Returns the partitions to which nodes may write the key. Its row may lie at another node, under its own bytes. */
  #homesOf(key: Buffer): number[] {
    const { homes, replica, store } = this.#own;
    const partitions = replica.partitions ?? 1;
    const ofRow = homes.of(this.keys.anchorOf(key), partitions);
    const liesThere = store.copies(key, 0).some(({ partition }) => partition === ofRow);
    return liesThere ? [ofRow] : [ofRow, homes.of(key, partitions)];
  }

  #readEverywhere(key: Buffer, consistency: Consistency): Promise<Reading> {
    return readShards(this.#own, [key], consistency).then(firstOf);
  }
}

function asHolder(table: Table, id: string): Holder {
  return {
    id,
    placement: table.placement,
    isLeftAlone: false,
    get strayMark() {
      return table.strayMark;
    },
    get ageMs() {
      return table.replica.ageMs();
    },
    get isBuilding() {
      return table.isBuilding;
    },
    hold: (question) => table.hold(question).catch(knownError),
  };
}

function firstOf(readings: Readings): Reading {
  return orThrow(readings[0]!);
}

/** Removes the positions of all but the chosen partitions from a session. Other levels are returned unchanged. */
function narrowed<T extends Consistency>(consistency: T, isChosen: (partition: number) => boolean): T {
  if (consistency.level !== 'session') return consistency;
  return { ...consistency, positions: new Map([...consistency.positions].filter(([each]) => isChosen(each))) };
}
