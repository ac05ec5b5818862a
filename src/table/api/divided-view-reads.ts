import { BitacoraError, hasCode, knownError, orThrow } from '../../runtime/errors.ts';
import { raisePosition } from '../../runtime/positions.ts';
import { type Consistency, Deadline } from '../consistency.ts';
import type { OtherTables } from '../include/includes.ts';
import type { Reading } from '../peers.ts';
import type { Readings } from '../read/batch-reads.ts';
import type { Rights } from '../rights.ts';
import type { ShardedTable } from '../shard/sharded-table.ts';
import { errorAsAnswer } from '../slices.ts';
import { type Copying, ViewReadApi } from './view-reads.ts';

/** The most times that a search for a key's row runs. It runs again whenever it meets rows that are not fetched yet. */
const searchesMax = 8;
/**
 * How long a portion waits for a holder to come as far as the one that sent an earlier portion. Other nodes get at
 * least twice PEER_TIMEOUT_MS.
 */
const catchUpMs = 500;

/**
 * Reads keys through a named view of a divided table. It fetches each row from the holder of its key, and applies the
 * view at this node. So a hidden row is fetched in the same way as a missing one.
 */
class DividedViewReadApi extends ViewReadApi {
  protected override checkWhole(): void {}

  protected override async fetch(
    keys: readonly Buffer[],
    { here, isBatch, seen }: Copying,
    bytesMax: number,
  ): Promise<Readings> {
    const table = this.table as ShardedTable;
    const first = await table.readPortion(keys, here, bytesMax, isBatch);
    const behind = first.filter(isReading).filter(({ partition, position }) => position < (seen.get(partition) ?? 0));
    let readings = first;
    if (behind.length > 0) {
      // Another holder has sent an earlier portion, and was further. Wait only briefly for one that is as far, because
      // there may be none any more.
      const deadline = new Deadline(table.clock, catchUpMs);
      const after = { ...here, level: 'session', positions: new Map(seen), deadline } as const;
      const again = await table.readPortion(keys, after, bytesMax, isBatch).catch(knownError);
      if (!(again instanceof BitacoraError)) {
        readings = again.map((each, i) => (isReading(each) || hasCode(each, 'answer_too_large') ? each : first[i]!));
      }
      // Go on from the positions of this portion, so that a wait in vain is not repeated for every later one.
      for (const { partition } of behind) seen.delete(partition);
    }
    for (const { partition, position } of readings.filter(isReading)) raisePosition(seen, partition, position);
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

function isReading(result: Reading | BitacoraError): result is Reading {
  return !(result instanceof BitacoraError);
}

/** Returns the reads of a client that uses a named view. */
export function viewReadsOf(rights: Rights, others?: OtherTables): ViewReadApi {
  return new (rights.table.placement.isWhole ? ViewReadApi : DividedViewReadApi)(rights, others);
}
