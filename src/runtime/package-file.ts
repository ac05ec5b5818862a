import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';

const { resolve } = createRequire(import.meta.url);

/**
 * Returns the URL of a file by its path from the top of the package. Paths relative to a module would break, because
 * the build moves modules.
 */
export function packageFile(path: string): URL {
  return new URL(path, pathToFileURL(resolve('bitacora-db/package.json')));
}
