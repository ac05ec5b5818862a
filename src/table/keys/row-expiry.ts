import { hasCode } from '../../runtime/errors.ts';
import type { StoredValue } from '../../store/store.ts';
import { type Consistency, linearizable, local, sessionAfter } from '../consistency.ts';
import { type OwnedWrite, versionOf } from '../protocol/operation.ts';
import type { ReplicaParts } from '../replica/replica.ts';
import { View } from '../view.ts';
import type { Written } from '../write/after-append.ts';
import { expireOperation } from '../write/operations.ts';
import type { Writes } from '../write/writes.ts';
import type { KeyFinder } from './key-finder.ts';
import type { Row } from './row.ts';
import type { RowHomes } from './row-homes.ts';
import type { RowTurns } from './row-turns.ts';
import { planWrite, tombstoneIfUnchanged } from './write-plan.ts';

export interface RowParts extends Pick<ReplicaParts, 'replica' | 'writeTimeoutMs' | 'clock'> {
  readonly finder: KeyFinder;
  readonly rowHomes: RowHomes;
  readonly writes: Writes;
  /** Returns the key's value, by a linearizable read. */
  latest(key: Buffer): Promise<StoredValue | undefined>;
}

/**
 * How long the tombstone of an expired row with several spellings is delayed, so that writes that other nodes began
 * before the expiry can arrive.
 */
const graceMs = 2_000;

/**
 * Writes the tombstone of an expired value, unless another spelling has a later value, which the tombstone might hide.
 * If it rejects or writes nothing, the next sweep finds the value again.
 */
export async function expireRow(parts: RowParts, turns: RowTurns, tombstone: OwnedWrite): Promise<void> {
  const { finder, rowHomes, writes, clock } = parts;
  const find = async (consistency: Consistency): Promise<readonly Row[]> =>
    finder.find([tombstone.key], { purpose: 'change', consistency, view: View.all });
  const rows = await find(local);
  const isShared = rows[0]!.spellings.length > 1;
  if (hasValue(rows[0]!) || (isShared && clock.nowMs() < tombstone.expiresAtMs! + graceMs)) return;
  if (rows[0]!.value === undefined) return void (await writes.write(tombstone, 'logged'));
  const run = async ([row]: readonly Row[]): Promise<void> => {
    if (hasValue(row!)) return;
    await rowHomes.prepare();
    const written: Written[] = [];
    try {
      for (const each of planWrite(row!, { effect: 'expire' }).before) {
        written.push(await writes.write(rowHomes.burial(tombstoneIfUnchanged(each, clock.nowMs())), 'applied'));
      }
      written.push(await writes.write(rowHomes.burial(tombstone), 'applied'));
    } catch (error) {
      // The row has been written since the look-up, so there is nothing to end.
      if (!hasCode(error, 'condition_failed')) throw error;
    } finally {
      if (written.length > 0) await restore(parts, row!, (await find(sessionAfter(written)))[0]!, written);
    }
  };
  const findAgain = () => find(isShared ? linearizable : local);
  const runInTurn = isShared ? () => findAgain().then(run) : run;
  await turns.take({ rows, needsRowsAlone: () => true, find: findAgain, run: runInTurn });
}

function hasValue({ spellings }: Row): boolean {
  return spellings[0]?.copy.isLive ?? false;
}

/**
 * Writes a value again if an expiry has hidden it by mistake. The expiry writes `tombstones` for one or more spellings
 * of the row's key. A new value may arrive under one spelling just before the tombstone for another. That tombstone is
 * then the row's latest record, and hides the new value. `before` is the row before the tombstones were written, and
 * `now` is the row after them.
 */
async function restore(parts: RowParts, before: Row, now: Row, tombstones: readonly Written[]): Promise<void> {
  const { writes, latest } = parts;
  const [first, ...others] = now.spellings;
  const known = new Set(before.spellings.map(({ copy }) => versionOf(copy)));
  const hidden = others.find(({ copy }) => copy.isLive && !known.has(versionOf(copy)));
  if (hidden === undefined || !tombstones.some((each) => versionOf(each) === versionOf(first!.copy))) return;
  const value = await latest(hidden.key);
  if (value === undefined) return;
  const { key, beatsMs } = planWrite({ ...now, key: hidden.key }, { effect: 'put' });
  const onlyIf = { partition: value.partition, offset: value.offset };
  await writes.execute(expireOperation, { key, expiresAtMs: value.expiresAtMs, onlyIf, beatsMs }, 'logged');
}
