import { writeFile } from 'node:fs/promises';
import { Worker } from 'node:worker_threads';
import { memoryMark } from '../link.ts';

const lookEveryMs = 20;
/** The name of the global function by which the watchdog calls `onCancel`. */
const cancelName = 'bitacoraCancel';

const program = `
  const { bytesMax, parentId } = require('node:worker_threads').workerData;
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
    if (!process.features.inspector) return;
    const session = new (require('node:inspector').Session)();
    session.connectToMainThread();
    session.post('Runtime.evaluate', { expression: '${cancelName}(' + Number(job) + ')' }, (_, reply) => {
      session.disconnect();
      if (reply?.result.value === false) require('node:fs').writeSync(1, '.');
    });
  });`;

/**
 * Starts a thread that kills this process if its resident memory exceeds `bytesMax`, or if its node is gone. The check
 * needs its own thread, because PGlite blocks the main thread.
 *
 * The thread also reads the ids of canceled jobs from standard input, one on each line. For each, V8's inspector calls
 * `onCancel` on the main thread, in the middle of whatever that is doing. That opens no port. `onCancel`
 * returns whether a canceled job is blocking the main thread. If none is, the thread writes a dot to standard output.
 */
export function startWatchdog(bytesMax: number, parentId: number, onCancel: (job: number) => boolean): void {
  Object.assign(globalThis, { [cancelName]: onCancel });
  new Worker(program, { eval: true, workerData: { bytesMax, parentId } }).unref();
  // Ask Linux to kill this process rather than the node when memory runs out. Kubernetes may kill the whole container
  // regardless. Other systems lack the file, so errors are ignored.
  writeFile('/proc/self/oom_score_adj', '1000').catch(() => {});
}
