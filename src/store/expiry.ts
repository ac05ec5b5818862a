/** The names of the record headers that hold a time, as milliseconds since the epoch in ASCII digits. */
export const timeHeaders = {
  /** When the value expires. */
  expiresAt: 'bitacora-expires-at',
  /** Replaces the record's own timestamp when nodes decide which copy of a split key wins. */
  asOf: 'bitacora-as-of',
} as const;

type TimeHeader = keyof typeof timeHeaders;

/** Returns whether the time of expiry has come. Infinity and undefined mean that the value never expires. */
export function hasExpired(expiresAtMs: number | undefined, nowMs: number): boolean {
  return expiresAtMs !== undefined && expiresAtMs <= nowMs;
}

/**
 * Returns the time at which a value expires, by its own expiry or by the table's `maxAge`, or infinity if it never
 * does. `maxAge` does not apply to a record without a timestamp.
 */
export function endMsOf(
  { timestampMs, expiresAtMs = Number.POSITIVE_INFINITY }: { timestampMs: number; expiresAtMs: number | undefined },
  maxAgeMs: number | undefined,
): number {
  return maxAgeMs === undefined || timestampMs <= 0 ? expiresAtMs : Math.min(expiresAtMs, timestampMs + maxAgeMs);
}

/** Returns the time in a header, or undefined if the header is missing or is not a time. */
export function readTime(headers: ReadonlyMap<string, Buffer>, name: TimeHeader): number | undefined {
  const text = headers.get(timeHeaders[name])?.toString('latin1');
  return text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}

export function writeTime(headers: Map<string, Buffer>, name: TimeHeader, timeMs: number): void {
  headers.set(timeHeaders[name], Buffer.from(String(timeMs), 'latin1'));
}
