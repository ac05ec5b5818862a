/**
 * Formats a whole number as in `1,200,000`. It avoids `toLocaleString`, whose first call blocks the node for 20 ms to
 * load the locale.
 */
export function withCommas(count: number): string {
  return String(count).replace(/\B(?=(\d{3})+$)/g, ',');
}

/** Returns the form of a regular noun that goes with the count. */
export function plural(count: number, noun: string): string {
  return count === 1 ? noun : `${noun}${/(x|tch)$/.test(noun) ? 'es' : 's'}`;
}

/** Formats an upper bound on a count that is at least 1, as in `1 record` and `up to 1,200 records`. */
export function upTo(count: number, noun: string): string {
  return `${count === 1 ? '' : 'up to '}${counted(count, noun)}`;
}

/** Formats a count with its noun, as in `1 row` and `1,200 rows`. */
export function counted(count: number, noun: string): string {
  return `${withCommas(count)} ${plural(count, noun)}`;
}
