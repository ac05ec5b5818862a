import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { ageMsOf, type ClockReading, momentNow } from '../follow/age.ts';
import { recordCountOf } from '../protocol/batch-encoder.ts';
import type { Batch, BatchSender, SendOutcome } from './batch.ts';

export interface LeaseOptions {
  readonly sender: BatchSender;
  /** The offset after the transaction marker by which this node became the partition's owner. */
  readonly end: number;
  highWatermark(): Promise<number>;
  /** Rejects with `owner_changed` unless the coordinator still has the owner's epoch. */
  checkEpoch(): Promise<void>;
  readonly clock: Clock;
}

/**
 * The length of a lease. An owner may send a batch only within this time after it last confirmed that no other node has
 * taken over.
 */
const leaseMs = 1_000;
/**
 * How long a new owner waits before it writes, if it cannot rely on Kafka to refuse the old owner's writes. The wait is
 * two leases long: one for the old owner's lease to expire, and one for its last batch to arrive.
 */
export const successorWaitMs = 2 * leaseMs;

/**
 * Sends an owner's batches only while its lease is valid, because Kafka's fencing alone is not enough. An owner uses
 * its transactional id only to take over, and then writes outside of transactions. The coordinator therefore sees the
 * id as unused, and eventually forgets it. The next owner then gets a new producer id, which does not fence the old
 * owner. See docs/adr/0018-conditional-writes.md.
 */
export class OwnerLease implements BatchSender {
  readonly #options: LeaseOptions;
  /** The offset up to which the partition is known to have no marker of a later owner. */
  #end: number;
  /** The last moment at which the owner was known to have no successor. It is undefined until the first such proof. */
  #since: ClockReading | undefined;
  /**
   * When `renew` last finished. A lease counts from the start of its renewal, so if Kafka is very slow, it has expired
   * by the time the renewal finishes. For half a lease after this moment, `send` goes ahead despite that, because
   * another renewal would be just as slow.
   */
  #renewedAt: ClockReading | undefined;

  constructor(options: LeaseOptions) {
    this.#options = options;
    this.#end = options.end;
  }

  /**
   * Renews the lease if half of it is over. Rejects with `owner_changed`, or with the errors of `Log.highWatermark`.
   */
  renew(): Promise<void> | undefined {
    return this.#ageMs < leaseMs / 2 ? undefined : this.#renewAhead();
  }

  async send(batch: Batch['records']): Promise<SendOutcome> {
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
      this.#end += recordCountOf(batch);
      this.#since = sentAt;
    }
    return outcome;
  }

  forget(): void {
    this.#options.sender.forget();
  }

  /**
   * Renews the lease before a batch is formed. Renewing in `send` is worse, because a write that times out there is
   * reported with an unknown outcome.
   */
  async #renewAhead(): Promise<void> {
    await this.#renew();
    // Renew again if the lease is already old: the process may have been frozen while the answer was on its way.
    if (this.#ageMs >= leaseMs / 2) await this.#renew();
    this.#renewedAt = momentNow(this.#options.clock);
  }

  /**
   * Renews the lease by confirming that no other node has taken over. Usually only this owner writes to the partition,
   * and one request for the high watermark suffices: a take-over would have moved it by writing a transaction marker.
   * If the high watermark has moved, this method also asks the transaction coordinator whether this owner's epoch is
   * still current.
   */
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
