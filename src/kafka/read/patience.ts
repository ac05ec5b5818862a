import { Backoff, type Clock, pause } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { NoBrokerError, WireClientError } from '../connection/client-error.ts';
import type { Log } from '../log.ts';
import { isRetriable, KafkaError } from '../protocol/errors.ts';

/** The part of a `Log` that a read without a consumer group needs. */
export type ReadLog = Pick<
  Log,
  | 'describe'
  | 'ends'
  | 'firstOffsetsSince'
  | 'fetchStretch'
  | 'checkReadable'
  | 'offsetsOnDisk'
  | 'quotaError'
  | 'leaderOf'
>;

export interface PatienceOptions {
  readonly clock: Clock;
  readonly signal?: AbortSignal | undefined;
  /**
   * Set for a command that copies records, for which nobody waits. It also outlasts a missing topic and withheld
   * records for a while, and an election of any length. While `isEndless` returns true, it never gives up.
   */
  readonly unattended?: { isEndless(): boolean };
}

const giveUpAfterMs = 30_000;
/** A broker that has just started may not know a topic yet. After this time, the topic counts as deleted. */
const unknownTopicMsMax = 3_000;

/**
 * The rule by which one read repeats its requests. A closed connection, a new leader or a broker's restart ends no
 * read, unless a request has failed for `giveUpAfterMs`. A read that reaches no broker at its start fails at once.
 */
export class Patience {
  readonly #options: PatienceOptions;
  #hasBegun = false;
  #waitingCount = 0;

  constructor(options: PatienceOptions) {
    this.#options = options;
  }

  /** Whether a request has failed, and is being repeated. */
  get isWaiting(): boolean {
    return this.#waitingCount > 0;
  }

  /** Returns the log with requests that follow the rule. */
  with(log: ReadLog): ReadLog {
    return {
      describe: () => this.ask(() => log.describe()),
      ends: () => this.ask(() => log.ends()),
      firstOffsetsSince: (timesMs) => this.ask(() => log.firstOffsetsSince(timesMs)),
      fetchStretch: (request) => this.ask(() => log.fetchStretch(request)),
      checkReadable: () => this.ask(async () => log.checkReadable?.()),
      offsetsOnDisk: async (partition, range) => log.offsetsOnDisk?.(partition, range) ?? 0,
      quotaError: () => log.quotaError?.(),
      leaderOf: (partition) => log.leaderOf?.(partition),
    };
  }

  /** `request` must reject as the methods of `Log` do. An abort during a pause rejects with the signal's reason. */
  async ask<T>(request: () => Promise<T>): Promise<T> {
    const { clock, signal, unattended } = this.#options;
    const backoff = new Backoff(20, 500);
    let sinceMs: number | undefined;
    let unknownSinceMs: number | undefined;
    try {
      for (;;) {
        try {
          const answer = await request();
          this.#hasBegun = true;
          return answer;
        } catch (error) {
          if (!this.#mayPass(error, sinceMs === undefined) || signal?.aborted) throw error;
          const name = error.cause instanceof KafkaError ? error.cause.error : undefined;
          const nowMs = clock.monotonicMs();
          if (sinceMs === undefined) this.#waitingCount += 1;
          const isExcused = unattended !== undefined && (unattended.isEndless() || name === 'LEADER_NOT_AVAILABLE');
          if (sinceMs === undefined || isExcused) sinceMs = nowMs;
          unknownSinceMs = name === 'UNKNOWN_TOPIC_OR_PARTITION' ? (unknownSinceMs ?? nowMs) : undefined;
          const isDeleted = nowMs - Math.max(sinceMs, unknownSinceMs ?? nowMs) >= unknownTopicMsMax;
          if (isDeleted || nowMs - sinceMs >= giveUpAfterMs) throw error;
        }
        await pause(clock, backoff.nextMs(), signal);
        signal?.throwIfAborted();
      }
    } finally {
      if (sinceMs !== undefined) this.#waitingCount -= 1;
    }
  }

  /** Whether the same request may succeed later. */
  #mayPass(error: unknown, isFirstFailure: boolean): error is BitacoraError {
    if (!(error instanceof BitacoraError)) return false;
    const { code, cause } = error;
    const isUnattended = this.#options.unattended !== undefined;
    if (code !== 'log_unavailable') return code === 'quota_exceeded' && isUnattended;
    // The first failure may come from a connection that the broker had closed while it was idle.
    if (cause instanceof NoBrokerError) return this.#hasBegun || isUnattended || isFirstFailure;
    if (cause instanceof WireClientError) return ['unreachable', 'closed', 'timed-out'].includes(cause.kind);
    return cause === undefined ? isUnattended : isRetriable(cause);
  }
}
