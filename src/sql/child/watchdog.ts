import { writeFile } from 'node:fs/promises';
import { Worker } from 'node:worker_threads';
import { memoryMark } from '../link.ts';

const lookEveryMs = 20;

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
  }, ${lookEveryMs});`;

/** Kills this process when it has too much resident memory, or its node is gone. A thread does that, because PGlite blocks the main one. */
export function startWatchdog(bytesMax: number, parentId: number): void {
  new Worker(program, { eval: true, workerData: { bytesMax, parentId } }).unref();
  // If Linux runs out of memory, it ends this process before the node. Other systems have no such file.
  writeFile('/proc/self/oom_score_adj', '1000').catch(() => {});
}
