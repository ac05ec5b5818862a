import { withDeadline } from '../../runtime/clock.ts';
import { type Brokers, perClient } from '../connection/brokers.ts';
import { KafkaError, kafkaErrors } from '../protocol/errors.ts';
import { fetchedBatches } from './fetched-batches.ts';
import { fetcherOf, type PartAnswer, type PartQuestion } from './shared-fetch.ts';

/** The follower replica from which a partition's leader has told this client to read. */
interface Named {
  readonly nodeId: number;
  readonly leaderEpoch: number;
  /** When to ask the leader again, by the monotonic clock. */
  readonly untilMs: number;
}

/** The client reads from a follower for this long before it asks the leader again, as Java's consumer does. */
const keepMs = 300_000;
const answerWithinMs = 3_000;
const avoidMs = 30_000;
/** These codes do not count as a follower's failure, because one that is only a moment behind also sends them. */
const healthyCodes: readonly number[] = [
  kafkaErrors.NONE.code,
  kafkaErrors.OFFSET_OUT_OF_RANGE.code,
  kafkaErrors.OFFSET_NOT_AVAILABLE.code,
  kafkaErrors.FENCED_LEADER_EPOCH.code,
];

/**
 * Fetches parts of partitions from the replica in the client's rack (KIP-392). If that follower returns an error or no
 * records, the leader is asked instead, because a follower may lag, and cannot tell where a partition ends.
 */
class NearFetcher {
  readonly #brokers: Brokers;
  readonly #named = new Map<string, Named>();
  /** Maps the node id of a follower that has failed to the time until which it is not asked. */
  readonly #avoided = new Map<number, number>();

  constructor(brokers: Brokers) {
    this.#brokers = brokers;
  }

  async fetch(question: PartQuestion, mayShare: boolean): Promise<PartAnswer> {
    const { topic, led, rack } = question;
    if (!rack) return this.#fromLeader(question, mayShare);
    const key = `${topic} ${led.partition}`;
    const nowMs = this.#brokers.clock.monotonicMs();
    let named = this.#named.get(key);
    if (named === undefined || named.leaderEpoch !== led.leaderEpoch || named.untilMs <= nowMs) {
      const answer = await this.#fromLeader(question, mayShare);
      const { preferredReadReplica: nodeId = -1, records } = answer.part ?? {};
      if (nodeId < 0 || records?.length) return answer;
      named = { nodeId, leaderEpoch: led.leaderEpoch, untilMs: nowMs + keepMs };
      this.#named.set(key, named);
    }
    const near = await this.#fromFollower(named.nodeId, question, mayShare);
    // Fall back to the leader without stating the rack, or the leader would refer to the same follower again.
    return near ?? this.#fromLeader({ ...question, rack: undefined }, mayShare);
  }

  #fromLeader(question: PartQuestion, mayShare: boolean): Promise<PartAnswer> {
    const { topic, led } = question;
    const asked = fetcherOf(this.#brokers).fetch(question, mayShare);
    return this.#brokers.fromLeader(asked, { topic, partitions: [led.partition], leader: led.leader });
  }

  /** Fetches from the follower. Returns undefined if the leader has to be asked instead. */
  async #fromFollower(follower: number, question: PartQuestion, mayShare: boolean): Promise<PartAnswer | undefined> {
    const { clock, throttles } = this.#brokers;
    if ((this.#avoided.get(follower) ?? Number.NEGATIVE_INFINITY) > clock.monotonicMs()) return undefined;
    const asked = fetcherOf(this.#brokers).fetch({ ...question, follower }, mayShare);
    const answer = await withDeadline(asked, answerWithinMs, clock).catch((error: unknown) => {
      if (error instanceof KafkaError && error.error === 'THROTTLING_QUOTA_EXCEEDED') throw error;
      return undefined;
    });
    if (answer?.part === undefined || !healthyCodes.includes(answer.part.errorCode)) {
      // Avoid the follower for a while, unless a quota is delaying reads, which is not the follower's fault.
      if (throttles.current(['reads']) === undefined) this.#avoided.set(follower, clock.monotonicMs() + avoidMs);
      return undefined;
    }
    const { errorCode, records } = answer.part;
    if (errorCode !== 0) return undefined;
    // Accept an answer without a whole batch only from a Fetch that was shared with other reads, which may have had no
    // room for the batch. The caller then repeats the request in a Fetch of its own.
    return answer.isShared || (records && fetchedBatches(records, question.offset).count > 0) ? answer : undefined;
  }
}

export const nearFetcherOf = perClient((brokers) => new NearFetcher(brokers));
