import type { Socket } from 'node:net';
import type { Clock } from '../../runtime/clock.ts';
import type { Logger } from '../../runtime/logger.ts';
import { deferred } from '../../runtime/promises.ts';
import { openChannel } from '../channel.ts';
import { Feeds } from '../copy/feeds.ts';
import { type Call, memoryMark, type Outcome, outcomeOf, type Question, type ToChild, type ToNode } from '../link.ts';
import { outOfMemory, SqlError } from '../sql-error.ts';
import type { ChildEvent, ChildOrder, Spawn } from './spawn.ts';

export type EndReason = 'idle' | 'room' | 'time' | 'memory' | 'crash' | 'stop';

/** A job as a `SqlProcess` sees it, with the callbacks by which the process reports events. */
export interface JobEvents {
  /** Whether the job keeps the pinned tables of a transaction. Otherwise it is a statement. */
  readonly isTransaction: boolean;
  /** How long ago the job's client last asked for rows or got some. It is 0 while a call is under way. */
  readonly unreadMs: number;
  /**
   * Called when the child process can begin to work on the job's call: the call has left the queue, and the process has
   * finished starting.
   */
  onRunning(): void;
  /** The call has finished copying tables, so its time limit applies again. */
  onWorking(): void;
  /**
   * Called when the SQL process has been blocked on PGlite for `ms`. `isHolder` says whether this job caused the wait.
   */
  onHeld(ms: number, isHolder: boolean): void;
  onReply(outcome: Outcome): void;
  onQuestion(question: Question): Promise<unknown>;
  onEnd(error: Error): void;
}

export interface SqlProcessOptions {
  readonly bytesMax: number;
  readonly idleMs: number;
  readonly spawn: Spawn;
  onEnd(reason: EndReason): void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * At most this many statements run concurrently in one SQL process. A statement that reads the log may take minutes, so
 * up to `readingMax` of those do not count. Neither do strays, which are canceled calls that have not stopped at once.
 * Once there are `straysMax` strays, new statements are refused. Each statement takes one of libuv's threads, and one
 * thread must stay free for short calls.
 */
const runningMax = 3;
const readingMax = 4;
export const straysMax = 8;
const threads = runningMax + readingMax + straysMax + 1;
/**
 * The limit holds for statements and for transactions apart, so that the statement which ends a transaction has room.
 */
const jobsMax = 100;
/**
 * If a canceled call is still running after this long, the SQL process is killed as soon as it has no other job. A call
 * usually stops within milliseconds, but it cannot be interrupted while DuckDB plans it, or inside one long call of a
 * DuckDB function.
 */
export const graceMs = 5_000;
/** A process with other jobs is killed only if it is stuck: it has a canceled call, and shows no life for this long. */
export const sharedGraceMs = 15_000;
/** The node repeats a cancellation at this interval until the call has stopped. */
export const remindEveryMs = 500;
const startWithinMs = 120_000;
const keptErrorChars = 4_000;

interface SentCall {
  readonly takesTurn: boolean;
  readsLog?: true;
  /** How long the call has gone on since it was canceled. */
  strayMs: number;
  cancelKill?: () => void;
}

/** One child process, as the node sees it. */
export class SqlProcess {
  readonly feeds = new Feeds();
  readonly #options: SqlProcessOptions;
  readonly #give: (order: ChildOrder) => void;
  /** The messages to send once the channel is open. The child sends nothing until it has received `begin`. */
  readonly #unsent: ToChild[] = [{ kind: 'begin' }];
  #send = (message: ToChild): void => void this.#unsent.push(message);
  readonly #closed = deferred();
  readonly #jobs = new Map<number, JobEvents>();
  /** The calls that are queued to be sent to the child, by job, the oldest first. */
  readonly #waiting = new Map<number, Call>();
  /**
   * The calls that the child process is working on, by the id of their job (one SQL statement). If a job is closed, a
   * timer watches its call, and may kill the child. `cancelKill` stops that timer.
   */
  readonly #sent = new Map<number, SentCall>();
  #lastJob = 0;
  /**
   * The total time for which the child has been blocked on PGlite, not counting the waits that canceled jobs caused.
   */
  #heldMs = 0;
  /** Counts the child's messages, and its watchdog's reports that it is not stuck. */
  #signsOfLife = 0;
  #errorOutput = '';
  #isReady = false;
  #isFull = false;
  #hasEnded = false;
  #cancelStart: () => void;
  #cancelIdle: () => void;

  constructor(options: SqlProcessOptions) {
    this.#options = options;
    this.#give = options.spawn(
      { bytesMax: options.bytesMax, threads, nodeId: process.pid },
      { onChannel: (socket) => this.#open(socket), onEvent: (event) => this.#note(event) },
    );
    this.#cancelStart = options.clock.after(startWithinMs, () => this.#crashed('it did not start in time'));
    this.#cancelIdle = options.clock.after(options.idleMs, () => void this.end('idle'));
  }

  get jobCount(): number {
    return this.#jobs.size;
  }

  /** How long no client has used any of the jobs. It is infinite if there is no job. */
  get unreadMs(): number {
    return Math.min(...[...this.#jobs.values()].map(({ unreadMs }) => unreadMs));
  }

  /** Returns the id of a new job. */
  open(events: JobEvents): number {
    const { isTransaction } = events;
    if ([...this.#jobs.values()].filter((job) => job.isTransaction === isTransaction).length >= jobsMax) {
      const what = isTransaction
        ? 'transactions with REPEATABLE READ'
        : 'statements that run, wait, or have rows left to read';
      const hint = `${isTransaction ? 'End transactions' : 'Close cursors'}, or try again later.`;
      throw new SqlError({ state: '53300', message: `Clients with these rights have ${jobsMax} ${what}.`, hint });
    }
    this.#cancelIdle();
    this.#jobs.set(++this.#lastJob, events);
    return this.#lastJob;
  }

  call(job: number, call: Call): void {
    this.#waiting.set(job, call);
    this.#sendWaiting();
  }

  /** Cancels the job's call, and frees its result. */
  close(job: number): void {
    if (!this.#jobs.delete(job) || this.#hasEnded) return;
    const { clock, idleMs } = this.#options;
    this.#waiting.delete(job);
    this.#send({ kind: 'close', job });
    if (this.#isReady) this.#killUnlessStopped(job);
    if (this.#jobs.size > 0) return;
    if (this.#isFull) void this.end('memory');
    else this.#cancelIdle = clock.after(idleMs, () => void this.end('idle'));
  }

  /** Kills the child, and fails its jobs with the error. Resolves when the child is gone. */
  end(reason: EndReason, error?: Error): Promise<void> {
    if (this.#hasEnded) return this.#closed.promise;
    this.#hasEnded = true;
    this.#cancelStart();
    this.#cancelIdle();
    for (const { cancelKill } of this.#sent.values()) cancelKill?.();
    this.#give({ kind: 'kill' });
    this.feeds.close();
    this.#options.onEnd(reason);
    for (const job of [...this.#jobs.values()]) job.onEnd(error!);
    return this.#closed.promise;
  }

  #sendWaiting(): void {
    const sent = [...this.#sent.values()].filter(({ takesTurn }) => takesTurn);
    const reading = sent.filter(({ readsLog, strayMs }) => readsLog && strayMs === 0).length;
    const strays = sent.filter(({ strayMs }) => strayMs > 0).length;
    let running = sent.length - Math.min(readingMax, reading) - Math.min(straysMax, strays);
    const hasNoTurnLeft = strays >= straysMax + runningMax;
    for (const [job, call] of this.#waiting) {
      const takesTurn = call.kind === 'run' || call.kind === 'next';
      if (takesTurn && (call.kind === 'run' ? strays >= straysMax : hasNoTurnLeft)) {
        this.#jobs.get(job)!.onEnd(tooManyStrays(strays));
        continue;
      }
      if (takesTurn && running++ >= runningMax) continue;
      this.#waiting.delete(job);
      this.#sent.set(job, { takesTurn, strayMs: 0 });
      this.#send({ kind: 'call', job, call });
      if (this.#isReady) this.#jobs.get(job)!.onRunning();
    }
  }

  #open(socket: Socket): void {
    this.#send = openChannel<ToChild, ToNode>(socket, (message) => this.#receive(message));
    for (const message of this.#unsent.splice(0)) this.#send(message);
  }

  #note(event: ChildEvent): void {
    if (event.kind === 'life') this.#signsOfLife += 1;
    else if (event.kind === 'held') this.#held(event.job, event.ms);
    else if (event.kind === 'errorOutput') this.#errorOutput = (this.#errorOutput + event.text).slice(-keptErrorChars);
    else {
      this.#crashed(event.cause);
      this.#closed.resolve();
    }
  }

  #held(holder: number, ms: number): void {
    if (holder < 0 || this.#jobs.has(holder)) this.#heldMs += ms;
    for (const [job, events] of this.#jobs) events.onHeld(ms, job === holder);
  }

  #receive(message: ToNode): void {
    if (this.#hasEnded) return;
    this.#signsOfLife += 1;
    if (message.kind === 'ready') {
      this.#isReady = true;
      this.#cancelStart();
      for (const job of this.#sent.keys()) {
        if (this.#jobs.has(job)) this.#jobs.get(job)!.onRunning();
        else this.#killUnlessStopped(job);
      }
      return;
    }
    const { job } = message;
    const events = this.#jobs.get(job);
    if (message.kind === 'working') events?.onWorking();
    else if (message.kind === 'reply') {
      this.#sent.get(job)?.cancelKill?.();
      this.#sent.delete(job);
      this.#isFull = message.health === 'full';
      events?.onReply(message.outcome);
      if (message.health === 'broken') this.#crashed('a statement has broken DuckDB');
      else this.#sendWaiting();
    } else if (events !== undefined) {
      const { question } = message;
      const sent = this.#sent.get(job);
      if (sent !== undefined && question.kind === 'log' && question.ask.kind === 'read') {
        sent.readsLog = true;
        this.#sendWaiting();
      }
      void outcomeOf(() => events.onQuestion(question)).then((outcome) =>
        this.#send({ kind: 'answer', job, id: message.id, outcome }),
      );
    }
  }

  /**
   * Repeats the cancellation of a job's call until the call stops, and kills the child if that takes too long. The
   * cancellation goes to the watchdog, because the child reads no message while it is blocked. `silentMs` is how long
   * the child has shown no sign of life.
   */
  #killUnlessStopped(job: number, silentMs = 0): void {
    const sent = this.#sent.get(job);
    if (sent === undefined) return;
    const signsBefore = this.#signsOfLife;
    const heldBeforeMs = this.#heldMs;
    this.#give({ kind: 'cancel', job });
    sent.cancelKill = this.#options.clock.after(remindEveryMs, () => {
      // Do not count an interval in which other work mostly blocked the child, because the call could not stop then.
      if (this.#heldMs - heldBeforeMs < remindEveryMs / 2) sent.strayMs += remindEveryMs;
      const strays = [...this.#sent.values()].filter(({ takesTurn, strayMs }) => takesTurn && strayMs > 0).length;
      const stuckMs = this.#signsOfLife === signsBefore ? silentMs + remindEveryMs : 0;
      const isDue = this.#jobs.size === 0 && (sent.strayMs >= graceMs || strays >= straysMax);
      if (isDue || stuckMs >= sharedGraceMs) return this.#killForTime();
      this.#killUnlessStopped(job, stuckMs);
      this.#sendWaiting();
    });
  }

  #killForTime(): void {
    const message =
      'The SQL process was ended, because a statement went on after it was canceled or had passed BITACORA_SQL_TIMEOUT_MS.';
    this.#options.logger.warn(message);
    void this.end('time', new SqlError({ state: '57P02', message, hint: 'Run your statement again.' }));
  }

  #crashed(cause: string): void {
    if (this.#hasEnded) return;
    const { bytesMax, logger } = this.#options;
    if (this.#errorOutput.includes(memoryMark)) {
      const error = outOfMemory(bytesMax);
      logger.warn(`${error.message} It was ended.`);
      return void this.end('memory', error);
    }
    const message = `The SQL process has ended unexpectedly (${cause}).`;
    logger.error({ output: this.#errorOutput }, message);
    const hint = 'Run the statement again. If that fails too, see the log of the node.';
    void this.end('crash', new SqlError({ state: '57P02', message, hint }));
  }
}

function tooManyStrays(count: number): SqlError {
  const message = `${count} canceled statements of clients with these rights have not stopped yet.`;
  const hint =
    'Try again later. They are ended as soon as these clients have no other statement, cursor or transaction.';
  return new SqlError({ state: '53300', message, hint });
}
