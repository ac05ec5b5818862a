import { BitacoraError, hasCode, orThrow } from '../../runtime/errors.ts';
import { raisePosition } from '../../runtime/positions.ts';
import type { Consistency } from '../consistency.ts';
import type { OtherTables } from '../include/includes.ts';
import type { Readings } from '../read/batch-reads.ts';
import type { Rights } from '../rights.ts';
import type { ShardedTable } from '../shard/sharded-table.ts';
import { errorAsAnswer } from '../slices.ts';
import { type Copying, ViewReadApi } from './view-reads.ts';

/** The most times that a search for a key's row runs. It runs again whenever it meets rows that are not fetched yet. */
const searchesMax = 8;

/**
 * Reads keys through a named view of a divided table. It fetches each row from the holder of its key, and applies the
 * view at this node. So a hidden row is fetched in the same way as a missing one.
 */
class DividedViewReadApi extends ViewReadApi {
  protected override checkWhole(): void {}

  protected override async fetch(keys: readonly Buffer[], copying: Copying, bytesMax: number): Promise<Readings> {
    const { here, isBatch, seen } = copying;
    const table = this.table as ShardedTable;
    const after: Consistency = seen.size === 0 ? here : { ...here, level: 'session', positions: new Map(seen) };
    let readings = await table.readPortion(keys, after, bytesMax, isBatch);
    if (after !== here && readings.some(isUnanswered)) {
      // No holder may have come as far as the one that sent an earlier portion.
      readings = await table.readPortion(keys, here, bytesMax, isBatch);
      copying.mayBeTorn ||= !readings.some(isUnanswered);
    }
    for (const each of readings) {
      // A torn holder cannot serve a session at its own position.
      if (!(each instanceof BitacoraError || each.mayBeTorn)) raisePosition(seen, each.partition, each.position);
    }
    return readings;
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

function isUnanswered(reading: Readings[number]): boolean {
  return hasCode(reading, 'position_not_reached') || hasCode(reading, 'partition_unavailable');
}

/** Returns the reads of a client that uses a named view. */
export function viewReadsOf(rights: Rights, others?: OtherTables): ViewReadApi {
  return new (rights.table.placement.isWhole ? ViewReadApi : DividedViewReadApi)(rights, others);
}
