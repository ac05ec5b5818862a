import { isCompacted } from '../../kafka/follow/retention.ts';
import type { CutJson, DiffSummary, PastNote } from '../../query/past.ts';
import { counted } from '../log/report.ts';
import type { Changes } from './changes.ts';
import type { Cut } from './cut.ts';
import type { Past } from './read-past.ts';
import type { States } from './states.ts';

/** Returns the text by which clients name a position. */
export type PositionText = (offsets: readonly number[]) => string;

export function cutJson({ offsets, timeMs, candidates }: Cut, textOf: PositionText): CutJson {
  return {
    position: textOf(offsets),
    time: timeMs === undefined ? undefined : new Date(timeMs).toISOString(),
    earliest: candidates && textOf(candidates.earliest),
    latest: candidates && textOf(candidates.latest),
  };
}

/** Returns a sentence if timestamps contradict the time that the client has given as `name`. */
export function contradictionOf(name: string, { earliest, latest }: CutJson): string | undefined {
  if (earliest === undefined) return undefined;
  return `Back-dated or future records contradict the time in "${name}". Its position lies between ${earliest} and ${latest}.`;
}

export function summaryOf(past: Past, before: States, changes: Changes, textOf: PositionText): DiffSummary {
  const { counts, unproven, traceless, fields, authors } = changes;
  const cuts = { since: cutJson(past.since, textOf), until: cutJson(past.until, textOf) };
  const hasLostRecords = past.hasLost([], past.since.offsets);
  const notes: PastNote[] = [];
  const note = (code: PastNote['code'], message: string | false | undefined): void => {
    if (message) notes.push({ code, message });
  };
  const losses = hasLostRecords
    ? 'This log has lost records, so an old value may be gone.'
    : 'This log shows no lost records, but a copy of a compacted topic would show none either.';
  for (const [name, cut] of Object.entries(cuts)) note('contradicted', contradictionOf(name, cut));
  note(
    'unknown',
    counts.unknown > 0 &&
      `The past of ${counted(counts.unknown, 'row')} is unknown, because Kafka has removed records that may have decided it.`,
  );
  note('unproven', unproven > 0 && `The log has no earlier record of ${counted(unproven, 'added row')}. ${losses}`);
  note(
    'traceless',
    traceless > 0 &&
      `The counts leave out ${counted(traceless, 'key')} with no earlier record and no value at the end. ${losses}`,
  );
  note(
    'changes_lost',
    past.hasLost(past.since.lowest, past.until.offsets) &&
      'Kafka has removed records from this range, so some changes may be missing.',
  );
  note(
    'keys_lost',
    before.mayLackKeys &&
      'The range may reach beyond delete.retention.ms. Keys that were deleted since may be missing altogether.',
  );
  note('hidden', past.isEndHidden && 'An open transaction hides the newest records until it ends.');
  return { ...cuts, counts, unproven, fields, authors, compacted: isCompacted(past.topic), hasLostRecords, notes };
}
