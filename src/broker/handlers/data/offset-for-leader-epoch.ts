import { offsetForLeaderEpochApi } from '../../../kafka/protocol/messages/offset-for-leader-epoch.ts';
import type { Faults } from '../../server/faults.ts';
import { handler } from '../../server/handler.ts';
import type { Topics } from '../../topics/topics.ts';
import { checkLeaderEpoch, eachPartition, partitionOf } from './partition-of.ts';

/**
 * OffsetForLeaderEpoch (key 23) tells where an epoch ends, so that a reader notices records that were cut off
 * (KIP-320).
 */
export function offsetForLeaderEpoch({ topics, faults }: { topics: Topics; faults: Faults }) {
  return handler(offsetForLeaderEpochApi, {
    handle: async ({ access }, { topics: wanted }) => ({
      topics: await eachPartition(wanted, async ({ topic }, { partition, currentLeaderEpoch, leaderEpoch }) => {
        const end = await faults.part(`Finding the end of an epoch in ${topic}-${partition}`, () => {
          access.check('topic', topic);
          const log = partitionOf(topics, topic, partition);
          checkLeaderEpoch(topics, currentLeaderEpoch);
          return log.endOffsetForEpoch(leaderEpoch);
        });
        return { partition, ...end };
      }),
    }),
  });
}
