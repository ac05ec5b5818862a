/**
 * Formats a whole number as in `1,200,000`. It avoids `toLocaleString`, whose first call blocks the node for 20 ms to
 * load the locale.
 */
export function withCommas(count: number): string {
  return String(count).replace(/\B(?=(\d{3})+$)/g, ',');
}
