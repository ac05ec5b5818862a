import { once } from 'node:events';
import { createRequire } from 'node:module';
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads';
import { packageFile } from '../../runtime/package-file.ts';
import type { Cancelable } from '../cancellation.ts';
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

/** The instance is lost if PostgreSQL has not given up a canceled statement after this long. */
const stopsWithinMs = 500;
/** Node.js gives its main thread about this much. PostgreSQL's own limit of depth does not see V8's stack. */
const stackSizeMb = 1.25;

/** The ids are unique among all instances, because a cancellation reaches all threads. */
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
    // A thread that fails says so by its last reply.
    this.#worker.on('error', () => {});
  }

  /** Waits until PGlite is ready, and returns whether its files are in the cache. Call it at once, or never. */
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
    // A small Buffer lies in a pool, and all of that would be copied.
    const joined = new Uint8Array(Buffer.concat(messages));
    const request: Request = { id: ++lastId, messages: joined, firstOid };
    this.#port.postMessage(request, [joined.buffer]);
    this.exchange = { id: request.id, job, sentAtMs: performance.now() };
    return this.exchange;
  }

  /** Blocks for at most `waitMs`, until the request has its result. It also passes on a cancellation of the job. */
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
    await this.#worker.terminate();
  }
}

/**
 * Has all other threads evaluate an expression in the middle of whatever they are doing, because WebAssembly has no
 * signals. It uses V8's inspector, and opens no port. It does nothing if Node.js was built without the inspector.
 */
function evaluateInThreads(expression: string): void {
  if (!process.features.inspector) return;
  const { Session } = createRequire(import.meta.url)('node:inspector') as typeof import('node:inspector');
  const session = new Session();
  session.connect();
  session.on('NodeWorker.attachedToWorker', ({ params: { sessionId } }) => {
    const message = JSON.stringify({ id: 1, method: 'Runtime.evaluate', params: { expression } });
    session.post('NodeWorker.sendMessageToWorker', { sessionId, message });
  });
  session.post('NodeWorker.enable', { waitForDebuggerOnStart: false });
  session.disconnect();
}
