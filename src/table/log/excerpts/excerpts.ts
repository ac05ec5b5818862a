import type { PartitionEnds } from '../../../kafka/log.ts';
import { KeepingLease, type SeenTopic } from '../../../kafka/read/lease.ts';
import type { Clock } from '../../../runtime/clock.ts';
import type { Cache, MemoryBudget } from '../../memory/memory-budget.ts';
import { bytesOf, type Cutting, type Excerpt } from './excerpt.ts';
import type { Leader } from './leader.ts';

/** The excerpts of one topic, for as long as its lease holds. */
export interface Shelf {
  readonly topic: string;
  readonly lease: KeepingLease;
  readonly excerpts: Set<Excerpt>;
  /** The queries that read the topic now, the oldest first. */
  readonly readers: Set<Leader>;
  /** The registry's paths of the latest schemas by which records were judged. */
  readonly subjects: Set<string>;
  /** The ends that the last query has found. */
  ends: readonly PartitionEnds[];
}

/** docs/LOG.md states these limits. */
const budgetShare = 1 / 4;
const denseBytesMax = 16 * 1024 * 1024;
const perTopicMax = 64;

/** Holds the excerpts of a process in the memory that nothing else wants. See docs/adr/0070-excerpts.md. */
export class Excerpts implements Cache {
  bytes = 0;
  /** The budget takes excerpts back before any other cache. */
  readonly oldestUseMs = Number.NEGATIVE_INFINITY;
  readonly #memory: MemoryBudget;
  readonly #clock: Clock;
  readonly #shelves = new Map<string, Shelf>();
  /** Has all excerpts, the least recently used first. */
  readonly #byUse = new Map<Excerpt, Shelf>();

  constructor(memory: MemoryBudget, clock: Clock) {
    this.#clock = clock;
    this.#memory = memory;
  }

  /** Drops what Kafka's answers do not confirm. Returns the topic's shelf, unless nothing of it may be kept. */
  check(seen: SeenTopic): Shelf | undefined {
    const { ends } = seen;
    const { topic } = seen.description;
    const known = this.#shelves.get(topic);
    if (known !== undefined && (!known.lease.holdsFor(seen) || reachesBeyond(known, ends))) this.forget(topic);
    const lease = this.#shelves.get(topic)?.lease ?? KeepingLease.of(seen, this.#clock, () => this.forget(topic));
    if (lease === undefined) return undefined;
    const empty: Shelf = { topic, lease, ends, excerpts: new Set(), readers: new Set(), subjects: new Set() };
    const shelf = this.#shelves.get(topic) ?? empty;
    for (const { partition, earliest } of ends) {
      if (earliest === shelf.ends[partition]!.earliest) continue;
      for (const each of shelf.excerpts) this.#change(each, () => each.replace(partition, { from: 0, to: earliest }));
    }
    shelf.ends = ends;
    this.#shelves.set(topic, shelf);
    return shelf;
  }

  /** Checks the topic, and adds the reader to its shelf until `leave`. */
  enter(seen: SeenTopic, reader: Leader): Shelf | undefined {
    const shelf = this.check(seen);
    shelf?.readers.add(reader);
    return shelf;
  }

  leave(shelf: Shelf, reader: Leader): void {
    shelf.readers.delete(reader);
    reader.resign();
  }

  /** Drops a topic's excerpts, and ends its lease. Queries that are running keep nothing more of it. */
  forget(topic: string): void {
    for (const excerpt of this.#shelves.get(topic)?.excerpts ?? []) this.#drop(excerpt);
    this.#shelves.get(topic)?.lease.end();
    this.#shelves.delete(topic);
  }

  /** Adds a cutting to an excerpt, and that to its shelf. Returns false if the excerpt takes no more. */
  keep(shelf: Shelf, excerpt: Excerpt, partition: number, cutting: Cutting): boolean {
    if (this.#shelves.get(shelf.topic) !== shelf) return false;
    if (cutting.from < shelf.ends[partition]!.earliest) return true;
    const ownBytes = shelf.excerpts.has(excerpt) ? 0 : excerpt.bytes;
    if (!this.#makeRoom(excerpt, ownBytes + bytesOf(cutting))) return false;
    if (ownBytes > 0 && shelf.excerpts.size >= perTopicMax) {
      this.#drop([...this.#byUse.keys()].find((each) => shelf.excerpts.has(each))!);
    }
    this.bytes += ownBytes;
    shelf.excerpts.add(excerpt);
    this.#memory.caches.add(this);
    this.#change(excerpt, () => excerpt.replace(partition, cutting, cutting));
    this.noteUse(shelf, excerpt);
    return true;
  }

  noteUse(shelf: Shelf, excerpt: Excerpt): void {
    this.#byUse.delete(excerpt);
    this.#byUse.set(excerpt, shelf);
  }

  dropOldest(): void {
    this.#drop(this.#victimFor(undefined)!);
  }

  #makeRoom(excerpt: Excerpt, bytes: number): boolean {
    const { bytesMax, spareBytes } = this.#memory;
    const allBytesMax = Math.min(bytesMax * budgetShare, this.bytes + spareBytes);
    const ownBytesMax = excerpt.isDense ? Math.min(denseBytesMax, allBytesMax / 2) : allBytesMax;
    if (excerpt.bytes + bytes > ownBytesMax) return false;
    while (this.bytes + bytes > allBytesMax) this.#drop(this.#victimFor(excerpt)!);
    return true;
  }

  /** Returns the excerpt that goes first: the least recently used of the dense ones, or else of all. */
  #victimFor(growing: Excerpt | undefined): Excerpt | undefined {
    const others = [...this.#byUse.keys()].filter((each) => each !== growing);
    return others.find(({ isDense }) => isDense) ?? others[0];
  }

  #change(excerpt: Excerpt, change: () => void): void {
    this.bytes -= excerpt.bytes;
    change();
    this.bytes += excerpt.bytes;
  }

  #drop(excerpt: Excerpt): void {
    const shelf = this.#byUse.get(excerpt)!;
    this.bytes -= excerpt.bytes;
    excerpt.clear();
    shelf.excerpts.delete(excerpt);
    this.#byUse.delete(excerpt);
    if (this.#byUse.size === 0) this.#memory.caches.delete(this);
  }
}

/** Whether an excerpt has offsets that the topic no longer has at its end. */
function reachesBeyond(shelf: Shelf, ends: readonly PartitionEnds[]): boolean {
  return ends.some(({ partition, end }) => {
    if (end >= shelf.ends[partition]!.end) return false;
    const beyond = { from: end, to: Number.POSITIVE_INFINITY };
    return [...shelf.excerpts].some((excerpt) => !excerpt.within(partition, beyond).next().done);
  });
}
