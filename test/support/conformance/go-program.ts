import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { goFolder } from './go.ts';

/** The program whose module is in `folderUrl`, built as by `goFolder`, and anew when it has changed. */
export async function goProgram(folderUrl: URL): Promise<string> {
  const sourceFolder = fileURLToPath(folderUrl);
  const name = basename(sourceFolder);
  const hash = await hashOf(['main.go', 'go.mod', 'go.sum'].map((file) => join(sourceFolder, file)));
  return join(await goFolder(`${name}-${hash}`, folderUrl, ['build', '-o', name, '.']), name);
}

/**
 * Builds a program of one file. `go run` would spend the program's own time limit on compiling Go's standard library,
 * which a new machine has yet to do.
 */
export async function goFileProgram(path: string): Promise<string> {
  const name = basename(path, '.go');
  return join(await goFolder(`${name}-${await hashOf([path])}`, [], ['build', '-o', name, path]), name);
}

async function hashOf(paths: readonly string[]): Promise<string> {
  const texts = await Promise.all(paths.map((path) => readFile(path)));
  return createHash('sha256').update(Buffer.concat(texts)).digest('hex').slice(0, 12);
}
