import { writeFile } from 'node:fs/promises';
import { Worker } from 'node:worker_threads';
import { memoryMark } from '../link.ts';

export interface Watchdog {
  /** Whether the node has canceled the job. It is true even before the main thread has read the node's message. */
  isCanceled(job: number): boolean;
  /** Tells the node that the main thread is not stuck, although its event loop is not turning. */
  showLife(): void;
  /**
   * Notes that the main thread is blocked on behalf of `job`, or of no job if that is undefined. The note lasts until
   * the current synchronous work ends.
   */
  hold(job: number | undefined): void;
}

const lookEveryMs = 20;
const showLifeEveryMs = 100;
/**
 * The number of slots for the ids of canceled jobs. If one id overwrites another, that one comes back, because the node
 * repeats each cancellation.
 */
const places = 256;

const program = `
  const { bytesMax, parentId, canceled, signs, holder } = require('node:worker_threads').workerData;
  let lookedMs = performance.now();
  setInterval(() => {
    const [job, beforeMs] = [Atomics.load(holder, 0), lookedMs];
    lookedMs = performance.now();
    if (job !== 0n) require('node:fs').writeSync(1, job + ' ' + Math.round(lookedMs - beforeMs) + '\\n');
  }, ${lookEveryMs});
  setInterval(() => {
    const isOrphan = process.ppid !== parentId;
    if (!isOrphan && process.memoryUsage.rss() <= bytesMax) return;
    try {
      if (!isOrphan) require('node:fs').writeSync(2, '${memoryMark}');
    } finally {
      process.kill(process.pid, 'SIGKILL');
    }
  }, ${lookEveryMs});
  const input = new (require('node:net').Socket)({ fd: 0, readable: true, writable: false });
  require('node:readline').createInterface({ input }).on('line', (job) => {
    Atomics.store(canceled, job % ${places}, Number(job));
    if (Atomics.exchange(signs, 0, 0) !== 0) require('node:fs').writeSync(1, '.\\n');
  });`;

/**
 * Starts a thread that kills this process if its resident memory exceeds `bytesMax`, or if its parent is gone. The
 * check needs its own thread, because statements block the main thread.
 *
 * The thread also reads the ids of canceled jobs from standard input, one on each line. It answers a line with a dot on
 * standard output if the main thread has called `showLife` since the line before. Whenever it finds the main thread
 * blocked (see `hold`), it writes a line with the job's id, or -1 for no job, and the milliseconds since its last
 * check.
 */
export function startWatchdog(bytesMax: number): Watchdog {
  const canceled = new Int32Array(new SharedArrayBuffer(4 * places));
  const signs = new Int32Array(new SharedArrayBuffer(4));
  const holder = new BigInt64Array(new SharedArrayBuffer(8));
  const workerData = { bytesMax, parentId: process.ppid, canceled, signs, holder };
  new Worker(program, { eval: true, workerData }).unref();
  // Ask Linux to kill this process rather than the node when memory runs out. Kubernetes may kill the whole container
  // regardless. Other systems lack the file, so errors are ignored.
  writeFile('/proc/self/oom_score_adj', '1000').catch(() => {});
  const showLife = (): void => void Atomics.store(signs, 0, 1);
  setInterval(showLife, showLifeEveryMs).unref();
  const hold = (job = -1): void => {
    if (Atomics.exchange(holder, 0, BigInt(job)) === 0n) queueMicrotask(() => Atomics.store(holder, 0, 0n));
  };
  return { isCanceled: (job) => Atomics.load(canceled, job % places) === (job | 0), showLife, hold };
}
