import { ageMsOf, type ClockReading, momentNow } from '../../kafka/follow/age.ts';
import type { BatchSender, Epoch, KeyedRecord, SendOutcome, TopicDescription } from '../../kafka/log.ts';
import { hasCode, ownerChanged } from '../../runtime/errors.ts';
import { isLaterEpoch, isSameEpoch, isStale, NewTicket } from '../protocol/tickets.ts';
import type { OwnerParts } from './agreement.ts';
import type { OperationCall } from './call.ts';
import { RecordHeaders } from './record-headers.ts';
import { Streaks } from './streaks.ts';

export interface PartitionParts extends OwnerParts {
  readonly partition: number;
}

/** Kafka forgets a producer id after a day without use, so an owner takes its partition over again every hour. */
const renewAfterMs = 3_600_000;
/**
 * A tenure (one period of owning a partition) that is older than this sends nothing, not even the retry of a batch in
 * flight. A tenure is normally replaced at half this age, but can get older if the machine sleeps.
 */
const tenureMsMax = 2 * renewAfterMs;

/** One period in which this node owns a partition. It has one producer epoch and one agreement. */
export class Tenure implements BatchSender {
  readonly terms: object | undefined;
  readonly topic: TopicDescription | undefined;
  readonly headers: RecordHeaders;
  readonly streaks: Streaks;
  /** The offset after the last record that this owner knows of. */
  end = 0;
  /** True once Kafka has refused the epoch, because another node has taken over. */
  isFenced = false;
  readonly #options: PartitionParts;
  readonly #since: ClockReading;
  #epoch!: Epoch;
  #hasEnded = false;

  private constructor(options: PartitionParts) {
    const { log, replica, agreement, clock } = options;
    this.#options = options;
    this.terms = agreement.terms;
    this.topic = replica.topic;
    this.headers = new RecordHeaders(log, clock, options.memory?.working.account);
    this.streaks = new Streaks(clock, options.memory?.working.account);
    this.#since = momentNow(clock);
  }

  /** Takes the partition over. See docs/adr/0018-conditional-writes.md for why each step is needed. */
  static async begin(options: PartitionParts): Promise<Tenure> {
    const { partition, log, agreement, clock } = options;
    const tenure = new Tenure(options);
    await agreement.reachMarkers();
    const former = agreement.ownerOf(partition);
    // Fence the former owner's producer id only if that owner could still be writing. It stops after `tenureMsMax`;
    // `renewAfterMs` is added as a margin for clocks that differ.
    const mayWrite = former !== undefined && clock.nowMs() - former.timestampMs < tenureMsMax + renewAfterMs;
    tenure.#epoch = await log.takeOver(partition, mayWrite ? former.producerId : undefined);
    tenure.end = tenure.#epoch.end;
    agreement.announce(partition, tenure.#epoch);
    await agreement.refresh();
    return tenure;
  }

  get producerId(): number {
    return this.#epoch.producerId;
  }

  /** Whether the agreement and the topic are unchanged since this node took the partition over. */
  get isValid(): boolean {
    const { replica, agreement } = this.#options;
    return this.terms !== undefined && this.terms === agreement.terms && this.topic === replica.topic;
  }

  /** Whether another node is known to have taken over. */
  get isSuperseded(): boolean {
    const { partition, agreement } = this.#options;
    return this.isFenced || isLaterEpoch(agreement.ownerOf(partition), this.#epoch);
  }

  /** Whether the next batch may be sent with this epoch. */
  get isUsable(): boolean {
    return !this.#hasEnded && this.isValid && !this.isSuperseded && this.#ageMs < renewAfterMs;
  }

  /**
   * Whether operations can read their keys from the store. It is true if the node has applied this partition up to the
   * last record that this owner knows of, and has caught up in all partitions. The latter matters because a key may
   * have records in other partitions.
   */
  get isRead(): boolean {
    const { partition, replica } = this.#options;
    return replica.settledPosition(partition) >= this.end && replica.hasCaughtUp;
  }

  /**
   * Checks a forwarded call's ticket before the call is queued, and limits the call's deadline to that of the ticket.
   * Returns a new ticket if the sender must send the call again, so that the call does not wait in the queue only to be
   * refused.
   */
  admit(call: OperationCall): NewTicket | undefined {
    const { ticket } = call;
    if (ticket === undefined) return undefined;
    if (ticket === null || !isSameEpoch(ticket, this.#epoch)) return this.isUsable ? this.#newTicket() : undefined;
    if (isStale(ticket, call.deadlineMs, this.#options.clock.monotonicMs())) return this.#newTicket();
    call.deadlineMs = Math.min(call.deadlineMs, ticket.deadlineMs);
    return undefined;
  }

  /**
   * Checks that a forwarded call's ticket is from the current epoch. If not, returns the error that gives the sender a
   * new ticket. A call that needs no ticket always passes.
   */
  checkTicket({ ticket }: OperationCall): NewTicket | undefined {
    const isValid = ticket === undefined || (ticket !== null && isSameEpoch(ticket, this.#epoch));
    return isValid ? undefined : this.#newTicket();
  }

  /**
   * Makes sure that no other node has taken over, unless that was confirmed very recently. Rejects with
   * `owner_changed`.
   */
  renew(): Promise<void> | undefined {
    return this.#epoch.renew?.()?.catch((error: unknown) => {
      this.isFenced ||= hasCode(error, 'owner_changed');
      throw error;
    });
  }

  async send(batch: readonly KeyedRecord[]): Promise<SendOutcome> {
    if (this.#ageMs > tenureMsMax) return { kind: 'rejected', retry: 'anew', error: ownerChanged() };
    const outcome = await this.#epoch.send(batch);
    if (outcome.kind === 'rejected' && outcome.retry === 'anew') this.isFenced = true;
    return outcome;
  }

  /**
   * Stops using this epoch after a batch was abandoned, so that the next write takes the partition over again. In the
   * same epoch, Kafka could mistake the next batch for a retry of the abandoned one.
   */
  forget(): void {
    this.#hasEnded = true;
    this.#epoch.forget();
  }

  #newTicket(): NewTicket {
    const { producerId, producerEpoch } = this.#epoch;
    return new NewTicket({ producerId, producerEpoch, issuedAtMs: Math.floor(this.#options.clock.monotonicMs()) });
  }

  get #ageMs(): number {
    return ageMsOf(this.#since, this.#options.clock);
  }
}
