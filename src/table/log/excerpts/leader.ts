import type { OffsetRange } from '../../../kafka/read/partition-reader.ts';
import { type Clock, withDeadline } from '../../../runtime/clock.ts';
import { deferred } from '../../../runtime/promises.ts';
import type { User } from '../../../runtime/working-memory.ts';
import type { Excerpt } from './excerpt.ts';

/** A query that keeps nothing for this long may be waiting for its client, so others stop waiting for it. */
const silenceMsMax = 2_000;

/** One query's waits for earlier ones, in all its topics. */
export class LeaderWaits {
  /** After one such wait, the query begins no other. Otherwise each topic and each leader could cost it as much. */
  hasWaitedInVain = false;

  async waitFor(leader: Leader): Promise<void> {
    if (!(await leader.nextStep())) this.hasWaitedInVain = true;
  }
}

/** A running query's read of one topic, for which later queries of its user may wait instead of fetching the same. */
export class Leader {
  readonly user: User;
  readonly isBackward: boolean;
  /** The JSON of the query's filter. */
  readonly question: string;
  /** The excerpt that the query fills. */
  excerpt: Excerpt | undefined;
  /** For each partition, the offsets that the query has yet to examine. */
  readonly unread = new Map<number, OffsetRange>();
  readonly #clock: Clock;
  #step = deferred<true>();
  #waiting: Promise<boolean> | undefined;

  constructor(user: User, question: string, isBackward: boolean, clock: Clock) {
    this.question = question;
    this.user = user;
    this.isBackward = isBackward;
    this.#clock = clock;
  }

  /** Resolves with true when the query has gone on or leads no more, and with false if it stays silent. */
  nextStep(): Promise<boolean> {
    this.#waiting ??= withDeadline(this.#step.promise, silenceMsMax, this.#clock).then((hasStepped) => {
      if (!hasStepped) this.resign();
      return hasStepped === true;
    });
    return this.#waiting;
  }

  tellStep(): void {
    if (this.#waiting === undefined) return;
    this.#step.resolve(true);
    this.#step = deferred();
    this.#waiting = undefined;
  }

  resign(): void {
    this.unread.clear();
    this.tellStep();
  }
}
