import { once } from 'node:events';
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads';
import { packageFile } from '../../runtime/package-file.ts';
import type { Cancelable } from '../cancellation.ts';
import { endThread, evaluateInThreads } from './interrupts.ts';
import { cancelName, type Request, type Result, type ThreadData } from './pglite-messages.ts';

/** A request to PGlite, and what has become of it. */
export interface Exchange {
  readonly id: number;
  /** The job whose cancellation ends the request. */
  readonly job: Cancelable | undefined;
  readonly sentAtMs: number;
  giveUpAtMs?: number;
  result?: Result;
}

/** PostgreSQL has this long to stop a canceled statement. After that, the instance counts as lost. */
const stopsWithinMs = 500;
/**
 * The stack size of PGlite's thread, about the same as that of Node.js' main thread. PostgreSQL's own limit on stack
 * depth does not cover V8's stack.
 */
const stackSizeMb = 1.25;

/** The id of the last request. All instances share this counter, because a cancellation by id reaches all threads. */
let lastId = 0;

/** One PGlite in a thread of its own, as the main thread sees it. It works on one request at a time. */
export class PGliteInstance {
  /** The last request that was sent. */
  exchange: Exchange | undefined;
  readonly #worker: Worker;
  readonly #port: MessagePort;
  readonly #replies = new Int32Array(new SharedArrayBuffer(4));
  readonly #isShared = new Int32Array(new SharedArrayBuffer(4));

  constructor(bytesMax: number) {
    const { port1, port2 } = new MessageChannel();
    const workerData: ThreadData = { port: port2, replies: this.#replies, isShared: this.#isShared, bytesMax };
    this.#port = port1;
    this.#worker = new Worker(packageFile('dist/sql/catalogue/pglite-thread.js'), {
      workerData,
      transferList: [port2],
      execArgv: [],
      resourceLimits: { stackSizeMb, maxYoungGenerationSizeMb: 4 },
    });
    // Ignore the event, because a thread that fails also sends 'lost' as its last reply.
    this.#worker.on('error', () => {});
  }

  /**
   * Waits until PGlite is ready, and returns whether its files are in the cache. Call it only right after the
   * constructor, or it may miss the thread's message.
   */
  async started(): Promise<boolean> {
    return (await once(this.#worker, 'message'))[0];
  }

  get isBusy(): boolean {
    return this.exchange !== undefined && this.exchange.result === undefined;
  }

  set isShared(isShared: boolean) {
    Atomics.store(this.#isShared, 0, Number(isShared));
  }

  send(messages: readonly Uint8Array[], job: Cancelable | undefined, firstOid?: number): Exchange {
    // Give the bytes memory of their own. A small Buffer is a part of a pool, and sending it would copy the whole pool.
    const joined = new Uint8Array(Buffer.concat(messages));
    const request: Request = { id: ++lastId, messages: joined, firstOid };
    this.#port.postMessage(request, [joined.buffer]);
    this.exchange = { id: request.id, job, sentAtMs: performance.now() };
    return this.exchange;
  }

  /**
   * Blocks until the last request has its result, but for at most `waitMs`. If the request's job has been canceled, it
   * tells PostgreSQL to stop.
   */
  look(waitMs: number): void {
    const exchange = this.exchange!;
    const seen = Atomics.load(this.#replies, 0);
    let received = receiveMessageOnPort(this.#port);
    if (received === undefined && Atomics.wait(this.#replies, 0, seen, waitMs) !== 'timed-out') {
      received = receiveMessageOnPort(this.#port);
    }
    if (received !== undefined) exchange.result = received.message as Result;
    else if (exchange.job?.isCanceled) {
      exchange.giveUpAtMs ??= performance.now() + stopsWithinMs;
      if (performance.now() >= exchange.giveUpAtMs) exchange.result = 'lost';
      else evaluateInThreads(`globalThis.${cancelName}?.(${exchange.id})`);
    }
  }

  async stop(): Promise<void> {
    this.#port.close();
    await endThread(this.#worker);
  }
}
