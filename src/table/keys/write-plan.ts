import { BitacoraError } from '../../runtime/errors.ts';
import { rankMs } from '../../store/copies.ts';
import { holdsValue, type Spelled } from '../index/spelled.ts';
import type { Condition, OwnedWrite } from '../protocol/operation.ts';
import type { Row } from './row.ts';

/** Describes what a write does to a row, as far as that matters to the row's other spellings. */
export interface Intent {
  /** `unknown` stands for an operation, whose effect is decided only when it runs. `expire` stands for the tombstone of an expired value. */
  readonly effect: 'put' | 'change' | 'delete' | 'unknown' | 'expire';
  readonly onlyIf?: Condition | undefined;
}

/** The records of one write to a row, in their order. */
export interface WritePlan {
  /** The spellings that get tombstones before the write. The row has no value at that point, so these tombstones hide nothing. */
  readonly before: readonly Spelled[];
  /** The spelling that gets the write's own record. */
  readonly key: Buffer;
  /** The condition of the write's own record. The owner checks it only against the bytes in `key`. */
  readonly onlyIf: Condition | undefined;
  /** The record must be dated later than this time to win over other spellings, because the time decides between partitions. */
  readonly beatsMs: number | undefined;
  /** The spellings that get tombstones after the write, if it has left the row without a value. */
  readonly after: readonly Spelled[];
  /** The error to throw if the write cannot be made on the row as it was found. */
  readonly refusal: BitacoraError | undefined;
}

/** A condition that always fails, because no key has this version. The owner then only reports the key's present version. */
const impossible: Condition = { partition: 0, offset: Number.MAX_SAFE_INTEGER };
const none: readonly Spelled[] = [];

/**
 * Plans a write so that, once it is acknowledged, every text that names the row reads this write or a later one, even after compaction.
 * Kafka treats each spelling as a key of its own, and removes tombstones in the end. So a deleted row must not leave a value under any spelling.
 * See docs/adr/0029-one-layer-under-every-door.md.
 */
export function planWrite(row: Row, intent: Intent): WritePlan {
  const { key, spellings, isAbsent, isAstray, isElsewhere, wouldHide } = row;
  const { effect } = intent;
  const [first] = spellings;
  const own = spellings.find((each) => each.key.equals(key));
  const others = spellings.length === Number(own !== undefined) ? none : spellings.filter((each) => each !== own);
  const holding = others.filter(holdsValue);
  // The row may be deleted under another spelling, while `key` still has an old value. The owner checks only `key`, and would take the row to exist.
  const isDeleted = own?.copy.isLive === true && !first!.copy.isLive;
  const isHidden =
    own?.copy.isLive === true && (isAbsent || (isDeleted && !(effect === 'delete' && intent.onlyIf === 'present')));
  let { onlyIf } = intent;
  let refusal: BitacoraError | undefined;
  if (isElsewhere && effect === 'delete' && onlyIf === 'present') onlyIf = undefined;
  // Refuse the write if it would hide another row. Also refuse it if it depends on the row's value, but that value is stored under other bytes than `key`.
  else if (wouldHide || (isElsewhere && (onlyIf !== undefined || effect === 'change' || effect === 'unknown')))
    refusal = ambiguous();
  else if (isAstray) onlyIf = onlyIf === 'absent' ? impossible : (onlyIf ?? 'present');
  else if (isHidden) {
    if (effect === 'change') refusal = new BitacoraError('key_not_found', 'No value is stored under this key.');
    else if (onlyIf === 'absent') onlyIf = own!.copy;
    else if (onlyIf !== undefined) {
      refusal = new BitacoraError('condition_failed', 'The key has no value now, so nothing was written.');
    }
  }
  // Before a deleted row is written again, the values left under its other spellings are deleted. Otherwise a tombstone for one of them, which may be on
  // its way, could arrive after the new value and hide it.
  const mayCreate = effect === 'put' || effect === 'unknown' || effect === 'expire';
  const isClearedFirst = mayCreate && first !== undefined && !first.copy.isLive;
  return {
    before: isClearedFirst ? (isDeleted && effect === 'unknown' ? [...holding, own!] : holding) : none,
    key,
    onlyIf,
    beatsMs:
      others.length === 0 ? undefined : spellings.reduce((ms, { copy }) => Math.max(ms, rankMs(copy.timestampMs)), 0),
    after: isClearedFirst ? none : holding,
    refusal,
  };
}

export function ambiguous(): BitacoraError {
  const detail =
    'The key names a row that is stored under other bytes, and this write would hide it. Nothing was written. Write the row by its text over HTTP, or use the bytes of its latest record.';
  return new BitacoraError('key_ambiguous', detail);
}

/** Returns the spellings of a deleted row whose values would come back after compaction. */
export function leftoversOf({ spellings }: Row): readonly Spelled[] {
  return spellings[0]?.copy.isLive ? none : spellings.filter(holdsValue);
}

/**
 * Returns a tombstone for a superseded spelling, on the condition that the spelling has had no record since.
 * Without the condition, a second tombstone could come after the row's next value, and hide it.
 */
export function tombstoneIfUnchanged({ key, copy }: Spelled, nowMs: number, author?: string): OwnedWrite {
  // If the spelling is already deleted or expired, the tombstone is marked as an expiry. Only an expiry may be conditional on the version of such a record.
  const expiresAtMs = copy.isLive ? undefined : nowMs;
  // `beatsMs` stops the owner from backdating an expiry. A backdated tombstone could replace a later one that hides another spelling.
  return { key, value: null, author, onlyIf: copy, expiresAtMs, beatsMs: expiresAtMs };
}
