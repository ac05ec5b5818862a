import { readFileSync } from 'node:fs';
import type { Load } from '../stage.ts';

/** Linux counts the time of a process in ticks of this length. */
const tickUs = 10_000;

/** Returns the time that all threads of the processes have run, in their own code and in the kernel. */
export function processorUs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
    // The name of the process may have spaces. `utime` and `stime` are the 12th and 13th field after it.
    const [user, system] = stat
      .slice(stat.lastIndexOf(')') + 2)
      .split(' ')
      .slice(11, 13);
    return sum + (Number(user) + Number(system)) * tickUs;
  }, 0);
}

export function childrenOf(pid: number): number[] {
  return readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').split(' ').filter(Boolean).map(Number);
}

/** Makes a load of requests with `keys` keys count keys, and report the processes' time for each. */
export function perKey(load: Load, keys: number, pids: readonly number[]): Load {
  return async (durationMs, report = {}) => {
    const beforeUs = processorUs(pids);
    const perSecond = await load(durationMs, report);
    report.processorUs = (processorUs(pids) - beforeUs) / (report.requests! * keys);
    return perSecond * keys;
  };
}
