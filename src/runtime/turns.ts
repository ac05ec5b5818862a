import { type Clock, systemClock, workMs } from './clock.ts';

const waiting: (() => void)[] = [];
const waitingQueries: (() => void)[] = [];
let isScheduled = false;

/**
 * Resolves in a later turn of the event loop. Each turn resolves one call only, so that many tasks that work in steps
 * do not add up to one long stall.
 */
export function nextTurn(): Promise<void> {
  return new Promise(enqueue);
}

/** Works like `nextTurn`, but all callers together take one place in the queue. So no other task waits for a slice of each running query. */
export function nextQueryTurn(): Promise<void> {
  return new Promise((resolve) => {
    if (waitingQueries.push(resolve) === 1) enqueue(giveQueryTurn);
  });
}

/** Whether a task will take its turn before an immediate that is set now. */
export function isTurnDue(): boolean {
  return waiting.length > 0;
}

function enqueue(task: () => void): void {
  waiting.push(task);
  if (!isScheduled) setImmediate(giveTurn);
  isScheduled = true;
}

function giveTurn(): void {
  waiting.shift()?.();
  isScheduled = waiting.length > 0;
  // Events that have arrived meanwhile are handled before the next call.
  if (isScheduled) setImmediate(giveTurn);
}

function giveQueryTurn(): void {
  waitingQueries.shift()!();
  if (waitingQueries.length > 0) enqueue(giveQueryTurn);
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
 * Returns a function to await in each round of a loop over a client's input, so that long work yields to other tasks. Pass the node's clock if
 * yielding changes more than the order of work.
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
