import { execFileSync } from 'node:child_process';
import type { Suite } from './suite-run.ts';

/** Returns the files that have changed since the checkout branched off from `commit`, whether committed or not. */
export function changedSince(commit: string, cwd = '.'): string[] {
  const git = (...args: string[]): string[] => execFileSync('git', args, { cwd, encoding: 'utf8' }).split('\0');
  return [
    ...git('diff', '-z', '--name-only', '--no-renames', '--merge-base', commit, '--'),
    ...git('ls-files', '-z', '--others', '--exclude-standard'),
  ].filter((path) => path !== '');
}

/** Whether a suite has to run after these files have changed. A suite that lists no inputs always has to. */
export function isDue({ inputs, files = [] }: Suite, changed: readonly string[]): boolean {
  return inputs === undefined || [...inputs, ...files].some((input) => changed.some((path) => path.startsWith(input)));
}
