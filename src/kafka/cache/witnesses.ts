import { getOrAdd } from '../../runtime/maps.ts';
import { apis } from '../connection/apis.ts';
import type { Brokers } from '../connection/brokers.ts';
import { Gatherer } from '../connection/gatherer.ts';
import type { PartitionEnds, Witness } from '../log.ts';
import { kafkaErrorOf, kafkaErrors } from '../protocol/errors.ts';
import { epochVersionMin } from '../read/epoch-check.ts';

interface Question {
  readonly leader: number;
  readonly partition: number;
  readonly currentLeaderEpoch: number;
  readonly leaderEpoch: number;
}

/** Resolves with whether a partition still has all that a witness has seen. Rejects if Kafka cannot tell now. */
export type WitnessCheck = (partition: number, witness: Witness) => Promise<boolean>;

/**
 * Returns a check against the leaders that have reported `ends`. Only an earlier epoch needs a request (KIP-320), and
 * concurrent calls share their round trip.
 */
export function witnessCheck(brokers: Brokers, topic: string, ends: readonly PartitionEnds[]): WitnessCheck {
  const gatherer = new Gatherer<Question, number>({
    kindOf: ({ leader }) => `${leader}`,
    subjectOf: ({ partition }) => `${partition}`,
    send: (questions) => endsOfEpochs(brokers, topic, questions),
  });
  const asked = new Map<string, Promise<number>>();
  return async (partition, { leaderEpoch, end: seenEnd }) => {
    const { end = 0, highWatermark = end, leaderEpoch: currentLeaderEpoch = -1 } = ends[partition] ?? {};
    if (seenEnd > highWatermark || leaderEpoch > currentLeaderEpoch) return false;
    if (leaderEpoch === currentLeaderEpoch) return true;
    const leader = brokers.known(topic)?.partitions[partition]?.leader ?? -1;
    const question = { leader, partition, currentLeaderEpoch, leaderEpoch };
    return seenEnd <= (await getOrAdd(asked, `${partition} ${leaderEpoch}`, () => gatherer.ask(question)));
  };
}

/** Returns the offset at which each epoch ends, or -1 if the leader does not know that epoch. */
async function endsOfEpochs(brokers: Brokers, topic: string, partitions: readonly Question[]): Promise<number[]> {
  const connection = await brokers.node(partitions[0]!.leader);
  if ((connection.version(apis.offsetForLeaderEpoch) ?? 0) < epochVersionMin) return partitions.map(() => -1);
  const request = { replicaId: -1, topics: [{ topic, partitions }] };
  const { topics } = await connection.request(apis.offsetForLeaderEpoch, request);
  const answers = new Map(topics[0]?.partitions.map((each) => [each.partition, each]));
  return partitions.map(({ partition, leaderEpoch }) => {
    const answer = answers.get(partition);
    if (answer?.errorCode !== 0) {
      throw kafkaErrorOf(answer?.errorCode ?? kafkaErrors.UNKNOWN_SERVER_ERROR.code, `partition ${partition}`);
    }
    return answer.leaderEpoch === leaderEpoch ? answer.endOffset : -1;
  });
}
