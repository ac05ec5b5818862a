import { BitacoraError } from '../../runtime/errors.ts';
import { rankMs } from '../../store/copies.ts';
import { holdsValue, type Spelled } from '../index/spelled.ts';
import { type Condition, impossible, type OwnedWrite, type Version } from '../protocol/operation.ts';
import { ownElsewhere, type Row } from './row.ts';

/** Describes what a write does to a row, as far as that matters to the row's other spellings. */
export interface Intent {
  /**
   * `unknown` stands for an operation whose effect is decided only when it runs, and `read` for a key that such an
   * operation only reads. `expire` stands for the tombstone of an expired value.
   */
  readonly effect: 'put' | 'change' | 'delete' | 'unknown' | 'read' | 'expire';
  readonly onlyIf?: Condition | undefined;
  /** Set for an operation in a table with `maxAge`, whose rows may be absent although Kafka has their values. */
  readonly mayBeAged?: boolean;
}

/** Whether the outcome of a write depends on the row's present value. */
export function dependsOnValue({ effect, onlyIf }: Intent): boolean {
  return onlyIf !== undefined || effect === 'change' || isOperation({ effect });
}

/** Whether the key belongs to an operation, whose arguments name its bytes. */
export function isOperation({ effect }: Intent): boolean {
  return effect === 'unknown' || effect === 'read';
}

/** The records of one write to a row, in their order. */
export interface WritePlan {
  /**
   * The spellings that get a tombstone before the write. The list is empty unless the row is deleted or expired. Such a
   * row may still have old values under other spellings, which must not come back. Their tombstones go first, because a
   * tombstone that came after a new value would hide it.
   */
  readonly before: readonly Spelled[];
  /** The tombstones for `before`, once they have been written. */
  readonly buried?: readonly Version[];
  /** The spelling under which the client's value or deletion is written. */
  readonly key: Buffer;
  /** The condition under which the client's value or deletion is written. */
  readonly onlyIf: Condition | undefined;
  /**
   * The new record must get a later timestamp than this. If a key's spellings lie in different partitions, the one with
   * the latest timestamp gives the row its value. The field is undefined if the key has no other spellings, and its
   * latest record is not known to lie in another partition.
   */
  readonly beatsMs: number | undefined;
  /**
   * The row's other spellings that still hold a value. If the write turns out to delete the row, they get tombstones
   * afterwards. Otherwise they are left alone.
   */
  readonly after: readonly Spelled[];
  /** The error to throw if the write cannot be made on the row as it was found. */
  readonly refusal: BitacoraError | undefined;
}

const none: readonly Spelled[] = [];

/**
 * Plans the records for one write to a row. Once the write is acknowledged, a read by any spelling of the key returns
 * this write or a later one, even after compaction.
 *
 * Kafka compacts each spelling as a separate key, and eventually removes tombstones. An old value under another
 * spelling would then come back. So a deletion must leave no value under any spelling. See
 * docs/adr/0029-one-layer-under-every-door.md.
 */
export function planWrite(row: Row, intent: Intent): WritePlan {
  const { key, spellings, isAstray, isElsewhere, wouldHide } = row;
  const { effect } = intent;
  const [first] = spellings;
  const own = spellings.find((each) => each.key.equals(key));
  const others = spellings.length === Number(own !== undefined) ? none : spellings.filter((each) => each !== own);
  const holding = others.filter(holdsValue);
  let { onlyIf } = intent;
  if (isAstray && !isOperation(intent)) onlyIf = onlyIf === 'absent' ? impossible : (onlyIf ?? 'present');
  // The write is refused in two cases:
  // - The new key would make another row unreachable (`wouldHide`). For example, the text `42` finds the row
  //   `{"id":42}` only while no key `42` is stored.
  // - An operation needs the row's value, which is under another spelling, where its owner does not look.
  const missesValue = isElsewhere && isOperation(intent) && row.judgedIn !== first!.copy.partition;
  const isRefused = (wouldHide && effect !== 'read') || missesValue;
  // The spellings of a deleted row that still hold a value get their tombstones first, for two reasons:
  // - The node that deleted the row may still be sending its own, and a late one would hide a new value. Ours change
  //   the spellings' versions, so that its conditions fail.
  // - The owner may not see the record that has deleted the row, and would take such a value for the row's.
  const mayCreate = effect === 'put' || effect === 'expire';
  const isClearedFirst = first !== undefined && !first.copy.isLive && (mayCreate || dependsOnValue(intent));
  // Records that are older than `maxAge` are spared by a write that may change nothing. If it deletes the row after
  // all, they get their tombstones afterwards, as the row's leftovers.
  const isDeleted = first?.copy.isTombstone === true && first.copy.isLeftOut !== true;
  const sparesAged = mayChangeNothing(intent) && !isDeleted;
  const cleared = sparesAged ? holding.filter(({ copy, hidesValue }) => copy.isLive || hidesValue) : holding;
  const clearsOwn = isClearedFirst && own?.copy.isLive === true && dependsOnValue(intent);
  return {
    before: isClearedFirst ? latestFirst(clearsOwn ? [...cleared, own] : cleared) : none,
    key,
    onlyIf,
    beatsMs:
      others.length === 0 && ownElsewhere(row) === undefined
        ? undefined
        : spellings.reduce((ms, { copy }) => Math.max(ms, rankMs(copy.timestampMs)), 0),
    after: isClearedFirst ? none : latestFirst(holding),
    refusal: isRefused ? ambiguous() : refusalWithoutHome(row, intent),
  };
}

/** Whether a write may leave a row without a value as it is, because it needs a value or decides only when it runs. */
function mayChangeNothing({ effect, onlyIf = 'absent', mayBeAged = false }: Intent): boolean {
  if (effect === 'unknown') return mayBeAged;
  return effect === 'change' || effect === 'read' || (effect !== 'expire' && onlyIf !== 'absent');
}

/** Refuses a write that may insert a row without a home, because the owner of each spelling would find it absent. */
function refusalWithoutHome({ lacksHome }: Row, { effect, onlyIf }: Intent): BitacoraError | undefined {
  const mayInsert = effect === 'unknown' || (effect === 'put' && onlyIf === 'absent');
  if (!lacksHome || !mayInsert) return undefined;
  const detail =
    "The key has no value, and AWS's serializer has compressed the table's keys, so bitacora cannot make sure that only one client creates it. Nothing was written. Create it with a plain write, or use a topic with one partition or uncompressed keys.";
  return new BitacoraError('read_only', detail);
}

/** Sorts spellings for their tombstones. An owner refuses one while a later record in its partition has a value. */
function latestFirst(spellings: Spelled[]): Spelled[] {
  return spellings.sort((a, b) => b.copy.offset - a.copy.offset);
}

export function ambiguous(): BitacoraError {
  const detail =
    'The key names a row that is stored under other bytes, and this write would hide it. Nothing was written. Write the row by its text over HTTP, or use the bytes of its latest record.';
  return new BitacoraError('key_ambiguous', detail);
}

/**
 * Returns the spellings of a deleted row that still hold a value, or none if the row is not deleted. Kafka compacts
 * each spelling separately, so these values would come back once it removes the tombstone that hides them.
 */
export function leftoversOf({ spellings }: Row): readonly Spelled[] {
  return spellings[0]?.copy.isLive ? none : latestFirst(spellings.filter(holdsValue));
}

/**
 * Returns a tombstone for an outdated spelling, on the condition that `copy` is still that spelling's last record. Two
 * nodes may both try to delete the spelling. Without the condition, the slower node's tombstone could arrive after the
 * row's next value, and hide it.
 */
export function tombstoneIfUnchanged({ key, copy }: Spelled, nowMs: number, author?: string): OwnedWrite {
  // The owner normally rejects a condition that names the version of a deleted or expired record. It accepts one only
  // on the tombstone of an expiry, which it recognizes by `expiresAtMs`. So if `copy` is deleted or expired, set
  // `expiresAtMs`.
  const expiresAtMs = copy.isLive ? undefined : nowMs;
  // The owner normally backdates the tombstone of an expiry to just after the record that it replaces. A backdated
  // tombstone could lose to an old value under another spelling, which would then come back. Setting `beatsMs` to the
  // present time prevents the backdating.
  return { key, value: null, author, onlyIf: copy, expiresAtMs, beatsMs: expiresAtMs };
}
