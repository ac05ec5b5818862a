import { LogMembership } from '../../../src/cluster/membership/log-topic/log-membership.ts';
import type { Log } from '../../../src/kafka/log.ts';
import type { Clock } from '../../../src/runtime/clock.ts';
import type { MembershipCluster } from '../judges/membership-contract.ts';
import { keepingLogger } from './replica-rig.ts';

/** A log whose appends can be made to go nowhere, as those of a process that was killed. */
interface Mutable {
  readonly log: Log;
  mute(): void;
}

function mutable(inner: Log): Mutable {
  let muted = false;
  const log: Log = {
    name: inner.name,
    run: () => inner.run(),
    stop: () => inner.stop(),
    describe: () => inner.describe(),
    create: (settings) => inner.create(settings),
    ends: () => inner.ends(),
    latestEnds: (only) => inner.latestEnds(only),
    highWatermarks: () => inner.highWatermarks(),
    transactionHolders: (partitions) => inner.transactionHolders(partitions),
    firstOffsetsSince: (timesMs) => inner.firstOffsetsSince(timesMs),
    append: (record) => (muted ? new Promise(() => {}) : inner.append(record)),
    beginAppend: (...append) => inner.beginAppend(...append),
    highWatermark: (partition) => inner.highWatermark(partition),
    submit: (partition, write) => inner.submit(partition, write),
    checkTakeOver: () => inner.checkTakeOver(),
    takeOver: (partition) => inner.takeOver(partition),
    headersAt: (partition, offset) => inner.headersAt(partition, offset),
    fetchStretch: (request) => inner.fetchStretch(request),
    fingerprintAt: (partition, offset) => inner.fingerprintAt(partition, offset),
    beside: (suffix) => inner.beside(suffix),
    read: (positions, handler) => inner.read(positions, handler),
  };
  return {
    log,
    mute: () => {
      muted = true;
    },
  };
}

/** Adapters over one members' topic, each by a log of its own. */
export async function logMembershipCluster(openLog: () => Log, clock: Clock): Promise<MembershipCluster> {
  const planter = openLog();
  await planter.run();
  const logs = new Map<unknown, Mutable>();
  return {
    makeAdapter: (onFatal) => {
      const entry = mutable(openLog());
      const membership = new LogMembership({
        log: entry.log,
        clock,
        logger: keepingLogger([]),
        onFatal,
      });
      logs.set(membership, entry);
      return membership;
    },
    plant: async (entry) => {
      await planter.create({ partitions: 1, maxMessageBytes: 1_048_588 });
      const value = Buffer.from('{"instance":"planted"}');
      await planter.append({ partition: 0, key: Buffer.from(entry), value, timestampMs: Date.now() });
    },
    kill: async (membership) => logs.get(membership)!.mute(),
    forgotten: async () => {},
    stop: async () => planter.stop(),
  };
}
