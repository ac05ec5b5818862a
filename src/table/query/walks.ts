import type { Query } from '../../formats/query/query.ts';
import { successor } from '../../formats/query/value-text.ts';
import { hasRecordKey } from '../../formats/records/record-row.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import type { Rows } from '../../store/rows.ts';
import type { Best } from './best.ts';
import type { Plan, Stretch } from './plan.ts';

/**
 * Gives ids to `examine` until that returns false, and returns whether none is left. The next call goes on from there, and the store may
 * change in between. With `first`, an index says that the row matches, and that this is `Place.first` and all that the sort needs.
 */
export type Walk = (examine: (id: number, first?: string) => boolean) => boolean;

const idChars = 4;
/** So many keys show how rare matches are. */
const sampleKeys = 4_096;
/** About how many times longer a row takes in the order of keys than in that of ids: without columns, and with. */
const [keyCost, keyCostWithColumns] = [3, 30];

/** A walk through all rows. */
export interface EveryRow {
  walkAll(): Walk;
  hasColumns(): boolean;
}

/** Together they come to every key that may be on the page. */
export function walksOf(query: Query, plan: Plan | undefined, rows: Rows, best: Best, everyRow: EveryRow): Walk[] {
  if (plan !== undefined) return plan.map((stretch) => indexWalk(stretch, query, best));
  const isByKey = !query.isCount && query.grouping === undefined && query.order.fields.length === 0;
  if (!isByKey && query.prefixes[0]?.length === 0) return [everyRow.walkAll()];
  const after = Buffer.from(query.after?.text ?? '', 'latin1');
  return query.prefixes.map((prefix) => {
    const first = isByKey && after.compare(prefix) > 0 ? after : prefix;
    const walk = keyWalk(rows, prefix, first, () => isByKey && best.bound !== undefined);
    return prefix.length === 0 && !query.isPrivate ? whileItPays(walk, everyRow, rows, best, query.limit) : walk;
  });
}

/** Entries of neighboring ids mostly lie side by side in memory. */
export function idWalk(rows: Rows): Walk {
  let next = 0;
  return (examine) => {
    while (next < rows.idEnd) if (!examine(next++)) return false;
    return true;
  };
}

/** A walk by key ends with the page, but jumps about in memory. If matches turn out to be rare, it starts again with all rows. */
function whileItPays(byKey: Walk, everyRow: EveryRow, rows: Rows, best: Best, limit: number): Walk {
  let seen = 0;
  let byId: Walk | undefined;
  return (examine) => {
    if (byId !== undefined) return byId(examine);
    const keysMax = rows.idEnd / (everyRow.hasColumns() ? keyCostWithColumns : keyCost);
    const pays = (): boolean =>
      best.bound !== undefined || seen < sampleKeys || (seen * limit) / (best.size + 1) < keysMax;
    const isDone = byKey((id) => {
      seen += 1;
      return examine(id) && pays();
    });
    if (!isDone && !pays()) byId = everyRow.walkAll();
    return isDone;
  };
}

export function keyWalk(rows: Rows, prefix: Buffer, first: Buffer, hasEnough: () => boolean): Walk {
  let from = first;
  return (examine) => {
    for (const id of rows.idsFrom(from)) {
      if (hasEnough() || (prefix.length > 0 && !hasPrefix(rows.entryOf(id)!, prefix))) break;
      if (examine(id)) continue;
      from = Buffer.from(`${rows.entryOf(id)!.keyText}\0`, 'latin1');
      return false;
    }
    return true;
  };
}

function indexWalk(stretch: Stretch, { order, after }: Query, best: Best): Walk {
  const { index, sortedAfter } = stretch;
  let { from, to } = stretch;
  const sorts = order.fields.length;
  const decides = stretch.hasOnlyMatches && (sorts === 0 || (sorts === 1 && stretch.endsWithSort));
  const descends = sortedAfter !== undefined && order.fields[0]!.isDescending;
  /** Leaves out the entries whose first sort field is lower than `low`, or higher than `high`. */
  const narrow = (low: string | undefined, high: string | undefined): void => {
    if (low !== undefined && sortedAfter + low > from) from = sortedAfter + low;
    const end = high === undefined ? to : successor(sortedAfter + high);
    if (end < to) to = end;
  };
  let bound: Best['bound'];
  if (sortedAfter !== undefined) narrow(descends ? undefined : after?.first, descends ? after?.first : undefined);
  return (examine) => {
    for (const text of descends ? index.texts.before(to) : index.texts.from(from)) {
      if (sortedAfter !== undefined && bound !== best.bound) {
        ({ bound } = best);
        narrow(descends ? bound!.first : undefined, descends ? undefined : bound!.first);
      }
      if (descends ? text < from : text >= to) break;
      const first = !decides ? undefined : sortedAfter === undefined ? '' : text.slice(sortedAfter.length, -idChars);
      if (examine(idIn(text), first)) continue;
      if (descends) to = text;
      else from = `${text}\0`;
      return false;
    }
    return true;
  };
}

function idIn(text: string): number {
  let id = 0;
  for (let i = text.length - idChars; i < text.length; i += 1) id = id * 256 + text.charCodeAt(i);
  return id;
}

export function hasRecordKeyOf({ recordKeys }: Query, { chunk, valueStart }: EntryCursor): boolean {
  return recordKeys === undefined || hasRecordKey(chunk.bytes, valueStart, recordKeys);
}

export function hasPrefix({ chunk: { bytes }, keyStart, keyEnd }: EntryCursor, prefix: Buffer): boolean {
  if (keyEnd - keyStart < prefix.length) return false;
  for (let i = 0; i < prefix.length; i += 1) if (bytes[keyStart + i] !== prefix[i]) return false;
  return true;
}
