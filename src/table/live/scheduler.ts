import { type Clock, DeadlineTimer, workMs } from '../../runtime/clock.ts';
import { addToCount } from '../../runtime/maps.ts';
import { nextQueryTurn, stepUnits, WorkBudget } from '../../runtime/turns.ts';
import { TurnQueue } from './turn-queue.ts';

/**
 * The fraction of the main thread's time that live queries may use on average. They get this much even on a busy
 * thread. Quick queries may use idle time in addition.
 */
const share = 0.25;
/** The quickest runs may use this fraction besides, unless other nodes do their work. */
const quickShare = 0.25;
/**
 * Runs of live queries wait in separate queues, by their expected duration. Once a run has waited this long in the
 * queue for the quickest queries, that queue may exceed its time budget by using the thread's idle time.
 */
const lateMs = 25;
/**
 * Live queries may use the thread's idle time only as far as the thread is idle for more than this fraction of the
 * time. Even a fully loaded node is idle for about this fraction, in the gaps between sending a response and getting
 * the client's next request.
 */
const idleReserve = 0.2;
/**
 * When the quickest live queries are overdue (see `lateMs`), each millisecond of idle time beyond `idleReserve` earns
 * their queue this many milliseconds of extra run time.
 */
const idleWorth = 3;
/**
 * A queue of live queries may exceed its time budget by this much before it must pause. A burst of changes or a garbage
 * collection then causes no delay.
 */
const debtMsMax = 25;
/**
 * Finding the queries that changes affect may exceed its time budget by this much. Beyond it, all queries lose their
 * kept results and run again, which costs far more than a burst of changes or a garbage collection.
 */
const siftingDebtMsMax = 250;
/** The scheduler starts one run of a live query after another for this long, and then yields to the event loop. */
const turnMs = 2;
/**
 * The scheduler has several queues, called *lanes*, for jobs that take about equally long. Each number is the longest
 * expected run time in one lane.
 */
const laneBoundsMs = [5, 50, 500, 5_000];
/**
 * New live queries get their first run one after another. If such a run takes longer than this, the next new query
 * starts without waiting for it to end.
 */
const firstBoundMs = 20;
/**
 * Caps the time that one run is charged against the live queries' time budget if the run waits for other nodes. Without
 * the cap, one slow node could use up the budget for minutes. For a query that usually takes long, the cap is twice its
 * expected duration, if that is more.
 */
const usualWaitMsMax = 100;
/** The scheduler takes turns with the users of queries under this name. */
const schedulerName = 'live results';
/** The weight of the latest run in the moving average that gives a job's expected time. */
const weightOfLastRun = 0.25;

/** A task that the scheduler runs repeatedly, such as a live query. Only the scheduler changes its fields. */
export class ScheduledJob {
  /**
   * Runs the job once, and must not reject. It resolves with true if other nodes did the work. The time spent waiting
   * for those nodes then counts against the live queries' time budget, in addition to this thread's own work.
   */
  readonly work: () => Promise<boolean>;
  /** The jobs of different users take turns. */
  readonly user: string | undefined;
  runs = 0;
  expectedMs = 0;
  /** Whether the next run only updates a kept result. Such runs have an expected time of their own. */
  isLight = false;
  lightMs = 0;
  /** Whether the job has to run. If it is running now, it runs again afterwards. */
  isDue = false;
  /** The time at which the job entered its queue. */
  queuedMs = 0;

  constructor(work: () => Promise<boolean>, user?: string) {
    this.work = work;
    this.user = user;
  }
}

interface Account {
  /**
   * The run time that this account has used and that the time budget has not covered yet. The account's work pauses
   * while this exceeds `debtMsMax`. All accounts together earn `share` ms for each ms that passes. Each queue of live
   * queries has an account, and so has the work of finding the queries that a change affects.
   */
  debtMs: number;
  /** The parts of the debt that come from each user's long runs. A user does not wait for larger parts than its own. */
  readonly owedMs: Map<ScheduledJob['user'], number>;
}

interface Lane extends Account {
  readonly boundMs: number;
  readonly queue: TurnQueue<ScheduledJob>;
  running: number;
  readonly runningByUser: Map<ScheduledJob['user'], number>;
  /** The number of running jobs that are waiting in `letOthersRun`. */
  yielding: number;
  lastStartMs: number;
}

/**
 * Limits live queries to a quarter of a busy main thread. Jobs wait in lanes by their expected duration. The time of
 * each run is added to its lane's debt, and a lane pauses while its debt is too high. The lanes in debt share the
 * quarter equally, so slow queries cannot starve quick ones. Quick queries get a further quarter, and also use idle
 * time when they are overdue. Within a lane, users take turns. See docs/adr/0032-live-results.md.
 */
export class Scheduler {
  /**
   * The total time that has counted against the live queries' time budget. It covers each query's runs from the second
   * on, and the time spent on finding the queries that a change affects.
   */
  usedMs = 0;
  runs = 0;
  readonly #clock: Clock;
  readonly #busyMs: () => number;
  /**
   * The queue for the first run of each job. First runs do not count against the time budget, because the client could
   * as well send an ordinary query.
   */
  readonly #firstRuns = newLane(firstBoundMs);
  readonly #paying = laneBoundsMs.map(newLane);
  readonly #quickest = this.#paying[0]!;
  readonly #lanes = [this.#firstRuns, ...this.#paying];
  /**
   * Tracks the time spent on *sifting*, which is finding out which live queries a change affects. Sifting shares the
   * time budget with the queries' runs.
   */
  readonly #sifting: Account = { debtMs: 0, owedMs: new Map() };
  readonly #accounts = [this.#sifting, ...this.#paying];
  /** The lane in which each running job has started. */
  readonly #running = new Map<ScheduledJob, Lane>();
  readonly #timer: DeadlineTimer;
  #repaidMs: number;
  /** How long the event loop had been busy in total when `#repay` last ran. */
  #repaidBusyMs: number;
  /**
   * Whether the queue for the quickest live queries may exceed its time budget when this thread is idle. It is false if
   * the latest query in that queue was answered by other nodes, as with SHARD. Extra runs would then load those nodes,
   * which may be busy although this one is idle.
   */
  #usesIdleTime = true;
  #turn!: WorkBudget;
  #waitsForTurn = false;
  #lastLane = 0;
  /**
   * A clock that measures one job's part of the event loop's busy time. While n jobs are running, it advances by 1/n of
   * the busy time.
   */
  #sharedMs = 0;
  #sharedUntilMs = 0;

  constructor(clock: Clock, busyMs = (): number => clock.workMs?.(0) ?? eventLoopBusyMs()) {
    this.#clock = clock;
    this.#busyMs = busyMs;
    this.#repaidMs = clock.monotonicMs();
    this.#repaidBusyMs = busyMs();
    this.#timer = new DeadlineTimer(clock, () => {
      this.#wake();
      return Number.POSITIVE_INFINITY;
    });
  }

  /** Schedules another run of the job. The run never starts within this call. */
  request(job: ScheduledJob, isLight = false): void {
    if (isLight !== job.isLight) this.cancel(job);
    job.isLight = isLight;
    job.isDue = true;
    if (this.#running.has(job)) return;
    this.#enqueue(job);
    this.#wake();
  }

  cancel(job: ScheduledJob): void {
    job.isDue = false;
    this.#laneOf(job).queue.delete(job);
  }

  /**
   * Pauses the calling job, so that other jobs that are due can run first. The caller resumes when those jobs have
   * ended or are waiting for I/O, or when the scheduler's time in this turn of the event loop is used up.
   */
  async letOthersRun(job: ScheduledJob): Promise<void> {
    if (!this.#turn.spend(stepUnits)) return;
    const lane = this.#running.get(job)!;
    // Let the other due jobs run until the next tick, which comes once no microtask is left. By then, each job that has
    // started has ended, has paused in this method too, or is waiting for something else.
    const tick = new Promise((resolve) => process.nextTick(resolve));
    lane.yielding += 1;
    this.#startNext();
    await tick;
    lane.yielding -= 1;
  }

  /** Whether the time budget still allows checking which queries each change affects. */
  get maySift(): boolean {
    if (this.#sifting.debtMs > siftingDebtMsMax) this.#repay();
    return this.#sifting.debtMs <= siftingDebtMsMax;
  }

  /**
   * Runs `look`, which finds the queries that a change affects, and counts its time against the live queries' share of
   * the thread.
   */
  sift(look: () => void): void {
    const startMs = workMs(this.#clock);
    look();
    const costMs = workMs(this.#clock, stepUnits) - startMs;
    this.#sifting.debtMs += costMs;
    this.usedMs += costMs;
  }

  #laneOf(job: ScheduledJob, isLight = job.isLight): Lane {
    if (job.runs === 0) return this.#firstRuns;
    const expectedMs = isLight ? job.lightMs : job.expectedMs;
    return this.#paying.find(({ boundMs }) => expectedMs <= boundMs) ?? this.#paying.at(-1)!;
  }

  #enqueue(job: ScheduledJob): void {
    if (this.#laneOf(job).queue.add(job)) job.queuedMs = this.#clock.monotonicMs();
  }

  #wake(): void {
    if (this.#waitsForTurn) return;
    this.#waitsForTurn = true;
    // The scheduler may start only one job in a turn, so it must not wait behind every scan and watch.
    void nextQueryTurn(schedulerName).then(() => {
      this.#waitsForTurn = false;
      this.#turn = new WorkBudget(this.#clock, turnMs);
      this.#startNext();
    });
  }

  /** Starts one job at most, so that quick jobs do not overlap, and each is timed by itself. */
  #startNext(): void {
    const nowMs = this.#repay();
    let waitMs = Number.POSITIVE_INFINITY;
    for (let i = 1; i <= this.#lanes.length; i += 1) {
      const at = (this.#lastLane + i) % this.#lanes.length;
      const lane = this.#lanes[at]!;
      const rate = lane === this.#quickest && this.#usesIdleTime ? share + quickShare : share;
      const blocking = lane.running - lane.yielding;
      for (const job of lane.queue.heads()) {
        // A queue (`lane`) normally starts its next job when its running jobs have ended. But it waits at most
        // `boundMs` for each of them, so that a job that is slow or waits for the schema registry cannot block the
        // queue. All jobs of another user count as one. Jobs that have paused in `letOthersRun` are not waited for.
        const own = lane.runningByUser.get(job.user) ?? 0;
        const awaited = Math.min(blocking, lane.runningByUser.size + Math.max(0, own - 1));
        const blockedMs = awaited === 0 ? 0 : lane.lastStartMs + awaited * lane.boundMs - nowMs;
        const ownMs = lane.owedMs.get(job.user) ?? 0;
        let { debtMs } = lane;
        for (const ms of lane.owedMs.values()) if (ms > ownMs) debtMs -= ms;
        const restMs = Math.max(blockedMs, (debtMs - debtMsMax) / rate);
        if (restMs <= 0) {
          this.#lastLane = at;
          void this.#run(lane, job, nowMs);
          this.#wake();
          return;
        }
        waitMs = Math.min(waitMs, restMs);
        // No later user would wait less.
        if (own <= 1 && ownMs === 0) break;
      }
    }
    this.#timer.watch(nowMs + Math.ceil(waitMs));
  }

  async #run(lane: Lane, job: ScheduledJob, startMs: number): Promise<void> {
    const { isLight } = job;
    const sharedBeforeMs = this.#shareBusyTime();
    lane.queue.take(job);
    lane.running += 1;
    addToCount(lane.runningByUser, job.user, 1);
    this.#running.set(job, lane);
    lane.lastStartMs = startMs;
    job.isDue = false;
    const beforeMs = workMs(this.#clock);
    const countsWaits = await job.work();
    const goesOn = this.#turn.spend(stepUnits);
    // Measure the run's cost as the time for which the event loop was busy, divided among the jobs that ran at once.
    // Other requests that were served during the run count against the job too. A higher cost makes the job's queue
    // pause for longer, so slow live queries run less often on a busy node.
    const busyMs = this.#shareBusyTime() - sharedBeforeMs;
    const costMs = countsWaits ? workMs(this.#clock) - beforeMs : busyMs;
    // If this run of a live query waited for other nodes, cap the time that is charged for it. The query's queue pauses
    // in proportion to `chargedMs`. When a node restarts, all live queries wait for it together, and charging each wait
    // in full would stop live results for minutes.
    const chargedMs = countsWaits ? Math.min(costMs, Math.max(usualWaitMsMax, 2 * job.expectedMs)) : costMs;
    if (lane === this.#quickest) this.#usesIdleTime = !countsWaits;
    lane.running -= 1;
    addToCount(lane.runningByUser, job.user, -1);
    this.#running.delete(job);
    if (!isLight) job.runs += 1;
    this.runs += 1;
    // Update the moving average of the job's run time. The second run replaces the average altogether, because the
    // first run may have built columns, and so says little about later ones.
    if (isLight) job.lightMs += (costMs - job.lightMs) * weightOfLastRun;
    else job.expectedMs += (costMs - job.expectedMs) * (job.runs <= 2 ? 1 : weightOfLastRun);
    if (job.runs > 1) {
      charge(this.#laneOf(job, isLight), job.user, chargedMs);
      this.usedMs += chargedMs;
    }
    if (job.isDue) this.#enqueue(job);
    if (goesOn) this.#startNext();
    else this.#wake();
  }

  /**
   * Divides the event loop's busy time since the last call equally among the running jobs. Adds one job's share to a
   * running total, and returns the total. Call this just before a job begins and just before it ends. The difference
   * between the two totals is that job's busy time.
   */
  #shareBusyTime(): number {
    const busyMs = this.#busyMs();
    const running = this.#lanes.reduce((sum, lane) => sum + lane.running, 0);
    if (running > 0) this.#sharedMs += (busyMs - this.#sharedUntilMs) / running;
    this.#sharedUntilMs = busyMs;
    return this.#sharedMs;
  }

  /**
   * Credits the time budget that live queries have earned since the last call, and returns the current time. They earn
   * `share` ms for each ms that passes. The credit is divided equally among the accounts that have used more time than
   * they have earned (`debtMs`). If an account needs less than its part, the others get the remainder.
   */
  #repay(): number {
    const nowMs = this.#clock.monotonicMs();
    const busyMs = this.#busyMs();
    const passedMs = nowMs - this.#repaidMs;
    let earnedMs = passedMs * share;
    const spareMs = passedMs * (1 - idleReserve) - (busyMs - this.#repaidBusyMs);
    if (this.#usesIdleTime) this.#quickest.debtMs = Math.max(0, this.#quickest.debtMs - passedMs * quickShare);
    const [oldest] = this.#quickest.queue.heads();
    if (this.#usesIdleTime && spareMs > 0 && oldest !== undefined && nowMs - oldest.queuedMs > lateMs) {
      this.#quickest.debtMs = Math.max(0, this.#quickest.debtMs - idleWorth * spareMs);
    }
    this.#repaidMs = nowMs;
    this.#repaidBusyMs = busyMs;
    const owing = this.#accounts.filter(({ debtMs }) => debtMs > 0).sort((a, b) => a.debtMs - b.debtMs);
    for (const [i, account] of owing.entries()) {
      const partMs = Math.min(account.debtMs, earnedMs / (owing.length - i));
      account.debtMs -= partMs;
      earnedMs -= partMs;
      repayUsers(account, partMs);
    }
    return nowMs;
  }
}

function charge(lane: Lane, user: ScheduledJob['user'], ms: number): void {
  if (ms > debtMsMax) addToCount(lane.owedMs, user, ms);
  lane.debtMs += ms;
}

/** Each debtor gets at least as much as all short runs, so that it runs again however busy the others are. */
function repayUsers({ debtMs, owedMs }: Account, repaidMs: number): void {
  if (owedMs.size === 0) return;
  const excessMs = [...owedMs.values()].reduce((sum, ms) => sum + ms, -debtMs);
  const eachMs = Math.max(repaidMs / (owedMs.size + 1), excessMs / owedMs.size);
  for (const [user, ms] of owedMs) {
    const leftMs = Math.min(debtMs, ms - eachMs);
    if (leftMs > 0) owedMs.set(user, leftMs);
    else owedMs.delete(user);
  }
}

function newLane(boundMs: number): Lane {
  return {
    boundMs,
    queue: new TurnQueue(),
    debtMs: 0,
    owedMs: new Map(),
    running: 0,
    runningByUser: new Map(),
    yielding: 0,
    lastStartMs: 0,
  };
}

/** Returns the milliseconds for which the event loop has been busy. */
const eventLoopBusyMs = (): number => performance.now() - performance.nodeTiming.idleTime;
