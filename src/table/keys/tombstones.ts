import type { Clock } from '../../runtime/clock.ts';
import { hasCode } from '../../runtime/errors.ts';
import type { Spelled } from '../index/spelled.ts';
import type { Wait, Writes, Written } from '../write/writes.ts';

export interface TombstoneParts {
  readonly writes: Pick<Writes, 'write'>;
  readonly clock: Clock;
  /** See `KeyWrite`. */
  readonly author?: string | undefined;
}

/**
 * Deletes a spelling that does not count. `ifUnchanged`: only if it has had no record since, because a second tombstone could come after
 * the next value of the row, and hide it.
 */
export async function bury(
  { writes, clock, author }: TombstoneParts,
  { key, copy }: Spelled,
  wait: Wait,
  ifUnchanged: boolean,
): Promise<Written> {
  if (!ifUnchanged) return writes.write({ key, value: null, author }, wait);
  // Only the tombstone of an expiry can have a condition on a record without a live value.
  const expiresAtMs = copy.isLive ? undefined : clock.nowMs();
  // Without `beatsMs`, the owner would date it back, and it might replace a later tombstone that hides another spelling.
  return writes.write({ key, value: null, author, onlyIf: copy, expiresAtMs, beatsMs: expiresAtMs }, wait);
}

/** Returns the tombstone of each different spelling; undefined for one that has changed. */
export function buryAll(
  parts: TombstoneParts,
  spellings: readonly Spelled[],
  wait: Wait,
  ifUnchanged: boolean,
): Promise<(Written | undefined)[]> {
  const distinct = new Map(spellings.map((each) => [each.key.toString('latin1'), each]));
  const unlessChanged = (error: unknown): undefined => {
    if (!hasCode(error, 'condition_failed')) throw error;
    return undefined;
  };
  return Promise.all([...distinct.values()].map((each) => bury(parts, each, wait, ifUnchanged).catch(unlessChanged)));
}

/** Names the record that counts for a spelling. */
export function versionOf({ partition, offset }: Pick<Written, 'partition' | 'offset'>): string {
  return `${partition}:${offset}`;
}
