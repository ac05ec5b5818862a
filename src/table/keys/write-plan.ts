import { BitacoraError } from '../../runtime/errors.ts';
import { rankMs } from '../../store/copies.ts';
import { holdsValue, type Spelled } from '../index/spelled.ts';
import type { Condition, OwnedWrite } from '../protocol/operation.ts';
import type { Row } from './row.ts';

/** What a write does to a row, as far as its other spellings care. */
export interface Intent {
  /** `unknown`: an operation decides. `expire`: it is the tombstone of an expired value. */
  readonly effect: 'put' | 'change' | 'delete' | 'unknown' | 'expire';
  readonly onlyIf?: Condition | undefined;
}

/** The records of one write to a row, in their order. */
export interface WritePlan {
  /** These spellings get tombstones first. The row has no value then, so they hide nothing. */
  readonly before: readonly Spelled[];
  /** The spelling that gets the write's own record. */
  readonly key: Buffer;
  /** The condition of that record, which its owner checks by its bytes alone. */
  readonly onlyIf: Condition | undefined;
  /** The time that it has to beat, because between partitions the time decides. */
  readonly beatsMs: number | undefined;
  /** These get tombstones last, if the write has left the row without a value. */
  readonly after: readonly Spelled[];
  /** The write cannot be made on the row as it was found. */
  readonly refusal: BitacoraError | undefined;
}

/** No key has this version, so the owner only tells which one it has. */
const impossible: Condition = { partition: 0, offset: Number.MAX_SAFE_INTEGER };
const none: readonly Spelled[] = [];

/**
 * Plans a write so that, once it is acknowledged, every text that names the row reads it or a later one, also after compaction. Kafka
 * takes each spelling for a key of its own, and removes tombstones in the end, so a row without a value must leave none under any.
 * See docs/adr/0029-one-layer-under-every-door.md.
 */
export function planWrite(row: Row, intent: Intent): WritePlan {
  const { key, spellings, isAbsent, isAstray, isElsewhere, wouldHide } = row;
  const { effect } = intent;
  const [first] = spellings;
  const own = spellings.find((each) => each.key.equals(key));
  const others = spellings.length === Number(own !== undefined) ? none : spellings.filter((each) => each !== own);
  const holding = others.filter(holdsValue);
  // The bytes still have a value that another spelling hides, which their owner would take for the row's.
  const isDeleted = own?.copy.isLive === true && !first!.copy.isLive;
  const isHidden =
    own?.copy.isLive === true && (isAbsent || (isDeleted && !(effect === 'delete' && intent.onlyIf === 'present')));
  let { onlyIf } = intent;
  let refusal: BitacoraError | undefined;
  if (isElsewhere && effect === 'delete' && onlyIf === 'present') onlyIf = undefined;
  // The owner would look at these bytes, and so not at the row's value.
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
  // A tombstone that came after the new value would hide it, and one may be on its way for any value that is left.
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

/** The spellings that would come back, of a row that has no value. */
export function leftoversOf({ spellings }: Row): readonly Spelled[] {
  return spellings[0]?.copy.isLive ? none : spellings.filter(holdsValue);
}

/**
 * Deletes a spelling that does not count, but only if it has had no record since: a second tombstone could come after the next value of
 * the row, and hide it.
 */
export function tombstoneIfUnchanged({ key, copy }: Spelled, nowMs: number, author?: string): OwnedWrite {
  // Only the tombstone of an expiry can have a condition on a record without a live value.
  const expiresAtMs = copy.isLive ? undefined : nowMs;
  // Without `beatsMs`, the owner would date it back, and it might replace a later tombstone that hides another spelling.
  return { key, value: null, author, onlyIf: copy, expiresAtMs, beatsMs: expiresAtMs };
}
