import { cp } from 'node:fs/promises';
import { Unavailable } from '../kafka/unavailable.ts';
import { fillTimeoutMs, keptFolder } from './kept.ts';
import { runWell } from './program.ts';

/**
 * A folder with a Go program, built on first use; `Unavailable` where there is no Go, or nothing to get it from.
 * `source` is what to download, as arguments of `go get`, or the folder of a module.
 */
export function goFolder(name: string, source: readonly string[] | URL, build: readonly string[]): Promise<string> {
  return keptFolder(name, async (unfinished) => {
    await runWell('go', ['version']).catch(() => {
      throw new Unavailable('there is no Go');
    });
    const go = (...args: string[]) => runWell('go', args, { cwd: unfinished, timeoutMs: fillTimeoutMs });
    if (source instanceof URL) await cp(source, unfinished, { recursive: true });
    else if (source.length > 0) {
      await go('mod', 'init', 'for-tests');
      await go('get', ...source).catch((error: Error) => {
        throw new Unavailable(`${name} cannot be downloaded: ${error.message}`);
      });
    }
    await go(...build);
  });
}
