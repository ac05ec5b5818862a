import { rankMs } from '../../store/copies.ts';
import type { Spelled } from '../index/spelled.ts';
import type { KeyRecord } from '../protocol/records.ts';

/**
 * The records that compete for a row: the last record of each spelling in each partition, and the winner among them.
 */
export interface Contest {
  readonly lasts: readonly Spelled[];
  readonly winner: Spelled | undefined;
}

export interface Verdict {
  /** Whether the record is the current state of the key. */
  readonly isCurrent: boolean;
  /**
   * Tells users why the record is not current. It is set if the record was skipped, or lost to another partition or
   * spelling, and not if it was simply overwritten.
   */
  readonly lost: string | undefined;
}

export function verdictOn(record: KeyRecord, { lasts, winner }: Contest): Verdict {
  const isIt = ({ copy }: Spelled): boolean => copy.partition === record.partition && copy.offset === record.offset;
  if (record.isSkipped) return { isCurrent: false, lost: 'Its headers have more than 256 KiB, so nodes skip it.' };
  if (winner === undefined || !lasts.some(isIt)) return { isCurrent: false, lost: undefined };
  return isIt(winner)
    ? { isCurrent: true, lost: undefined }
    : { isCurrent: false, lost: whyLost(record, lasts, winner) };
}

/**
 * Returns a sentence for users that says why `record` is not the row's current record. `winner` is the current record,
 * and `lasts` has the last record of each spelling in each partition. The explanations must match the rules by which
 * the functions `beats` and `ranked` choose the winner.
 */
function whyLost(record: KeyRecord, lasts: readonly Spelled[], winner: Spelled): string {
  const named = ({ copy }: Spelled): string => `offset ${copy.offset} of partition ${copy.partition}`;
  const later = lasts.find(({ copy }) => copy.partition === record.partition && copy.offset > record.offset);
  if (later !== undefined) return `The record at ${named(later)} comes later, and spells the key with other bytes.`;
  const rival = `the record at ${named(winner)}`;
  const ownMs = rankMs(record.timestampMs);
  const winnerMs = rankMs(winner.copy.timestampMs);
  if (ownMs !== record.timestampMs) return `Its time is after the year 2109, so ${rival} counts.`;
  if (ownMs !== winnerMs) return `Between partitions the time decides, and ${rival} is ${winnerMs - ownMs} ms later.`;
  const own = lasts.find(({ copy }) => copy.partition === record.partition && copy.offset === record.offset)!;
  const rule =
    own.copy.isTombstone && !winner.copy.isTombstone ? 'a value beats a deletion' : 'the higher partition wins';
  return `It has the same time as ${rival}, and then ${rule}.`;
}
