// Decides whether the rows of an earlier read of the log give a statement the result that its own read would give.

import type { LogState } from '../../table/api/log-state.ts';
import type { RowReader } from '../copy/row-reader.ts';
import type { StoredRows } from '../copy/stored-rows.ts';
import type { ColumnHistory } from './column-history.ts';
import { contains, noTime, type TimeRange } from './coverage.ts';
import { implies } from './terms.ts';
import type { UndecodedRecords } from './undecoded-records.ts';
import { limitOf, type Wanted } from './wanted.ts';

/** The records that a read looks at, whether it stores them or not. They decide its columns and its notices. */
export interface Scope {
  readonly range: TimeRange;
  /** The range from --since and --until, which no filter of the statement repeats. */
  readonly flagRange: TimeRange | undefined;
  readonly places: string | undefined;
  readonly needsRecord: boolean;
  readonly mayStopEarly: boolean;
}

/**
 * A read that has reached its ends without a gap. It belongs to `KeptReads`, or to the one statement that is adding the
 * new records to `stored`. No other member ever changes.
 */
export interface KeptRead {
  readonly table: string;
  /** The `LogState.version` from before the read. */
  readonly version: string;
  /** The JSON of the session's settings, on which the meaning of a comparison may depend. */
  readonly settings: string;
  readonly scope: Scope;
  /** The offsets that have been read in each partition. */
  readonly starts: readonly number[];
  readonly ends: readonly number[];
  readonly wanted: Wanted;
  readonly stored: StoredRows;
  readonly reader: RowReader;
  readonly history: ColumnHistory;
  readonly recordCount: number;
  readonly undecoded: UndecodedRecords;
}

/** Whether Kafka still has all records of the read, and they would be read alike. */
export function stillHolds({ version, starts, ends }: KeptRead, state: LogState | undefined): boolean {
  return state?.version === version && ends.every((end, i) => state.starts[i]! <= starts[i]! && end <= state.ends[i]!);
}

export function hasSameRecords(a: Scope, b: Scope): boolean {
  return contains(a.range, b.range) && contains(b.range, a.range) && a.places === b.places && !b.mayStopEarly;
}

/** Whether a read of the scope, by a reader that has this digest now, would end with the kept columns and notices. */
export function hasTypesFor({ scope: kept, history, undecoded }: KeptRead, scope: Scope, digest: string): boolean {
  if (!contains(kept.range, scope.range) || (scope.needsRecord && !kept.needsRecord)) return false;
  if (kept.places !== undefined && kept.places !== scope.places) return false;
  const differsOnlyInTime = kept.places === scope.places && !scope.mayStopEarly;
  const knowsUndecoded = hasSameRecords(kept, scope) || (differsOnlyInTime && undecoded.areAllListed);
  if (undecoded.count > 0 && !knowsUndecoded) return false;
  return history.leadsToLast(
    digest,
    differsOnlyInTime && kept.needsRecord === scope.needsRecord ? scope.range : noTime,
  );
}

/** Whether the read has stored all that is wanted. The statement must have been planned with the kept columns. */
export function hasRowsFor(kept: KeptRead, scope: Scope, wanted: Wanted): boolean {
  const { storedNames, paths, page, term, signature } = kept.wanted;
  const whole = kept.reader.columns.flatMap(({ name, storedName }) => (storedNames.has(storedName) ? name : []));
  const isStored = (name: string): boolean => paths.some(({ storedName }) => storedName === name);
  if (![...wanted.storedNames].every((name) => storedNames.has(name))) return false;
  if (!wanted.paths.every(({ column, storedName }) => whole.includes(column) || isStored(storedName))) return false;
  if (page !== undefined && !(signature === wanted.signature && hasSameRecords(kept.scope, scope))) return false;
  return `${flagSigns(kept.scope)}` === `${flagSigns(scope)}` && implies(wanted.term, term);
}

/** Lists the stored names of the kept columns and paths that a statement does not need. */
export function surplusOf({ reader, wanted: kept }: KeptRead, { storedNames, paths }: Wanted): string[] {
  const needed = new Set([...storedNames, ...paths.map(({ storedName }) => storedName)]);
  const whole = reader.columns.filter(
    ({ name, storedName }) => kept.storedNames.has(storedName) && !paths.some(({ column }) => column === name),
  );
  return [...whole, ...kept.paths].map(({ storedName }) => storedName).filter((name) => !needed.has(name));
}

/** Returns the query for the wanted rows among the kept ones, without the `surplus` columns. */
export function chosenFrom(relation: string, scope: Scope, { filter, page }: Wanted, surplus: string[]): string {
  // The kept read had flags on the same sides, so it has already judged the records whose timestamp is NULL.
  const bounds = flagSigns(scope).map((sign) => {
    const ms = scope.flagRange![sign === '<' ? 'untilMs' : 'sinceMs'];
    return `(epoch_ms(_timestamp) ${sign} ${ms}) is not false`;
  });
  // A table needs at least one column.
  const columns = surplus.length > 0 ? `true as chosen, * exclude (${surplus})` : '*';
  return `select ${columns} from ${relation} where ${[filter, ...bounds].join(' and ')}${page ? limitOf(page) : ''}`;
}

function flagSigns({ flagRange }: Scope): string[] {
  return [Number.isFinite(flagRange?.sinceMs) ? '>=' : [], Number.isFinite(flagRange?.untilMs) ? '<' : []].flat();
}
