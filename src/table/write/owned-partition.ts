import type { BatchRoom, Composer, QueuedWrite } from '../../kafka/log.ts';
import { withDeadline } from '../../runtime/clock.ts';
import { BitacoraError, hasCode, ownerChanged } from '../../runtime/errors.ts';
import { afterRest, isResting } from '../../runtime/long-work.ts';
import { type OperationCall, QueuedCall, type Reject, type Resolve } from './call.ts';
import { OperationBatch, readBackMsMax, uncheckedText } from './operation-batch.ts';
import { type PartitionParts, Tenure } from './tenure.ts';

/**
 * After losing a partition, a node does not take it back for a random time in this range. Otherwise two nodes could
 * take it from each other at every write.
 */
const restMsMin = 100;
const restMsMax = 1_000;

/** Runs operations in one partition as its only writer among the nodes, until another node takes it over. */
export class OwnedPartition implements Composer<QueuedCall> {
  readonly #options: PartitionParts;
  #tenure: Tenure | undefined;
  #restUntilMs = 0;

  constructor(options: PartitionParts) {
    this.#options = options;
  }

  /** Whether this node owns the partition, as far as it knows. */
  get isOwned(): boolean {
    return this.#tenure !== undefined && !this.#tenure.isSuperseded;
  }

  /**
   * Runs the call, and takes the partition over if necessary. Rejects with `owner_changed` if another node has just
   * taken it over, and with `condition_unconfirmed` if another producer wrote a key at the same moment. It can also
   * reject with a `NewTicket`, with the operation's own error, or as `Log.append` does.
   */
  run(call: OperationCall, known: Pick<QueuedCall, 'terms' | 'elsewhere'>, resolve: Resolve, reject: Reject): void {
    const { log, partition } = this.#options;
    const newTicket = this.#tenure?.admit(call);
    if (newTicket === undefined) log.submit(partition, new QueuedCall(this, call, known, resolve, reject));
    else reject(newTicket);
  }

  prepare(waiting: readonly QueuedWrite[]): Promise<void> | undefined {
    const tenure = this.#tenure;
    const mayRead = tenure?.isRead && !isResting();
    const isReady = tenure?.isUsable && tenure.headers.fetching === undefined && (mayRead || !anyReads(waiting));
    return isReady && this.#indexing(waiting) === undefined ? tenure.renew() : this.#prepare(waiting);
  }

  begin(room: BatchRoom): OperationBatch {
    return new OperationBatch(this.#options, this.#tenure!, room);
  }

  refusalOf({ call }: QueuedCall): BitacoraError | undefined {
    return this.#tenure!.checkTicket(call);
  }

  whyLate(job: QueuedCall): BitacoraError | undefined {
    const { partition, replica } = this.#options;
    const transaction = this.#tenure?.isRead === false ? replica.follower.transactionAt(partition) : undefined;
    if (transaction === undefined) return undefined;
    if (job.state !== 'sent') {
      return new BitacoraError('log_unavailable', `The value was not written, because ${transaction}.`);
    }
    return job.records.length > 0 ? new BitacoraError('write_outcome_unknown', uncheckedText(transaction)) : undefined;
  }

  async #prepare(waiting: readonly QueuedWrite[]): Promise<void> {
    const { partition, replica, clock } = this.#options;
    const tenure = this.#tenure?.isUsable ? this.#tenure : await this.#takeOver();
    if (anyReads(waiting)) await replica.reaches(partition, tenure.end, readBackMsMax);
    const indexing = this.#indexing(waiting);
    if (indexing !== undefined) await withDeadline(indexing, readBackMsMax, clock);
    const { fetching } = tenure.headers;
    if (fetching !== undefined) await withDeadline(fetching, readBackMsMax, clock);
    if (isResting() && anyReads(waiting)) await afterRest();
    await tenure.renew();
    if (!tenure.isValid) throw ownerChanged();
  }

  /** Returns a promise if a waiting operation needs all spellings of its rows, and the node is still indexing keys. */
  #indexing(waiting: readonly QueuedWrite[]): Promise<void> | undefined {
    const trying = this.#options.keyIndex()?.trying;
    return trying !== undefined && waiting.some((write) => isOpen(write) && write.needsSpellings) ? trying : undefined;
  }

  async #takeOver(): Promise<Tenure> {
    const { agreement, clock } = this.#options;
    if (this.#tenure?.isSuperseded) this.#rest();
    // Even if the take-over fails halfway, the old epoch has ended.
    this.#tenure = undefined;
    if (clock.monotonicMs() < this.#restUntilMs || agreement.terms === undefined) throw ownerChanged();
    try {
      this.#tenure = await Tenure.begin(this.#options);
      return this.#tenure;
    } catch (error) {
      if (hasCode(error, 'owner_changed')) this.#rest();
      throw error;
    }
  }

  #rest(): void {
    this.#restUntilMs = this.#options.clock.monotonicMs() + restMsMin + Math.random() * (restMsMax - restMsMin);
  }
}

function anyReads(waiting: readonly QueuedWrite[]): boolean {
  return waiting.some((write) => isOpen(write) && !write.isBlind);
}

function isOpen(write: QueuedWrite): write is QueuedCall {
  return write instanceof QueuedCall && write.state !== 'settled';
}
