import { Writable } from 'node:stream';
import { FatalError } from '../../runtime/errors.ts';
import { beginReplacement, inPlace } from '../../runtime/replace-file.ts';
import { Output } from './output.ts';

/**
 * Lets `write` fill the file `path`, and returns its result. An existing file is replaced only if `write` succeeds.
 * With `isGrowing`, the file is written in place instead.
 */
export async function writeToFile<T>(
  path: string,
  { isGrowing, note }: { readonly isGrowing: boolean; readonly note: (line: string) => void },
  write: (output: Output) => Promise<T>,
): Promise<T> {
  const fail = (error: Error): never => {
    throw new FatalError(`cannot write to ${path}: ${error.message}`, { cause: error });
  };
  const warn = (problem: string): void => note(`bitacora: warning: ${problem}`);
  const { file, commit, close } = await (isGrowing ? inPlace(path) : beginReplacement(path, warn)).catch(fail);
  try {
    const stream = new Writable({
      highWaterMark: 64 * 1024,
      write: (chunk, _encoding, done) => void file.writeFile(chunk).then(() => done(), done),
    });
    const output = new Output(stream, path);
    const result = await write(output);
    await output.flush();
    await commit().catch(fail);
    return result;
  } finally {
    await close();
  }
}
