import { type PartitionerName, partitioners } from '../kafka/partitioner.ts';
import { commandLine } from '../runtime/shell-words.ts';
import type { SavedStrays } from '../store/snapshot/snapshot-format.ts';
import type { KeyCopy, Store } from '../store/store.ts';
import { type AgreedHomes, OldRecords } from './protocol/old-records.ts';
import type { Generation } from './protocol/side-records.ts';
import { StrayKeys, strayMarks } from './stray-keys.ts';

/** Names a partitioner. `auto` chooses the one that fits most keys of the topic. */
export type PartitionerChoice = PartitionerName | 'auto';

export interface Partitioning {
  readonly partitioner: PartitionerName;
  /** Whether all nodes have agreed on the partitioner. */
  readonly isAgreed: boolean;
  /** For each partitioner, the percentage of keys that are in the partition that it would choose. */
  readonly fits: Readonly<Partial<Record<PartitionerName, number>>>;
  /** The number of keys that have records in several partitions. */
  readonly splitKeys: number;
  /** Set if no known partitioner explains where the keys lie. */
  readonly fitsNone?: boolean;
}

export interface StrayExample {
  readonly key: Buffer;
  readonly copy: KeyCopy;
  readonly home: number;
  readonly isListed: boolean;
}

type Sample = readonly { readonly key: Buffer; readonly partition: number }[];

const names = Object.keys(partitioners) as PartitionerName[];
/**
 * Limits the number of sampled keys multiplied by the number of partitions, so that checking a sample takes one or two
 * milliseconds.
 */
const sampleMax = 200_000;
const sampleKeysMin = 100;
const sampleKeysMax = 1_000;
/**
 * To be chosen over murmur2, a partitioner must fit more keys than murmur2 by this fraction of the sample. Every
 * partitioner fits some keys by chance.
 */
const leadMin = 0.05;
/**
 * A partitioner explains a topic if it fits this fraction of the keys that chance would miss. It is below a half, so
 * that a topic with two partitioners, or with added partitions, counts as explained.
 */
const explainedMin = 0.35;
/** With fewer keys, chance decides whether they fit a partitioner. */
const judgedKeysMin = 20;

/**
 * Computes the home of each key: the partition that this node writes the key to. Other producers may write the key to
 * any partition.
 */
export class Homes {
  readonly records = new OldRecords();
  readonly strays: StrayKeys;
  /** Returns the agreement that is stored in the side topic, or undefined if there is none. */
  agreedInSide: () => Generation | undefined = () => undefined;
  /** Returns whether the nodes have agreed on a spelling for new keys. */
  isSpellingAgreed: () => boolean = () => false;
  /** Returns a key in the agreed spelling, or undefined if there is none or its schema is missing. */
  inAgreedSpelling: (key: Buffer) => Buffer | undefined = () => undefined;
  readonly #store: Pick<Store, 'sample' | 'size'>;
  /** The partitioner that the user has named, or undefined for `auto`. */
  readonly #chosen: PartitionerName | undefined;
  #found: PartitionerName = 'murmur2';
  #fits: Partitioning['fits'] = {};
  /** The number of keys when the last sample was taken. */
  #keysAtLastSample = 0;
  /** The last answer of `fitsNone`, and the number of keys at that time. */
  #judged = { keys: 0, fitsNone: false };
  /**
   * The partition count under which every record so far was in its key's home, or has its key in `strays`:
   * - undefined: no record has been checked yet.
   * - A positive number: the topic's partition count.
   * - 0: too many keys were outside their homes, or the partition count has changed.
   */
  #keptPartitionCount: number | undefined;
  /** Whether any record so far was outside its key's home, even if memory no longer has it. */
  #hasSeenStray = false;

  constructor(choice: PartitionerChoice, store: Pick<Store, 'sample' | 'size' | 'copies'>) {
    this.strays = new StrayKeys(store);
    this.#chosen = choice === 'auto' ? undefined : choice;
    this.#store = store;
  }

  /**
   * Returns the partitioner and partition count that all nodes have agreed on, or undefined before the first operation.
   */
  get agreed(): AgreedHomes | undefined {
    return this.records.homes ?? this.agreedInSide();
  }

  /** Whether the side topic has an agreement. From then on, all writes go through the owners of their partitions. */
  get haveOwners(): boolean {
    return this.agreedInSide() !== undefined;
  }

  /** Whether the user has named the partitioner. */
  get isChosen(): boolean {
    return this.#chosen !== undefined;
  }

  of(key: Buffer, partitions: number): number {
    const { partitioner, partitions: homes } = this.agreed ?? this.proposal(partitions);
    return homes === 1 ? 0 : partitioners[partitioner](key, homes);
  }

  /** Returns the partitioner and partition count that this node would propose as the agreement. */
  proposal(partitions: number): AgreedHomes {
    return { partitioner: partitions === 1 ? 'murmur2' : (this.#chosen ?? this.#fitting(partitions)), partitions };
  }

  /** Tells users why the configured partitioner has no effect. Returns undefined if there is no such conflict. */
  get objection(): string | undefined {
    const homes = this.agreed;
    const isSame = homes === undefined || homes.partitions === 1 || homes.partitioner === this.#chosen;
    if (this.#chosen === undefined || isSame) return undefined;
    return (
      `PARTITIONER=${this.#chosen} has no effect: nodes write to this topic by ${homes.partitioner} since its first conditional write, atomic batch ` +
      `or expired value; to change that, run "${commandLine(['rehome'], { partitioner: this.#chosen })}"`
    );
  }

  /**
   * Returns whether a key can only be in its home. That holds if the user has named the partitioner, and so promised
   * that all producers use it, and if no record has shown otherwise.
   */
  areKept(partitions: number): boolean {
    return !this.#hasSeenStray && this.strayMark(partitions) !== strayMarks.any;
  }

  /**
   * Returns the name of the current list of stray keys, which are the keys with a record outside their home. Returns
   * `strayMarks.any` if keys that are not listed may lie outside their homes too.
   */
  strayMark(partitions: number): string {
    // Nodes write a new row to the home of its agreed spelling, which need not be the home of its bytes.
    const isListed = this.#listsStrays(partitions) && !(partitions > 1 && this.isSpellingAgreed());
    return isListed ? this.strays.mark : strayMarks.any;
  }

  /** Returns whether a key can only be in its home, or in the home of its agreed spelling. */
  isFollowed(partitions: number): boolean {
    return !this.#hasSeenStray && this.#listsStrays(partitions);
  }

  #listsStrays(partitions: number): boolean {
    const { agreed } = this;
    // After a rehome, report that keys may be outside their homes. A key may still be in its former home, of which this
    // node may not have read all records yet. Only a rehome sets the agreement's `markers` field, so that field shows
    // whether one has happened.
    if (this.agreedInSide()?.markers !== undefined) return false;
    const isOther = agreed !== undefined && (agreed.partitioner !== this.#chosen || agreed.partitions !== partitions);
    return this.#chosen !== undefined && !isOther && (this.#keptPartitionCount ?? partitions) === partitions;
  }

  /**
   * Returns whether the node is still checking that every record lies in its key's home. If so, the caller must report
   * each record's key and partition to `applied`. Call this before applying records, with the topic's partition count.
   */
  watches(partitions: number): boolean {
    if (this.#chosen === undefined || this.#keptPartitionCount === 0) return false;
    this.#keptPartitionCount ??= partitions;
    if (this.#keptPartitionCount !== partitions) this.#keptPartitionCount = 0;
    return this.#keptPartitionCount > 1;
  }

  applied(key: Buffer, partition: number): void {
    if (!this.#keptPartitionCount || this.#promisedHome(key) === partition) return;
    this.#hasSeenStray = true;
    if (!this.strays.add(key.toString('latin1'))) this.#keptPartitionCount = 0;
  }

  readonly #promisedHome = (key: Buffer): number => partitioners[this.#chosen!](key, this.#keptPartitionCount!);

  /** Forgets the stray keys whose records have left memory. Call it only while memory has the whole topic. */
  pruneStrays(): void {
    if (this.#keptPartitionCount) this.strays.prune(this.#promisedHome);
  }

  /** Returns a key that has a value outside its home, and whether there are more such keys than the node lists. */
  strayExample(partitions: number, nowMs: number): StrayExample | undefined {
    const homeOf = (key: Buffer): number => partitioners[this.#chosen!](key, partitions);
    const found = this.strays.firstLive(homeOf, nowMs);
    return found && { ...found, home: homeOf(found.key), isListed: this.#keptPartitionCount === partitions };
  }

  /**
   * Returns the partitioner that the user has named, if all records so far are known to follow it (see `areKept`).
   * Otherwise returns `auto`. Snapshots save this value.
   */
  keptBy(partitions: number): PartitionerChoice {
    return this.#chosen !== undefined && this.areKept(partitions) ? this.#chosen : 'auto';
  }

  /** Returns the stray keys to save in a snapshot, or undefined if there has been none or the list is incomplete. */
  savedStrays(partitions: number): SavedStrays | undefined {
    if (!this.#hasSeenStray || this.strayMark(partitions) === strayMarks.any) return undefined;
    return { partitioner: this.#chosen!, keys: [...this.strays.keys] };
  }

  /**
   * Restores from a snapshot whether all records so far lie in their keys' homes. `keptBy` is the partitioner that all
   * of the snapshot's records followed, or `auto` if none is known.
   */
  resumed(keptBy: string, partitions: number, saved?: SavedStrays): void {
    const isListed = (saved?.partitioner ?? keptBy) === this.#chosen;
    this.#hasSeenStray = saved !== undefined;
    this.#keptPartitionCount = isListed && (saved?.keys ?? []).every((key) => this.strays.add(key)) ? partitions : 0;
  }

  /**
   * Forgets what was learned from the topic's records: the agreement in old records, and whether all keys lie in their
   * homes. Call this when the table's memory has been cleared.
   */
  clear(): void {
    this.records.clear();
    this.#judged = { keys: 0, fitsNone: false };
    this.#keptPartitionCount = undefined;
    this.#hasSeenStray = false;
    this.strays.clear();
  }

  /**
   * Returns the partitioner that this node writes with, and how well each known partitioner fits the stored keys.
   * Returns undefined for fewer than two partitions.
   */
  partitioning(partitions: number): Partitioning | undefined {
    if (partitions < 2) return undefined;
    this.#fitting(partitions);
    const { partitioner } = this.agreed ?? this.proposal(partitions);
    const isAgreed = this.agreed !== undefined;
    return {
      partitioner,
      isAgreed,
      fits: this.#fits,
      splitKeys: this.#store.size.splitKeys,
      ...(this.fitsNone(partitions) && { fitsNone: true }),
    };
  }

  /**
   * Returns whether the keys lie in partitions that no known partitioner gives. It takes its own samples, so that
   * asking does not change which partitioner `auto` chooses.
   */
  fitsNone(partitions: number): boolean {
    const { values, tombstones } = this.#store.size;
    const keys = values + tombstones;
    if (partitions < 2 || keys < judgedKeysMin) return false;
    if (isOutdated(this.#judged.keys, keys)) {
      const sample = this.#sample(partitions);
      // With an agreed spelling, the nodes themselves write keys to the homes of that spelling.
      const respelled = sample.flatMap(({ key, partition }) => {
        const agreed = this.inAgreedSpelling(key);
        return agreed === undefined ? [] : { key: agreed, partition };
      });
      if (this.isSpellingAgreed() && respelled.length === 0) return false;
      this.#judged = { keys, fitsNone: !isExplained(sample, partitions) && !isExplained(respelled, partitions) };
    }
    return this.#judged.fitsNone;
  }

  /**
   * Returns the partitioner that fits the keys best. It takes a new sample whenever the number of keys has doubled or
   * halved.
   */
  #fitting(partitions: number): PartitionerName {
    const { values, tombstones } = this.#store.size;
    const keys = values + tombstones;
    if (isOutdated(this.#keysAtLastSample, keys)) {
      this.#keysAtLastSample = keys;
      this.#found = this.#fittingBest(partitions);
    }
    return this.#found;
  }

  #sample(partitions: number): Sample {
    return this.#store.sample(Math.max(sampleKeysMin, Math.min(sampleKeysMax, Math.floor(sampleMax / partitions))));
  }

  #fittingBest(partitions: number): PartitionerName {
    const sample = this.#sample(partitions);
    const fits = fitsOf(sample, partitions);
    const sampled = sample.length;
    const percent = (part: number) => Math.round((100 * part) / Math.max(1, sampled));
    this.#fits = Object.fromEntries(fits.map(({ name, best }) => [name, percent(best)]));
    return bestOf(fits, sampled);
  }
}

/** Returns the partitioner that `auto` chooses for a topic with these keys. */
export function bestPartitioner(sample: Sample, partitions: number): PartitionerName {
  return bestOf(fitsOf(sample, partitions), sample.length);
}

function bestOf([usual, ...others]: ReturnType<typeof fitsOf>, sampled: number): PartitionerName {
  const other = others.reduce((a, b) => (b.best > a.best ? b : a));
  return other.best > usual!.best + leadMin * sampled ? other.name : usual!.name;
}

/** Counts for each partitioner how many keys of a sample it fits. */
function fitsOf(sample: Sample, partitions: number): { name: PartitionerName; best: number }[] {
  return names.map((name) => {
    // A partitioner returns `hash % partitions`, so passing 2^32 partitions yields the whole hash.
    const hashes = sample.map(({ key }) => partitioners[name](key, 2 ** 32));
    // Tries each smaller partition count too. Keys do not move when partitions are added, so they may have been
    // written under an earlier count.
    let best = 0;
    for (let before = partitions; before > 0; before -= 1) {
      let fitting = 0;
      for (let i = 0; i < hashes.length; i += 1) if (hashes[i]! % before === sample[i]!.partition) fitting += 1;
      best = Math.max(best, fitting);
    }
    return { name, best };
  });
}

/** Whether some partitioner fits clearly more keys than chance would. */
function isExplained(sample: Sample, partitions: number): boolean {
  const byChance = sample.length / partitions;
  return fitsOf(sample, partitions).some(
    ({ best }) => best > 0 && best - byChance >= explainedMin * (sample.length - byChance),
  );
}

/** A sample is outdated once the number of keys has doubled or halved. */
function isOutdated(keysThen: number, keysNow: number): boolean {
  return keysNow >= 2 * keysThen || 2 * keysNow < keysThen;
}
