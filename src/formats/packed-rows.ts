import { isUtf8 } from 'node:buffer';

/*
 * Packed rows are the body in which `bitacora load` sends keys and values to `POST /rpc/batch` without escaping them.
 * Each key and each value is a length followed by that many bytes of UTF-8. A length has four bytes of seven bits, the
 * lowest first. So the whole body is UTF-8, and one test covers all its texts.
 */

export const packedRowsType = 'application/vnd.bitacora.rows.v1';
export const lengthBytes = 4;
/** The most rows in one request. */
export const packedRowsMax = 4_000;

/** A node's answer to packed rows. It lists only the writes that have failed, or whose outcome is unknown. */
export interface PackedRowsAnswer {
  readonly failed: readonly { readonly index: number; readonly code: string; readonly detail: string }[];
}

/** Encodes a length as four bytes of seven bits each. Store the result with the lowest byte first. */
export function packedLength(length: number): number {
  return (length & 0x7f) | ((length & 0x3f80) << 1) | ((length & 0x1fc000) << 2) | ((length & 0xfe00000) << 3);
}

/**
 * Reads the length at `at`, and returns the end of the text that follows it. Returns a position beyond `bytes` if the
 * length is invalid.
 */
export function packedEnd(bytes: Buffer, at: number): number {
  if (at + lengthBytes > bytes.length) return bytes.length + 1;
  const a = bytes[at]!;
  const b = bytes[at + 1]!;
  const c = bytes[at + 2]!;
  const d = bytes[at + 3]!;
  return (a | b | c | d) > 0x7f ? bytes.length + 1 : at + lengthBytes + (a | (b << 7) | (c << 14) | (d << 21));
}

export interface RowPlaces {
  add(keyStart: number, keyEnd: number, valueStart: number, valueEnd: number): void;
}

/** Tells `places` where each row is. Returns false if the bytes are invalid, or have too many rows. */
export function findRows(bytes: Buffer, places: RowPlaces): boolean {
  for (let at = 0, rows = 0; at < bytes.length; rows += 1) {
    const keyEnd = packedEnd(bytes, at);
    const end = packedEnd(bytes, keyEnd);
    if (end > bytes.length || rows === packedRowsMax) return false;
    places.add(at + lengthBytes, keyEnd, keyEnd + lengthBytes, end);
    at = end;
  }
  return isUtf8(bytes);
}
