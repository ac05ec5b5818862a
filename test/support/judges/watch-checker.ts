import { setMaxListeners } from 'node:events';
import { partitioners } from '../../../src/kafka/partitioner.ts';
import { Filter } from '../../../src/query/filter.ts';
import { BitacoraError, errorTable } from '../../../src/runtime/errors.ts';
import { writeTime } from '../../../src/store/expiry.ts';
import {
  type Change,
  type ChangePage,
  formatWatchPosition,
  parseWatchPosition,
  type Table,
  type WatchedKeys,
} from '../../../src/table/table.ts';
import { WatchFilter } from '../../../src/table/watch/watch-filter.ts';
import { FakeClock, settled } from '../fakes/fake-clock.ts';
import { MemoryLog } from '../fakes/memory-log.ts';
import { SteeredLog } from '../fakes/steered-log.ts';
import { Random } from '../protocol/mutations.ts';
import { maxMessageBytes, ReplicaRig, testStore } from '../rigs/replica-rig.ts';

export interface WatchRun {
  readonly seed: number;
  readonly steps: number;
  /** The watchers have live queries. */
  readonly isFiltered?: boolean;
  /** Breaks a node, for a check of the checker. */
  readonly plant?: (node: CheckedNode) => void;
}

export interface CheckedNode {
  readonly rig: ReplicaRig;
  readonly table: Table;
}

/** What the run did, so that a test can see that it did something. */
export interface WatchTally {
  events: number;
  folds: number;
  resumes: number;
  resets: number;
  /** Pages of a walk through the store. */
  walked: number;
  /** Events that showed a state again. */
  repeated: number;
}

interface LoggedRecord {
  readonly key: string;
  readonly value: string | null;
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
  readonly expiresAtMs: number | undefined;
}

const partitions = 3;
const nodeCount = 3;
const watcherCount = 6;
const deleteRetentionMs = 180_000;
const limits = { valueBytesMax: 1_000, readTimeoutMs: 5_000, writeTimeoutMs: 5_000 };
/** The keys that begin with "s" have records in several partitions. */
const keys = ['a', 'b', 's'].flatMap((letter) => Array.from({ length: 12 }, (_, i) => `${letter}${i}`));
const watched = ['', '', 'a', 'b', 's', 'a1'];

interface Item {
  readonly n: number;
  readonly color: string;
  readonly tags: readonly number[];
}

/** A filter, and the same in code. */
type Where = readonly [json: string, holds: (item: Item) => boolean];

const colors = ['red', 'green', 'blue'];
const filters: readonly Where[] = [
  ['{"color":"red"}', ({ color }) => color === 'red'],
  ['{"color":{"$ne":"red"}}', ({ color }) => color !== 'red'],
  ['{"tags":{"$in":[0,1]}}', ({ tags }) => tags.includes(0) || tags.includes(1)],
  ['{"color":"blue","tags":{"$gt":1}}', ({ color, tags }) => color === 'blue' && tags.some((tag) => tag > 1)],
  ['{"$or":[{"color":"green"},{"tags":3}]}', ({ color, tags }) => color === 'green' || tags.includes(3)],
];

function holdsFor([, holds]: Where, value: string): boolean {
  return value.startsWith('{') && holds(JSON.parse(value) as Item);
}

/**
 * Watchers are killed and go on at other nodes while keys are written, deleted and expire, the topic is compacted, and
 * nodes lag and restart. Whenever a watcher has everything, it must know exactly what the log says at its position.
 * Throws at the first difference. Everything random comes from the seed, and time from a clock of its own.
 */
export async function checkWatches(run: WatchRun): Promise<WatchTally> {
  const stage = await new Stage(run).start();
  try {
    await stage.act();
    await stage.finish();
  } finally {
    await stage.stop();
  }
  return stage.tally;
}

class Stage {
  readonly tally: WatchTally = { events: 0, folds: 0, resumes: 0, resets: 0, walked: 0, repeated: 0 };
  readonly clock = new FakeClock();
  readonly random: Random;
  readonly nodes: CheckedNode[] = [];
  /** Nothing is written any more. */
  isEnding = false;
  isOver = false;
  failure: unknown;
  readonly #run: WatchRun;
  readonly #log = new MemoryLog('topic');
  readonly #history: LoggedRecord[] = [];
  readonly #ends = Array.from({ length: partitions }, () => 0);
  readonly #watchers: Watcher[] = [];

  constructor(run: WatchRun) {
    this.#run = run;
    this.random = new Random(run.seed);
  }

  async start(): Promise<this> {
    await this.#log.create({ partitions, maxMessageBytes });
    this.#log.batchRecords = 5;
    for (let i = 0; i < nodeCount; i += 1) this.nodes.push(await this.#startNode());
    const { seed, isFiltered } = this.#run;
    for (let i = 0; i < watcherCount; i += 1) {
      const where = isFiltered ? filters[(seed + i) % filters.length] : undefined;
      this.#watchers.push(new Watcher(this, watched[i]!, seed + i, where));
    }
    return this;
  }

  async act(): Promise<void> {
    for (let step = 0; step < this.#run.steps && this.failure === undefined; step += 1) {
      await this.#step();
      await settled();
    }
  }

  /** Every watcher has to arrive at the end. */
  async finish(): Promise<void> {
    this.isEnding = true;
    for (const { rig } of this.nodes) rig.log.releaseReader();
    for (let left = 1_000; left > 0 && this.failure === undefined; left -= 1) {
      await this.clock.pass(500);
      if (this.#watchers.every(({ seen }) => this.#ends.every((end, partition) => end === seen[partition]))) return;
    }
    this.failure ??= new Error('a watcher does not arrive at the end of the topic');
  }

  async stop(): Promise<void> {
    this.isOver = true;
    for (const watcher of this.#watchers) watcher.leave();
    for (const { rig } of this.nodes) await rig.replica.stop();
    await settled();
    if (this.failure !== undefined) throw this.failure;
  }

  /** What the keys had at these positions, by the log alone. */
  fold(positions: readonly number[], isWatched: (key: string) => boolean, where?: Where): Map<string, string> {
    const last = new Map<string, LoggedRecord>();
    for (const record of this.#history) {
      if (record.offset >= (positions[record.partition] ?? 0) || !isWatched(record.key)) continue;
      last.set(`${record.key} ${record.partition}`, record);
    }
    const winners = new Map<string, LoggedRecord>();
    for (const record of last.values()) {
      const other = winners.get(record.key);
      if (other === undefined || wins(record, other)) winners.set(record.key, record);
    }
    const live = [...winners.values()].filter(({ value, expiresAtMs = Number.POSITIVE_INFINITY }) => {
      return value !== null && expiresAtMs > this.clock.nowMs() && (where === undefined || holdsFor(where, value));
    });
    return new Map(live.map(({ key, partition, offset, value }) => [key, `${partition}:${offset} ${value}`]));
  }

  async #startNode(): Promise<CheckedNode> {
    const log = new SteeredLog(this.#log);
    log.describedAs = { topicId: 'the topic', clusterId: 'the cluster', deleteRetentionMs };
    // A change with its former value takes more memory.
    const recentBytesMax = this.#run.isFiltered ? 20_000 : 6_000;
    const rig = new ReplicaRig({ partitions, clock: this.clock, log, store: testStore(), recentBytesMax });
    await rig.run();
    const node = { rig, table: rig.table({ ...limits, readOnly: true }) };
    this.#run.plant?.(node);
    return node;
  }

  async #step(): Promise<void> {
    const { random, clock } = this;
    const dice = random.below(100);
    if (dice < 55) return this.#write(random.pick(keys));
    if (dice < 70) return clock.pass(random.below(3_000));
    if (dice < 78) return this.#expire();
    if (dice < 84) return random.pick(this.nodes).rig.log.holdReader();
    if (dice < 93) return random.pick(this.nodes).rig.log.releaseReader();
    if (dice < 96) return this.#compact();
    if (dice < 99) return this.#restart();
    // A long time in which tombstones go, and then a node that never saw them.
    for (const { rig } of this.nodes) rig.log.releaseReader();
    await clock.pass(random.below(2 * deleteRetentionMs));
    this.#compact();
    return this.#restart();
  }

  async #restart(): Promise<void> {
    const at = this.random.below(nodeCount);
    await this.nodes[at]!.rig.replica.stop();
    this.nodes[at] = await this.#startNode();
  }

  /** Mostly several at once, so that watchers get pages of several changes. */
  #write(first: string): void {
    const { random, clock } = this;
    for (let left = random.below(6), key = first; left >= 0; left -= 1, key = random.pick(keys)) {
      const home = partitioners.murmur2(Buffer.from(key), partitions);
      const partition = key.startsWith('s') ? random.below(partitions) : home;
      const expiresAtMs = random.below(5) === 0 ? clock.nowMs() + 1 + random.below(20_000) : undefined;
      if (random.below(4) === 0) this.#delete(key);
      else this.#append(partition, key, this.#value(), expiresAtMs);
    }
  }

  #value(): string {
    const { random } = this;
    const n = this.#history.length;
    if (!this.#run.isFiltered || random.below(10) === 0) return `v${n}`;
    const tags = Array.from({ length: random.below(3) }, () => random.below(5));
    return JSON.stringify({ n, color: random.pick(colors), tags } satisfies Item);
  }

  /** In every partition, as nodes do: else a value would come back once the tombstone has gone. */
  #delete(key: string, expiresAtMs?: number): void {
    const last = new Map(this.#history.filter((each) => each.key === key).map((each) => [each.partition, each]));
    const live = [...last.values()].filter(({ value }) => value !== null);
    for (const { partition } of live) this.#append(partition, key, null, expiresAtMs);
  }

  /** Only what every node has read: one that compaction overtakes may miss a state. */
  #compact(): void {
    const positions = this.nodes.map(({ rig }) => rig.replica.positions);
    const ends = this.#ends.map((end, partition) => Math.min(end, ...positions.map((each) => each[partition] ?? 0)));
    this.#log.compact(ends, this.clock.nowMs() - deleteRetentionMs);
  }

  /** Writes tombstones for expired values, as the nodes do that own their partitions. */
  #expire(): void {
    const nowMs = this.clock.nowMs();
    const last = new Map(this.#history.map((record) => [record.key, record]));
    for (const { key, value, expiresAtMs } of last.values()) {
      if (value !== null && expiresAtMs !== undefined && expiresAtMs <= nowMs) this.#delete(key, expiresAtMs);
    }
  }

  #append(partition: number, key: string, value: string | null, expiresAtMs: number | undefined): void {
    const headers = new Map<string, Buffer>();
    if (expiresAtMs !== undefined) writeTime(headers, 'expiresAt', expiresAtMs);
    // As an aborted transaction leaves it.
    if (this.random.below(10) === 0) this.#log.appendGap(partition, 1 + this.random.below(3));
    const timestampMs = this.clock.nowMs();
    const bytes = value === null ? null : Buffer.from(value);
    const { offset } = this.#log.appendForeign(partition, Buffer.from(key), bytes, timestampMs, headers);
    this.#history.push({ key, value, partition, offset, timestampMs, expiresAtMs });
    this.#ends[partition] = offset + 1;
  }
}

/** Of the last records of a key in two partitions: the later one, on a tie a value, then the higher partition. */
function wins(a: LoggedRecord, b: LoggedRecord): boolean {
  if (a.timestampMs !== b.timestampMs) return a.timestampMs > b.timestampMs;
  if ((a.value === null) !== (b.value === null)) return a.value !== null;
  return a.partition > b.partition;
}

/** A client that keeps what its events say, and knows only the id of the last one. */
class Watcher {
  /** The positions at which it last had everything. */
  seen: readonly number[] = [];
  readonly #stage: Stage;
  readonly #name: string;
  readonly #keys: WatchedKeys;
  readonly #where: Where | undefined;
  readonly #random: Random;
  readonly #values = new Map<string, { readonly text: string; readonly expiresAtMs: number | undefined }>();
  /** By key, the offset of its last event. */
  readonly #offsets = new Map<string, number>();
  #id: string | undefined;
  /** The node could not tell any more what has changed during a walk, so it shows more than that. */
  #mayRepeat = false;
  #leaving = new AbortController();

  constructor(stage: Stage, name: string, seed: number, where: Where | undefined) {
    this.#stage = stage;
    this.#where = where;
    this.#name = name;
    this.#keys = name.length > 1 ? { key: Buffer.from(name) } : { prefix: Buffer.from(name) };
    this.#random = new Random(seed);
    // Each node that it watches listens.
    setMaxListeners(0, this.#leaving.signal);
    void this.#watch().catch((error: unknown) => {
      stage.failure ??= error;
    });
  }

  leave(): void {
    this.#leaving.abort();
  }

  async #watch(): Promise<void> {
    const stage = this.#stage;
    while (!stage.isOver) {
      // Some come back when nodes and Kafka have long forgotten what was deleted.
      if (!stage.isEnding && this.#random.below(50) === 0) {
        await this.#stayAway(this.#random.below(2 * deleteRetentionMs));
      }
      const { table } = this.#random.pick(stage.nodes);
      stage.tally.resumes += 1;
      const connection = new AbortController();
      const query = this.#where && new WatchFilter(Filter.parse(this.#where[0]), table.format, connection.signal);
      try {
        // Until it is killed.
        while (!stage.isOver && (await this.#readPage(table, query)));
      } catch (error) {
        if (!(error instanceof BitacoraError)) throw error;
        if (error.code === 'position_gone') {
          this.#id = undefined;
          stage.tally.resets += 1;
        } else if (errorTable[error.code].status !== 503) throw error;
        await this.#stayAway(100);
      } finally {
        connection.abort();
      }
    }
  }

  #stayAway(durationMs: number): Promise<void> {
    return new Promise((resolve) => this.#stage.clock.after(durationMs, resolve));
  }

  /** Returns false if the watcher is killed with a part of the page. */
  async #readPage(table: Table, query: WatchFilter | undefined): Promise<boolean> {
    const random = this.#random;
    if (this.#id === undefined) {
      this.#values.clear();
      this.#offsets.clear();
    }
    const page = await table.watch({
      keys: this.#keys,
      query,
      after: this.#id === undefined ? 'start' : parseWatchPosition(this.#id),
      limit: 1 + random.below(8),
      waitMs: random.below(2) * random.below(5_000),
      signal: this.#leaving.signal,
    });
    const isKilled = random.below(6) === 0;
    const taken = isKilled ? page.changes.slice(0, random.below(page.changes.length + 1)) : page.changes;
    for (const change of taken) this.#take(change);
    if (!isKilled) this.#arrive(page);
    return !isKilled;
  }

  #take({ key, record, gone, position }: Change): void {
    const name = key.toString();
    const { partition, offset, expiresAtMs, value } = record;
    const { tally } = this.#stage;
    tally.events += 1;
    if (position.walk !== undefined) tally.walked += 1;
    this.#mayRepeat ||= position.walk?.reached !== undefined;
    // What a key in several partitions has may be an older record, if that becomes the latest one.
    const before = name.startsWith('s') ? -1 : (this.#offsets.get(name) ?? -1);
    if (offset === before && gone === undefined) tally.repeated += 1;
    if (offset < before) this.#fail(`${name} goes back from offset ${before} to ${offset}`);
    if (offset === before && gone === undefined && !this.#mayRepeat) this.#fail(`${name} repeats offset ${offset}`);
    this.#offsets.set(name, offset);
    if (gone === undefined) this.#values.set(name, { text: `${partition}:${offset} ${value}`, expiresAtMs });
    else this.#values.delete(name);
    this.#id = formatWatchPosition(position);
  }

  #arrive({ position, isCurrent }: ChangePage): void {
    this.#id = formatWatchPosition(position);
    if (!isCurrent) return;
    const { tally, clock } = this.#stage;
    tally.folds += 1;
    this.#mayRepeat = false;
    this.seen = position.seen;
    const isWatched = (key: string) => ('key' in this.#keys ? key === this.#name : key.startsWith(this.#name));
    const expected = this.#stage.fold(position.seen, isWatched, this.#where);
    for (const [key, { text, expiresAtMs = Number.POSITIVE_INFINITY }] of this.#values) {
      if (expiresAtMs <= clock.nowMs()) continue;
      if (expected.get(key) !== text) this.#fail(`${key} is "${text}" and not "${expected.get(key)}"`);
      expected.delete(key);
    }
    for (const [key, text] of expected) this.#fail(`${key} is missing, and not "${text}"`);
  }

  #fail(what: string): never {
    throw new Error(`watching "${this.#name}" at ${this.#id}: ${what}`);
  }
}
