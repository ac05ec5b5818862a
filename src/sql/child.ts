// The entry point of the child process in which a node runs SQL. When run by itself, without a node, it only creates
// the cache of PGlite's files and exits. The Dockerfile runs it that way to put the cache into the image.
import { Socket } from 'node:net';
import { setFlagsFromString } from 'node:v8';
import { optimizeOnlyHotCode } from '../runtime/optimizer.ts';
import { type Cancelable, runningJob } from './cancellation.ts';
import { Postgres } from './catalogue/postgres.ts';
import { channelFd, openChannel } from './channel.ts';
import type { Task } from './child/duck.ts';
import { Engine } from './child/engine.ts';
import { startWatchdog, type Watchdog } from './child/watchdog.ts';
import { canceled, errorOf, type Outcome, outcomeOf, type Question, type ToChild, type ToNode } from './link.ts';

/**
 * Represents one running statement (a job) inside the SQL process. It sends the job's requests, such as for rows, to
 * the node, and matches the replies.
 */
class ChildJob implements Task, Cancelable {
  readonly id: number;
  readonly #watchdog: Watchdog;
  readonly #ending = new AbortController();
  readonly #questions = new Map<number, (outcome: Outcome) => void>();
  #lastQuestion = 0;
  #isCanceled = false;

  constructor(id: number, watchdog: Watchdog) {
    this.id = id;
    this.#watchdog = watchdog;
  }

  get isCanceled(): boolean {
    this.#isCanceled ||= this.#watchdog.isCanceled(this.id);
    return this.#isCanceled;
  }

  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  ask<T>(question: Question): Promise<T> {
    return new Promise((resolve, reject) => {
      this.signal.throwIfAborted();
      const id = ++this.#lastQuestion;
      this.#questions.set(id, (outcome) =>
        'value' in outcome ? resolve(outcome.value as T) : reject(errorOf(outcome)),
      );
      send({ kind: 'question', job: this.id, id, question });
    });
  }

  onWorking(): void {
    send({ kind: 'working', job: this.id });
  }

  answer(id: number, outcome: Outcome): void {
    this.#questions.get(id)?.(outcome);
    this.#questions.delete(id);
  }

  close(): void {
    const error = canceled();
    this.#isCanceled = true;
    this.#ending.abort(error);
    for (const id of this.#questions.keys()) this.answer(id, { fault: error.fault });
  }
}

let send: (message: ToNode) => void;

/** Kills this process at once. `process.exit` would wait for DuckDB's threads. */
function die(): void {
  process.kill(process.pid, 'SIGKILL');
}

function serve(bytesMax: number): void {
  const jobs = new Map<number, ChildJob>();
  const watchdog = startWatchdog(bytesMax);
  // Ctrl-C reaches all processes of a terminal. This process ignores the signal, and leaves the shutdown to the node.
  process.on('SIGINT', () => {});
  // Most of PGlite's functions are never called, so V8 need not check them. On the command line, the flag would stop a
  // version of Node.js that does not know it.
  setFlagsFromString('--wasm-lazy-validation');
  optimizeOnlyHotCode();
  const engine = new Engine({
    bytesMax,
    onLife: watchdog.showLife,
    onHold: (job) => watchdog.hold(job?.id),
    isShared: () => jobs.size > 1,
  });
  const receive = async (message: ToChild): Promise<void> => {
    if (message.kind === 'begin') return engine.started.then(() => send({ kind: 'ready' }));
    const { job: id } = message;
    if (message.kind === 'answer') return jobs.get(id)?.answer(message.id, message.outcome);
    if (message.kind === 'close') {
      jobs.get(id)?.close();
      jobs.delete(id);
      return;
    }
    const job = jobs.get(id) ?? new ChildJob(id, watchdog);
    jobs.set(id, job);
    const outcome = await runningJob.run(job, outcomeOf, () => engine.answer(message.call, job));
    send({ kind: 'reply', job: id, outcome, health: engine.health });
  };
  const socket = new Socket({ fd: channelFd }).on('close', die);
  send = openChannel<ToNode, ToChild>(socket, (message) => void receive(message));
}

if (process.argv.length === 2) await Postgres.start().then(() => process.exit(0));
else serve(Number(process.argv[2]));
