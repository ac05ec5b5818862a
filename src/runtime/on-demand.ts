import { createRequire } from 'node:module';
import { packageFile } from './package-file.ts';

/** Returns a function that makes the value at its first call. If that throws, the next call tries again. */
export function onDemand<T>(make: () => T): () => T {
  let made: T | undefined;
  return () => (made ??= make());
}

/**
 * Returns a function that loads a package at its first call. Use it for packages that many nodes never need, and that
 * would slow every start.
 */
export function packageOnDemand<T>(name: string): () => T {
  return onDemand(() => createRequire(packageFile('package.json'))(name) as T);
}
