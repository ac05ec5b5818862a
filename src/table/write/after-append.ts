import { BitacoraError } from '../../runtime/errors.ts';
import { rankMs } from '../../store/copies.ts';
import type { KeyCopy } from '../../store/store.ts';
import type { Outcome, WrittenRecord } from '../protocol/operation.ts';
import { headersOf } from '../protocol/records.ts';
import type { WriteParts } from './parts.ts';

// These functions finish a write that Kafka has acknowledged. They wait until this node's own reads see the write.
// After a deletion, they also write tombstones for the key's older values in other partitions.

/** Says when a write resolves: `applied` when this node's own reads see it, and `logged` as soon as Kafka has it. */
export type Wait = 'applied' | 'logged';

interface Visibility {
  /** Whether this node's own reads see the write already. */
  readonly applied: boolean;
  /** The reason, as text for users, if the node cannot apply the write soon. */
  readonly reason?: string;
}

export type Written = Visibility & Omit<WrittenRecord, 'isDeletion'>;

export type Executed<Result> = Outcome<Result> & Visibility;

type Records = readonly WrittenRecord[];
type Soon<T> = T | Promise<T>;

/** The state of the table when a write began. */
export interface Start {
  readonly deadlineMs: number;
  readonly topic: WriteParts['replica']['topic'];
  readonly partition: number;
  readonly position: number;
  readonly author: string | undefined;
}

export const visible: Visibility = { applied: true };
const inOtherTopic: Visibility = {
  applied: false,
  reason: 'the topic has fewer records than the node has read, so the node is checking it',
};

export function startAt({ replica }: WriteParts, partition: number, deadlineMs: number, author?: string): Start {
  return { deadlineMs, topic: replica.topic, partition, position: replica.position(partition), author };
}

/**
 * Finishes a write that Kafka has acknowledged. Returns a promise only if work is left; most records are already
 * applied by then.
 */
export function afterAppend(parts: WriteParts, records: Records, wait: Wait, start: Start): Soon<Visibility> {
  if (records.length === 0) return visible;
  const held = parts.holdWrites?.();
  if (held === undefined) return confirm(parts, records, wait, start);
  return held.then(
    () => confirm(parts, records, wait, start),
    () => Promise.reject(racedSwap()),
  );
}

/** Nodes may have compared both topics of a swap before the write reached the old one, so it is not confirmed. */
function racedSwap(): BitacoraError {
  const detail = 'Kafka has the write, but a swap of the table may undo it. Read the key when writes are taken again.';
  return new BitacoraError('write_outcome_unknown', detail);
}

function confirm(parts: WriteParts, records: Records, wait: Wait, start: Start): Soon<Visibility> {
  const { replica, placement } = parts;
  const last = records.at(-1)!;
  if (parts.refuseWrites?.()?.code === 'swap_in_progress') return Promise.reject(racedSwap());
  // Kafka gave the write an offset that this node had already read past before the write began. So the topic was
  // recreated or truncated.
  if (last.partition === start.partition && last.offset < start.position && replica.topic === start.topic) {
    replica.follower.look();
    return inOtherTopic;
  }
  const isApplied = placement.holds(last.partition) && replica.settledPosition(last.partition) > last.offset;
  const isClean = replica.partitions === 1 || !records.some(({ isDeletion }) => isDeletion);
  return isApplied && isClean ? visible : awaitApplied(parts, records, wait, start);
}

/**
 * Finishes a write that Kafka has acknowledged. If the caller asked for it, it waits until the records are applied. For
 * each deleted key, it then writes tombstones for older values in other partitions. A failure here does not undo the
 * write.
 */
async function awaitApplied(parts: WriteParts, records: Records, wait: Wait, start: Start): Promise<Visibility> {
  const { replica, placement, holders, clock } = parts;
  const { partition, offset } = records.at(-1)!;
  const leftMs = Math.max(0, start.deadlineMs - clock.monotonicMs());
  const isHere = placement.holds(partition);
  let applied = isHere && replica.settledPosition(partition) > offset;
  const reason = applied ? undefined : replica.follower.blockedBy(partition);
  if (!isHere) applied = wait === 'applied' && (await holders!.reaches(partition, offset + 1, leftMs));
  else if (!applied && reason === undefined && wait === 'applied' && replica.isCaughtUp(partition)) {
    applied = await replica.reaches(partition, offset + 1, leftMs);
  }
  // Delete older copies only after the wait. By then the node may have read newer records of the key, which change what
  // has to be deleted.
  for (const record of records) if (record.isDeletion) await cleanUp(parts, record, start.author);
  return reason === undefined ? { applied } : { applied, reason };
}

/**
 * Writes tombstones for a deleted key's older values in partitions other than its home. Those values would come back
 * when Kafka drops the tombstone in the home. Each new tombstone gets the time of the record that it replaces, so that
 * it hides nothing else.
 */
async function cleanUp(parts: WriteParts, tombstone: WrittenRecord, author: string | undefined): Promise<void> {
  const { key, partition: home, timestampMs: deletedAtMs } = tombstone;
  const { log, store, replica, holders, clock } = parts;
  if (replica.partitions === 1) return;
  const [elsewhere = []] = (await holders?.elsewhere([key]).catch(notAllDeleted)) ?? [];
  // Also delete a value that is older than `maxAge`, because nobody else writes a tombstone for it.
  const hasValue = ({ isLive, isTombstone, isLeftOut }: KeyCopy): boolean =>
    isLive || (store.maxAgeMs !== undefined && (!isTombstone || isLeftOut === true));
  const live = [...store.copies(key, clock.nowMs()), ...elsewhere].filter(
    (copy) => hasValue(copy) && copy.partition !== home && rankMs(copy.timestampMs) < deletedAtMs,
  );
  const outcomes = await Promise.allSettled(
    live.map(({ partition, timestampMs }) => {
      const headers = headersOf({ author }, Math.max(0, rankMs(timestampMs)));
      return log.append({ partition, key, value: null, timestampMs: clock.nowMs(), headers });
    }),
  );
  for (const outcome of outcomes) if (outcome.status === 'rejected') notAllDeleted(outcome.reason);
}

export function writtenOf(record: WrittenRecord, { applied, reason }: Visibility): Written {
  const { key, partition, offset, timestampMs } = record;
  if (reason === undefined) return { key, partition, offset, timestampMs, applied };
  return { key, partition, offset, timestampMs, applied, reason };
}

export function notAllDeleted(cause: unknown): never {
  const detail =
    'The key is deleted, but perhaps not its older records in other partitions or under other spellings, which may come back. Delete it again.';
  throw new BitacoraError('write_outcome_unknown', detail, { cause });
}
