// npm runs this after it has installed the packages of a checkout, before it packs one, and when it installs from a git
// URL. It builds the program, also where npm has not installed the compiler.
import { spawnSync } from 'node:child_process';
import { existsSync, lstatSync, mkdirSync, realpathSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';

const { env } = process;
const root = realpathSync('.');

/** Runs npm on this folder. Without the flags, it would inherit --global from the npm that runs this script. */
function npm(...args) {
  const here = ['--global=false', '--location=project', `--prefix=${root}`];
  // The output of `npm pack` is a file name that scripts read, so everything else goes to stderr.
  const { status } = spawnSync(process.execPath, [env.npm_execpath, ...args, ...here], { stdio: ['ignore', 2, 2] });
  if (status === 0) return;
  console.error(`bitacora was not built, because "npm ${args.join(' ')}" failed. Fix the error above, and try again.`);
  process.exit(1);
}

/**
 * For `npm install --global GIT_URL`, npm clones into a temporary folder and runs `npm install` there. That command
 * inherits --global, so it replaces the package's new folder with a link to the clone. npm would unpack the package
 * through the link, and then delete the clone.
 *
 * The same command deletes whatever npm has unpacked into that folder so far. That is why package.json bundles one
 * small dependency: npm then unpacks the other dependencies after this package, instead of at the same time.
 */
function restoreGlobalFolder() {
  if (env._PACOTE_NO_PREPARE_ === undefined || env.npm_config_global_prefix === undefined) return;
  const lib = process.platform === 'win32' ? '' : 'lib';
  const folder = join(env.npm_config_global_prefix, lib, 'node_modules', env.npm_package_name);
  if (!existsSync(folder) || !lstatSync(folder).isSymbolicLink() || realpathSync(folder) !== root) return;
  unlinkSync(folder);
  mkdirSync(folder);
}

// The first `npx bitacora` in a clone runs this script too. A new build would delete files that a running node has yet
// to load.
if (env.npm_command === 'exec' && existsSync(join(root, 'dist/cli.js'))) process.exit(0);

restoreGlobalFolder();
const hasCompiler = ['typescript', 'esbuild', 'assemblyscript'].every((name) =>
  existsSync(join(root, 'node_modules', name)),
);
if (!hasCompiler) npm('ci', '--include=dev', '--include=optional', '--ignore-scripts', '--no-audit', '--no-fund');
npm('run', '--silent', 'build');
// npm sets NODE_ENV for --omit=dev.
if (!hasCompiler && env.NODE_ENV === 'production') {
  npm('prune', '--omit=dev', '--ignore-scripts', '--no-audit', '--no-fund');
}
