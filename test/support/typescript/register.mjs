// `node --import` this file to run the project's TypeScript. It does less than tsx, which costs the tests a fifth of
// their processor time: tsx turns modules into CommonJS, and names each function anew whenever the code creates it.
import { createRequire, register } from 'node:module';
import { pathToFileURL } from 'node:url';
import { isMainThread } from 'node:worker_threads';

// The product's threads inherit `--import`, but run built files. A hook would cost each of them another thread.
const loadsTypeScript = isMainThread || import.meta.url.endsWith('?always');

// Node.js 22.18 and later remove types by themselves.
if (loadsTypeScript && !process.features.typescript) {
  process.setSourceMapsEnabled(true);
  register('./hooks.mjs', import.meta.url);
  // Mocha loads a file with `require`, which does not call the hook, and awaits the result.
  createRequire(import.meta.url).extensions['.ts'] = (module, path) => {
    module.exports = import(pathToFileURL(path).href);
  };
}
