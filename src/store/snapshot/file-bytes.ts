import { crc32c } from '../../runtime/crc32c.ts';

/** The CRC-32C of several buffers in a row. */
export function checksum(...parts: readonly Buffer[]): number {
  let sum = 0;
  for (const part of parts) sum = crc32c(part, sum);
  return sum;
}

/**
 * Calls `transfer` repeatedly until all bytes of `parts` are read or written. Like readv and writev, one call may
 * transfer fewer bytes than requested.
 */
export async function transferFully(
  transfer: (parts: readonly Buffer[], position: number) => Promise<number>,
  parts: readonly Buffer[],
  position: number,
): Promise<void> {
  let left = parts.filter(({ length }) => length > 0);
  let at = position;
  while (left.length > 0) {
    let moved = await transfer(left, at);
    at += moved;
    while (left[0] !== undefined && moved >= left[0].length) {
      moved -= left[0].length;
      left = left.slice(1);
    }
    if (left[0] !== undefined) left[0] = left[0].subarray(moved);
  }
}
