// These functions write output files for users in such a way that a failure leaves the earlier file as it was.
import { randomUUID } from 'node:crypto';
import { constants, createReadStream, type Stats } from 'node:fs';
import { access, type FileHandle, open, readlink, realpath, rm, stat } from 'node:fs/promises';
import { basename, dirname, isAbsolute, join, sep } from 'node:path';
import { hasCode, move, syncFolder } from './files.ts';

/** A file that is being written. */
export interface Replacement {
  readonly file: FileHandle;
  /** Flushes the content to disk, and puts it in place under the file's name. Call it after the last write. */
  commit(): Promise<void>;
  /** Closes the file, and removes content that was not committed. Call it in any case. */
  close(): Promise<void>;
}

/**
 * Matches paths that stand for open file descriptors, such as /dev/stdout. These are written directly, because whoever
 * holds the descriptor would not see a new file of the same name.
 */
const descriptors = /^\/(dev\/(fd\/|std(in|out|err)$)|proc\/)/;
const linksMax = 40;

/**
 * Begins to write the file `path`. The content goes to a new file in the same folder, which replaces the old one only
 * at `commit`. Links are followed, and the mode and the owner stay. A pipe or a device is written directly. If no file
 * can be created in the folder, the old file is written directly too, and `warn` gets the reason.
 */
export async function beginReplacement(path: string, warn: (problem: string) => void): Promise<Replacement> {
  const old = await stat(path).catch((error: unknown) =>
    hasCode(error, 'ENOENT') ? undefined : Promise.reject(error),
  );
  const target = old?.isFile() === false ? undefined : await linkTarget(path);
  if (target === undefined) return inPlace(path);
  // Fail if the old file is write-protected, because the rename would replace it regardless.
  if (old !== undefined) await access(target, constants.W_OK);
  const part = join(dirname(target), `.bitacora-${randomUUID()}.part`);
  const file = await open(part, 'wx', 0o600).catch((error: Error) => {
    if (old === undefined || !hasCode(error, 'EACCES', 'EPERM', 'EROFS')) throw error;
    warn(`${path} is overwritten in place, so a failure would destroy it: its folder takes no new file`);
  });
  if (file === undefined) return inPlace(path);
  let keepsPart = false;
  return {
    file,
    async commit() {
      const isLikeOld = old === undefined || (await takeOver(file, old));
      await file.sync();
      await file.close();
      const whyNot = isLikeOld ? await renamed(part, target) : 'it has further names, or another owner';
      if (whyNot === undefined) {
        // Flush the folder. Ignore EACCES, because a folder that is writable but not readable cannot be flushed.
        return syncFolder(dirname(target)).catch((error: unknown) => {
          if (!hasCode(error, 'EACCES')) throw error;
        });
      }
      warn(`${path} is overwritten in place, because it cannot be replaced: ${whyNot}`);
      keepsPart = true;
      await copyOver(part, target).catch((error: Error) => {
        throw new Error(`${error.message}. The whole content is in ${part}`, { cause: error });
      });
      keepsPart = false;
    },
    async close() {
      await file.close();
      if (!keepsPart) await rm(part, { force: true });
    },
  };
}

/** Writes the file `path` directly, so that others can read it meanwhile. */
export async function inPlace(path: string): Promise<Replacement> {
  const file = await open(path, 'w', 0o600);
  const commit = async (): Promise<void> => ((await file.stat()).isFile() ? file.sync() : undefined);
  return { file, commit, close: () => file.close() };
}

/** Replaces the file `path` with one that has this text. */
export async function replaceFile(path: string, text: string, warn: (problem: string) => void): Promise<void> {
  const replacement = await beginReplacement(path, warn);
  try {
    await replacement.file.writeFile(text);
    await replacement.commit();
  } finally {
    await replacement.close();
  }
}

/** Follows symbolic links, also to a file that does not exist yet. Returns undefined for a descriptor or a folder. */
async function linkTarget(path: string): Promise<string | undefined> {
  for (let at = path, left = linksMax; left > 0; left -= 1) {
    const place = join(await realpath(dirname(at)), basename(at));
    if (descriptors.test(place) || at.endsWith('/') || at.endsWith(sep)) break;
    const next = await readlink(place).catch(() => undefined);
    if (next === undefined) return place;
    // The path is not normalized, because `..` after a link to a folder means the parent of that folder.
    at = isAbsolute(next) ? next : `${dirname(place)}${sep}${next}`;
  }
  return undefined;
}

/**
 * Gives the new file the owner and the mode of the old one. Returns false if that fails, or if the old file has other
 * hard links, which a rename would leave with the old content.
 */
async function takeOver(file: FileHandle, { nlink, uid, gid, mode }: Stats): Promise<boolean> {
  if (nlink > 1) return false;
  try {
    const own = await file.stat();
    if (own.uid !== uid || own.gid !== gid) await file.chown(uid, gid);
    if (own.mode !== mode) await file.chmod(mode & 0o7777);
    return true;
  } catch {
    return false;
  }
}

/** Renames a file. Returns undefined on success, or else the reason, as for a file mounted into a container. */
function renamed(from: string, to: string): Promise<string | undefined> {
  return move(from, to).then(
    () => undefined,
    (error: Error) => error.message,
  );
}

async function copyOver(from: string, to: string): Promise<void> {
  const { file, commit, close } = await inPlace(to);
  try {
    for await (const chunk of createReadStream(from)) await file.writeFile(chunk);
    await commit();
  } finally {
    await close();
  }
}
