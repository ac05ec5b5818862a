// A node imports this before its program. On SIGUSR2 it prints its longest pause and its peak of memory since the last
// signal.
import { readFileSync, writeFileSync, writeSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const isLinux = process.platform === 'linux';

/** A clock that stands still while the thread waits for a processor, so that other programs add nothing to a pause. */
function ownMs() {
  const waitedNs = isLinux ? Number(readFileSync('/proc/thread-self/schedstat', 'latin1').split(' ')[1]) : 0;
  return performance.now() - waitedNs / 1e6;
}

let lastMs = ownMs();
let pauseMs = 0;

function look() {
  const nowMs = ownMs();
  pauseMs = Math.max(pauseMs, nowMs - lastMs);
  lastMs = nowMs;
}

function report() {
  look();
  const peakKib = isLinux
    ? Number(/^VmHWM:\s+(\d+)/m.exec(readFileSync('/proc/self/status', 'latin1'))[1])
    : process.resourceUsage().maxRSS;
  const line = `stall ${JSON.stringify({ pauseMs, peakMb: peakKib / 1_024 })}\n`;
  // The garbage of one input must not count for the next.
  globalThis.gc();
  // This resets the peak; see proc(5).
  if (isLinux) writeFileSync('/proc/self/clear_refs', '5');
  writeSync(1, line);
  pauseMs = 0;
  lastMs = ownMs();
}

if (isMainThread) {
  setInterval(look, 2).unref();
  process.on('SIGUSR2', report);
}
