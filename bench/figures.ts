/** The measurements of each program, with one number for each round. All names but `bitacora` are peers. */
export type Rounds = Readonly<Record<string, readonly number[]>> & { readonly bitacora: readonly number[] };

/** One row of docs/BENCHMARKS.md. More is better for the unit `a second`, and less is better for the others. */
export interface Figure {
  readonly what: string;
  readonly unit: 'a second' | 'ms' | 'µs' | 'bytes' | 'MiB' | 'round trips';
  readonly rounds: Rounds;
  /** The servers' processor time for a key in each round, in microseconds. */
  readonly processorUs?: Rounds;
  /** Other measurements of bitacora from the same rounds, such as with other settings. They do not count as peers. */
  readonly baselines?: Readonly<Record<string, readonly number[]>>;
}

/** One run of one benchmark. */
export interface Result {
  readonly date: string;
  /** The version of bitacora, and the last commit that changed its sources. */
  readonly build: string;
  readonly machine: string;
  /** The versions of the other programs, by their names. */
  readonly versions: Readonly<Record<string, string>>;
  readonly seconds: number;
  readonly figures: readonly Figure[];
}

export interface Comparison {
  readonly peer: string;
  /** The ratio of each round, which is above 1 if bitacora is better. */
  readonly ratios: readonly number[];
}

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = Math.floor(sorted.length / 2);
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2;
}

/** Compares bitacora with the peer that has the best median. Returns undefined if the figure has no peer. */
export function withFastestPeer({ unit, rounds: { bitacora, ...peers } }: Figure): Comparison | undefined {
  const advantage = (one: number, other: number): number => (unit === 'a second' ? one / other : other / one);
  const [fastest] = Object.entries(peers).sort(([, a], [, b]) => advantage(median(b), median(a)) - 1);
  if (fastest === undefined) return undefined;
  const [peer, theirs] = fastest;
  return { peer, ratios: bitacora.map((ours, round) => advantage(ours, theirs[round]!)) };
}

/** Rounds to two digits below 100, and to three from there on. A shared machine is no more precise than that. */
export function inDigits(value: number): string {
  return value < 99.5 ? value.toPrecision(2) : Number(Math.round(value).toPrecision(3)).toLocaleString('en-US');
}

/** Formats the median with its unit. */
export function amountOf(values: readonly number[], unit: Figure['unit']): string {
  const value = median(values);
  if (unit === 'round trips') return String(value);
  return unit === 'ms' && value >= 1_000 ? `${inDigits(value / 1_000)} s` : `${inDigits(value)} ${unit}`;
}
