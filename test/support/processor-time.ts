import { subscribe } from 'node:diagnostics_channel';
import { appendFileSync, readdirSync, readFileSync } from 'node:fs';
import { relative } from 'node:path';
import type { Runner, Suite } from 'mocha';

/** Linux counts processor time in /proc in hundredths of a second. */
const ticksPerSecond = 100;

/** What the tests of one file have used. */
export interface FileCost {
  readonly file: string;
  /** Includes the processes that the tests have started, and shared servers while the file ran. */
  readonly processorSeconds: number;
  readonly wallSeconds: number;
  /** How many processes the tests have started. */
  readonly processes: number;
}

/** Appends a `FileCost` to `path` after each test file, as a line of JSON. */
export function recordCosts(runner: Runner, path: string): void {
  let file = '(loading the files)';
  let since = { processorSeconds: 0, wallSeconds: 0 };
  let processes = 0;
  subscribe('child_process', () => {
    processes += 1;
  });
  const turnTo = (next: string): void => {
    if (next === file) return;
    const now = { processorSeconds: processorSeconds(), wallSeconds: process.uptime() };
    const cost: FileCost = {
      file,
      processorSeconds: now.processorSeconds - since.processorSeconds,
      wallSeconds: now.wallSeconds - since.wallSeconds,
      processes,
    };
    appendFileSync(path, `${JSON.stringify(cost)}\n`);
    [file, since, processes] = [next, now, 0];
  };
  runner.on('suite', (suite: Suite) => {
    if (suite.parent?.root && suite.file !== undefined) turnTo(relative('.', suite.file));
  });
  runner.on('end', () => turnTo(''));
}

/** The processor time of this process and its descendants, running or ended. Without /proc, it is that of this process alone. */
function processorSeconds(): number {
  if (process.platform !== 'linux') {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  }
  const all = readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) ? (statOf(Number(name)) ?? []) : []));
  const ticksOf = (stat: Stat): number =>
    all.filter(({ parent }) => parent === stat.pid).reduce((sum, child) => sum + ticksOf(child), stat.ticks);
  return ticksOf(all.find(({ pid }) => pid === process.pid)!) / ticksPerSecond;
}

interface Stat {
  readonly pid: number;
  readonly parent: number;
  /** Includes the children that have ended. */
  readonly ticks: number;
}

/** Returns undefined if the process has gone. */
function statOf(pid: number): Stat | undefined {
  let text: string;
  try {
    text = readFileSync(`/proc/${pid}/stat`, 'utf8');
  } catch {
    return undefined;
  }
  // The fields after the name are state, ppid, and from the twelfth on utime, stime, cutime and cstime.
  const fields = text
    .slice(text.lastIndexOf(')') + 2)
    .split(' ')
    .map(Number);
  return { pid, parent: fields[1]!, ticks: fields.slice(11, 15).reduce((sum, ticks) => sum + ticks) };
}
