import { existsSync } from 'node:fs';
import { pathToFileURL } from 'node:url';

let dist = new URL('../dist/', import.meta.url);

/** From now on, this process loads the program of another checkout. */
export function useBuildIn(folder: string): void {
  dist = pathToFileURL(`${folder}/dist/`);
}

/**
 * The program as it is shipped, from dist/. The sources run under tsx too, but tsx makes each closure define its own
 * name when it is made, which the shipped program does not.
 */
export function built<Module>(path: `${string}.js`): Promise<Module> {
  return import(new URL(path, dist).href) as Promise<Module>;
}

export function isBuilt(path: `${string}.js`): boolean {
  return existsSync(new URL(path, dist));
}
