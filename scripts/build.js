// Builds dist: the kernels, the declarations, the program with the library, the console, and the client for browsers.
// With --console-maps, the console gets its sources, for a browser's debugger.
import { spawnSync } from 'node:child_process';
import { chmodSync, readdirSync, rmSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { build } from 'esbuild';

const { values } = parseArgs({ options: { 'console-maps': { type: 'boolean' } } });
const inFolder = (folder, names) => names.map((name) => `${folder}/${name}`);
const common = { bundle: true, format: 'esm', logLevel: 'warning' };

const program = {
  entryPoints: inFolder('src', [
    'cli.ts',
    'embed/embed.ts',
    'client/client.ts',
    'broker/worker.ts',
    'doors/threads/reader-thread.ts',
    'table/log/blocks/thread.ts',
    'store/packing/ahead-thread.ts',
    'sql/child.ts',
    'sql/launcher.ts',
    'sql/catalogue/pglite-thread.ts',
  ]),
  splitting: true,
  platform: 'node',
  target: 'node20.19',
  packages: 'external',
  minifyWhitespace: true,
  lineLimit: 160,
  sourcemap: true,
  sourcesContent: false,
  outbase: 'src',
  outdir: 'dist',
  chunkNames: 'program/[name]-[hash]',
};

const consolePages = {
  entryPoints: [
    ...inFolder('src/console', ['app.ts', 'index.html', 'icon.svg']),
    ...inFolder('src/console', ['app.css', 'sql/sql.css', 'demo/tour.css', 'explore/explore.css']),
    { in: 'node_modules/oauth4webapi/LICENSE.md', out: 'oauth4webapi-license' },
  ],
  splitting: true,
  minify: true,
  target: 'es2022',
  loader: { '.html': 'copy', '.svg': 'copy', '.md': 'copy' },
  sourcemap: values['console-maps'] ? 'inline' : false,
  entryNames: '[name]',
  outdir: 'dist/console',
};

const webClient = {
  entryPoints: ['src/web/web.ts'],
  minify: true,
  target: 'es2022',
  sourcemap: true,
  outfile: 'dist/web/web.js',
};

await import('./build-kernels.js');

const declarations = ['-p', 'tsconfig.build.json', '--declaration', '--emitDeclarationOnly', '--noCheck'];
const { status } = spawnSync(process.execPath, ['node_modules/typescript/bin/tsc', ...declarations], {
  stdio: 'inherit',
});
if (status !== 0) process.exit(1);

// The two folders that stay are brought up to date by the steps above.
for (const name of readdirSync('dist')) {
  if (!['.types', 'kernels'].includes(name)) rmSync(`dist/${name}`, { recursive: true, force: true });
}
await import('./build-types.js');

// esbuild prints its own errors.
await Promise.all([program, consolePages, webClient].map((part) => build({ ...common, ...part }))).catch((error) => {
  if (error.errors === undefined) throw error;
  process.exit(1);
});
chmodSync('dist/cli.js', 0o755);
