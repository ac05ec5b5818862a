const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];

/** Formats a size for people to read, as in `12 B`, `1.5 MiB` and `128 GiB`. */
export function sizeText(bytes: number): string {
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const scaled = bytes / 1024 ** power;
  return `${power === 0 || scaled >= 100 ? Math.round(scaled) : scaled.toFixed(1)} ${units[power]}`;
}

/** Returns a size in whole MiB, for messages whose figures the reader adds up or copies into a setting. */
export function inMiB(bytes: number, round: (exact: number) => number = Math.floor): number {
  return round(bytes / 2 ** 20);
}
