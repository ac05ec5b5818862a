import { keptPastMs, keptPastText } from '../../kafka/follow/kept-past.ts';
import { isCompacted } from '../../kafka/follow/retention.ts';
import type { CutJson, DiffSummary, PastNote } from '../../query/past.ts';
import { counted } from '../../runtime/with-commas.ts';
import type { RowDifferences } from './changes.ts';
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

export function summaryOf(past: Past, before: States, changes: RowDifferences, textOf: PositionText): DiffSummary {
  const { counts, unproven, traceless, rewritten, fields, authors } = changes;
  const cuts = { since: cutJson(past.since, textOf), until: cutJson(past.until, textOf) };
  const hasLostRecords = past.hasLost([], past.since.offsets);
  const notes: PastNote[] = [];
  const note = (code: PastNote['code'], message: string | false | undefined): void => {
    if (message) notes.push({ code, message });
  };
  const losses = hasLostRecords
    ? 'This log has lost records, so their old values may be gone.'
    : 'Kafka has removed no earlier record from this topic, so they are new unless the topic is a copy of another.';
  const isFuture = (past.since.timeMs ?? 0) > past.nowMs;
  note('future', isFuture && 'The range begins in the future. A time without an offset such as +01:00 is in UTC.');
  // These counts include the records of all keys.
  const edges = past.hidesRows ? {} : { before: past.since.burstAt('before'), after: past.until.burstAt('behind') };
  for (const [side, count] of Object.entries(edges)) {
    const advice = 'If they belong to the same event, widen the range.';
    note('burst_cut', count !== undefined && `The second ${side} the range has ${counted(count, 'write')}. ${advice}`);
    const cut = side === 'before' ? past.since : past.until;
    const slow = count === undefined ? cut.dividedBurst : undefined;
    if (slow === undefined) continue;
    const seconds = Math.ceil((side === 'before' ? cut.timeMs! - slow.fromMs : slow.toMs - cut.timeMs!) / 1_000);
    const reach = seconds < 120 ? counted(seconds, 'second') : counted(Math.ceil(seconds / 60), 'minute');
    note('burst_cut', `Writes that stand out also fill the ${reach} ${side} the range. ${advice}`);
  }
  for (const [name, cut] of Object.entries(cuts)) note('contradicted', contradictionOf(name, cut));
  note(
    'unknown',
    counts.unknown > 0 &&
      `The past of ${counted(counts.unknown, 'row')} is unknown, because Kafka has removed records that may have decided it.`,
  );
  const firstLoad =
    past.earlierRecords === 0
      ? ' The range begins before the first row. To see or undo later changes of these rows, begin the range after they were loaded.'
      : '';
  const doubt = hasLostRecords
    ? `${counted(unproven, 'row')}. ${losses} Take those from a backup. To keep old values from now on, give the table the setting keepPast.`
    : `${counted(unproven, 'added row')}. ${losses}${firstLoad}`;
  note('unproven', unproven > 0 && `The log has no earlier record of ${doubt}`);
  const { names = [], missing = [] } = changes.narrowing.named ?? {};
  note(
    'fields_missing',
    missing.length > 0 &&
      `Rows have changed, but none of them has ${missing.join(' or ')}. Check the spelling: a diff of whole rows lists the names that have changed.`,
  );
  const unchanged = names.filter((name) => !missing.includes(name) && fields.every((field) => field.name !== name));
  note(
    'fields_unchanged',
    unchanged.length > 0 &&
      `No row shows a change of ${unchanged.join(', ')}. A diff of whole rows lists the names that do. An array counts as one field.`,
  );
  note(
    'traceless',
    traceless > 0 &&
      `The counts leave out ${counted(traceless, 'key')} with no earlier record and no value at the end.${hasLostRecords ? ` ${losses}` : ''}`,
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
  const keptMs = keptPastMs(past.topic);
  return {
    ...cuts,
    counts,
    unproven,
    rewritten,
    fields,
    authors,
    compacted: isCompacted(past.topic),
    hasLostRecords,
    keptPast: { ms: Number.isFinite(keptMs) ? keptMs : undefined, message: keptPastText(past.topic, past.isReadOnly) },
    notes,
  };
}
