import { type Clock, systemClock, workMs } from './clock.ts';
import { getOrAdd } from './maps.ts';

const waiting: (() => void)[] = [];
/** The waiting queries of each user. The user who comes next is the first. */
const waitingQueries = new Map<string | undefined, (() => void)[]>();
/** Queries have deadlines, so they wait behind at most this many other tasks, however many scans and watches run. */
const tasksBeforeQueryMax = 2;
let isScheduled = false;

/**
 * Resolves in a later turn of the event loop. Each turn resolves one call only, so that many tasks that work in steps
 * do not add up to one long stall.
 */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => enqueue(resolve));
}

/**
 * Lets a query yield, like `nextTurn`. All waiting queries together take only one place in the queue of `nextTurn`. So
 * another task in that queue waits no longer for many queries than for one. Users take that place in rotation, so the
 * same holds for another user's query.
 */
export function nextQueryTurn(user?: string): Promise<void> {
  return new Promise((resolve) => {
    if (waitingQueries.size === 0) enqueue(giveQueryTurn, tasksBeforeQueryMax);
    getOrAdd(waitingQueries, user, () => []).push(resolve);
  });
}

/**
 * Whether any task is waiting in `nextTurn` or `nextQueryTurn`. If so, one of them resumes before a callback that is
 * passed to `setImmediate` now.
 */
export function isTurnDue(): boolean {
  return waiting.length > 0;
}

function enqueue(task: () => void, place = waiting.length): void {
  waiting.splice(place, 0, task);
  if (!isScheduled) setImmediate(giveTurn);
  isScheduled = true;
}

function giveTurn(): void {
  waiting.shift()?.();
  isScheduled = waiting.length > 0;
  // Resume the next task in a later turn of the event loop, so that I/O that has arrived meanwhile is handled first.
  if (isScheduled) setImmediate(giveTurn);
}

function giveQueryTurn(): void {
  const [user, queries] = waitingQueries.entries().next().value!;
  queries.shift()!();
  waitingQueries.delete(user);
  if (queries.length > 0) waitingQueries.set(user, queries);
  if (waitingQueries.size > 0) enqueue(giveQueryTurn, tasksBeforeQueryMax);
}

/** How long one task may keep the event loop from others. */
export const turnMs = 5;

/**
 * The amount of work to report to a `WorkBudget` for a step that has no size in bytes, such as one iteration of a loop.
 * A unit is the work on one byte.
 */
export const stepUnits = 1_024;

/**
 * A time budget for one slice of work, which starts when the object is created. A test's clock may count units of work
 * instead of time.
 */
export class WorkBudget {
  readonly #clock: Clock;
  readonly #endMs: number;

  constructor(clock: Clock, sliceMs = turnMs) {
    this.#clock = clock;
    this.#endMs = workMs(clock) + sliceMs;
  }

  /**
   * Records `units` of finished work. Returns true if time is left in the budget, and false if the caller should yield.
   */
  spend(units: number): boolean {
    return workMs(this.#clock, units) < this.#endMs;
  }
}

/**
 * The budget of the paced loop that has resumed in this turn, which other loops may use up. Otherwise, each of two
 * nested loops would take the other's pause for work, and both would pause at every step.
 */
const resumedBudgets = new WeakMap<Clock, WorkBudget>();

/**
 * Returns a function to await in each iteration of a long loop, such as one over a client's input. It yields to other
 * tasks after each `turnMs` of work. By default, it measures real time. Pass the node's clock if a yield can change the
 * outcome, for example by letting a write in, so that tests can control when it happens. With a `user`, the loop
 * waits among that user's queries.
 */
export function paced(clock = systemClock, user?: string): () => Promise<void> | undefined {
  let budget = new WorkBudget(clock);
  return () => {
    if (budget.spend(stepUnits) || resumedBudgets.get(clock)?.spend(0)) return undefined;
    return (user === undefined ? nextTurn() : nextQueryTurn(user)).then(() => {
      budget = new WorkBudget(clock);
      resumedBudgets.set(clock, budget);
      setImmediate(() => resumedBudgets.delete(clock));
    });
  };
}
