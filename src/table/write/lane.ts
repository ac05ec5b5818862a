import { Backoff, type Clock, pause } from '../../runtime/clock.ts';
import { hasCode, ownerChanged } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import type { Outcome } from '../protocol/operation.ts';
import type { OperationCall, Reject, Resolve } from './call.ts';

/** One attempt to run a call at a certain node. Attempts at the same node keep their order. */
export interface Try {
  readonly node: unknown;
  run(call: OperationCall, resolve: Resolve, reject: Reject): void;
}

export interface LaneOptions {
  /**
   * Chooses the node that is to run the call. Returns undefined if no agreement is in force, so that `recover` has to
   * run first.
   */
  plan(call: OperationCall): Try | undefined;
  /**
   * Whether the call can run only at the partition's owner. It is false for a plain write that is queued just to keep
   * its order.
   *
   * If `recover` fails, such a write fails at once, so that its sender can write it straight to Kafka. It stays queued
   * only if an earlier call for the same key does.
   */
  needsOwner(call: OperationCall): boolean;
  /** Whether to try the call again after this error. `failingSinceMs` is the time of the call's first error. */
  mayRetry(call: OperationCall, error: unknown, failingSinceMs: number): boolean;
  /**
   * Prepares for sending the queued calls again: it gets an agreement into force and, after a change of owner, finds
   * out who owns the partition now. `errors` has the errors of the failed attempts. Rejects if the deadline of `call`
   * passes first.
   */
  recover(call: OperationCall, errors: readonly unknown[]): Promise<void>;
  /** Returns the error for the caller of a call that the lane has given up after `error`. */
  explain(error: unknown): unknown;
  readonly clock: Clock;
}

interface Turn {
  readonly call: OperationCall;
  readonly number: number;
  readonly resolve: Resolve;
  readonly reject: Reject;
  error?: unknown;
  failingSinceMs?: number;
  /** True if a later call may already have written one of this call's keys. */
  isOvertaken?: boolean;
}

/**
 * If the search for a partition's owner fails, a queued call counts as timed out if its deadline is at most this far
 * away. Otherwise each nearly expired call would start a search of its own, only to fail too.
 */
const lateWithinMs = 100;

/**
 * Keeps this node's calls for one partition in order while its owner changes. Calls do not wait for each other as long
 * as they go to the same node. When a call must be tried again, or the node changes, later calls are held until no call
 * is under way. Then all held calls continue together.
 */
export class Lane {
  readonly #options: LaneOptions;
  readonly #backoff = new Backoff(2, 100);
  #count = 0;
  #underWay = 0;
  /** The node to which the calls that are under way were sent. */
  #node: unknown;
  #held: Turn[] = [];
  /** For each key, the queued calls that have failed and wait for a retry. */
  readonly #failed = new Map<string, Turn[]>();
  #isResuming = false;

  constructor(options: LaneOptions) {
    this.#options = options;
  }

  run(call: OperationCall, resolve: Resolve, reject: Reject): void {
    this.#count += 1;
    this.#try({ call, number: this.#count, resolve, reject });
  }

  #try(turn: Turn): void {
    let planned: Try | undefined;
    try {
      planned = this.#held.length === 0 ? this.#options.plan(turn.call) : undefined;
    } catch (error) {
      turn.reject(error);
      return;
    }
    if (planned === undefined || (this.#underWay > 0 && planned.node !== this.#node)) {
      this.#hold(turn);
      return;
    }
    this.#node = planned.node;
    this.#underWay += 1;
    const succeed = (outcome: Outcome): void => {
      if (this.#held.length === 0) this.#backoff.reset();
      this.#end(turn, true);
      turn.resolve(outcome);
    };
    planned.run(turn.call, succeed, (error) => this.#afterError(turn, error));
  }

  #afterError(turn: Turn, error: unknown): void {
    const { mayRetry, clock } = this.#options;
    turn.failingSinceMs ??= clock.monotonicMs();
    if (!mayRetry(turn.call, error, turn.failingSinceMs)) {
      this.#end(turn, hasCode(error, 'write_outcome_unknown'));
      this.#fail(turn, error);
      return;
    }
    turn.error = error;
    for (const name of turn.call.names) getOrAdd(this.#failed, name, () => []).push(turn);
    this.#hold(turn);
    this.#end(turn, false);
  }

  #fail({ reject }: Turn, error: unknown): void {
    // The caller may start another call, so it hears of the error only when the lane has finished its step.
    queueMicrotask(() => reject(this.#options.explain(error)));
  }

  #end({ call, number }: Turn, mayBeWritten: boolean): void {
    this.#underWay -= 1;
    if (this.#held.length === 0) return;
    for (const key of mayBeWritten ? call.declared.writes : []) {
      for (const failed of this.#failed.get(key.toString('latin1')) ?? []) {
        failed.isOvertaken ||= failed.number < number;
      }
    }
    void this.#resume();
  }

  #hold(turn: Turn): void {
    this.#held.push(turn);
    void this.#resume();
  }

  async #resume(): Promise<void> {
    if (this.#underWay > 0 || this.#isResuming) return;
    const { clock } = this.#options;
    this.#isResuming = true;
    const errors = this.#held.flatMap(({ error }) => error ?? []);
    // Await even if there is no error to back off from. Writes that are queued in the same tick can then join the held
    // ones, and the partition's owner is looked up once for all of them.
    await (errors.length > 0 ? pause(clock, this.#backoff.nextMs()) : undefined);
    this.#held.sort((a, b) => a.number - b.number);
    for (let isRecovered = false; !isRecovered && this.#held.length > 0; ) isRecovered = await this.#recover(errors);
    const held = this.#held;
    this.#held = [];
    this.#isResuming = false;
    this.#failed.clear();
    for (const turn of held) {
      turn.error = undefined;
      // A later call may have written one of this call's keys. A retry would overwrite that write, so the call fails.
      if (turn.isOvertaken) this.#fail(turn, ownerChanged());
      else this.#try(turn);
    }
  }

  /**
   * Tries to find the partition's owner before the deadline of the oldest queued call, and returns whether that
   * succeeded. On failure, all queued calls fail, with one exception. If the oldest call has simply run out of time, a
   * call that still has time stays queued if it needs an owner, or must follow such a call for the same key.
   */
  async #recover(errors: readonly unknown[]): Promise<boolean> {
    const { recover, needsOwner, clock } = this.#options;
    const { call: oldest } = this.#held[0]!;
    try {
      await recover(oldest, errors);
      return true;
    } catch (error) {
      const soonMs = clock.monotonicMs() + lateWithinMs;
      const [staying, failed]: [Turn[], Turn[]] = [[], []];
      const stayingKeys = new Set<string>();
      for (const turn of this.#held) {
        const hasTime = oldest.deadlineMs <= soonMs && turn.call.deadlineMs > soonMs;
        const { names } = turn.call;
        const stays = hasTime && (needsOwner(turn.call) || names.some((name) => stayingKeys.has(name)));
        (stays ? staying : failed).push(turn);
        if (stays && !turn.call.mayBeOvertaken) for (const name of names) stayingKeys.add(name);
      }
      this.#held = staying;
      for (const turn of failed) this.#fail(turn, error);
      return false;
    }
  }
}
