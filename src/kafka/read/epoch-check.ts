import { apis } from '../connection/apis.ts';
import type { BrokerConnection } from '../connection/connection.ts';
import { kafkaErrors } from '../protocol/errors.ts';
import type { PartitionCursor } from './partition-cursor.ts';

export interface EpochFindings {
  /** Why the log no longer holds what was read. It is undefined if the leader's answers show no loss. */
  readonly lostBecause: string | undefined;
  readonly failed: readonly { readonly cursor: PartitionCursor; readonly errorCode: number }[];
}

/**
 * The first version of OffsetForLeaderEpoch that consumers may send. If the broker supports only older versions,
 * truncation goes undetected.
 */
export const epochVersionMin = 3;
const consumerReplicaId = -1;

/**
 * Detects truncation (KIP-320). For each partition, it asks the leader where the epoch of the last read record ends. If
 * that is below the position, or the leader does not know the epoch, records were cut off after they were read, and
 * others may have taken their offsets.
 */
export async function checkEpochs(
  connection: BrokerConnection,
  topic: string,
  cursors: readonly PartitionCursor[],
): Promise<EpochFindings> {
  const asked = cursors
    .filter(({ readEpoch }) => readEpoch >= 0)
    .map((cursor) => ({ cursor, epoch: cursor.leaderEpoch }));
  const isServed = (connection.version(apis.offsetForLeaderEpoch) ?? 0) >= epochVersionMin;
  if (!isServed) for (const { cursor } of asked) cursor.isUnchecked = false;
  if (!isServed || asked.length === 0) return { lostBecause: undefined, failed: [] };
  const partitions = asked.map(({ cursor: { partition, readEpoch }, epoch }) => ({
    partition,
    currentLeaderEpoch: epoch,
    leaderEpoch: readEpoch,
  }));
  const { topics } = await connection.request(apis.offsetForLeaderEpoch, {
    replicaId: consumerReplicaId,
    topics: [{ topic, partitions }],
  });
  const answers = new Map(
    topics
      .filter((each) => each.topic === topic)
      .flatMap((each) => each.partitions)
      .map((each) => [each.partition, each]),
  );
  const failed: { cursor: PartitionCursor; errorCode: number }[] = [];
  for (const { cursor, epoch } of asked) {
    const { partition, knownTo, readEpoch } = cursor;
    // Skip this answer, because another leader was elected meanwhile. That leader is asked in a later check.
    if (cursor.leaderEpoch !== epoch) continue;
    const answer = answers.get(partition);
    const errorCode = answer?.errorCode ?? kafkaErrors.UNKNOWN_SERVER_ERROR.code;
    if (answer === undefined || errorCode !== 0) {
      failed.push({ cursor, errorCode });
    } else if (answer.endOffset < 0 || answer.leaderEpoch < 0) {
      const lostBecause = `partition ${partition} has no leader epoch ${readEpoch}, in which it was read up to offset ${knownTo}`;
      return { lostBecause, failed };
    } else if (answer.endOffset < knownTo) {
      const lostBecause = `partition ${partition} was truncated to offset ${answer.endOffset}, after it was read up to ${knownTo}`;
      return { lostBecause, failed };
    } else {
      cursor.isUnchecked = false;
    }
  }
  return { lostBecause: undefined, failed };
}
