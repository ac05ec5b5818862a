import { access, mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { Runnable } from 'mocha';

/** For a download or a build on first use, which may take minutes while other suites run. */
export const fillTimeoutMs = 900_000;

/** Tells which test or hook is running. Mocha's set-up sets it. */
export const mocha: { runner?: { readonly currentRunnable?: Runnable | undefined } } = {};

/**
 * A folder of that name in the cache, filled by `fill` on first use. Only a whole one gets its name. The running test
 * gets more time for that.
 */
export async function keptFolder(
  name: string,
  fill: (folder: string) => Promise<void>,
  caches = process.env.XDG_CACHE_HOME || join(homedir(), '.cache'),
): Promise<string> {
  const cache = join(caches, 'bitacora');
  const folder = join(cache, name);
  if (await exists(folder)) return folder;
  const running = mocha.runner?.currentRunnable;
  if (running?.timeout()) running.timeout(running.timeout() + fillTimeoutMs);
  await mkdir(cache, { recursive: true });
  const unfinished = await mkdtemp(`${folder}.download-`);
  try {
    await fill(unfinished);
    await rename(unfinished, folder).catch(async (error: unknown) => {
      // Another run was quicker.
      if (!(await exists(folder))) throw error;
    });
  } finally {
    await rm(unfinished, { recursive: true, force: true });
  }
  return folder;
}

function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
