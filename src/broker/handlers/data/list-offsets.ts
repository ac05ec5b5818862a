import { KafkaError } from '../../../kafka/protocol/errors.ts';
import { listOffsetsApi } from '../../../kafka/protocol/messages/list-offsets.ts';
import type { Faults } from '../../server/faults.ts';
import { handler } from '../../server/handler.ts';
import type { PartitionLog } from '../../storage/partition-log.ts';
import type { Topics } from '../../topics/topics.ts';
import { checkLeaderEpoch, eachPartition, partitionOf } from './partition-of.ts';

/**
 * Negative timestamps ask for a special offset, such as the end or the start of the log (KIP-79, KIP-734, KIP-405,
 * KIP-1005).
 */
const latest = -1;
const earliest = -2;
const maxTimestamp = -3;
/**
 * Asks for the first offset on the local disk. The broker has no tiered storage, so the result is the same as for
 * `earliest`.
 */
const earliestLocal = -4;
const latestTiered = -5;

interface Place {
  readonly offset: number;
  readonly timestamp: number;
  readonly leaderEpoch: number;
}
const nowhere: Place = { offset: -1, timestamp: -1, leaderEpoch: -1 };

/** ListOffsets (key 2) finds the offset for a timestamp. */
export function listOffsets({ topics, faults }: { topics: Topics; faults: Faults }) {
  const find = async (log: PartitionLog, timestamp: number, isCommitted: boolean): Promise<Place> => {
    const end = isCommitted ? log.lastStableOffset : log.endOffset;
    if (timestamp === latest) return { offset: end, timestamp: -1, leaderEpoch: topics.leaderEpoch };
    if (timestamp === earliest || timestamp === earliestLocal) {
      const offset = log.logStartOffset;
      return { offset, timestamp: -1, leaderEpoch: log.epochAt(offset) };
    }
    if (timestamp === latestTiered) return nowhere;
    if (timestamp < 0 && timestamp !== maxTimestamp) {
      throw new KafkaError('UNSUPPORTED_VERSION', `Unknown special timestamp ${timestamp}.`);
    }
    const found = timestamp === maxTimestamp ? await log.offsetOfMaxTimestamp() : await log.offsetForTime(timestamp);
    if (found === undefined || found.offset >= end) return nowhere;
    return { offset: found.offset, timestamp: found.timestampMs, leaderEpoch: found.leaderEpoch };
  };

  return handler(listOffsetsApi, {
    handle: async ({ access }, { topics: wanted, isolationLevel }) => ({
      topics: await eachPartition(wanted, async ({ name }, { partitionIndex, currentLeaderEpoch, timestamp }) => {
        const place = await faults.part(`Finding an offset in ${name}-${partitionIndex}`, () => {
          access.check('topic', name);
          const log = partitionOf(topics, name, partitionIndex);
          checkLeaderEpoch(topics, currentLeaderEpoch);
          return find(log, timestamp, isolationLevel === 1);
        });
        return { partitionIndex, ...place };
      }),
    }),
  });
}
