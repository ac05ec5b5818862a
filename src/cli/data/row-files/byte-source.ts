import { randomUUID } from 'node:crypto';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline, Readable } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { RowError } from './row.ts';

const chunkBytes = 64 * 1024;
/** The size of one read of a file. It spans several chunks, because each read is a trip to another thread. */
const readBytes = 8 * chunkBytes;
/** A stream stays in memory up to this size. */
const smallBytesMax = 4 * 2 ** 20;
/** A stream stays in memory up to this size if no temporary file can be made. */
const heldBytesMax = 512 * 2 ** 20;

/** Bytes that can be read several times. */
export interface ByteSource {
  /** Yields the bytes from the start, and decompresses them if they are gzip. */
  chunks(): AsyncIterable<Buffer>;
  close(): Promise<void>;
}

/**
 * Opens a file or a stream so that it can be read several times. A stream or a pipe is first copied to memory, or
 * to a temporary file if it is large.
 */
export async function openBytes(source: string | AsyncIterable<Buffer | string>): Promise<ByteSource> {
  const file = typeof source === 'string' ? await openPath(source) : await spool(source);
  const stored = Buffer.isBuffer(file) ? () => chunksOf(file) : await fileChunks(file);

  async function* unpacked(): AsyncIterable<Buffer> {
    try {
      yield* pipeline(Readable.from(stored()), createGunzip({ chunkSize: chunkBytes }), () => {});
    } catch (error) {
      if (error instanceof RowError) throw error;
      throw new RowError(`the gzip file is damaged or cut off (${(error as Error).message}): get it again`);
    }
  }

  const start = Buffer.isBuffer(file) ? file : (await file.read(Buffer.alloc(2), 0, 2, 0)).buffer;
  const close = async (): Promise<void> => (Buffer.isBuffer(file) ? undefined : file.close());
  return { chunks: start[0] === 0x1f && start[1] === 0x8b ? unpacked : stored, close };
}

async function* chunksOf(bytes: Buffer): AsyncIterable<Buffer> {
  // Each chunk is a copy, as it would be from a file, because the caller may change its bytes.
  for (let at = 0; at < bytes.length; at += chunkBytes) yield Buffer.from(bytes.subarray(at, at + chunkBytes));
}

async function fileChunks(file: FileHandle): Promise<() => AsyncIterable<Buffer>> {
  const { size, mtimeMs } = await file.stat();
  const readAt = (position: number) => {
    const reading = Promise.all([file.read(Buffer.allocUnsafe(readBytes), 0, readBytes, position), file.stat()]);
    // Prevents an unhandled rejection, because a caller that stops early never awaits this read.
    reading.catch(() => {});
    return reading;
  };
  return async function* () {
    for (let position = 0, next = readAt(0); position < size; ) {
      const [{ buffer, bytesRead }, now] = await next;
      if (bytesRead === 0 || now.size !== size || now.mtimeMs !== mtimeMs) {
        throw new RowError('the file changed while it was read: load it again when it is complete');
      }
      position += bytesRead;
      if (position < size) next = readAt(position);
      for (let at = 0; at < bytesRead; at += chunkBytes) {
        yield buffer.subarray(at, Math.min(at + chunkBytes, bytesRead));
      }
    }
  };
}

async function openPath(path: string): Promise<FileHandle | Buffer> {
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
 * Copies the chunks to memory, or to a temporary file once they are many. The file is unlinked right after it is
 * opened, so that nothing is left behind however the process ends.
 */
async function spool(chunks: AsyncIterable<Buffer | string>): Promise<FileHandle | Buffer> {
  const fail = (error: Error): never => {
    throw new RowError(`cannot write a temporary file in ${tmpdir()} (${error.message}): set TMPDIR to another folder`);
  };
  const path = join(tmpdir(), `bitacora-${randomUUID()}`);
  const held: Buffer[] = [];
  let bytes = 0;
  let file: FileHandle | undefined;
  let refusal: Error | undefined;
  try {
    for await (const chunk of chunks) {
      held.push(Buffer.from(chunk));
      bytes += held.at(-1)!.length;
      if (file === undefined && refusal === undefined && bytes > smallBytesMax) {
        file = await open(path, 'wx+', 0o600).catch((error: Error) => {
          refusal = error;
          return undefined;
        });
        if (file !== undefined) await unlink(path);
      }
      if (file !== undefined) await file.appendFile(Buffer.concat(held.splice(0))).catch(fail);
      else if (bytes > heldBytesMax) fail(refusal!);
    }
    return file ?? Buffer.concat(held);
  } catch (error) {
    await file?.close();
    throw error;
  }
}
