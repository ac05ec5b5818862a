import { readdirSync, readFileSync } from 'node:fs';

/** Returns the ids of the SQL processes that a process has started and that still run. */
export function sqlProcessesOf(parentId: number): number[] {
  const ids = readdirSync('/proc').filter((name) => /^\d+$/.test(name));
  return ids.map(Number).filter((id) => {
    const words = procFile(id, 'cmdline').split('\0');
    return words.at(-4)?.endsWith('dist/sql/child.js') && words.at(-2) === String(parentId);
  });
}

/** Returns an empty text if the process has ended. */
export function procFile(id: number, name: string): string {
  try {
    return readFileSync(`/proc/${id}/${name}`, 'utf8');
  } catch {
    return '';
  }
}
