// The results of a diff and of an undo, and their words. The node makes them, and the commands and the console show
// them.

export const changeKinds = ['changed', 'added', 'deleted', 'unknown'] as const;
export type ChangeKind = (typeof changeKinds)[number];

/** Maps each action that an undo can take on a row to the words that describe it for users. */
const actionWords = {
  restore: 'put back to the old value',
  delete: 'deleted, because the range has added them',
  added: 'kept, because the log does not prove that they are new',
  done: 'already as they were',
  touched: 'left alone, because somebody else has written them',
  expired: 'left alone, because the old value has expired',
  unknown: 'left alone, because the old value is unknown',
  denied: 'left alone, because the token may not write them',
  failed: 'not written, because of an error',
  unconfirmed: 'perhaps written: look at their history',
  left: 'not written, because the undo has stopped at an error',
} as const;
export type UndoAction = keyof typeof actionWords;
export const undoActions = Object.keys(actionWords) as readonly UndoAction[];
/** An undo with rows of these actions has not done all that it was asked for. */
export const shortfalls: readonly UndoAction[] = ['unknown', 'denied', 'failed', 'unconfirmed', 'left'];
export const ownersNote =
  'An undo writes conditionally, so the table gets owners: from then on, one node makes all writes to each partition, and the others forward theirs. Clients need no change.';

export const othersNote = 'Others have written during the undo. Without authors, its range has their changes too.';

/** Says what an undo does with this many rows, such as "to be put back to the old value". */
export function actionText(action: UndoAction, rows: number, isPlan: boolean): string {
  const singular: Record<string, string> = { them: 'it', their: 'its', 'they are': 'it is', 'they were': 'it was' };
  const words = actionWords[action].replace(/\bthe(m|ir|y \w+)\b/, (plural) =>
    rows === 1 ? singular[plural]! : plural,
  );
  return isPlan && (action === 'restore' || action === 'delete') ? `to be ${words}` : words;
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
] as const;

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
  /** The few stretches of time whose writes stand out most, in their order. */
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
  readonly fields: readonly Tally[];
  readonly authors: readonly Tally[];
  readonly compacted: boolean;
  /** Whether the offsets show that Kafka has removed records before `since`. */
  readonly hasLostRecords: boolean;
  readonly notes: readonly PastNote[];
}

export interface UndoSummary extends DiffSummary {
  readonly actions: Readonly<Record<UndoAction, number>>;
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

type FlagValue = string | boolean | undefined | readonly string[];

/** Returns a command of the program for a POSIX shell. A flag with a list is repeated, and an unset one is left out. */
export function commandLine(name: string, flags: Readonly<Record<string, FlagValue>>): string {
  const quoted = (text: string): string =>
    /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
  const words = Object.entries(flags).flatMap(([flag, value]) => {
    if (typeof value === 'boolean' || value === undefined) return value ? `--${flag}` : [];
    return [value].flat().map((each) => `--${flag}${each.startsWith('-') ? '=' : ' '}${quoted(each)}`);
  });
  return ['bitacora', name, ...words].join(' ');
}
