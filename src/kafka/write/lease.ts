import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { ageMsOf, type Moment, momentNow } from '../follow/lineage.ts';
import type { BatchSender, KeyedRecord, SendOutcome } from './batch.ts';

export interface LeaseOptions {
  readonly sender: BatchSender;
  /** The offset after the owner's marker. */
  readonly end: number;
  highWatermark(): Promise<number>;
  /** Rejects with `owner_changed` unless the coordinator still has the owner's epoch. */
  checkEpoch(): Promise<void>;
  readonly clock: Clock;
}

/** An owner sends a batch only this soon after a moment at which it had no successor. */
const leaseMs = 1_000;
/** A successor whose marker fences nobody waits for the lease to end, and as long again for a batch that is on its way. */
export const successorWaitMs = 2 * leaseMs;

/**
 * Stops an owner that Kafka does not fence. The coordinator forgets a transactional id that only writes plain batches, and the next owner
 * then gets another producer id. See docs/adr/0018-conditional-writes.md.
 */
export class Lease implements BatchSender {
  readonly #options: LeaseOptions;
  /** No successor has a marker before this offset. */
  #end: number;
  /** The owner had no successor at this moment. undefined: that has not been shown yet. */
  #since: Moment | undefined;
  /** When `renew` last ended. A slow Kafka has used up the lease by then, and asking again would not help. */
  #renewedAt: Moment | undefined;

  constructor(options: LeaseOptions) {
    this.#options = options;
    this.#end = options.end;
  }

  /** Renews the lease if half of it is over. Rejects with `owner_changed`, or as `Log.highWatermark`. */
  renew(): Promise<void> | undefined {
    return this.#ageMs < leaseMs / 2 ? undefined : this.#renewAhead();
  }

  async send(batch: readonly KeyedRecord[]): Promise<SendOutcome> {
    const { sender, clock } = this.#options;
    try {
      const isJustRenewed = this.#renewedAt !== undefined && ageMsOf(this.#renewedAt, clock) < leaseMs / 2;
      if (this.#ageMs >= leaseMs && !isJustRenewed) await this.#renew();
    } catch (error) {
      const isOver = error instanceof BitacoraError && error.code === 'owner_changed';
      return isOver ? { kind: 'rejected', retry: 'anew', error } : { kind: 'not-sent', error };
    }
    const sentAt = momentNow(clock);
    const outcome = await sender.send(batch);
    if (outcome.kind === 'appended' && outcome.baseOffset === this.#end) {
      this.#end += batch.length;
      this.#since = sentAt;
    }
    return outcome;
  }

  forget(): void {
    this.#options.sender.forget();
  }

  /** Waits here and not in `send`, where a write that runs out of time counts as unknown. */
  async #renewAhead(): Promise<void> {
    await this.#renew();
    // The process may have been frozen with the answer on its way.
    if (this.#ageMs >= leaseMs / 2) await this.#renew();
    this.#renewedAt = momentNow(this.#options.clock);
  }

  /** Asks the coordinator only if others have written to the partition, so that most owners need no broker but the leader. */
  async #renew(): Promise<void> {
    const { highWatermark, checkEpoch, clock } = this.#options;
    const askedAt = momentNow(clock);
    const end = await highWatermark();
    if (end !== this.#end) await checkEpoch();
    this.#end = end;
    this.#since = askedAt;
  }

  get #ageMs(): number {
    return this.#since === undefined ? Number.POSITIVE_INFINITY : ageMsOf(this.#since, this.#options.clock);
  }
}
