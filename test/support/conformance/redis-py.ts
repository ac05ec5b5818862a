import { join } from 'node:path';
import { Unavailable } from '../kafka/unavailable.ts';
import { fillTimeoutMs, keptFolder } from './kept.ts';
import { run, runWell } from './program.ts';
import { pythonWith } from './python.ts';

const version = '8.2.1';
export const redisPy = `redis==${version}`;

export interface RedisPyTests {
  readonly python: string;
  /** With the folder `tests`. */
  readonly folder: string;
}

/** redis-py's own tests, downloaded on first use; `Unavailable` where there can be none. */
export async function redisPyTests(): Promise<RedisPyTests> {
  const python = await pythonWith(redisPy, 'pytest==8.4.2', 'packaging==25.0');
  const folder = await keptFolder(`redis-py-${version}`, async (unfinished) => {
    const download = [
      '-m',
      'pip',
      'download',
      '--quiet',
      '--no-deps',
      '--no-binary=redis',
      '--dest',
      unfinished,
      redisPy,
    ];
    try {
      await runWell(python, download, { timeoutMs: fillTimeoutMs });
    } catch (error) {
      throw new Unavailable(`redis-py's tests cannot be downloaded: ${(error as Error).message}`);
    }
    const archive = join(unfinished, `redis-${version}.tar.gz`);
    await runWell('tar', ['-xzf', archive, '-C', unfinished, '--strip-components=1']);
  });
  return { python, folder };
}

export type Outcome = 'passed' | 'failed' | 'skipped';

/** Runs tests, named `file.py::Class::test`, against the server at the port. Returns how each ended. */
export async function runRedisPyTests(
  { python, folder }: RedisPyTests,
  names: readonly string[],
  port: number,
): Promise<{ readonly outcomes: ReadonlyMap<string, Outcome>; readonly output: string }> {
  // The project's own settings want packages for its developers.
  const options = [
    '-o',
    'filterwarnings=',
    '-p',
    'no:cacheprovider',
    '-rA',
    '--tb=short',
    `--redis-url=redis://127.0.0.1:${port}/0`,
  ];
  const args = ['-m', 'pytest', ...options, ...names.map((name) => `tests/${name}`)];
  const { stdout, stderr } = await run(python, args, { cwd: folder, timeoutMs: 150_000 });
  const outcomes = new Map<string, Outcome>();
  // A test with parameters has several lines, and one that cannot clean up has two.
  for (const [, word, name] of stdout.matchAll(/^(PASSED|FAILED|ERROR) tests\/([^\s[]+)/gm)) {
    const outcome = word === 'PASSED' ? 'passed' : 'failed';
    if (outcomes.get(name!) !== 'failed') outcomes.set(name!, outcome);
  }
  return { outcomes, output: stdout + stderr };
}
