import type { Build } from '../../test/support/nodes/release.ts';
import type { BenchContext, Measure } from '../bench.ts';
import type { Stops } from '../query-stage.ts';
import { ratio } from '../rounds.ts';

/** `BENCH_BASE` names another commit, to see what a change has cost. */
export const releaseCommit = (process.env.BENCH_BASE ?? '5d5a4538') as 'the base';
export const buildNames = ['this build', releaseCommit] as const;
export const bare = 'a bare program';
export const rounds = countFrom('BENCH_ROUNDS', 5);
/** For rounds of about a second, which the machine disturbs most. */
export const shortRounds = 3 * rounds;

export type BuildName = (typeof buildNames)[number];

export interface PartContext extends Pick<BenchContext, 'kafka' | 'profileFolder'> {
  readonly builds: Readonly<Record<BuildName, Build>>;
  readonly rows: number;
  readonly loadRows: number;
  readonly indexRows: number;
  /** These run after the last part of the group. */
  readonly stops: Stops;
  /** It is removed after the last part of the group. */
  readonly folder: string;
}

/** Yields the measures of each comparison as soon as it has them. */
export type Part = (context: PartContext) => AsyncGenerator<Measure[]>;

export function countFrom(variable: string, otherwise: number): number {
  const count = Number(process.env[variable] ?? otherwise);
  if (!Number.isInteger(count) || count < 1) throw new Error(`${variable} must be a whole number above 0`);
  return count;
}

/**
 * `Promise.all` that waits for both even if one fails, so that no server starts after its part has stopped the others.
 */
export async function both<A, B>(first: A | Promise<A>, second: B | Promise<B>): Promise<[A, B]> {
  await Promise.allSettled([first, second]);
  return [await first, await second];
}

/** Calls `make` for both builds at once. */
export async function forBuilds<T>(make: (name: BuildName) => T | Promise<T>): Promise<Record<BuildName, T>> {
  const [ours, old] = await both(make('this build'), make(releaseCommit));
  return { 'this build': ours, [releaseCommit]: old };
}

/** The rate of each contender, and its ratio to that of `other`. The aim is for this build. */
export function against(
  title: string,
  rates: Readonly<Record<string, readonly number[]>>,
  other: string,
  atLeast: number,
): Measure[] {
  const all = Object.entries(rates);
  return [
    ...all.map(([name, rounds]): Measure => ({ what: `${title}: ${name}`, unit: 'per second', rounds })),
    ...all
      .filter(([name]) => name !== other)
      .map(([name, rounds]) =>
        ratio(`${title}: ${name} / ${other}`, rounds, rates[other]!, name === 'this build' ? { atLeast } : undefined),
      ),
  ];
}

/** Compares two ways of the same build. The rates are under `BUILD, WAY`. */
export function withinBuilds(
  title: string,
  rates: Readonly<Record<string, readonly number[]>>,
  [way, other]: readonly [string, string],
  atLeast: number,
): Measure[] {
  return [
    ...Object.entries(rates).map(
      ([name, rounds]): Measure => ({ what: `${title}: ${name}`, unit: 'per second', rounds }),
    ),
    ...buildNames.map((name) => {
      const aim = name === 'this build' ? { atLeast } : undefined;
      return ratio(`${title}: ${name}, ${way} / ${other}`, rates[`${name}, ${way}`]!, rates[`${name}, ${other}`]!, aim);
    }),
  ];
}
