import type { RecordSlices } from '../../kafka/log.ts';
import { checkWindowBytes, readAllKeys } from '../../kafka/read/all-keys.ts';
import type { ReadableLog } from '../../kafka/read/partition-reader.ts';
import { type Clock, pause } from '../../runtime/clock.ts';
import { rootMessage } from '../../runtime/errors.ts';
import { firstWhere } from '../../runtime/first-where.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { Holding } from '../../runtime/working-memory.ts';
import type { CopyTest } from '../../store/store.ts';
import type { MemoryBudget } from '../memory/memory-budget.ts';

interface DeletionCheck {
  readonly log: ReadableLog;
  readonly memory?: Pick<MemoryBudget, 'working'> | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The offsets below which rows are checked. It is 0 for a partition that the node does not read. */
  readonly positions: readonly number[];
  readonly signal: AbortSignal;
  settledPosition(partition: number): number;
  /** Whether memory still comes from the read that is being checked. */
  isCurrent(): boolean;
  drop(ends: readonly number[], isMissed: CopyTest): Promise<void>;
}

const retryMs = 30_000;
const lookAgainMs = 100;

/**
 * Drops the rows whose records have left the topic without a successor. That happens if a read is so slow that it sees
 * a value, and Kafka then removes the tombstone. The check reads the topic once more. It ends early if it is aborted,
 * or if the read is no longer current.
 */
export async function dropMissedDeletions(check: DeletionCheck): Promise<void> {
  const held = check.memory?.working.account.open('log');
  const goesOn = (): boolean => check.isCurrent() && !check.signal.aborted;
  while (goesOn()) {
    try {
      return await compare(check, goesOn, held).finally(() => held?.release());
    } catch (error) {
      if (goesOn()) check.logger.warn(`the check for missed deletions will be repeated: ${rootMessage(error)}`);
      await pause(check.clock, retryMs, check.signal);
    }
  }
}

async function compare(check: DeletionCheck, goesOn: () => boolean, held: Holding | undefined): Promise<void> {
  const { log, clock, positions, signal } = check;
  const present = positions.map(() => new Offsets());
  const readPart: ReadableLog = {
    fetchStretch: (request) => log.fetchStretch(request),
    leaderOf: (partition) => log.leaderOf?.(partition),
    ends: async () => (await log.ends()).map((ends) => ({ ...ends, end: positions[ends.partition] ?? 0 })),
  };
  const note = (records: RecordSlices): void => {
    const bytes = present[records.partition]!.add(records);
    held?.add(bytes);
  };
  held?.add(checkWindowBytes);
  await readAllKeys(readPart, note, goesOn);
  held?.add(-checkWindowBytes);

  // The successor of each removed record lies below these ends.
  const ends = await log.ends();
  const isBehind = (): boolean =>
    ends.some(({ partition, end }) => positions[partition] && check.settledPosition(partition) < end);
  while (goesOn() && isBehind()) await pause(clock, lookAgainMs, signal);
  if (!goesOn()) return;
  await check.drop(
    positions,
    ({ partition, offset, isTombstone }) =>
      !isTombstone && offset >= (ends[partition]?.earliest ?? 0) && !present[partition]!.has(offset),
  );
}

/** A set of offsets, which are added in ascending order. */
class Offsets {
  /** The first offset of each run, and the offset after it. */
  readonly #bounds: number[] = [];

  /** Returns the bytes by which the set has grown. */
  add({ offsets, count }: RecordSlices): number {
    const bounds = this.#bounds;
    const { length } = bounds;
    for (const offset of offsets.subarray(0, count)) {
      const end = bounds.at(-1) ?? -1;
      if (offset === end) bounds[bounds.length - 1] = offset + 1;
      else if (offset > end) bounds.push(offset, offset + 1);
    }
    return (bounds.length - length) * Float64Array.BYTES_PER_ELEMENT;
  }

  has(offset: number): boolean {
    return firstWhere(this.#bounds, (bound) => bound > offset) % 2 === 1;
  }
}
