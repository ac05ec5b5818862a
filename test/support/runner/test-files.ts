// Finds test files by their names and by their text.
import { readdirSync, readFileSync } from 'node:fs';

export const allFiles: readonly string[] = readdirSync('test', { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.test.ts'))
  .map((name) => `test/${name.replaceAll('\\', '/')}`)
  .sort();

/** Returns the test files of a folder of `test` that have these names. A `*` stands for any text. */
export function named(folder: string, ...names: string[]): string[] {
  return names.flatMap((name) => {
    const pattern = new RegExp(`^test/${folder}/${name.replaceAll('*', '.*')}\\.test\\.ts$`);
    const files = allFiles.filter((file) => pattern.test(file));
    if (files.length === 0) {
      throw new Error(`A suite or generator names "${name}", but test/${folder} has no such file`);
    }
    return files;
  });
}

export function without(files: readonly string[], ...others: (readonly string[])[]): string[] {
  return files.filter((file) => !others.flat().includes(file));
}

/** Returns the files whose text has one of the marks, such as `[Java]` in a title. */
export function marked(files: readonly string[], ...marks: string[]): string[] {
  return files.filter((file) => {
    const text = readFileSync(file, 'utf8');
    return marks.some((mark) => text.includes(mark));
  });
}
