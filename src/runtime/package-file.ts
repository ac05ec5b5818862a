import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

const { resolve } = createRequire(import.meta.url);

/**
 * Returns the URL of a file by its path from the top of the package. Paths relative to a module would break, because
 * the build moves modules.
 */
export function packageFile(path: string): URL {
  return new URL(path, pathToFileURL(resolve('bitacora-db/package.json')));
}

/**
 * Returns the folder in which `npx bitacora` runs this program: its clone, or the project that has installed it.
 * Returns undefined for a global installation.
 */
export function npxFolder(manifest: URL = packageFile('package.json')): string | undefined {
  const isInstalled = new URL('..', manifest).pathname.endsWith('/node_modules/');
  const owner = isInstalled ? new URL('../../package.json', manifest) : manifest;
  return existsSync(owner) ? dirname(fileURLToPath(owner)) : undefined;
}
