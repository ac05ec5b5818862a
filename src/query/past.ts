// The results of a diff and of an undo, and their words. The node makes them, and the commands and the console show
// them.

import { withCommas } from '../runtime/with-commas.ts';

export const changeKinds = ['changed', 'added', 'deleted', 'unknown'] as const;
export type ChangeKind = (typeof changeKinds)[number];

/** Maps the groups in which people see the rows of a diff to their words, in their order. */
const groupWords = {
  changed: 'changed',
  added: 'added',
  deleted: 'deleted',
  doubtful: 'new, or their old value is gone',
  unknown: 'unknown',
  rewritten: 'written again with equal values',
} as const;
export type RowGroup = keyof typeof groupWords;

/** The members of a listed row that decide its group. */
export interface GroupedRow {
  readonly change: ChangeKind;
  readonly unproven?: boolean | undefined;
  readonly rewritten?: boolean | undefined;
}

export function groupOf({ change, unproven, rewritten }: GroupedRow, { hasLostRecords }: DiffSummary): RowGroup {
  if (rewritten) return 'rewritten';
  return unproven && hasLostRecords ? 'doubtful' : change;
}

/** Counts the rows of each group. The first three groups are listed even if they are empty. */
export function groupsOf(summary: DiffSummary): { group: RowGroup; rows: number; words: string }[] {
  const { counts, unproven, hasLostRecords, rewritten = 0 } = summary;
  const doubtful = hasLostRecords ? unproven : 0;
  const rows = { ...counts, changed: counts.changed - rewritten, added: counts.added - doubtful, doubtful, rewritten };
  return (Object.keys(groupWords) as RowGroup[])
    .map((group) => ({ group, rows: rows[group], words: groupWords[group] }))
    .filter((each, i) => i < 3 || each.rows > 0);
}

/** Maps each action that an undo can take on a row to the words that describe it for users. */
const actionWords = {
  restore: 'put back to the old value',
  partial: 'put back in some of the fields',
  delete: 'deleted, because the range has added them',
  added: 'kept, because the log does not prove that they are new',
  done: 'already as they were',
  touched: 'left alone, because somebody else has written them',
  conflict: 'in conflict, because somebody else has changed the fields',
  whole: 'left alone, because the log shows them as added or deleted',
  expired: 'left alone, because the old value has expired',
  unknown: 'left alone, because the old value is unknown',
  denied: 'left alone, because the token may not write them',
  failed: 'not written, because of an error',
  unconfirmed: 'perhaps written: look at their history',
  left: 'not written, because the undo has stopped at an error',
} as const;
export type UndoAction = keyof typeof actionWords;
export const undoActions = Object.keys(actionWords) as readonly UndoAction[];
/** An undo writes the rows with these actions. */
export const writingActions: readonly UndoAction[] = ['restore', 'partial', 'delete'];
/** An undo by field gives each changed field one of these outcomes. The row's present schema refuses an `unfit` one. */
export const fieldOutcomes = ['restore', 'done', 'conflict', 'unfit'] as const;
export type FieldOutcome = (typeof fieldOutcomes)[number];
/** An undo with rows of these actions has not done all that it was asked for. */
export const shortfalls: readonly UndoAction[] = ['unknown', 'denied', 'failed', 'unconfirmed', 'left'];
export const ownersNote =
  'An undo writes conditionally, so the table gets owners: from then on, one node makes all writes to each partition, and the others forward theirs. Clients need no change.';

export const othersNote = 'Others have written during the undo. Without authors, its range has their changes too.';

export const producersNote: PastNote = {
  code: 'other_producers',
  message:
    'Writes through nodes may go on. Pause any program that writes straight to Kafka, because no node can hold it back. A row that it writes at the same moment may lose that write, and is listed as unconfirmed if the undo sees that.',
};

/** An undo writes a row to the partition `to`, and so leaves the undone change in the partition `from`. */
export interface Move {
  readonly from: number;
  readonly to: number;
}

export function moveText({ from, to }: Move): string {
  return `moves from partition ${from} to ${to}`;
}

/** Whether a row with this action is shown as the undo's write, from the bad value to the old one. */
export function showsWrite(action: UndoAction | undefined): boolean {
  return action !== undefined && (action === 'unconfirmed' || writingActions.includes(action));
}

/** Counts the rows with some actions. */
function rowsWith({ actions }: Pick<UndoSummary, 'actions'>, some: readonly UndoAction[]): number {
  return some.reduce((sum, action) => sum + actions[action], 0);
}

export function writeCountOf(summary: Pick<UndoSummary, 'actions'>): number {
  return rowsWith(summary, writingActions);
}

/** Counts the rows in which an undo has not done all that it was asked for. */
export function shortfallOf(summary: UndoSummary): number {
  return rowsWith(summary, shortfalls) + (summary.unfit ?? 0);
}

/** Whether an undo by field leaves added or deleted rows that an undo of whole rows could take back. */
export function leavesWholeRows({ actions, hasLostRecords, unproven, earlierRecords }: UndoSummary): boolean {
  // If the range begins before the first row, that undo would empty the table.
  return actions.whole > (hasLostRecords || earlierRecords === 0 ? unproven : 0);
}

/** Says how many rows stay changed. It says nothing if the undo knows of none, but may have missed some. */
export function stayingWords(rows: number, { notes }: Pick<UndoSummary, 'notes'>): string {
  const doubts = ['changes_lost', 'keys_lost', 'fields_unchanged', 'fields_missing'];
  if (rows === 0 && notes.some(({ code }) => doubts.includes(code))) return '';
  return rows > 1 ? `${withCommas(rows)} rows stay changed.` : `${rows || 'No'} row stays changed.`;
}

/** Says what an undo does with this many rows, such as "to be put back to the old value". */
export function actionText(action: UndoAction, rows: number, isPlan: boolean): string {
  const singular: Record<string, string> = { them: 'it', their: 'its', 'they are': 'it is', 'they were': 'it was' };
  const words = actionWords[action].replace(/\bthe(m|ir|y \w+)\b/, (plural) =>
    rows === 1 ? singular[plural]! : plural,
  );
  return isPlan && writingActions.includes(action) ? `to be ${words}` : words;
}

export const noteCodes = [
  'contradicted',
  'future',
  'burst_cut',
  'unknown',
  'unproven',
  'traceless',
  'changes_lost',
  'keys_lost',
  'hidden',
  'fields_unchanged',
  'fields_missing',
  'other_producers',
  'rows_move',
  'late_records',
] as const;

/** These notes concern the undo's own writes, so its outcome has them too. */
export const partitionNotes: readonly PastNote['code'][] = ['rows_move', 'late_records'];

/** Says what a result does not prove. */
export interface PastNote {
  readonly code: (typeof noteCodes)[number];
  readonly message: string;
}

export interface PastProgress {
  readonly stage: 'reading' | 'writing';
  /** These count offsets while the node reads, and rows while it writes. */
  readonly done: number;
  readonly total: number;
}

/** The writes from `fromMs` up to `toMs`. */
export interface Bar {
  readonly fromMs: number;
  readonly toMs: number;
  readonly writes: number;
}

export interface WritesOverTime {
  /** Only bars with writes are listed. They have equal lengths, and begin at round times in UTC. */
  readonly bars: readonly Bar[];
  /** The few stretches of time whose writes stand out most, in their order. One may lie within another. */
  readonly bursts: readonly Bar[];
}

export interface CutJson {
  readonly position: string;
  /** The time that the client has named. */
  readonly time?: string | undefined;
  /** These are set if timestamps contradict the time. Its true position lies between them. */
  readonly earliest?: string | undefined;
  readonly latest?: string | undefined;
}

export interface Tally {
  readonly name: string;
  readonly rows: number;
}

export interface DiffSummary {
  readonly since: CutJson;
  readonly until: CutJson;
  readonly counts: Readonly<Record<ChangeKind, number>>;
  /** The number of added rows that have no earlier record. */
  readonly unproven: number;
  /** The number of changed rows that have other bytes, but equal values. */
  readonly rewritten?: number;
  readonly fields: readonly Tally[];
  readonly authors: readonly Tally[];
  readonly compacted: boolean;
  /** Whether the offsets show that Kafka has removed records before `since`. */
  readonly hasLostRecords: boolean;
  /** Says how far back an undo is sure to work. `ms` is absent if that has no limit, or is unknown. */
  readonly keptPast?: { readonly ms?: number | undefined; readonly message: string };
  readonly notes: readonly PastNote[];
}

export interface UndoSummary extends DiffSummary {
  readonly actions: Readonly<Record<UndoAction, number>>;
  /** The number of rows that keep some change of the range, or may do so. */
  readonly staying?: number;
  /** The number of `partial` rows with an `unfit` field. */
  readonly unfit?: number;
  /** The number of rows with a `Move`. */
  readonly moving?: number;
  /** An undo of these fields would repair rows that this one leaves alone. */
  readonly repairFields?: readonly string[] | undefined;
  /** The number of records before `since`. It falls when Kafka removes one, which can make a changed row look added. */
  readonly earlierRecords: number;
  /** Whether the undo makes the table's first conditional writes. */
  readonly addsOwners: boolean;
  /** The range in which the undo's own records lie, if it has written any. */
  readonly written?: WrittenRange | undefined;
}

export interface WrittenRange {
  readonly since: string;
  readonly until: string;
  /** The author of the undo's records, if the node names authors. */
  readonly author?: string | undefined;
  /** Whether the range has other records too. */
  readonly hasOthers: boolean;
}

/** Returns the value of the flag --fields, or undefined if there are no names. */
export function fieldsFlag(names: readonly string[] = []): string | undefined {
  return names.map((name) => (/[",]|^\s|\s$/.test(name) ? JSON.stringify(name) : name)).join() || undefined;
}
