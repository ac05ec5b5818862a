import type { RecordSlices } from '../../kafka/log.ts';
import { type ReadableLog, readAllKeys } from '../../kafka/read/partition-reader.ts';
import { type Clock, pause } from '../../runtime/clock.ts';
import { rootMessage } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { paced } from '../../runtime/turns.ts';
import type { Store } from '../../store/store.ts';

interface DeletionCheck {
  readonly log: ReadableLog;
  readonly store: Store;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The offsets below which rows are checked. It is 0 for a partition that the node does not read. */
  readonly positions: readonly number[];
  readonly signal: AbortSignal;
  settledPosition(partition: number): number;
  /** Whether memory still comes from the read that is being checked. */
  isCurrent(): boolean;
}

const retryMs = 30_000;
const lookAgainMs = 100;

/**
 * Finds out whether memory has a row whose record has left the topic without a successor. That happens if a read is so
 * slow that it sees a value, and Kafka then removes the tombstone. The check reads the topic once more. Its result
 * means nothing if it was aborted, or if the read is no longer current.
 */
export async function hasMissedDeletions(check: DeletionCheck): Promise<boolean> {
  const goesOn = (): boolean => check.isCurrent() && !check.signal.aborted;
  while (goesOn()) {
    try {
      return await compare(check, goesOn);
    } catch (error) {
      if (goesOn()) check.logger.warn(`the check for missed deletions will be repeated: ${rootMessage(error)}`);
      await pause(check.clock, retryMs, check.signal);
    }
  }
  return false;
}

async function compare(check: DeletionCheck, goesOn: () => boolean): Promise<boolean> {
  const { log, store, clock, positions, signal } = check;
  const present = positions.map(() => new Offsets());
  const readPart: ReadableLog = {
    fetchStretch: (request) => log.fetchStretch(request),
    ends: async () => (await log.ends()).map((ends) => ({ ...ends, end: positions[ends.partition] ?? 0 })),
  };
  await readAllKeys(readPart, (records) => present[records.partition]!.add(records), goesOn);

  // The successor of each removed record lies below these ends.
  const ends = await log.ends();
  const isBehind = (): boolean =>
    ends.some(({ partition, end }) => positions[partition] && check.settledPosition(partition) < end);
  while (goesOn() && isBehind()) await pause(clock, lookAgainMs, signal);

  const pace = paced();
  for (let start = 0; start < 2 ** 32 && goesOn(); await pace()) {
    const { hashes, end } = store.hashesFrom(start);
    const nowMs = clock.nowMs();
    for (const { copy } of hashes.flatMap((hash) => store.keysWithHash(hash, nowMs))) {
      const { partition, offset, isLive } = copy;
      const isChecked = offset < (positions[partition] ?? 0) && offset >= (ends[partition]?.earliest ?? 0);
      if (isLive && isChecked && !present[partition]!.has(offset)) return true;
    }
    start = end;
  }
  return false;
}

/** A set of offsets, which are added in ascending order. */
class Offsets {
  /** The first offset of each run, and the offset after it. */
  readonly #bounds: number[] = [];

  add({ offsets, count }: RecordSlices): void {
    const bounds = this.#bounds;
    for (const offset of offsets.subarray(0, count)) {
      const end = bounds.at(-1) ?? -1;
      if (offset === end) bounds[bounds.length - 1] = offset + 1;
      else if (offset > end) bounds.push(offset, offset + 1);
    }
  }

  has(offset: number): boolean {
    let low = 0;
    for (let high = this.#bounds.length; low < high; ) {
      const middle = (low + high) >>> 1;
      if (this.#bounds[middle]! <= offset) low = middle + 1;
      else high = middle;
    }
    return low % 2 === 1;
  }
}
