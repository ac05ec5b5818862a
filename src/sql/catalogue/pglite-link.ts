import { once } from 'node:events';
import { createRequire } from 'node:module';
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads';
import { packageFile } from '../../runtime/package-file.ts';
import { runningJob } from '../cancellation.ts';
import { cancelName, type Request, type Result, type ThreadData } from './pglite-messages.ts';

export interface LinkOptions {
  /** The limit for the resident memory of the whole process. */
  readonly bytesMax: number;
  /** Is called for each request, and often while this thread waits for one that can be canceled. */
  readonly onLife?: () => void;
  /** Returns whether the process has more than one job. */
  readonly isShared?: () => boolean;
}

interface Thread {
  readonly worker: Worker;
  readonly port: MessagePort;
  readonly replies: Int32Array;
}

const lookEveryMs = 10;
/** The thread is replaced if PostgreSQL has not given up a canceled statement after this long. */
const stopsWithinMs = 500;
/** Node.js gives its main thread about this much. PostgreSQL's own limit of depth does not see V8's stack. */
const stackSizeMb = 1.25;

/** Runs PGlite in a thread, and blocks the calling thread until each reply has come. */
export class PGliteLink {
  /** Resolves when the first instance is ready. Later ones start while requests wait for them. */
  readonly started: Promise<unknown>;
  /** Counts how often the thread has been replaced. */
  instance = 0;
  readonly #options: LinkOptions;
  #thread: Thread;
  #lastId = 0;

  constructor(options: LinkOptions) {
    this.#options = options;
    this.#thread = this.#start();
    this.started = once(this.#thread.worker, 'message');
  }

  /**
   * Sends messages to PostgreSQL, and returns its reply. With `isCancelable`, it gives up once the running job is
   * canceled. If there is no reply, the thread has been replaced, which also frees the memory of a large one.
   */
  exchange(messages: readonly Uint8Array[], how: { isCancelable: boolean; firstOid: number | undefined }): Result {
    // A small Buffer lies in a pool, and all of that would be copied.
    const joined = new Uint8Array(Buffer.concat(messages));
    const isShared = this.#options.isShared?.() ?? false;
    const request: Request = { id: ++this.#lastId, messages: joined, firstOid: how.firstOid, isShared };
    this.#thread.port.postMessage(request, [joined.buffer]);
    const result = this.#resultOf(request.id, how.isCancelable);
    this.#options.onLife?.();
    if (typeof result === 'string') this.replace();
    return result;
  }

  replace(): void {
    void this.stop();
    this.instance += 1;
    this.#thread = this.#start();
  }

  async stop(): Promise<void> {
    this.#thread.port.close();
    await this.#thread.worker.terminate();
  }

  #start(): Thread {
    const { port1, port2 } = new MessageChannel();
    const replies = new Int32Array(new SharedArrayBuffer(4));
    const workerData: ThreadData = { port: port2, replies, bytesMax: this.#options.bytesMax };
    const worker = new Worker(packageFile('dist/sql/catalogue/pglite-thread.js'), {
      workerData,
      transferList: [port2],
      execArgv: [],
      resourceLimits: { stackSizeMb, maxYoungGenerationSizeMb: 4 },
    });
    // A thread that fails says so by its last reply.
    worker.on('error', () => {});
    return { worker, port: port1, replies };
  }

  #resultOf(id: number, isCancelable: boolean): Result {
    const { port, replies } = this.#thread;
    const job = isCancelable ? runningJob.getStore() : undefined;
    let giveUpAtMs: number | undefined;
    for (;;) {
      const seen = Atomics.load(replies, 0);
      const received = receiveMessageOnPort(port);
      if (received !== undefined) return received.message as Result;
      if (Atomics.wait(replies, 0, seen, lookEveryMs) !== 'timed-out' || !isCancelable) continue;
      this.#options.onLife?.();
      if (!job?.isCanceled) continue;
      giveUpAtMs ??= performance.now() + stopsWithinMs;
      if (performance.now() >= giveUpAtMs) return 'lost';
      evaluateInThreads(`globalThis.${cancelName}?.(${id})`);
    }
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
