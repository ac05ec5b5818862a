import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type { Context } from 'mocha';
import { keptFolder } from '../conformance/kept.ts';
import { cliModules, dispatchIn } from './cli-process.ts';
import { InProcessNode } from './in-process-node.ts';
import { NodeProcess } from './node-process.ts';
import type { RunningNode } from './running-node.ts';

const run = promisify(execFile);
const root = fileURLToPath(new URL('../../..', import.meta.url));
const buildWithinMs = 600_000;

/** The commit of each release, oldest first. docs/UPGRADING.md has what is promised to their users. */
const commits = {
  '0.1.0': '42f3d97',
  '0.1.1': '825b14c0',
  '0.2.0': '5d5a4538',
  '0.3.0': '72cf484d',
  '0.4.0': '0a158ad7',
  '0.5.0': 'f43fe1c7',
  '0.6.0': '149b4f1a8',
};

export type Release = keyof typeof commits;

export const releases = Object.keys(commits) as Release[];

export const isAtLeast = (release: Release, other: Release): boolean =>
  releases.indexOf(release) >= releases.indexOf(other);

/** A built bitacora: a release, or the one of this checkout. */
export class Build {
  readonly folder: string;
  /** For `NodeProcess.start`. */
  readonly program: readonly string[];

  constructor(folder: string, nodeFlags: readonly string[] = []) {
    this.folder = folder;
    this.program = [...nodeFlags, join(folder, 'dist/cli.js')];
  }

  /** Starts a node. One of this checkout runs in the test's process, unless it hosts the broker. */
  start(environment: Record<string, string>): Promise<RunningNode> {
    if (this.folder === root && environment.BROKER_LIST !== undefined) return InProcessNode.start(environment);
    return NodeProcess.start(environment, [], { program: this.program });
  }

  /** Runs a command that must succeed, and returns its output. One of this checkout runs in the test's process. */
  async command(argv: readonly string[], environment: Record<string, string> = {}): Promise<string> {
    if (this.folder === root) {
      const { code, stdout, stderr } = await dispatchIn(await cliModules(), argv, environment);
      if (code !== 0) throw new Error(`bitacora ${argv.join(' ')} ended with ${code}: ${stderr}`);
      return stdout.toString();
    }
    const env = { PATH: process.env.PATH, HOME: process.env.HOME, ...environment };
    const running = run(process.execPath, [...this.program, ...argv], { env });
    running.child.stdin?.end();
    return (await running).stdout;
  }

  client(): Promise<typeof import('../../../src/client/client.ts')> {
    return this.#load('client/client');
  }

  library(): Promise<typeof import('../../../src/embed/embed.ts')> {
    return this.#load('embed/embed');
  }

  webClient(): Promise<typeof import('../../../src/web/web.ts')> {
    return this.#load('web/web');
  }

  #load<Module>(name: string): Promise<Module> {
    return import(pathToFileURL(join(this.folder, `dist/${name}.js`)).href);
  }
}

export const current = new Build(root);

/** Builds the latest release for a test, which gets the time for it. Tests build no other. */
export function released(context: Context): Promise<Build> {
  context.timeout(buildWithinMs);
  return buildOf(releases.at(-1)!);
}

/**
 * Builds the release from git on first use. The build is kept below this checkout's node_modules, so it finds the
 * packages there. `npm ci` removes that folder, so the user's cache keeps an archive of it for all checkouts
 * with the same packages.
 */
export async function buildOf(release: Release): Promise<Build> {
  const commit = commits[release];
  const restore = async (cwd: string): Promise<void> => {
    const packages = String(await packagesOf(root));
    const hash = createHash('sha256').update(packages).digest('hex').slice(0, 12);
    const kept = await keptFolder(`release-${commit}-${hash}`, async (folder) => {
      // The compiler writes wrong paths into declarations if their sources lie below a folder node_modules.
      const outside = await mkdtemp(join(tmpdir(), 'bitacora-release-'));
      const sources = join(outside, 'release');
      try {
        await Promise.all([
          symlink(join(root, 'node_modules'), join(outside, 'node_modules'), 'junction'),
          mkdir(sources),
        ]);
        await build(commit, sources);
        await run('tar', ['-cf', join(folder, 'built.tar'), '--exclude=release.tar', '.'], { cwd: sources });
      } finally {
        await rm(outside, { recursive: true, force: true });
      }
    });
    await run('tar', ['-xf', join(kept, 'built.tar')], { cwd });
  };
  return new Build(await keptFolder(`release-${commit}`, restore, join(root, 'node_modules/.cache')));
}

/** A release that needs other versions of packages than this checkout installs its own. */
async function build(commit: string, cwd: string): Promise<void> {
  const archive = ['archive', '--output', join(cwd, 'release.tar'), commit, ':!test', ':!docs'];
  await run('git', archive, { cwd: root }).catch((cause) => {
    throw new Error(`This clone does not have the release ${commit}. Run "git fetch --unshallow".`, { cause });
  });
  await run('tar', ['-xf', 'release.tar'], { cwd });
  const installed = await packagesOf(root, { includesDev: true });
  if ((await packagesOf(cwd)).some((each) => !installed.includes(each))) {
    await run('npm', ['ci', '--omit=dev', '--ignore-scripts', '--no-audit', '--prefer-offline'], { cwd });
  }
  // The build names these packages by their paths, so it does not find them in this checkout.
  await mkdir(join(cwd, 'node_modules'), { recursive: true });
  const lent = ['node_modules/oauth4webapi', 'node_modules/typescript'].filter((path) => !existsSync(join(cwd, path)));
  for (const path of lent) await symlink(join(root, path), join(cwd, path), 'junction');
  // The types were checked before the release.
  const settings = JSON.parse(await readFile(join(cwd, 'tsconfig.build.json'), 'utf8'));
  Object.assign(settings.compilerOptions, {
    noCheck: true,
    declaration: false,
    sourceMap: false,
    incremental: false,
  });
  await writeFile(join(cwd, 'tsconfig.build.json'), JSON.stringify(settings));
  await run('npm', ['run', 'build'], { cwd });
  for (const path of lent) await rm(join(cwd, path));
}

/** The places and versions of the packages that the program in `folder` needs to run. */
async function packagesOf(folder: string, { includesDev = false } = {}): Promise<string[]> {
  const { packages } = JSON.parse(await readFile(join(folder, 'package-lock.json'), 'utf8'));
  return Object.entries<{ version: string; dev?: true }>(packages)
    .filter(([path, { dev }]) => path !== '' && (includesDev || !dev))
    .map(([path, { version }]) => `${path}@${version}`);
}
