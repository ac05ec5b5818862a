import { readdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { move, syncFolder } from '../../runtime/files.ts';

const keptInfix = '.kept-';

export interface SnapshotPaths {
  /** The snapshot of the topic. */
  readonly path: string;
  /**
   * The beginning of the paths of kept snapshots. The default is `path`. A node names them after the table, so that a
   * table still finds them after a swap.
   */
  readonly keptPath?: string | undefined;
}

/** Returns the paths of the snapshots that were set aside. Earlier releases named them after `path`. */
export async function keptSnapshots({ path, keptPath = path }: SnapshotPaths): Promise<string[]> {
  const folder = dirname(path);
  const starts = [path, keptPath].map((each) => basename(each) + keptInfix);
  const names = await readdir(folder).catch(() => []);
  return names.filter((name) => starts.some((start) => name.startsWith(start))).map((name) => join(folder, name));
}

/** Gives the snapshot another name, so that no later snapshot replaces it. Returns its new path. */
export async function setAside(paths: SnapshotPaths, timeMs: number): Promise<string> {
  const { path, keptPath = path } = paths;
  const kept = join(dirname(path), `${basename(keptPath)}${keptInfix}${timeMs}`);
  if ((await keptSnapshots(paths)).includes(kept)) return setAside(paths, timeMs + 1);
  await move(path, kept);
  await syncFolder(dirname(path));
  return kept;
}
