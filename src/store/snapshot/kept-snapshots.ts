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

/** The latest listing of each folder. All tables of a node watch one folder, and so share a listing. */
const listings = new Map<string, { readonly names: Promise<string[]>; readonly readers: Set<string> }>();

/**
 * Returns the paths of the snapshots that were set aside. Earlier releases named them after `path`. With `isPoll`, it
 * may use a listing that another table has made since this table's last call.
 */
export async function keptSnapshots(
  { path, keptPath = path }: SnapshotPaths,
  { isPoll = false } = {},
): Promise<string[]> {
  const folder = dirname(path);
  const starts = [path, keptPath].map((each) => basename(each) + keptInfix);
  let listing = isPoll ? listings.get(folder) : undefined;
  if (listing === undefined || listing.readers.has(path)) {
    listing = { names: keptNamesIn(folder), readers: new Set() };
    listings.set(folder, listing);
  }
  listing.readers.add(path);
  const names = await listing.names;
  return names.filter((name) => starts.some((start) => name.startsWith(start))).map((name) => join(folder, name));
}

async function keptNamesIn(folder: string): Promise<string[]> {
  return (await readdir(folder).catch(() => [])).filter((name) => name.includes(keptInfix));
}

/** Gives the snapshot another name, so that no later snapshot replaces it. Returns its new path. */
export async function setAside(paths: SnapshotPaths, timeMs: number): Promise<string> {
  const { path, keptPath = path } = paths;
  const kept = join(dirname(path), `${basename(keptPath)}${keptInfix}${timeMs}`);
  if ((await keptSnapshots(paths)).includes(kept)) return setAside(paths, timeMs + 1);
  await move(path, kept);
  listings.delete(dirname(path));
  await syncFolder(dirname(path));
  return kept;
}
