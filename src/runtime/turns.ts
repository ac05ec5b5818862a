// Long work shares the event loop with look-ups by one rule. In each turn of the loop, work that has just arrived may
// take `turnMs` in all, and one waiting task gets a *slice*. So a look-up waits no longer for many tasks than for one.

import { type Clock, systemClock, workMs } from './clock.ts';
import { getOrAdd } from './maps.ts';

/** The longest slice, and the time that newly arrived work may take in one turn. */
export const turnMs = 5;
/** The length of a slice beside light traffic. */
export const sliceMsMin = 0.5;
/** The length of the first slice of `SlicedWork`. Most work ends within it, and so never waits for a turn. */
export const firstSliceMs = 2;
/**
 * Node.js accepts only one connection in each round of its loop, so a slice in each round would hold up the last of
 * many new connections. A turn therefore goes on while connections arrive, for at most this long.
 */
export const acceptingMsMax = 20;
/** After this long without any I/O, nobody seems to wait. Slices then last `firstSliceMs`, which is cheaper. */
export const quietMs = 20;

/**
 * The amount of work to report to a `WorkBudget` for a step that has no size in bytes, such as one iteration of a loop.
 * A unit is the work on one byte.
 */
export const stepUnits = 1_024;

/** Resumes a task. It gets `leftMs` if it takes over the rest of another task's slice. */
type Resume = (leftMs?: number) => void;

/** Queues of waiting tasks, which are served in rotation. */
class Rotation<Key> {
  /** The queue that comes next is the first. None is empty. */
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
 * Each kind of work has a queue of its own. So records are applied, and queries end, however many scans, watches and
 * builds are waiting.
 */
type Kind = 'records' | 'queries' | 'others';
const waiting = new Rotation<Kind>();
/** Users get the turns of the kind `queries` in rotation. */
const waitingQueries = new Rotation<string | undefined>();

/** The current turn. It exists only while there is long work, or connections arrive. */
let turn: Turn | undefined;
/** The length of the latest slice, and the time at which it was meant to end, by `performance.now()`. */
let slice = { ms: sliceMsMin, endMs: 0 };
/**
 * The end of the slice that followed the last turn with many connections. No turn waits for connections until then.
 * Otherwise, a steady stream of them would let only one task resume in `acceptingMsMax`, however short it is.
 */
let sharedEndMs = 0;
/** The event loop's count of I/O events, and the time at which it was seen to change. */
let io = { events: 0, atMs: 0 };

interface Turn {
  readonly beganMs: number;
  /** The time that first slices have taken in this turn. Nodes in a test have different clocks. */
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
  // Node.js 21 and early versions of 22 have no such count. NaN equals nothing, so they are never quiet.
  const events = performance.nodeTiming.uvMetricsInfo?.events ?? Number.NaN;
  if (events !== io.events) io = { events, atMs: nowMs };
  // A slice lasts as long as the requests before it did. Otherwise heavy reads would leave too little time to catch up.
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
 * Lets a query yield, like `nextTurn`. Another kind of task waits no longer for many queries than for one, and the same
 * holds for another user's query.
 */
export function nextQueryTurn(user?: string): Promise<void> {
  return new Promise((resolve) => wait('queries', user, () => resolve()));
}

/** Whether any task is waiting for a turn. If so, a callback of `setImmediate` will probably run after its slice. */
export function isTurnDue(): boolean {
  return !waiting.isEmpty;
}

/** Notes that a server has accepted a connection, behind which others may be waiting. */
export function noteConnection(): void {
  const current = currentTurn();
  current.connections += 1;
  current.isAccepting = true;
}

/**
 * A time budget for one slice of work, which starts when the object is created. Take a step before asking it, so that
 * each slice makes progress. A test's clock gets slices of a fixed length, and may count units of work instead of time.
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

  /** The time since the slice began. It is at least `sliceMsMin`, so that a sum of idle slices grows too. */
  get spentMs(): number {
    return Math.max(sliceMsMin, workMs(this.#clock) - this.#beganMs);
  }
}

/**
 * The slices of a work that arrives from a socket and is usually short: a query, or fetched records. Call `begin`, and
 * await `next` whenever that or `spend` returns false. Call `end` in any case.
 */
export class SlicedWork {
  readonly #clock: Clock;
  readonly #kind: Kind;
  readonly #user: string | undefined;
  #budget: WorkBudget | undefined;
  /** The turn to which the current slice is charged, if it is the first. */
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

  /** Gives the rest of the slice to the next work of this kind, so that short ones do not need a turn each. */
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
 * Paces a loop of a request, such as one over a client's input. Its first slice lasts `turnMs`. By default, it measures
 * real time. Pass the node's clock if a yield can change the outcome, for example by letting a write in, so that tests
 * can control when it happens. With a `user`, the loop waits among that user's queries.
 */
export function paced(clock = systemClock, user?: string): Pace {
  return pacedAfter(turnMs, clock, user);
}

/** Paces a loop for which no request waits. It has no first slice, because many tables may begin one at once. */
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
