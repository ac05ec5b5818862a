import type { ReadHandler, RecordSlices } from '../log.ts';
import { AppliedAhead } from './applied-ahead.ts';
import type { Lineage } from './lineage.ts';
import type { TopicFinderOptions } from './topic-finder.ts';

/** The parts of the follower that the handler of its reader uses. */
interface Following {
  /** Aborted when the follower stops. */
  readonly signal: AbortSignal;
  /** Maps a partition to the reason why its next batch cannot be read. The handler keeps the map up to date. */
  readonly unreadable: Map<number, string>;
  /**
   * Whether this handler's records are still wanted. It is false once the follower has given up, or has begun to read
   * the topic again from its beginning.
   */
  isFollowed(): boolean;
  caughtUp(): void;
  /**
   * Reports that the reader has delivered an offset below a partition's position. The handler then applies nothing
   * more.
   */
  wentBack(reason: string): void;
  /** Makes the follower check the ends of the topic immediately. */
  look(): void;
  /** Makes the follower check the ends and the description of the topic immediately. */
  inspect(): void;
}

/**
 * Returns the callbacks for a topic's reader. They apply each delivered record to memory exactly once, and record the
 * progress in `lineage`, which tracks how far each partition has been read.
 */
export function applyingHandler(
  lineage: Lineage,
  { memory, logger, reads }: Pick<TopicFinderOptions, 'memory' | 'logger' | 'reads'>,
  following: Following,
): ReadHandler {
  const { signal, unreadable } = following;
  let hasGoneBack = false;
  const isFollowed = (): boolean => !hasGoneBack && following.isFollowed();
  const advance = (partition: number, position: number, leaderEpoch: number): void => {
    // Ignore a stale call: a reader that is being stopped may deliver one more batch of a topic that is no longer
    // followed.
    if (!isFollowed()) return;
    const wasCaughtUp = lineage.hasCaughtUp;
    if (!lineage.advance(partition, position, leaderEpoch)) return;
    if (unreadable.size > 0) unreadable.delete(partition);
    memory.advanced?.(partition, position, lineage.settledPosition(partition));
    if (wasCaughtUp || !lineage.hasCaughtUp) return;
    following.caughtUp();
    following.look();
  };
  const apply = (records: RecordSlices): void => {
    memory.apply(records, lineage);
    lineage.applied(records);
    advance(records.partition, records.nextOffset, records.leaderEpoch);
  };
  const lose = (reason: string): void => {
    if (!isFollowed()) return;
    lineage.lose(reason);
    following.look();
  };
  // When the follower stops, `memory.prepare` may return before it has loaded what the records need. So no more records
  // are applied from then on.
  const isCutShort = (): boolean => memory.prepare !== undefined && signal.aborted;
  const ahead = new AppliedAhead();
  const isNew = (partition: number, nextOffset: number, leaderEpoch: number, records?: RecordSlices): boolean => {
    if (isCutShort()) return false;
    const verdict = ahead.judge(partition, nextOffset, records);
    if (verdict === 'replaced') lose(`partition ${partition} has lost records that Kafka had acknowledged`);
    if (verdict === 'applied') advance(partition, nextOffset, leaderEpoch);
    return verdict === 'new' && goesForward(partition, records?.count ? records.offsets[0]! : nextOffset);
  };
  // Returns whether `offset` is at or after the partition's position, and gives up this pass over the topic if it is
  // not. Only a bug can make a position go back, and then memory, watchers and waiting reads can no longer be trusted.
  const goesForward = (partition: number, offset: number): boolean => {
    const position = lineage.positions[partition] ?? 0;
    if (offset >= position || !isFollowed()) return offset >= position;
    const reason = `the reading of partition ${partition} went back from offset ${position} to ${offset}`;
    lose(reason);
    hasGoneBack = true;
    following.wentBack(reason);
    return false;
  };
  const onAppended = (records: RecordSlices): void => {
    const { partition, offsets } = records;
    const isNext = isFollowed() && offsets[0] === lineage.positions[partition];
    if (isNext && (reads?.(partition) ?? true) && ahead.add(records)) apply(records);
  };
  return {
    ...(memory.appliesOwnWrites && { onAppended }),
    onBatch: async (records) => {
      const { partition, nextOffset, leaderEpoch } = records;
      if (!isFollowed()) return;
      lineage.landmarks?.read(records);
      if (!isNew(partition, nextOffset, leaderEpoch, records)) return;
      const prepared = memory.prepare?.(records);
      if (prepared !== undefined) {
        await prepared;
        // Check again after the wait. If this process wrote the records, it may have applied them meanwhile, when Kafka
        // acknowledged them.
        if (!isFollowed() || !isNew(partition, nextOffset, leaderEpoch, records)) return;
      }
      apply(records);
    },
    onGap: (partition, nextOffset, leaderEpoch) => {
      if (isNew(partition, nextOffset, leaderEpoch)) advance(partition, nextOffset, leaderEpoch);
    },
    onHoles: (partition, end) => lineage.noteHoles(partition, end),
    onUnreadable: (partition, reason) => {
      if (isFollowed()) unreadable.set(partition, reason);
    },
    onDisturbance: (reason) => {
      if (!isFollowed()) return;
      logger.warn(`${reason}; checking the topic`);
      following.inspect();
    },
    onLineageLost: lose,
  };
}
