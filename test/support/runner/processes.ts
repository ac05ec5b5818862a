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
  return family().reduce((sum, { ticks }) => sum + ticks, 0) / ticksPerSecond;
}

/** Returns a line for each running descendant of this process. Without /proc, there is none. */
export function descendantLines(): string[] {
  const descendants = process.platform === 'linux' ? family().slice(1) : [];
  return descendants.map(
    ({ title, parent, ticks }) => `Process ${title}, child of ${parent}, has used ${ticks / ticksPerSecond} s`,
  );
}

/** Returns this process, and then its descendants. */
function family(): Stat[] {
  const all = readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) ? (statOf(Number(name)) ?? []) : []));
  const treeOf = (stat: Stat): Stat[] => [stat, ...all.filter(({ parent }) => parent === stat.pid).flatMap(treeOf)];
  return treeOf(all.find(({ pid }) => pid === process.pid)!);
}

interface Stat {
  readonly pid: number;
  /** The id, the name and the state, such as `12 (psql) S`. */
  readonly title: string;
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
  const title = text.slice(0, text.lastIndexOf(')') + 3);
  return { pid, title, parent: fields[1]!, ticks: fields.slice(11, 15).reduce((sum, ticks) => sum + ticks) };
}
