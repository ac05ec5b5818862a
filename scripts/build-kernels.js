// Compiles each AssemblyScript file at the top of kernels/ to dist/kernels/, unless that is newer than all sources.
import { readdirSync, statSync } from 'node:fs';

// Warning 112 concerns vectors that cross to the host, but is also given between a kernel's own files.
const flags = ['-O3', '--enable', 'simd', '--runtime', 'stub', '--noAssert', '--disableWarning', '112'];
// The first 64 KiB of a kernel's memory have its constants. The first two share one, which src/runtime/kernels.ts makes.
const constantsAt = { 'json.ts': '1024', 'block.ts': '32768', 'packing.ts': '1024' };
const changedMsOf = (path) => statSync(path, { throwIfNoEntry: false })?.ctimeMs ?? 0;
const sources = readdirSync('kernels', { recursive: true }).map((name) => `kernels/${name}`);
const changedMs = Math.max(...[...sources, 'package.json', 'scripts/build-kernels.js'].map(changedMsOf));

for (const name of readdirSync('kernels').filter((each) => each.endsWith('.ts'))) {
  const target = `dist/kernels/${name.replace(/ts$/, 'wasm')}`;
  if (changedMsOf(target) > changedMs) continue;
  const { main } = await import('assemblyscript/asc');
  const memory = ['--importMemory', '--zeroFilledMemory', '--memoryBase', constantsAt[name]];
  const { error } = await main([`kernels/${name}`, '--outFile', target, ...flags, ...memory], {
    stderr: process.stderr,
  });
  if (error) throw error;
}
