import { BitacoraError, hasCode, orThrow } from '../../runtime/errors.ts';
import type { Consistency } from '../consistency.ts';
import type { OtherTables } from '../include/includes.ts';
import type { Rights } from '../rights.ts';
import { errorAsAnswer } from '../slices.ts';
import type { Copied, Resolved } from './portions.ts';
import { copiedBytesMax, ViewReadApi } from './view-reads.ts';

/** The most times that a search for a key's row runs. It runs again whenever it meets rows that are not fetched yet. */
const searchesMax = 8;

/**
 * Reads keys through a named view of a divided table. It fetches each row from the holder of its key, and applies the
 * view at this node. So a hidden row is fetched in the same way as a missing one.
 */
class DividedViewReadApi extends ViewReadApi {
  protected override checkWhole(): void {}

  protected override async copiesOf(
    keys: readonly Resolved[],
    here: Consistency,
    withValues = true,
  ): Promise<Copied[]> {
    const readings = await this.table.readMany(keys.filter(Buffer.isBuffer), here, withValues ? copiedBytesMax : 0);
    const copies: Copied[] = [];
    let at = 0;
    for (const key of keys) {
      const reading = Buffer.isBuffer(key) ? readings[at++]! : undefined;
      // End the list before a value that did not fit, because the error would reveal the size of a hidden row. The
      // caller asks for the remaining keys again.
      if (hasCode(reading, 'answer_too_large') && copies.length > 0) break;
      copies.push(reading instanceof BitacoraError || reading?.found !== undefined ? reading : undefined);
    }
    return copies;
  }

  /**
   * Runs a search for a key's row. `hasRow` cannot wait for another node, so this method fetches the rows that the
   * search has asked about, and then runs the search again.
   */
  protected override async searching<T>(
    search: (hasRow: (key: Buffer) => boolean) => Promise<T>,
    here: Consistency,
  ): Promise<T> {
    const { table } = this;
    const areShown = new Map<string, boolean>();
    for (let left = searchesMax; left > 0; left -= 1) {
      const met = new Map<string, Buffer>();
      const found = await errorAsAnswer(() =>
        search((key) => {
          const name = key.toString('latin1');
          if (!areShown.has(name)) met.set(name, key);
          return areShown.get(name) ?? false;
        }),
      );
      if (met.size === 0) return orThrow(found);
      for (const [name, key] of met) {
        const stored = key.length === 0 ? undefined : (await table.read(key, here)).found;
        areShown.set(name, this.mayShow(key, stored));
      }
    }
    throw new BitacoraError('not_caught_up', 'The spellings of the key keep changing. Try again.');
  }
}

/** Returns the reads of a client that uses a named view. */
export function viewReadsOf(rights: Rights, others?: OtherTables): ViewReadApi {
  return new (rights.table.placement.isWhole ? ViewReadApi : DividedViewReadApi)(rights, others);
}
