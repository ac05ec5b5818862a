/** Formats a whole number as in `1,200,000`. The first call of `toLocaleString` would stop a node for 20 ms, to load the locale. */
export function withCommas(count: number): string {
  return String(count).replace(/\B(?=(\d{3})+$)/g, ',');
}
