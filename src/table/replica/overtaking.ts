import { pollMsFor } from '../../kafka/follow/follower.ts';
import type { TopicCopy } from '../../kafka/follow/topic-copy.ts';
import type { TopicDescription } from '../../kafka/log.ts';
import type { Basics } from '../parts.ts';
import type { PeerCopy } from '../peers.ts';

interface OvertakingOptions extends Pick<Basics, 'peers' | 'placement' | 'clock'> {
  readonly readyLagMaxMs: number;
}

/** A position that a peer has reached and this node has not. All times are on the monotonic clock. */
interface Lead {
  readonly partition: number;
  /** The peer's position. It is infinite if the peer reads a newer topic of the same name. */
  readonly position: number;
  /** For how long peers have been ahead of this node while they were current with Kafka. */
  provenMs: number;
  /** The time up to which `provenMs` has been counted. */
  countedToMs: number;
  /** Whether the lead has lasted longer than `readyLagMaxMs`. If so, it lasts until no peer is ahead anywhere. */
  isOverdue?: boolean;
}

/**
 * The most time that one report of a peer adds to a lead. A peer polls Kafka every two seconds, and reports every two
 * seconds, so a longer step means that the peer had lost Kafka too.
 */
const stepMsMax = 5_000;

/**
 * Measures the lag of a node that cannot reach Kafka, and so sees no new ends. The lag is the time for which a ready
 * peer has been ahead of the node in a partition. Only time in which that peer could reach Kafka counts. So if all
 * nodes have lost Kafka, all stay ready, although some have read a few records more than others. See
 * docs/adr/0079-measured-age.md.
 */
export class Overtaking {
  readonly #copy: TopicCopy;
  readonly #options: OvertakingOptions;
  #lead: Lead | undefined;

  constructor(copy: TopicCopy, options: OvertakingOptions) {
    this.#copy = copy;
    this.#options = options;
  }

  /** Takes in the peers' latest reports. Returns for how long a peer has been ahead, or undefined if none is. */
  review(): { readonly ms: number; readonly reason: string } | undefined {
    const { readyLagMaxMs, clock } = this.#options;
    const { topic } = this.#copy;
    // Ignore the peers if Kafka itself has just confirmed that this node is current.
    if (topic === undefined || this.#copy.ageMs() < 1.5 * pollMsFor(readyLagMaxMs)) {
      this.#lead = undefined;
      return undefined;
    }
    const ahead = this.#copiesAhead(topic);
    const known = this.#lead;
    const isOpen = known !== undefined && this.#copy.position(known.partition) < known.position;
    const proofs = known?.isOverdue ? ahead : ahead.filter((each) => isOpen && each.partition === known.partition);
    if (known === undefined || proofs.length === 0) {
      const [first] = ahead;
      // Keep a lead that this node has not caught up with, because its peer may only have missed one health check.
      if (first !== undefined || !isOpen) {
        this.#lead = first && { ...first, provenMs: 0, countedToMs: first.reportedAtMs };
      }
      return undefined;
    }
    const best = proofs.reduce((a, b) => (b.currentAtMs > a.currentAtMs ? b : a));
    if (best.currentAtMs > known.countedToMs) {
      known.provenMs += Math.min(stepMsMax, best.currentAtMs - known.countedToMs);
      known.countedToMs = best.currentAtMs;
    }
    // Add the time since the peer's last report. Otherwise the node would become unready some seconds too late.
    const leadMs = known.provenMs && known.provenMs + Math.min(stepMsMax, clock.monotonicMs() - known.countedToMs);
    const ms = Math.min(leadMs, this.#copy.ageMs());
    known.isOverdue = ms > readyLagMaxMs;
    return { ms, reason: `node ${best.node} has records of partition ${best.partition} that this one lacks` };
  }

  /** Returns the ready peers' copies that have records which this node lacks, and are younger than this node's copy. */
  #copiesAhead(topic: TopicDescription): readonly PeerCopy[] {
    const { peers, placement, clock } = this.#options;
    const copy = this.#copy;
    const nowMs = clock.monotonicMs();
    const ageMsOf = (partition: number): number => copy.ageMs(partition < copy.partitions! ? partition : undefined);
    return (peers?.copies?.(topic) ?? []).filter(
      ({ partition, position, currentAtMs }) =>
        placement.holds(partition) && position > copy.position(partition) && nowMs - currentAtMs < ageMsOf(partition),
    );
  }
}
