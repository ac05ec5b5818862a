import { type Clock, systemClock, workMs } from './clock.ts';

const waiting: (() => void)[] = [];

/**
 * Resolves in a later turn of the event loop. Each turn resolves one call only, so that many tasks that work in steps
 * do not add up to one long stall.
 */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve);
    if (waiting.length === 1) setImmediate(giveTurn);
  });
}

/** Whether a task will take its turn before an immediate that is set now. */
export function isTurnDue(): boolean {
  return waiting.length > 0;
}

function giveTurn(): void {
  waiting.shift()?.();
  // Events that have arrived meanwhile are handled before the next call.
  if (waiting.length > 0) setImmediate(giveTurn);
}

/** How long one task may keep the event loop from others. */
export const turnMs = 5;

/** The work of a step that has no size in bytes, such as one round of a loop. */
export const stepUnits = 1_024;

/** The work that fits into one slice, which begins now. See `Clock.workMs`. */
export class WorkBudget {
  readonly #clock: Clock;
  readonly #endMs: number;

  constructor(clock: Clock, sliceMs = turnMs) {
    this.#clock = clock;
    this.#endMs = workMs(clock) + sliceMs;
  }

  /** Counts work that was done, and returns whether the slice goes on. */
  spend(units: number): boolean {
    return workMs(this.#clock, units) < this.#endMs;
  }
}

/**
 * For a loop over what others have sent: await the function in each round, and long work gives others a turn in between. Pass the node's
 * clock if a turn changes more than the order of work.
 */
export function paced(clock = systemClock): () => Promise<void> | undefined {
  let budget = new WorkBudget(clock);
  return () => {
    if (budget.spend(stepUnits)) return undefined;
    return nextTurn().then(() => {
      budget = new WorkBudget(clock);
    });
  };
}
