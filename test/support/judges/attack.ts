import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { mainThreadCpuMs, residentMib } from '../broker/process-use.ts';
import { collectGarbage } from './garbage.ts';
import { checksLimits } from './limits.ts';

const delayMsMax = 100;
const growthMibMax = 64;

/**
 * Runs an attack on a server in this process. With `checksLimits`, it checks that no turn of the event loop takes 100
 * ms, and that memory grows by less than 64 MiB. A turn counts with its processor time at most, so that other processes
 * don't matter.
 */
export async function withstands(attack: () => Promise<void>): Promise<void> {
  if (!checksLimits) return attack();
  // Otherwise the garbage of all tests before may be collected now, which takes longer than the attack.
  collectGarbage();
  const memoryBefore = process.memoryUsage.rss();
  const cost = { longestTurnMs: 0, memoryMax: memoryBefore };
  let lastMs = performance.now();
  let lastProcessorMs = processorMs();
  let running = true;
  const watch = (): void => {
    const nowMs = performance.now();
    const nowProcessorMs = processorMs();
    cost.longestTurnMs = Math.max(cost.longestTurnMs, Math.min(nowMs - lastMs, nowProcessorMs - lastProcessorMs));
    cost.memoryMax = Math.max(cost.memoryMax, process.memoryUsage.rss());
    lastMs = nowMs;
    lastProcessorMs = nowProcessorMs;
    if (running) setImmediate(watch);
  };
  watch();
  try {
    await attack();
    await new Promise((resolve) => setImmediate(resolve));
  } finally {
    running = false;
  }
  expectBounded(cost.longestTurnMs, (cost.memoryMax - memoryBefore) / 1024 / 1024);
}

/** A server in a process of its own. */
export interface AttackedProcess {
  readonly pid: number;
  /** One request of another client. Rejects if it fails. */
  readonly ping: () => Promise<unknown>;
  /** Memory that the server is meant to fill with data meanwhile, and that does not count as growth. */
  readonly dataMib?: number;
}

/**
 * Runs an attack on a server in another process, which must answer each ping meanwhile. With `checksLimits`, the limits
 * of `withstands` hold too.
 */
export async function processWithstands(
  { pid, ping, dataMib = 0 }: AttackedProcess,
  attack: () => Promise<void>,
): Promise<void> {
  await ping();
  const memoryBefore = residentMib(pid);
  const cost = { longestWaitMs: 0, memoryMax: memoryBefore };
  let isRunning = true;
  const watching = (async () => {
    while (isRunning) {
      const startMs = performance.now();
      const processorBeforeMs = mainThreadCpuMs(pid);
      await ping();
      const waitMs = Math.min(performance.now() - startMs, mainThreadCpuMs(pid) - processorBeforeMs);
      cost.longestWaitMs = Math.max(cost.longestWaitMs, waitMs);
      cost.memoryMax = Math.max(cost.memoryMax, residentMib(pid));
      await sleep(5);
    }
  })();
  try {
    await Promise.race([attack(), watching]);
  } finally {
    isRunning = false;
  }
  await watching;
  if (checksLimits) expectBounded(cost.longestWaitMs, cost.memoryMax - memoryBefore - dataMib);
}

function expectBounded(delayMs: number, growthMib: number): void {
  expect(delayMs, 'the longest delay of other clients, in ms').to.be.lessThan(delayMsMax);
  expect(growthMib, 'growth of memory, in MiB').to.be.lessThan(growthMibMax);
}

/** Where the system tells, of the event loop alone: other threads collect garbage and compile meanwhile. */
function processorMs(): number {
  if (process.platform === 'linux') return mainThreadCpuMs(process.pid);
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}
