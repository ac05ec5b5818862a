import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';

/** Returns how many processors the process can keep busy. Node.js 20 does not know the quota of a container. */
export function processorCount(read: (path: string) => string = textOf, visible = availableParallelism()): number {
  const groups = read('/proc/self/cgroup');
  const ofVersion2 = foldersTo(/^0::(.*)$/m.exec(groups)?.[1]).map((folder) =>
    read(`/sys/fs/cgroup${folder}/cpu.max`).split(' '),
  );
  const ofVersion1 = foldersTo(/^\d+:[^:]*\bcpu\b[^:]*:(.*)$/m.exec(groups)?.[1]).map((folder) =>
    ['quota', 'period'].map((name) => read(`/sys/fs/cgroup/cpu${folder}/cpu.cfs_${name}_us`)),
  );
  const quotas = [...ofVersion2, ...ofVersion1].map(([quota, period]) => Number(quota) / Number(period));
  return Math.max(1, Math.floor(Math.min(visible, ...quotas.filter((quota) => quota > 0))));
}

/** Returns the folder of a control group and those above it, whose quotas all apply. */
function foldersTo(group = ''): string[] {
  return group.split('/').map((_, i, names) => names.slice(0, i + 1).join('/'));
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
