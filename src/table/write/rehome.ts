import type { PartitionerName } from '../../kafka/partitioner.ts';
import { pause } from '../../runtime/clock.ts';
import { BitacoraError, errorTable } from '../../runtime/errors.ts';
import type { AgreedHomes } from '../protocol/old-records.ts';
import type { OwnerParts } from './agreement.ts';

export interface RehomeRequest {
  /** The partitioner to change to. If it is undefined, the agreed partitioner stays. */
  readonly partitioner?: PartitionerName | undefined;
  /** Whether to write tombstones for the old records in the table's topic. */
  readonly removesOldRecords?: boolean | undefined;
}

export interface Rehomed {
  /**
   * The agreement before the rehome. It is undefined if the table had no owners, and so no agreement. Such a table
   * needs no rehome, because its nodes use added partitions at once.
   */
  readonly before: AgreedHomes | undefined;
  readonly after: AgreedHomes | undefined;
  readonly removedRecords: number;
}

/**
 * Makes all nodes choose homes by the topic's current number of partitions. Existing records stay where they are, and
 * the latest record of a key counts.
 */
export async function rehome(parts: OwnerParts, { partitioner, removesOldRecords }: RehomeRequest): Promise<Rehomed> {
  const { replica, homes, agreement } = parts;
  const agreed = (): AgreedHomes | undefined =>
    homes.agreed && { partitioner: homes.agreed.partitioner, partitions: homes.agreed.partitions };
  await agreement.refresh();
  const before = agreed();
  const hasNoOwners = before === undefined && partitioner === undefined;
  if (hasNoOwners && !removesOldRecords) return { before, after: undefined, removedRecords: 0 };
  if (hasNoOwners) {
    return { before, after: undefined, removedRecords: await changing(parts, () => removeOldRecords(parts)) };
  }
  const partitions = await settledPartitions(parts);
  const after = { partitioner: partitioner ?? agreed()!.partitioner, partitions };
  if (homes.records.homes !== undefined && !removesOldRecords && !isSame(agreed()!, after)) {
    throw refused(
      'The topic has records that earlier nodes wrote for each other, which fix the partition of each key. Add --remove-old-records to write tombstones for them.',
    );
  }
  return changing(parts, async () => {
    const removedRecords = removesOldRecords ? await removeOldRecords(parts) : 0;
    replica.follower.look();
    if (!isSame(agreed()!, after)) await agreement.move(after);
    return { before, after: agreed(), removedRecords };
  });
}

/**
 * Runs work that writes several records. If it fails after it may have written some, the error becomes
 * `write_outcome_unknown`.
 */
async function changing<Result>({ homes }: OwnerParts, work: () => Promise<Result>): Promise<Result> {
  const oldRecords = homes.records.all.length;
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof BitacoraError)) throw error;
    // If the error is a definite refusal and no old record has been removed yet, nothing has changed. Pass that error
    // on, because it tells the user what to do. An error with the status 503 may have come after a write, so it counts
    // as a refusal only if Kafka has rejected the write.
    const isRefusal = errorTable[error.code].status !== 503 || error.code === 'log_rejected';
    if (isRefusal && homes.records.all.length >= oldRecords) throw error;
    const detail = `The rehome has stopped with ${error.code}, and may be partly done. Repeat it.`;
    throw new BitacoraError('write_outcome_unknown', detail, { cause: error });
  }
}

/**
 * Waits until the agreement is settled, and returns the topic's number of partitions. Another node's rehome may
 * unsettle the agreement at any moment.
 */
async function settledPartitions({ log, agreement, writeTimeoutMs, clock }: OwnerParts): Promise<number> {
  for (const deadlineMs = clock.monotonicMs() + writeTimeoutMs; ; await pause(clock, 50)) {
    await agreement.settle();
    const { partitions } = (await log.describe()) ?? {};
    if (agreement.terms !== undefined && partitions !== undefined) return partitions;
    if (clock.monotonicMs() > deadlineMs) {
      throw new BitacoraError('not_caught_up', 'The node is still reading the topic. Try again later.');
    }
  }
}

async function removeOldRecords(parts: OwnerParts): Promise<number> {
  const { log, replica, homes, agreement, writeTimeoutMs, clock } = parts;
  const { homes: old, all } = homes.records;
  // The old record with the agreement is about to be deleted, and nodes then fall back to the agreement in the side
  // topic. Make the two equal first, so that all nodes choose the same homes while only some have read the deletion.
  if (old !== undefined && !isSame(old, agreement.active!)) await agreement.move(old);
  for (const { partition, key } of all) {
    const { offset } = await log.append({ partition, key, value: null, timestampMs: clock.nowMs() });
    if (await replica.reaches(partition, offset + 1, writeTimeoutMs)) continue;
    throw new BitacoraError('position_not_reached', 'The node did not read its tombstones in time. Try again later.');
  }
  return all.length;
}

function isSame(a: AgreedHomes, b: AgreedHomes): boolean {
  return a.partitioner === b.partitioner && a.partitions === b.partitions;
}

function refused(detail: string): BitacoraError {
  return new BitacoraError('rehome_refused', detail);
}
