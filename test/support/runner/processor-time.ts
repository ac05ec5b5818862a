import { readdirSync, readFileSync } from 'node:fs';

/** Linux counts processor time in /proc in hundredths of a second. */
const ticksPerSecond = 100;

/**
 * The processor time of this process and its descendants, running or ended. Without /proc, it is that of this process
 * alone.
 */
export function processorSeconds(): number {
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
