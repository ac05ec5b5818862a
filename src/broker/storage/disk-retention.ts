import { statfs } from 'node:fs/promises';
import type { Logger } from '../../runtime/logger.ts';
import type { DeletedSegments, LogConfig } from './log-types.ts';
import { lateness } from './retention.ts';
import type { SegmentFacts } from './segment.ts';

export interface DeletableLog {
  readonly config: Pick<LogConfig, 'cleanupPolicy'>;
  readonly closedSegments: readonly SegmentFacts[];
  /** False for logs that are closed or have failed. */
  readonly isWritable: boolean;
  dropOldestSegment(): Promise<DeletedSegments>;
}

export interface DiskRetentionOptions {
  /** Any folder on the file system whose space is to be freed. */
  readonly folder: string;
  readonly logs: readonly DeletableLog[];
  readonly usedPercentMax: number;
  readonly logger: Logger;
}

/**
 * Deletes the oldest segments until the file system is below `usedPercentMax`, even if other programs have filled it.
 * Only topics whose `cleanup.policy` includes `delete` are affected. Active segments are kept.
 */
export async function freeDisk({ folder, logs, usedPercentMax, logger }: DiskRetentionOptions): Promise<void> {
  const { bsize, blocks, bfree, bavail } = await statfs(folder);
  const usedBytes = (blocks - bfree) * bsize;
  // As in `df`, blocks that are reserved for the administrator do not count toward the size of the disk.
  const excessBytes = usedBytes - ((usedBytes + bavail * bsize) * usedPercentMax) / 100;
  const oldest = oldestSegments(logs, excessBytes);
  let freedBytes = 0;
  let segments = 0;
  for (const log of oldest) {
    // The topic may have been deleted meanwhile.
    if (!log.isWritable) continue;
    try {
      const deleted = await log.dropOldestSegment();
      freedBytes += deleted.bytes;
      segments += deleted.segments;
    } catch (error) {
      logger.warn({ err: error }, 'Cannot delete a segment to free disk space');
    }
  }
  if (segments === 0) return;
  logger.warn({ segments, freedBytes, usedPercentMax }, 'The disk is too full; deleted the oldest segments');
}

/**
 * Chooses the oldest segments that together free `excessBytes`, as far as possible. Returns the log of each chosen
 * segment, so a log may occur several times.
 */
export function oldestSegments<Log extends Omit<DeletableLog, 'dropOldestSegment'>>(
  logs: readonly Log[],
  excessBytes: number,
): Log[] {
  const candidates = logs
    .filter(({ config, isWritable }) => config.cleanupPolicy.delete && isWritable)
    .flatMap((log) => inOrder(log.closedSegments).map(({ bytes, atMs }) => ({ log, bytes, atMs })))
    .sort((one, other) => one.atMs - other.atMs);
  const chosen: Log[] = [];
  let bytes = 0;
  for (const candidate of candidates) {
    if (bytes >= excessBytes) break;
    chosen.push(candidate.log);
    bytes += candidate.bytes;
  }
  return chosen;
}

/**
 * Returns the size of each segment of one log, and the time by which the segment is ranked for deletion. Each segment's
 * time is raised to at least that of the previous segment, because a log can delete its segments only from the front.
 */
function inOrder(segments: readonly SegmentFacts[]): { bytes: number; atMs: number }[] {
  let atMs = Number.NEGATIVE_INFINITY;
  return segments.map((segment) => {
    atMs = Math.max(atMs, lateness(segment));
    return { bytes: segment.bytes, atMs };
  });
}
