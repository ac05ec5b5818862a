import { BitacoraError } from '../../runtime/errors.ts';
import type { Reading } from '../peers.ts';

/** The bytes of the key to read, a refusal, or undefined if the key names no row. */
export type Resolved = Buffer | BitacoraError | undefined;
/** The result of reading a key: its value, the error that prevented the read, or undefined if the key has no value. */
export type Copied = Reading | BitacoraError | undefined;

/** Reads the first keys at one moment, and at least one. Without their values, it reads all. */
type Copy = (keys: readonly Resolved[], withValues: boolean) => Copied[] | Promise<Copied[]>;

/** The most times that a read goes back to rows that have changed. */
const repeatsMax = 8;

/**
 * Reads keys whose values may be too large to copy at once, and passes each portion to `take` with the indexes of its
 * keys. A key whose row has changed before the last portion is read and passed again, so that the latest copies of all
 * keys are of one moment. If rows keep changing or cannot be read again, it gives that up silently, because an error
 * would reveal hidden rows. Nor does it notice a missing row that is added before the last portion, and deleted again
 * before the check.
 */
export async function readInPortions(
  keys: readonly Resolved[],
  copy: Copy,
  take: (places: readonly number[], copies: Copied[]) => Promise<void>,
): Promise<void> {
  const keysAt = (places: readonly number[]): Resolved[] => places.map((i) => keys[i]);
  const versions = new Map<number, string | undefined>();
  let left = [...keys.keys()];
  // These copies of a last portion were not passed on. They stand in if reading their keys again fails.
  let untaken = new Map<number, Copied>();
  for (let repeatsLeft = repeatsMax; left.length > 0; ) {
    const copies = (await copy(keysAt(left), true)).map((each, at) =>
      each instanceof BitacoraError && untaken.has(left[at]!) ? untaken.get(left[at]!) : each,
    );
    const places = left.splice(0, copies.length);
    for (const i of places) versions.delete(i);
    if (left.length === 0 && versions.size > 0 && repeatsLeft > 0) {
      const earlier = [...versions.keys()];
      const now = await copy(keysAt(earlier), false);
      // A failed check counts as no change, or a hidden row would get an error that a missing one does not get.
      const changed = earlier.filter(
        (i, at) => !(now[at] instanceof BitacoraError) && versionOf(now[at]) !== versions.get(i),
      );
      if (changed.length > 0) {
        // Copy again at once, because further rows would change during `take`.
        left = [...places, ...changed];
        untaken = new Map(places.map((i, at) => [i, copies[at]]));
        repeatsLeft -= 1;
        continue;
      }
    }
    for (const [at, i] of places.entries()) {
      if (!(copies[at] instanceof BitacoraError)) versions.set(i, versionOf(copies[at]));
    }
    await take(places, copies);
  }
}

function versionOf(copied: Copied): string | undefined {
  const found = copied instanceof BitacoraError ? undefined : copied?.found;
  return found && `${found.partition}-${found.offset}`;
}
