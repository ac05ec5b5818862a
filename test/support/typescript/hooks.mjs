import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { threadId } from 'node:worker_threads';

const require = createRequire(import.meta.url);
const cache = fileURLToPath(new URL('../../../node_modules/.cache/bitacora-types/', import.meta.url));
const options = {
  loader: 'ts',
  format: 'esm',
  target: 'node20.19',
  sourcemap: 'inline',
  sourcesContent: false,
  tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true } },
};
const salt = JSON.stringify([options, require('esbuild/package.json').version]);

/**
 * Node.js calls this hook for each module. It removes the types of a `.ts` file, and keeps the result for other
 * processes.
 */
export async function load(url, context, nextLoad) {
  if (!url.startsWith('file:') || !new URL(url).pathname.endsWith('.ts')) return nextLoad(url, context);
  const path = fileURLToPath(url);
  const text = readFileSync(path, 'utf8');
  const kept = cache + createHash('sha1').update(`${salt}\0${path}\0${text}`).digest('hex');
  let source;
  try {
    source = readFileSync(kept, 'utf8');
  } catch {
    source = (await require('esbuild').transform(text, { ...options, sourcefile: path })).code;
    keep(kept, source);
  }
  return { format: 'module', source, shortCircuit: true };
}

function keep(path, source) {
  const unfinished = `${path}.${process.pid}-${threadId}`;
  try {
    mkdirSync(cache, { recursive: true });
    writeFileSync(unfinished, source);
    renameSync(unfinished, path);
  } catch {
    // The cache only saves time, and some tests limit the size of files.
  }
}
