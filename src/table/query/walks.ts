import type { Query } from '../../formats/query/query.ts';
import { successor } from '../../formats/query/value-text.ts';
import { hasRecordKey } from '../../formats/records/record-row.ts';
import { shortText } from '../../formats/sort-text.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import type { Rows } from '../../store/rows.ts';
import type { SortedTexts, Visited } from '../../store/sorted-texts.ts';
import { idBytes } from '../index/field-index.ts';
import type { Best } from './best.ts';
import { entriesOf, type Plan, type Stretch } from './plan.ts';

/**
 * Gives ids to `examine` until that returns false, and returns whether none is left. The next call goes on from there, and the store may
 * change in between. With `first`, an index says that the row matches, and that this is `Place.first` and all that the sort needs.
 */
export type Walk = (examine: (id: number, first?: string) => boolean) => boolean;

/** So many keys show how rare matches are. */
const sampleKeys = 4_096;
const seenPerLook = 256;
/** About how many times longer a row takes in the order of keys than in that of ids: without columns, and with. */
const [keyCost, keyCostWithColumns] = [3, 30];

/** An index has this many rows to itself, or twice the limit, before a walk by key may take turns with it. */
const turnRowsMin = 256;

/** A walk through all rows. */
export interface EveryRow {
  /** How many rows of the client all walks have come to. */
  readonly examined: number;
  walkAll(): Walk;
  hasColumns(): boolean;
  /** Where the entries of the stretch are now. That may change between two calls of a walk. */
  textsOf(stretch: Stretch): SortedTexts;
}

/** Together they come to every key that may be on the page. */
export function walksOf(query: Query, plan: Plan | undefined, rows: Rows, best: Best, everyRow: EveryRow): Walk[] {
  const { prefixes, isPrivate, limit } = query;
  const isPage = !query.isCount && query.grouping === undefined;
  const isByKey = isPage && query.order.fields.length === 0;
  const isWholeTable = prefixes[0]?.length === 0;
  // The size of a plan tells of the rows of others.
  const mayEstimate = isWholeTable && !isPrivate;
  if (plan === undefined) {
    if (!isByKey && isWholeTable) return [everyRow.walkAll()];
    const walk = keyWalks(query, isByKey, rows, best);
    // A walk by key ends with the page, which is far away if matches are rare.
    const expected = (seen: number): number => (best.bound === undefined ? (seen * limit) / (best.size + 1) : 0);
    return [mayEstimate ? whileItPays(walk, expected, everyRow, rows) : walk];
  }
  const walks: Walk[] = [];
  // Most indexes have entries in only one section. A row that enters another one during the query is examined as a change.
  for (const stretch of plan)
    if (stretch.index.texts.mayBeginWith(stretch.from.charCodeAt(0)))
      walks.push(indexWalk(stretch, query, best, everyRow));
  if (!isPage) return walks;
  let entries: number | undefined;
  const size = (): number => (entries ??= entriesOf(plan));
  // The index has to give all its entries, and a walk by key only as many rows as have a page of matches.
  const rival = (): Walk | undefined =>
    mayEstimate && size() ** 2 < limit * rows.idEnd ? undefined : keyWalks(query, true, rows, best);
  // A turn counts only the client's own records, so one by key could pass over all those of others.
  const mayRace = isByKey && query.recordKeys === undefined;
  const walk = mayRace ? raced(chained(walks), rival, Math.max(turnRowsMin, 2 * limit), everyRow) : chained(walks);
  return [mayEstimate ? whileItPays(walk, (seen) => Math.min(seen, size()), everyRow, rows) : walk];
}

function keyWalks({ prefixes, after }: Query, isByKey: boolean, rows: Rows, best: Best): Walk {
  const last = Buffer.from(isByKey ? (after?.text ?? '') : '', 'latin1');
  const isBeyondPage = (id: number): boolean =>
    isByKey && best.bound !== undefined && compareKey(rows.entryOf(id)!, best.bound.text) > 0;
  return chained(
    prefixes.map((prefix) => keyWalk(rows, prefix, last.compare(prefix) > 0 ? last : prefix, isBeyondPage)),
  );
}

export function chained(walks: readonly Walk[]): Walk {
  if (walks.length === 1) return walks[0]!;
  let done = 0;
  return (examine) => {
    for (; done < walks.length; done += 1) if (!walks[done]!(examine)) return false;
    return true;
  };
}

/** Two walks, each of which is enough, take turns until one ends. That costs at most twice as much as the better one. */
function raced(walk: Walk, rivalOf: () => Walk | undefined, turnRows: number, everyRow: EveryRow): Walk {
  let current = walk;
  let waiting: Walk | undefined;
  let turnEnd = turnRows;
  return (examine) => {
    let goesOn = true;
    const inTurn: typeof examine = (id, first) => {
      goesOn = examine(id, first);
      return goesOn && everyRow.examined < turnEnd;
    };
    while (goesOn) {
      if (current(inTurn)) return true;
      if (everyRow.examined < turnEnd) continue;
      const next = waiting ?? rivalOf();
      turnEnd = next === undefined ? Number.POSITIVE_INFINITY : everyRow.examined + turnRows;
      [current, waiting] = [next ?? current, current];
    }
    return false;
  };
}

/** Entries of neighboring ids mostly lie side by side in memory. */
export function idWalk(rows: Rows): Walk {
  let next = 0;
  return (examine) => {
    while (next < rows.idEnd) if (!examine(next++)) return false;
    return true;
  };
}

/** A walk by key or by an index jumps about in memory. If the rows that it is `expected` to need are many, it starts again with all rows. */
function whileItPays(walk: Walk, expected: (seen: number) => number, everyRow: EveryRow, rows: Rows): Walk {
  let seen = 0;
  let byId: Walk | undefined;
  const pays = (): boolean =>
    seen < sampleKeys || expected(seen) < rows.idEnd / (everyRow.hasColumns() ? keyCostWithColumns : keyCost);
  return (examine) => {
    if (byId !== undefined) return byId(examine);
    const isDone = walk((id, first) => {
      seen += 1;
      return examine(id, first) && (seen % seenPerLook > 0 || pays());
    });
    if (!isDone && !pays()) byId = everyRow.walkAll();
    return isDone;
  };
}

export function keyWalk(rows: Rows, prefix: Buffer, first: Buffer, hasEnough: (id: number) => boolean): Walk {
  let from = first;
  return (examine) => {
    for (const id of rows.idsFrom(from)) {
      if (hasEnough(id) || (prefix.length > 0 && !hasPrefix(rows.entryOf(id)!, prefix))) break;
      if (examine(id)) continue;
      from = Buffer.from(`${rows.entryOf(id)!.keyText}\0`, 'latin1');
      return false;
    }
    return true;
  };
}

function indexWalk(stretch: Stretch, { order, after }: Query, best: Best, everyRow: EveryRow): Walk {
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
    let isDone = true;
    const visit = ({ text, length, id }: Visited): boolean => {
      if (sortedAfter !== undefined && bound !== best.bound) {
        ({ bound } = best);
        narrow(descends ? bound!.first : undefined, descends ? undefined : bound!.first);
      }
      if (descends ? compare(text, 0, length, from) < 0 : compare(text, 0, length, to) >= 0) return false;
      const first = !decides
        ? undefined
        : sortedAfter === undefined
          ? ''
          : shortText(text, sortedAfter.length, length - idBytes);
      // The columns that a row fills may push a paging index out of memory.
      if (examine(id, first) && index.isBuilt) return true;
      if (descends) to = shortText(text, 0, length);
      else from = `${shortText(text, 0, length)}\0`;
      isDone = false;
      return false;
    };
    const texts = everyRow.textsOf(stretch);
    if (descends) texts.walkDown(to, visit);
    else texts.walkUp(from, visit);
    return isDone;
  };
}

export function hasRecordKeyOf({ recordKeys }: Query, { chunk, valueStart }: EntryCursor): boolean {
  return recordKeys === undefined || hasRecordKey(chunk.bytes, valueStart, recordKeys);
}

export function hasPrefix({ chunk: { bytes }, keyStart, keyEnd }: EntryCursor, prefix: Buffer): boolean {
  if (keyEnd - keyStart < prefix.length) return false;
  for (let i = 0; i < prefix.length; i += 1) if (bytes[keyStart + i] !== prefix[i]) return false;
  return true;
}

export function compareKey({ chunk: { bytes }, keyStart, keyEnd }: EntryCursor, text: string): number {
  return compare(bytes, keyStart, keyEnd, text);
}

function compare(bytes: Buffer, start: number, end: number, text: string): number {
  const length = Math.min(end - start, text.length);
  for (let i = 0; i < length; i += 1) {
    if (bytes[start + i] !== text.charCodeAt(i)) return bytes[start + i]! - text.charCodeAt(i);
  }
  return end - start - text.length;
}
