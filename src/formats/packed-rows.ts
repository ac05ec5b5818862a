import { isUtf8 } from 'node:buffer';

/*
 * Packed rows are the body in which `bitacora load` sends keys and values to `POST /rpc/batch` without escaping them.
 * Each key and each value is a length followed by that many bytes of UTF-8. A length has four bytes of seven bits, the
 * lowest first. So the whole body is UTF-8, and one test covers all its texts.
 */

export const packedRowsType = 'application/vnd.bitacora.rows.v1';
export const lengthBytes = 4;

/** A node's answer to packed rows. It lists only the writes that have failed, or whose outcome is unknown. */
export interface PackedRowsAnswer {
  readonly failed: readonly { readonly index: number; readonly code: string; readonly detail: string }[];
}

/** Returns the 32 bits that stand for a length. They are stored with the lowest byte first. */
export function packedLength(length: number): number {
  return (length & 0x7f) | ((length & 0x3f80) << 1) | ((length & 0x1fc000) << 2) | ((length & 0xfe00000) << 3);
}

/** Returns the end of the text whose length is at `at`, or Infinity if no valid length is there. */
export function packedEnd(bytes: Buffer, at: number): number {
  if (at + lengthBytes > bytes.length) return Number.POSITIVE_INFINITY;
  const a = bytes[at]!;
  const b = bytes[at + 1]!;
  const c = bytes[at + 2]!;
  const d = bytes[at + 3]!;
  return (a | b | c | d) > 0x7f ? Number.POSITIVE_INFINITY : at + lengthBytes + (a | (b << 7) | (c << 14) | (d << 21));
}

/** Calls `make` with views of each key and value. Returns undefined if the bytes are invalid or have too many rows. */
export function unpackRows<T>(
  bytes: Buffer,
  rowsMax: number,
  make: (key: Buffer, value: Buffer) => T,
): T[] | undefined {
  if (!isUtf8(bytes)) return undefined;
  const rows: T[] = [];
  for (let at = 0; at < bytes.length; ) {
    const keyEnd = packedEnd(bytes, at);
    const end = packedEnd(bytes, keyEnd);
    if (end > bytes.length || rows.length === rowsMax) return undefined;
    rows.push(make(bytes.subarray(at + lengthBytes, keyEnd), bytes.subarray(keyEnd + lengthBytes, end)));
    at = end;
  }
  return rows;
}
