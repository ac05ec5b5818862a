import { Backoff, type Clock, pause } from '../../runtime/clock.ts';
import { BitacoraError, outcomeUnknown } from '../../runtime/errors.ts';
import { Throttled } from '../connection/throttles.ts';
import { recordBytesMax, recordCountOf, recordsBytesMax } from '../protocol/batch-encoder.ts';
import { Append, type Appended, type AppendRecord, type OnAppended } from './appends.ts';
import type { AppendedBatch, Batch, BatchSender, Composer, QueuedWrite, SendOutcome } from './batch.ts';
import { PendingWrites, type QueueBudget } from './pending-writes.ts';

/** Sends a partition's batches as an ordinary Kafka producer, without the epoch and lease of an owner. */
export interface PlainSender extends BatchSender {
  /** Rejects unless the partition can be written to. */
  probe(): Promise<void>;
}

export interface GroupCommitOptions {
  readonly clock: Clock;
  /** Every append settles within this time. */
  readonly writeTimeoutMs: number;
  /** The size limit of one batch. It counts keys, values, headers, and an allowance for each record's frame. */
  readonly batchBytesMax: number;
  /**
   * The most records in one batch. kafkajs consumers fail at a hundred thousand, because kafkajs spreads the records on
   * the stack.
   */
  readonly batchRecordsMax: number;
  readonly budget: QueueBudget;
  /**
   * Resolves once the node has read the client requests that have already arrived, so that their writes can share a
   * batch. Without this callback, batches are sent at once.
   */
  readonly gather?: () => Promise<unknown>;
  /**
   * Returns the error to report for writes that fail while Kafka throttles this client. Returns undefined if there is
   * no throttle.
   */
  readonly quotaError?: () => BitacoraError | undefined;
  /** Called with the error when a bug has made a batch fail. */
  readonly onBug?: (error: unknown) => void;
}

export interface GroupCommitStats {
  readonly appended: number;
  readonly batches: number;
  readonly unknown: number;
  readonly refused: number;
}

/** Once sending has been failing for this long, new writes are refused at once instead of waiting for their timeout. */
const downAfterMs = 1_000;
/** A refusal by Kafka counts as a trouble for this long, because only the next write could show that it has ended. */
const refusalLastsMs = 60_000;
/** The pause before the next attempt when none of the waiting writes can go into a batch yet. */
const recheckMs = 20;
/**
 * The fraction of the write timeout that is reserved for Kafka's answer. A write waits for a throttle only if at least
 * this much time remains afterwards.
 */
const answerFraction = 0.5;
/**
 * If fewer writes than this are queued, the queue lets more arrive before it forms a batch. The overhead of a batch
 * equals the cost of about this many writes.
 */
const fewWrites = 64;
/** A queued item of this size, such as a `RecordRun` from `load`, counts as a large batch by itself. */
const largeBytes = 256 * 1024;

/**
 * The write queue of one partition, for both plain writes and the operations of an owner. One batch is in flight, and
 * the writes that arrive meanwhile go out together in the next one. So latency is one round trip, and throughput grows
 * with the number of writers.
 *
 * - Every write settles by its deadline: as appended, as not appended, or with an unknown outcome. "Not appended" is
 *   reported only if that is certain.
 * - A batch with an unknown outcome is sent again unchanged, until Kafka answers or no write waits for it. Kafka
 *   appends it at most once, so this resolves most unknown outcomes, for example after a broker's restart.
 * - If a batch was not appended, its writes return to the queue. Their records are built again for the next batch,
 *   because an operation's result may have changed.
 * - While Kafka is unavailable, new writes are refused at once, and so are queued writes that were never sent.
 * - While Kafka throttles the client, writes wait. Those that would have to wait for too long are refused at once.
 */
export class GroupCommit {
  readonly #sender: PlainSender;
  readonly #options: GroupCommitOptions;
  readonly #writes: PendingWrites;
  readonly #stopping = new AbortController();
  readonly #backoff = new Backoff(50, 1_000);
  /**
   * The size limits, in writes, of the next batches. They are set when a batch that Kafka refused is split into halves.
   */
  readonly #splitSizes: number[] = [];
  #appended = 0;
  #batches = 0;
  #isPumping = false;
  #pumping: Promise<void> | undefined;
  #failingSinceMs: number | undefined;
  #lastError: unknown;
  /** The latest refusal by Kafka that has made writes fail, unless a record of at least `bytes` was appended since. */
  #refusal: { readonly error: BitacoraError; readonly atMs: number; readonly bytes: number } | undefined;
  /** The throttle whose end the queue waits for. */
  #throttled: Throttled | undefined;

  constructor(sender: PlainSender, options: GroupCommitOptions) {
    this.#sender = sender;
    this.#options = options;
    this.#writes = new PendingWrites({ ...options, whyLate: (write) => this.#whyLate(write) });
  }

  /** The number of items in the queue. A `RecordRun` counts as one item. */
  get queued(): number {
    return this.#writes.queue.length;
  }

  /** The number of writes in the queue. Each record of a `RecordRun` counts as one write. */
  get queuedWrites(): number {
    return this.#writes.queue.reduce((sum, { count = 1 }) => sum + count, 0);
  }

  /** Whether a large batch is ready to go as soon as the one in flight is answered. */
  get isBusy(): boolean {
    return (this.#writes.queue[0]?.bytes ?? 0) >= largeBytes;
  }

  get stats(): GroupCommitStats {
    return { appended: this.#appended, batches: this.#batches, ...this.#writes.failed };
  }

  /** Why writes to the partition fail, as text for users. It is undefined if nothing suggests that they do. */
  get whyFailing(): string | undefined {
    const refusal = this.#refusal;
    if (refusal !== undefined && this.#options.clock.monotonicMs() - refusal.atMs < refusalLastsMs) {
      return refusal.error.detail;
    }
    return this.#isDown() ? 'The leader of a partition does not take writes' : undefined;
  }

  #noteRefusal(error: unknown, records: Batch['records'] = []): void {
    if (!(error instanceof BitacoraError)) return;
    const atMs = this.#options.clock.monotonicMs();
    if (error.code === 'log_rejected') this.#refusal = { error, atMs, bytes: 0 };
    if (error.code === 'value_too_large') this.#refusal = { error, atMs, bytes: recordsBytesMax(records) };
  }

  append(record: AppendRecord, deadlineMs?: number): Promise<Appended> {
    const { clock, writeTimeoutMs } = this.#options;
    return new Promise((resolve, reject) => {
      const settled: OnAppended = (outcome) => (outcome instanceof BitacoraError ? reject(outcome) : resolve(outcome));
      this.submit(new Append(record, deadlineMs ?? clock.monotonicMs() + writeTimeoutMs, settled));
    });
  }

  submit(write: QueuedWrite): void {
    const { batchBytesMax, batchRecordsMax, budget } = this.#options;
    const isLarge = write.bytes > Math.min(batchBytesMax, budget.bytesMax) || (write.count ?? 1) > batchRecordsMax;
    const halves = isLarge ? write.halves?.() : undefined;
    if (halves !== undefined) {
      for (const half of halves) this.submit(half);
      return;
    }
    const isRefused = this.#isDown() || this.#cannotWait(write);
    this.#writes.add(write, isRefused ? this.#unavailable() : undefined);
    if (!this.#isPumping && this.queued > 0) this.#pumping = this.#pump();
  }

  /** Refuses new writes and waits for the others, each of which settles within its own deadline. */
  async drain(): Promise<void> {
    this.#writes.isClosed = true;
    await this.#pumping;
  }

  stop(): void {
    this.#writes.isClosed = true;
    this.#stopping.abort();
  }

  async #pump(): Promise<void> {
    const writes = this.#writes;
    const { gather } = this.#options;
    this.#isPumping = true;
    let wasEmpty = false;
    if (gather !== undefined) await gather();
    while (!this.#stopping.signal.aborted) {
      const composer = writes.queue.find(({ state }) => state !== 'settled')?.composer;
      if (composer === undefined) {
        if (this.#failingSinceMs === undefined || writes.isClosed) break;
        await this.#awaitKafka();
        continue;
      }
      try {
        const prepared = composer.prepare?.(writes.queue);
        if (prepared !== undefined) {
          await prepared;
          // A throttle by Kafka may have delayed `prepare`. If the client is being throttled, fail the queued writes
          // whose deadline is now too near to await Kafka's response. They get the quota error.
          const quotaError = this.#options.quotaError?.();
          if (quotaError !== undefined) writes.rejectQueued(quotaError, (write) => this.#isLate(write, 0));
        }
      } catch (error) {
        await this.#prepareFailed(composer, error);
        continue;
      }
      const { batchBytesMax: bytesMax, batchRecordsMax: recordsMax } = this.#options;
      let batch: Batch | undefined;
      try {
        batch = composer.begin({ bytesMax, recordsMax });
        const writing = this.#fill(batch, composer);
        const isEmpty = writes.taken.length === 0;
        if (!isEmpty) await this.#commit(batch, writing);
        else if (wasEmpty) await this.#letOthersPass(composer);
        wasEmpty = isEmpty;
      } catch (error) {
        this.#giveUp(batch, error);
      }
      if (this.isBusy) continue;
      if (gather !== undefined && this.queued < fewWrites) await gather();
      // The clients of the last batch now have their responses. After one more turn, their next writes can go too.
      if (gather !== undefined && this.queued > 0 && this.queued < fewWrites) await gather();
    }
    if (this.queued > 0) writes.rejectQueued(this.#unavailable());
    writes.rest();
    this.#isPumping = false;
  }

  /**
   * Fails all writes after a bug, such as a broken invariant. The sender forgets its identity, which ends an owner's
   * epoch. Later writes begin anew.
   */
  #giveUp(batch: Batch | undefined, error: unknown): void {
    const writes = this.#writes;
    const refusal = new BitacoraError('log_unavailable', 'Nothing was written. See the log of the node.', {
      cause: error,
    });
    this.#options.onBug?.(error);
    this.#splitSizes.length = 0;
    (batch?.sender ?? this.#sender).forget();
    batch?.discard?.();
    for (const write of [...writes.taken, ...writes.queue.splice(0)]) {
      writes.settle(write, write.state === 'sent' ? outcomeUnknown() : refusal);
    }
  }

  /**
   * Fills the batch with writes from the head of the queue, and returns those that added records to it. Each kind of
   * write has its own `Composer`, which turns such writes into records. One composer builds the whole batch, so filling
   * stops at the first write of another kind.
   */
  #fill(batch: Batch, composer: Composer): readonly QueuedWrite[] {
    const { queue } = this.#writes;
    const countMax = this.#splitSizes.shift() ?? Number.POSITIVE_INFINITY;
    const taken: QueuedWrite[] = [];
    const writing: QueuedWrite[] = [];
    const left: QueuedWrite[] = [];
    const nowMs = this.#options.clock.monotonicMs();
    let at = 0;
    for (; at < queue.length && taken.length < countMax; at += 1) {
      const write = queue[at]!;
      if (write.state === 'settled') continue;
      // Check the write's deadline here too. If the process was frozen, the deadline may have passed before the timer
      // that enforces it could run.
      let refusal = write.deadlineMs <= nowMs ? this.#whyLate(write) : undefined;
      if (write.composer === composer) refusal ??= composer.refusalOf?.(write);
      if (refusal !== undefined) {
        this.#writes.settle(write, refusal);
        continue;
      }
      const before = batch.records.length;
      const answer = write.composer === composer ? batch.add(write) : 'full';
      if (answer === 'full') break;
      (answer === 'added' ? taken : left).push(write);
      if (batch.records.length > before) writing.push(write);
    }
    this.#writes.queue = left.concat(queue.slice(at));
    this.#writes.taken = taken;
    return writing;
  }

  /**
   * Called when no write of one kind, identified by its `composer`, can go into a batch yet. Moves the writes of all
   * other kinds to the front of the queue, so that they are not blocked. If there are none, it pauses briefly.
   */
  async #letOthersPass(composer: Composer): Promise<void> {
    const { queue } = this.#writes;
    const others = queue.filter((write) => write.composer !== composer && write.state !== 'settled');
    if (others.length > 0) this.#writes.queue = [...others, ...queue.filter((write) => write.composer === composer)];
    else if (queue.length > 0) await pause(this.#options.clock, recheckMs, this.#stopping.signal);
  }

  async #prepareFailed(composer: Composer, error: unknown): Promise<void> {
    const known = error instanceof BitacoraError ? error : undefined;
    if (known === undefined || known.code === 'log_unavailable') return this.#failed(error);
    this.#recovered();
    this.#noteRefusal(known);
    this.#writes.rejectQueued(known, (write) => write.composer === composer);
  }

  /** Sends the batch, and settles or requeues its writes. `writing` has the writes that added records. */
  async #commit(batch: Batch, writing: readonly QueuedWrite[]): Promise<void> {
    const writes = this.#writes;
    const { taken } = writes;
    if (writing.length === 0) return this.#finish(batch, undefined);
    const sender = batch.sender ?? this.#sender;
    writes.markSent(writing);
    let outcome = await this.#writes.send(batch, sender);
    if (outcome.kind === 'unknown') outcome = await this.#repeat(batch, sender, outcome);
    if (outcome.kind === 'appended') return this.#finish(batch, outcome);
    batch.discard?.();
    if (outcome.kind === 'unknown') {
      sender.forget();
      for (const write of writing) writes.settle(write, outcomeUnknown());
      return writes.putBack(taken);
    }
    if (outcome.kind === 'not-sent' || outcome.retry === 'same' || outcome.retry === 'anew') {
      writes.putBack(taken);
      return outcome.error instanceof Throttled ? this.#awaitQuota(outcome.error) : this.#failed(outcome.error);
    }
    this.#recovered();
    const halves =
      outcome.retry === 'split' && taken.length === 1 && taken[0]!.state === 'sent' && taken[0]!.halves?.();
    if (halves) {
      this.#splitSizes.unshift(1, 1);
      writes.taken = [];
      return writes.putBack(halves);
    }
    if (outcome.retry === 'split' && writing.length > 1) {
      this.#splitSizes.unshift(Math.ceil(taken.length / 2), Math.floor(taken.length / 2));
    } else {
      this.#noteRefusal(outcome.error, batch.records);
      for (const write of writing) writes.settle(write, outcome.error);
    }
    writes.putBack(taken);
  }

  /**
   * Resends a batch whose outcome is unknown, until Kafka acknowledges it. Gives up and returns `unknown` if no write
   * waits for the batch any more, if the writer is stopping, or if Kafka rejects the batch with an error that forbids
   * sending it again unchanged.
   */
  async #repeat(batch: Batch, sender: BatchSender, unknown: SendOutcome & { kind: 'unknown' }): Promise<SendOutcome> {
    for (let error = unknown.error; ; ) {
      await this.#failed(error);
      if (this.#stopping.signal.aborted || !this.#writes.taken.some(({ state }) => state === 'sent')) return unknown;
      const outcome = await this.#writes.send(batch, sender);
      if (outcome.kind === 'appended') return outcome;
      if (outcome.kind === 'rejected' && outcome.retry !== 'same') {
        this.#recovered();
        return unknown;
      }
      error = outcome.error;
    }
  }

  async #finish(batch: Batch, appended: AppendedBatch | undefined): Promise<void> {
    const writes = this.#writes;
    const { taken } = writes;
    this.#recovered();
    if (appended !== undefined) {
      const refusal = this.#refusal;
      const isAsLarge = (each: Batch['records'][number]): boolean =>
        recordBytesMax(each) / recordCountOf([each]) >= refusal!.bytes;
      if (refusal && batch.records.some(isAsLarge)) this.#refusal = undefined;
      this.#batches += 1;
      this.#appended += recordCountOf(batch.records);
    }
    const finished = batch.finish(taken, appended);
    const exceptions = finished instanceof Promise ? await finished : finished;
    for (const write of taken) {
      const exception = exceptions?.get(write);
      if (exception !== 'again') writes.settle(write, exception);
    }
    if (exceptions !== undefined) writes.putBack(taken);
  }

  async #awaitQuota(throttled: Throttled): Promise<void> {
    const { clock } = this.#options;
    this.#recovered();
    this.#throttled = throttled;
    this.#writes.rejectQueued(throttled, (write) => this.#cannotWait(write));
    if (this.queued > 0) {
      await pause(clock, Math.max(1, Math.ceil(throttled.untilMs - clock.monotonicMs())), this.#stopping.signal);
    }
    this.#throttled = undefined;
  }

  #cannotWait(write: QueuedWrite): boolean {
    return this.#throttled !== undefined && this.#isLate(write, this.#throttled.untilMs);
  }

  /**
   * Whether too little time would remain for Kafka's response if the write were sent at `notBeforeMs`. A time in the
   * past counts as now.
   */
  #isLate({ deadlineMs }: QueuedWrite, notBeforeMs: number): boolean {
    const { clock, writeTimeoutMs } = this.#options;
    return deadlineMs - Math.max(notBeforeMs, clock.monotonicMs()) < writeTimeoutMs * answerFraction;
  }

  /** Records a failure, and pauses before the next attempt. */
  async #failed(error: unknown): Promise<void> {
    const { clock } = this.#options;
    this.#lastError = error;
    this.#failingSinceMs ??= clock.monotonicMs();
    if (this.#isDown()) {
      this.#noteRefusal(error);
      this.#writes.rejectQueued(this.#unavailable());
    }
    const isAwaited = this.queued > 0 || this.#writes.taken.some(({ state }) => state === 'sent');
    if (isAwaited) await pause(clock, this.#backoff.nextMs(), this.#stopping.signal);
  }

  #recovered(): void {
    this.#failingSinceMs = undefined;
    this.#lastError = undefined;
    this.#backoff.reset();
  }

  /** Probes until the partition can be written to, so that writes are accepted again. */
  async #awaitKafka(): Promise<void> {
    const backoff = new Backoff(250, 2_000);
    while (!this.#writes.isClosed) {
      try {
        await this.#sender.probe();
        return this.#recovered();
      } catch (error) {
        this.#lastError = error;
        this.#writes.rejectQueued(this.#unavailable());
      }
      await pause(this.#options.clock, backoff.nextMs(), this.#stopping.signal);
    }
  }

  #isDown(): boolean {
    return (
      this.#failingSinceMs !== undefined && this.#options.clock.monotonicMs() - this.#failingSinceMs >= downAfterMs
    );
  }

  #whyLate(write: QueuedWrite): BitacoraError {
    const isKafkaWell = this.#failingSinceMs === undefined && this.#throttled === undefined;
    const known = isKafkaWell ? write.composer.whyLate?.(write) : undefined;
    return known ?? (write.state === 'sent' ? outcomeUnknown() : this.#unavailable());
  }

  #unavailable(): BitacoraError {
    const quotaError = this.#throttled ?? this.#options.quotaError?.();
    if (quotaError !== undefined) return quotaError;
    const cause = this.#lastError;
    const why = cause instanceof BitacoraError && cause.code === 'log_unavailable' ? ` (${cause.detail})` : '';
    const detail = `Kafka is not available${why}, so the value was not written. Try again later.`;
    return new BitacoraError('log_unavailable', detail, { cause });
  }
}
