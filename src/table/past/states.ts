import { bestOf } from '../../store/copies.ts';
import { hasExpired } from '../../store/expiry.ts';
import { ranked } from '../index/spelled.ts';
import { tombstonesLast } from '../protocol/records.ts';
import type { Cut } from './cut.ts';
import type { Losses } from './losses.ts';
import type { Lane, PastRecord, PastRow, Stage } from './rows.ts';

/** A row at a cut. */
export interface State {
  /** The record that decides, among those that the log still has. It may be a tombstone. */
  readonly record: PastRecord | undefined;
  /** Whether a removed record may have decided instead. */
  readonly isDoubtful: boolean;
}

/** `States` needs these facts about the whole topic to judge whether a removed record may have decided a row. */
export interface TopicFacts {
  readonly losses: Losses;
  readonly deleteRetentionMs: number;
  readonly nowMs: number;
  readonly haveSpellings: boolean;
  /** Whether the user has promised that each key has one partition, and no record has broken that. */
  readonly areHomesKept: boolean;
  /** Whether some key has records in several partitions now. */
  readonly hasSplitKeys: boolean;
  /** For each partition, the timestamp of the first record that it still has. */
  readonly firstMs: readonly (number | undefined)[];
}

/** Returns the record if it has a value at that time. */
export function liveAt(record: PastRecord | undefined, timeMs: number): PastRecord | undefined {
  return record === undefined || record.isTombstone || hasExpired(record.expiresAtMs, timeMs) ? undefined : record;
}

/** Returns the record that decides a row at the end of a stage, by the rules of the store and of the index of keys. */
export function winnerOf({ lanes }: PastRow, stage: Stage): PastRecord | undefined {
  const lasts = lanes.flatMap((lane) => lastOf(lane, stage) ?? []);
  // A client must not learn of hidden records that have replaced none of its own.
  if (lasts.every(({ isHidden }) => isHidden)) return undefined;
  if (lasts.length === 1) return lasts[0];
  const spellings = [...new Set(lasts.map(({ key }) => key))].map((key) => {
    const record = bestOf(lasts.filter((each) => each.key === key))!;
    return { key: Buffer.from(key, 'latin1'), copy: { ...record, isLive: !record.isTombstone }, record };
  });
  return ranked(spellings)[0]!.record;
}

function lastOf({ records }: Lane, stage: Stage): PastRecord | undefined {
  return records.findLast((record, at) => at <= stage && record !== undefined);
}

/** Tells the states of rows at one cut, and whether removed records leave them in doubt. See docs/adr/0057-undo.md. */
export class States {
  /** Whether a key may have lost all its records since the moment, together with the tombstone that ended them. */
  readonly mayLackKeys: boolean;
  /** The partitions in which that may have happened since the cut's position. */
  readonly #forgetful: readonly number[];
  readonly #cut: Cut;
  readonly #stage: Stage;
  readonly #facts: TopicFacts;
  /** The partitions in which retention has deleted records before the cut. */
  readonly #shortened: readonly number[];

  /** `stage` is the stage that ends at the cut. The whole log must have been read. */
  constructor(cut: Cut, stage: Stage, facts: TopicFacts) {
    const { losses, deleteRetentionMs, nowMs } = facts;
    const partitions = [...cut.offsets.keys()].filter((partition) => cut.offsets[partition]! > 0);
    this.#cut = cut;
    this.#stage = stage;
    this.#facts = facts;
    this.#shortened = partitions.filter((partition) => losses.deletedTo(partition) > 0);
    const forgetfulFrom = (offsets: readonly number[]): number[] =>
      partitions.filter(
        (partition) =>
          losses.hasHoles(partition, { from: offsets[partition]!, to: Number.POSITIVE_INFINITY }) &&
          !tombstonesLast(nowMs - cut.notBeforeMs(partition), deleteRetentionMs),
      );
    this.#forgetful = forgetfulFrom(cut.offsets);
    this.mayLackKeys = forgetfulFrom(cut.lowest).length > 0;
  }

  of(row: PastRow): State {
    const record = winnerOf(row, this.#stage);
    // Compaction removes the older records of a lane first. So only a lane without a record before the cut can have
    // lost the one that counted there.
    const mayHaveLost = (lane: Lane): boolean => {
      const { partition } = lane;
      const from = partition === record?.partition ? record.offset : 0;
      const range = { from, to: this.#cut.offsets[partition] ?? 0 };
      return lastOf(lane, this.#stage) === undefined && this.#facts.losses.hasAny(partition, range);
    };
    return { record, isDoubtful: row.lanes.some(mayHaveLost) || this.#mayLackLane(record) };
  }

  /** Whether a lane that has left no record at all may have beaten the winner. */
  #mayLackLane(winner: PastRecord | undefined): boolean {
    const { haveSpellings, areHomesKept, hasSplitKeys, firstMs } = this.#facts;
    if (winner === undefined) return this.mayLackKeys || this.#shortened.length > 0;
    if (areHomesKept && !haveSpellings) return false;
    if (this.#forgetful.some((partition) => haveSpellings || partition !== winner.partition)) return true;
    // Retention deletes the oldest records, so a later winner stands, unless keys are known to change partitions.
    const mayBeLater = (partition: number): boolean =>
      hasSplitKeys || winner.timestampMs <= (firstMs[partition] ?? Number.POSITIVE_INFINITY);
    return this.#shortened.some((partition) => partition !== winner.partition && mayBeLater(partition));
  }
}
