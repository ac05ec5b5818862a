import type { Lineage } from '../../kafka/follow/lineage.ts';
import type { RecordSlices } from '../../kafka/log.ts';
import { rankMs } from '../../store/copies.ts';
import { readTime } from '../../store/expiry.ts';
import type { RecordView } from '../../store/store.ts';
import type { Homes } from '../homes.ts';
import type { Forgettable } from '../memory/memory-budget.ts';
import type { Basics } from '../parts.ts';
import type { Overruns } from './overruns.ts';

interface TombstonesParts extends Pick<Basics, 'store' | 'placement' | 'clock'>, Partial<Pick<Basics, 'format'>> {
  readonly homes: Homes;
  readonly overruns: Overruns;
  readonly keepsAgedKeys?: boolean | undefined;
  readonly lineage: () => Lineage | undefined;
  /** Called when the store has dropped its first tombstone before its time. */
  readonly onFirstForgotten: () => void;
}

/** One walk through the store. */
interface Pass {
  /** For each partition, the offset below which the pass drops tombstones. */
  readonly before: readonly number[];
  /** Whether the pass covers all offsets that had been applied at its start. */
  readonly isWhole: boolean;
  hasDropped: boolean;
}

/** The approximate memory of a tombstone besides its key. */
const tombstoneBytes = 60;
/**
 * After a pass has found only tombstones that must stay, the next one waits until their number has grown by this
 * factor.
 */
const retryFactor = 1.125;

/**
 * Drops a table's tombstones before their time when the memory budget asks for it, the oldest first. It drops only
 * those that can hide nothing, whatever the unread records are, so it also works while the node reads the topic from
 * its beginning. docs/adr/0041-one-memory-budget.md lists what rests on tombstones.
 */
export class Tombstones implements Forgettable {
  readonly #parts: TombstonesParts;
  #pass: Pass | undefined;
  #formerPass: Pass | undefined;
  /** The number of tombstones that were left when a whole pass last found none to drop. */
  #neededCount = 0;
  #hasMetSpellings = false;
  /** Whether keys with a schema have been in the store. It is undefined until that matters. */
  #hasSchemaKeys: boolean | undefined;
  /** The last batch that was applied. The lineage's position moves past it only after the memory has been checked. */
  #latest = { partition: 0, nextOffset: 0 };
  /** Whether a record has come that a forgotten tombstone might have hidden. The table forgets no more after that. */
  #wasMisled = false;

  constructor(parts: TombstonesParts) {
    this.#parts = parts;
  }

  get bytes(): number {
    return this.#parts.store.size.tombstones * this.#bytesEach;
  }

  get whyKept(): string | undefined {
    const why = this.#whatTheyHide;
    const { keepsAgedKeys, format } = this.#parts;
    if (why === undefined) return undefined;
    if (keepsAgedKeys) return `${why}. With keepAgedKeys, those of aged rows stay for good`;
    if (format?.keep?.where === undefined) return why;
    return `${why}. With keepWhere, each row that does not match has one too, which may stay for good`;
  }

  get #whatTheyHide(): string | undefined {
    if (!this.#parts.placement.isWhole) return 'with SHARD they may hide values at other nodes';
    if (this.#hasMetSpellings || this.#hasSchemaKeys) return 'they may hide values under other spellings of their keys';
    if (this.#hasOnePlace) return undefined;
    return 'they may hide values in other partitions, unless PARTITIONER names the partitioner of all records';
  }

  forget(bytes: number, entriesMax: number): boolean {
    const { store, placement, clock, lineage, onFirstForgotten } = this.#parts;
    const applied = lineage()?.positions;
    if (applied === undefined || !placement.isWhole || !this.#hasOnePlace || this.#isTextSpelled()) return false;
    const count = (): number => store.size.tombstones;
    const isUrgent = entriesMax === Number.POSITIVE_INFINITY;
    this.#neededCount = Math.min(this.#neededCount, count());
    if (count() <= this.#neededCount * (isUrgent ? 1 : retryFactor)) return false;
    const target = count() - Math.ceil(bytes / this.#bytesEach);
    const hadForgotten = store.drops.forgottenMs !== undefined;
    // A bounded call takes one step. An urgent one cannot wait for many passes: it ends the present one, and adds one
    // over all offsets.
    for (let steps = isUrgent ? 2 : 1; steps > 0 && count() > target; steps -= 1) {
      const countBefore = count();
      this.#pass ??= this.#newPass(applied, isUrgent);
      const limits = { before: this.#pass.before, entriesMax, countMax: countBefore - target, nowMs: clock.nowMs() };
      const hasEnded = store.forget({ ...limits, isNeeded: (key) => this.#isNeeded(key) });
      if (count() < countBefore) this.#pass.hasDropped = true;
      if (hasEnded) this.#endPass(this.#pass);
    }
    if (!hadForgotten && store.drops.forgottenMs !== undefined) onFirstForgotten();
    return true;
  }

  /** Whether the record may hide a value of its key in another partition, or under another spelling. */
  mayHide({ buffer, keyStart, keyEnd }: RecordView): boolean {
    return !this.#hasOnePlace || this.#isTextSpelled() || this.#isNeeded(buffer.subarray(keyStart, keyEnd));
  }

  /**
   * Whether a deletion could miss the record if the node forgot its key: the key may have other spellings, or the
   * record lies outside its home.
   */
  isHardToFind(key: Buffer, partition: number): boolean {
    const { homes, lineage } = this.#parts;
    return this.#maySpell(key, 0, key.length) || partition !== homes.of(key, lineage()?.positions.length ?? 1);
  }

  /** Skips a record that yields no row, if its key is unknown and it hides no value. Returns whether it did. */
  omit(record: RecordView): boolean {
    const { store, placement, onFirstForgotten } = this.#parts;
    const hadForgotten = store.drops.forgottenMs !== undefined;
    if (!placement.isWhole || this.mayHide(record) || !store.omit(record)) return false;
    if (!hadForgotten) onFirstForgotten();
    return true;
  }

  /**
   * Call this after a batch has been applied. Returns true if a forgotten tombstone might have hidden one of its
   * values, so that the topic has to be read again. That takes a value that is no newer than such a tombstone, after
   * partitions were added, a producer has broken the promise of PARTITIONER, or keys with a schema have joined plain
   * ones.
   */
  isMisledBy(records: RecordSlices): boolean {
    const { partition, nextOffset, count, buffer, keyStarts, keyLengths, timestampsMs, valueLengths, headers } =
      records;
    for (let i = 0; i < count && this.#hasSchemaKeys === false; i += 1) {
      this.#hasSchemaKeys = keyLengths[i]! > 0 && this.#maySpell(buffer, keyStarts[i]!, keyStarts[i]! + keyLengths[i]!);
    }
    this.#latest = { partition, nextOffset };
    const { forgottenMs } = this.#parts.store.drops;
    if (forgottenMs === undefined || this.#hasOnePlace) return false;
    // Count an equal time too with `keepWhere`, because a value that was left out may win a tie, unlike a tombstone.
    const tieMs = this.#parts.format?.keep?.where === undefined ? 0 : 1;
    for (let i = 0; i < count; i += 1) {
      const own = headers?.get(i);
      const timeMs = (own && readTime(own, 'asOf')) ?? timestampsMs[i]!;
      this.#wasMisled ||= valueLengths[i]! >= 0 && rankMs(timeMs) < forgottenMs + tieMs;
    }
    return this.#wasMisled;
  }

  clear(): void {
    this.#pass = undefined;
    this.#formerPass = undefined;
    this.#neededCount = 0;
    this.#hasMetSpellings = false;
    this.#hasSchemaKeys = undefined;
    this.#latest = { partition: 0, nextOffset: 0 };
  }

  get #bytesEach(): number {
    const { values, tombstones, keyBytes } = this.#parts.store.size;
    return tombstoneBytes + keyBytes / Math.max(1, values + tombstones);
  }

  /**
   * Whether all records that a dropped tombstone could hide lie in its partition, where the offset alone orders them.
   */
  get #hasOnePlace(): boolean {
    const { homes, lineage } = this.#parts;
    const partitions = lineage()?.positions.length ?? 1;
    return partitions === 1 || (!this.#wasMisled && homes.areKept(partitions) && !this.#isTextSpelled());
  }

  /**
   * Whether a key in plain text may be a spelling of another key. With the key format `auto`, that is so once the table
   * has a key with a schema. The first call searches the store, which may have come from a snapshot.
   */
  #isTextSpelled(): boolean {
    const { format, store } = this.#parts;
    if (!format?.keyValues?.takesText) return false;
    this.#hasSchemaKeys ??= store.hasKeyThat((bytes, start, end) => end > start && this.#maySpell(bytes, start, end));
    return this.#hasSchemaKeys;
  }

  #maySpell(bytes: Buffer, start: number, end: number): boolean {
    const values = this.#parts.format?.keyValues;
    return values?.areUnique === false && values.mayHaveValue(bytes.subarray(start, end));
  }

  #isNeeded(key: Buffer): boolean {
    const maySpell = this.#maySpell(key, 0, key.length);
    this.#hasMetSpellings ||= maySpell;
    return maySpell || this.#parts.overruns.concerns(key);
  }

  /**
   * A pass covers the older half of the offsets that earlier passes have left, so that watchers can still resume from
   * the newer half. It covers all if the previous pass has found nothing.
   */
  #newPass(applied: readonly number[], isUrgent: boolean): Pass {
    const { partition, nextOffset } = this.#latest;
    const ends = applied.with(partition, Math.max(applied[partition]!, nextOffset));
    const former = this.#formerPass;
    if (isUrgent || former?.hasDropped === false) return { before: ends, isWhole: true, hasDropped: false };
    const { droppedTo } = this.#parts.store;
    const before = ends.map((end, each) => Math.min(end, Math.ceil(((droppedTo[each] ?? 0) + end) / 2)));
    return { before, isWhole: false, hasDropped: false };
  }

  #endPass(pass: Pass): void {
    if (pass.isWhole && !pass.hasDropped) this.#neededCount = this.#parts.store.size.tombstones;
    this.#formerPass = pass;
    this.#pass = undefined;
  }
}
