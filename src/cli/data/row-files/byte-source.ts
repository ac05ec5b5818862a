import { randomUUID } from 'node:crypto';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline, Readable } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { RowError } from './row.ts';

const chunkBytes = 64 * 1024;

/** Bytes that can be read several times. */
export interface ByteSource {
  /** Yields the bytes from the start, and decompresses them if they are gzip. */
  chunks(): AsyncIterable<Buffer>;
  close(): Promise<void>;
}

/**
 * Opens a file or a stream so that it can be read several times. A stream or a pipe is first copied to a temporary
 * file.
 */
export async function openBytes(source: string | AsyncIterable<Buffer | string>): Promise<ByteSource> {
  const file = typeof source === 'string' ? await openPath(source) : await spool(source);
  const { size, mtimeMs } = await file.stat();

  async function* stored(): AsyncIterable<Buffer> {
    for (let position = 0; position < size; ) {
      const [{ buffer, bytesRead }, now] = await Promise.all([
        file.read(Buffer.allocUnsafe(chunkBytes), 0, chunkBytes, position),
        file.stat(),
      ]);
      if (bytesRead === 0 || now.size !== size || now.mtimeMs !== mtimeMs) {
        throw new RowError('the file changed while it was read: load it again when it is complete');
      }
      position += bytesRead;
      yield buffer.subarray(0, bytesRead);
    }
  }

  async function* unpacked(): AsyncIterable<Buffer> {
    try {
      yield* pipeline(Readable.from(stored()), createGunzip({ chunkSize: chunkBytes }), () => {});
    } catch (error) {
      if (error instanceof RowError) throw error;
      throw new RowError(`the gzip file is damaged or cut off (${(error as Error).message}): get it again`);
    }
  }

  const { buffer: start } = await file.read(Buffer.alloc(2), 0, 2, 0);
  return { chunks: start[0] === 0x1f && start[1] === 0x8b ? unpacked : stored, close: () => file.close() };
}

async function openPath(path: string): Promise<FileHandle> {
  const file = await open(path).catch((error: NodeJS.ErrnoException) => {
    throw new RowError(`cannot read ${path}: ${error.code === 'ENOENT' ? 'there is no such file' : error.message}`);
  });
  const stats = await file.stat();
  if (stats.isFile()) return file;
  try {
    if (stats.isDirectory()) throw new RowError(`${path} is a folder: name a file`);
    return await spool(file.createReadStream());
  } finally {
    await file.close();
  }
}

/**
 * Copies the chunks to a temporary file. The file is unlinked right after it is opened, so that nothing is left behind
 * however the process ends.
 */
async function spool(chunks: AsyncIterable<Buffer | string>): Promise<FileHandle> {
  const fail = (error: Error): never => {
    throw new RowError(`cannot write a temporary file in ${tmpdir()} (${error.message}): set TMPDIR to another folder`);
  };
  const path = join(tmpdir(), `bitacora-${randomUUID()}`);
  const file = await open(path, 'wx+', 0o600).catch(fail);
  try {
    await unlink(path);
    for await (const chunk of chunks) await file.appendFile(chunk).catch(fail);
    return file;
  } catch (error) {
    await file.close();
    throw error;
  }
}
