// Large output waits for its reader in small buffers. The allocator keeps the memory of freed buffers, and a large one
// fits into none of their gaps, so the process would grow by all of the output although it has as much free.

/** Output up to this length stays in one buffer. */
export const wholeLengthMax = 1024 * 1024;
const pieceLength = 64 * 1024;

/** Copies bytes, or a text as UTF-8, into small buffers. */
export function* piecesOf(output: string | Buffer): Generator<Buffer> {
  const isText = typeof output === 'string';
  for (let start = 0; start < output.length; ) {
    let end = start + pieceLength;
    // The halves of a surrogate pair must be encoded together.
    if (isText && (output.codePointAt(end - 1) ?? 0) > 0xffff) end -= 1;
    yield isText ? Buffer.from(output.slice(start, end)) : Buffer.from(output.subarray(start, end));
    start = end;
  }
}
