import { readdirSync, readFileSync } from 'node:fs';
import { until } from '../until.ts';

/** Returns the ids of a node's SQL processes that still run. */
export function sqlProcessesOf(nodeId: number): number[] {
  return processesOf(nodeId, 'dist/sql/child.js');
}

export function launchersOf(nodeId: number): number[] {
  return processesOf(nodeId, 'dist/sql/launcher.js');
}

function processesOf(nodeId: number, program: string): number[] {
  const ids = readdirSync('/proc').filter((name) => /^\d+$/.test(name));
  return ids.map(Number).filter((id) => {
    const words = procFile(id, 'cmdline').split('\0');
    return words.some((word) => word.endsWith(program)) && words.at(-2) === String(nodeId);
  });
}

/** Stops a process, and waits for that. Its threads go on until one of them has taken the signal. */
export async function freeze(id: number): Promise<void> {
  process.kill(id, 'SIGSTOP');
  await until(() =>
    readdirSync(`/proc/${id}/task`).every((thread) => procFile(id, `task/${thread}/stat`).includes(') T ')),
  );
}

/** Returns an empty text if the process has ended. */
export function procFile(id: number, name: string): string {
  try {
    return readFileSync(`/proc/${id}/${name}`, 'utf8');
  } catch {
    return '';
  }
}
