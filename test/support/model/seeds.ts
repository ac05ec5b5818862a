import { isShortForm, runCount } from '../generators/counts.ts';
import { seedOr } from '../generators/seeds.ts';
import type { Random } from '../protocol/mutations.ts';
import { withEachValue } from './covering.ts';
import { Stage } from './stage.ts';
import { unlessStalled } from './stalls.ts';

export interface SeededTests<S> {
  readonly scenarios: readonly S[];
  /** Whether the short form may choose the scenario. By default, it may. */
  suitsShortForm?(scenario: S): boolean;
  /** Returns all faults that the run has found, as text. */
  run(stage: Stage, scenario: S, seed: number): Promise<readonly string[]>;
}

function titleOf(scenario: object): string {
  return Object.entries(scenario)
    .filter(([, value]) => value)
    .map(([name, value]) => (value === true ? name : `${name}=${value}`))
    .join(' ');
}

/**
 * Returns every second seed if TEST_HALF is 0 or 1, and else all. Two suites thus share the scenarios of a file: one
 * runs its half on plain values, and the other on packed ones.
 */
function ownHalfOf(seeds: readonly number[]): readonly number[] {
  const half = process.env.TEST_HALF;
  return half === undefined || process.env.TEST_RUNS === '1' ? seeds : seeds.filter((_, i) => i % 2 === Number(half));
}

/**
 * Declares a test for each seed. TEST_SEED is the first seed and TEST_RUNS their number; by default, each scenario runs
 * once. The short form has only as many scenarios as it takes to give each setting each of its values.
 *
 * The seeds run one at a time. Their nodes share this thread, so the work of one run would use up the time limits of
 * another's queries.
 */
export function forEachSeed<S extends object>({ scenarios, suitsShortForm, run }: SeededTests<S>): void {
  const first = seedOr(0);
  const all = Array.from({ length: runCount(scenarios.length) }, (_, i) => first + i);
  const scenarioOf = (seed: number): S => scenarios[seed % scenarios.length]!;
  const suitable = all.filter((seed) => all.length === 1 || (suitsShortForm?.(scenarioOf(seed)) ?? true));
  const seeds = isShortForm ? ownHalfOf(withEachValue(suitable, scenarioOf)) : all;
  let stage: Stage;

  before(async () => {
    stage = await Stage.start();
  });

  after(async function () {
    this.timeout(0);
    await stage?.stop();
  });

  for (const seed of seeds) {
    it(`seed ${seed}: ${titleOf(scenarioOf(seed))}`, async () => {
      const asFault = (error: Error): string[] => [`the run failed: ${error.stack}`];
      const faults = await unlessStalled(run(stage, scenarioOf(seed), seed).catch(asFault));
      if (faults.length === 0) return;
      const packing = process.env.TEST_PACKING ? ` TEST_PACKING=${process.env.TEST_PACKING}` : '';
      const message = [`To repeat: TEST_SEED=${seed} TEST_RUNS=1${packing}`, ...faults].join('\n\n');
      throw Object.assign(new Error(message), { stack: '' });
    }).timeout(0);
  }
}

export function shuffled<T>(random: Random, items: readonly T[]): T[] {
  const left = [...items];
  return items.map(() => left.splice(random.below(left.length), 1)[0]!);
}
