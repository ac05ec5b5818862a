// This file shares the event loop between long work and look-ups. A *turn* is usually one round of the loop. In each
// turn, newly arrived work may take `turnMs` in all, and one waiting task may run for a short time, called a *slice*.
// Many waiting tasks therefore delay a look-up no more than one does.

import { type Clock, systemClock, workMs } from './clock.ts';
import { getOrAdd } from './maps.ts';

/** The longest slice, and the time that newly arrived work may take in one turn. */
export const turnMs = 5;
/** The shortest slice. Slices have this length while other traffic is light. */
export const sliceMsMin = 0.5;
/** The length of the first slice of `SlicedWork`. Most work ends within it, and so never waits for a turn. */
export const firstSliceMs = 2;
/**
 * The longest time for which a turn is extended while new connections arrive. Node.js accepts only one connection in
 * each round of its loop, so a slice in each round would hold up the last of many new connections.
 */
export const acceptingMsMax = 20;
/** After this long without I/O, probably no client is waiting. Slices then grow to `firstSliceMs`, which is cheaper. */
export const quietMs = 20;

/**
 * The amount of work to report to a `WorkBudget` for a step that has no size in bytes, such as one iteration of a loop.
 * A unit is the work on one byte.
 */
export const stepUnits = 1_024;

/** Resumes a waiting task. `leftMs` is set if the task takes over the rest of another task's slice. */
type Resume = (leftMs?: number) => void;

/** Queues of waiting tasks, which are served in rotation. */
class Rotation<Key> {
  /** The queues, in the order in which they will be served. An empty queue is removed. */
  readonly #queues = new Map<Key, Resume[]>();

  get isEmpty(): boolean {
    return this.#queues.size === 0;
  }

  add(key: Key, resume: Resume): void {
    getOrAdd(this.#queues, key, () => []).push(resume);
  }

  /** Resumes the first task of the queue `key`, or by default of the queue that comes next. */
  resume(leftMs?: number, key = this.#queues.keys().next().value as Key): void {
    const queue = this.#queues.get(key);
    if (queue === undefined) return;
    const resume = queue.shift()!;
    this.#queues.delete(key);
    if (queue.length > 0) this.#queues.set(key, queue);
    resume(leftMs);
  }
}

/**
 * The kinds of waiting work. Each has its own queue, so that records are applied and queries finish however many scans,
 * watches and builds are waiting.
 */
type Kind = 'records' | 'queries' | 'others';
const waiting = new Rotation<Kind>();
/** The waiting queries, in one queue for each user. The users share the turns for queries in rotation. */
const waitingQueries = new Rotation<string | undefined>();

/** The current turn. It exists only while there is long work, or connections arrive. */
let turn: Turn | undefined;
/** The length of the latest slice, and the time at which it was meant to end, by `performance.now()`. */
let slice = { ms: sliceMsMin, endMs: 0 };
/**
 * Until this time, no turn is extended for new connections. It is the end of the slice after the last turn that had
 * several connections. Without it, a steady stream of connections would let only one task resume in each
 * `acceptingMsMax`, however short that task is.
 */
let sharedEndMs = 0;
/** The event loop's count of I/O events, and the time at which it was seen to change. */
let io = { events: 0, atMs: 0 };

interface Turn {
  readonly beganMs: number;
  /** The time that the first slices of `SlicedWork` have taken in this turn, by clock. Each test node has its own. */
  readonly spentMs: Map<Clock, number>;
  connections: number;
  /** Whether a connection has arrived in this round of the event loop. */
  isAccepting: boolean;
}

function currentTurn(): Turn {
  if (turn === undefined) {
    turn = { beganMs: performance.now(), spentMs: new Map(), connections: 0, isAccepting: false };
    setImmediate(endTurn, turn);
  }
  return turn;
}

function endTurn(ending: Turn): void {
  const nowMs = performance.now();
  if (ending.isAccepting && nowMs >= sharedEndMs && nowMs - ending.beganMs < acceptingMsMax) {
    ending.isAccepting = false;
    setImmediate(endTurn, ending);
    return;
  }
  turn = undefined;
  if (waiting.isEmpty) return;
  const ms = sliceMsAt(nowMs, ending);
  slice = { ms, endMs: nowMs + ms };
  if (ending.connections > 1) sharedEndMs = slice.endMs;
  waiting.resume();
  if (!waiting.isEmpty) currentTurn();
}

function sliceMsAt(nowMs: number, { beganMs }: Turn): number {
  // Node.js 21 and early versions of 22 do not count I/O events. NaN equals nothing, so there I/O always seems recent.
  const events = performance.nodeTiming.uvMetricsInfo?.events ?? Number.NaN;
  if (events !== io.events) io = { events, atMs: nowMs };
  // Make the slice as long as the time that requests have just taken. Otherwise, heavy reads would leave the waiting
  // tasks too little time to catch up.
  const othersMs = nowMs - Math.max(beganMs, slice.endMs);
  return Math.min(turnMs, Math.max(nowMs - io.atMs < quietMs ? sliceMsMin : firstSliceMs, othersMs));
}

function wait(kind: Kind, user: string | undefined, resume: Resume): void {
  if (kind === 'queries') waitingQueries.add(user, resume);
  waiting.add(kind, kind === 'queries' ? resumeQuery : resume);
  currentTurn();
}

function resumeQuery(leftMs?: number): void {
  waitingQueries.resume(leftMs);
}

/**
 * Resolves in a later turn of the event loop. Each turn resolves one call only, so that many tasks that work in steps
 * do not add up to one long stall.
 */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => wait('others', undefined, () => resolve()));
}

/**
 * Lets a query yield, like `nextTurn`. Queries share their turns, so many of them delay other kinds of task no more
 * than one does. Likewise, one user's many queries delay another user's query no more than one does.
 */
export function nextQueryTurn(user?: string): Promise<void> {
  return new Promise((resolve) => wait('queries', user, () => resolve()));
}

/** Whether any task is waiting for a turn. If so, a new `setImmediate` callback probably runs after that task. */
export function isTurnDue(): boolean {
  return !waiting.isEmpty;
}

/** Notes that a server has accepted a connection. This may extend the turn, because more connections may be queued. */
export function noteConnection(): void {
  const current = currentTurn();
  current.connections += 1;
  current.isAccepting = true;
}

/**
 * A time budget for one slice of work, which starts when the object is created. Do a step of work before calling
 * `spend`, so that each slice makes progress. With a test's clock, slices have a fixed length, and the clock may count
 * units of work instead of time.
 */
export class WorkBudget {
  readonly #clock: Clock;
  readonly #beganMs: number;
  readonly #endMs: number;

  constructor(clock: Clock, sliceMs = clock === systemClock ? slice.ms : firstSliceMs) {
    this.#clock = clock;
    this.#beganMs = workMs(clock);
    this.#endMs = this.#beganMs + sliceMs;
  }

  /**
   * Records `units` of finished work. Returns true if time is left in the budget, and false if the caller should yield.
   */
  spend(units: number): boolean {
    return workMs(this.#clock, units) < this.#endMs;
  }

  get leftMs(): number {
    return this.#endMs - workMs(this.#clock);
  }

  /** The time since the slice began. It is at least `sliceMsMin`, so that even idle slices add to a caller's total. */
  get spentMs(): number {
    return Math.max(sliceMsMin, workMs(this.#clock) - this.#beganMs);
  }
}

/**
 * Divides into slices a task that arrives from a socket and is usually short, such as a query or fetched records. Call
 * `begin` first. Whenever `begin` or `spend` returns false, await `next`. Always call `end` afterwards.
 */
export class SlicedWork {
  readonly #clock: Clock;
  readonly #kind: Kind;
  readonly #user: string | undefined;
  #budget: WorkBudget | undefined;
  /** The turn to which the first slice is charged. It is set only during that slice. */
  #firstTurn: Turn | undefined;

  constructor(clock: Clock, kind: 'records' | 'queries', user?: string) {
    this.#clock = clock;
    this.#kind = kind;
    this.#user = user;
  }

  /** Begins the first slice now. Returns false if other work has used this turn up, or if connections are queuing. */
  begin(): boolean {
    const current = currentTurn();
    if (current.connections > 1 || (current.spentMs.get(this.#clock) ?? 0) >= turnMs) return false;
    this.#firstTurn = current;
    this.#budget = new WorkBudget(this.#clock, firstSliceMs);
    return true;
  }

  /** Works like `WorkBudget.spend`, for the current slice. */
  spend(units: number): boolean {
    return this.#budget!.spend(units);
  }

  /** Waits for `event` if there is one, and then for the next slice. */
  async next(event?: Promise<unknown>): Promise<void> {
    this.#endSlice();
    if (event !== undefined) await event;
    const leftMs = await new Promise<number | undefined>((resolve) => wait(this.#kind, this.#user, resolve));
    this.#budget = new WorkBudget(this.#clock, leftMs);
  }

  /** Ends the task. The next waiting task of its kind gets the rest of the slice, so short tasks can share a turn. */
  end(): void {
    const leftMs = this.#firstTurn === undefined ? (this.#budget?.leftMs ?? 0) : 0;
    this.#endSlice();
    if (leftMs > 0) waiting.resume(leftMs, this.#kind);
  }

  #endSlice(): void {
    const spentMs = this.#firstTurn?.spentMs;
    spentMs?.set(this.#clock, (spentMs.get(this.#clock) ?? 0) + firstSliceMs - this.#budget!.leftMs);
    this.#firstTurn = undefined;
    this.#budget = undefined;
  }
}

/**
 * The budget of the paced loop that has resumed in this turn, which other loops may use up. Otherwise, each of two
 * nested loops would take the other's pause for work, and both would pause at every step.
 */
const resumedBudgets = new WeakMap<Clock, WorkBudget>();

/** A function to await in each iteration of a long loop. It yields to other tasks when the slice is used up. */
export type Pace = () => Promise<void> | undefined;

/**
 * Paces a loop within a request, such as one over a client's input. The first slice lasts `turnMs`. By default, slices
 * are measured in real time. Pass the node's clock if a yield can change the outcome, for example by letting a write
 * in, so that tests can control when it yields. With a `user`, the loop waits among that user's queries.
 */
export function paced(clock = systemClock, user?: string): Pace {
  return pacedAfter(turnMs, clock, user);
}

/** Paces a loop for which no request waits. It yields at once, because many tables may begin such a loop together. */
export function pacedInBackground(): Pace {
  return pacedAfter(0, systemClock);
}

function pacedAfter(firstMs: number, clock: Clock, user?: string): Pace {
  let budget = new WorkBudget(clock, firstMs);
  return () => {
    if (budget.spend(stepUnits) || resumedBudgets.get(clock)?.spend(0)) return undefined;
    return (user === undefined ? nextTurn() : nextQueryTurn(user)).then(() => {
      budget = new WorkBudget(clock);
      resumedBudgets.set(clock, budget);
      setImmediate(() => resumedBudgets.delete(clock));
    });
  };
}
