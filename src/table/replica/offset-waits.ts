import { type Clock, DeadlineTimer } from '../../runtime/clock.ts';
import { getOrAdd } from '../../runtime/maps.ts';

interface Wait {
  readonly position: number;
  readonly deadlineMs: number;
  finish(reached: boolean): void;
}

/** Callers that wait until a partition has been applied up to some position. */
export class OffsetWaits {
  readonly #clock: Clock;
  readonly #deadlines: DeadlineTimer;
  /** The waits of each partition, lowest position first. */
  readonly #waits = new Map<number, Wait[]>();
  #count = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#deadlines = new DeadlineTimer(clock, (nowMs) => this.#expire(nowMs));
  }

  /** Resolves to true once `advance` reaches `position`, to false after `timeoutMs` or `abandon`. */
  wait(partition: number, position: number, timeoutMs: number): Promise<boolean> {
    const waits = getOrAdd(this.#waits, partition, () => []);
    // Most waits are for the newest offset, so a search from the end takes one step.
    let at = waits.length;
    while (at > 0 && waits[at - 1]!.position > position) at -= 1;
    const deadlineMs = this.#clock.monotonicMs() + timeoutMs;
    this.#deadlines.watch(deadlineMs);
    this.#count += 1;
    return new Promise((finish) => waits.splice(at, 0, { position, deadlineMs, finish }));
  }

  advance(partition: number, position: number): void {
    const waits = this.#waits.get(partition);
    if (waits === undefined) return;
    let reached = 0;
    while (reached < waits.length && waits[reached]!.position <= position) reached += 1;
    if (reached > 0) this.#finish(waits.splice(0, reached), true);
  }

  /** Ends all waits with false. Call it when the awaited positions are no longer valid. */
  abandon(): void {
    for (const waits of this.#waits.values()) this.#finish(waits.splice(0), false);
  }

  #finish(waits: readonly Wait[], reached: boolean): void {
    for (const wait of waits) wait.finish(reached);
    this.#count -= waits.length;
    if (this.#count === 0) this.#deadlines.stop();
  }

  #expire(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [partition, waits] of this.#waits) {
      const late = waits.filter(({ deadlineMs }) => deadlineMs <= nowMs);
      for (const wait of late) waits.splice(waits.indexOf(wait), 1);
      this.#finish(late, false);
      // Empty lists are deleted so that the map cannot grow without limit: clients may wait for any number of
      // partitions that do not exist.
      if (waits.length === 0) this.#waits.delete(partition);
      for (const { deadlineMs } of waits) nextMs = Math.min(nextMs, deadlineMs);
    }
    return nextMs;
  }
}
