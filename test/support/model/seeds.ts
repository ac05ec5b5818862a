import { isShortForm } from '../counts.ts';
import type { Random } from '../protocol/mutations.ts';
import { seedOf } from '../seeds.ts';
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

/** A run mostly waits for the timers of nodes, so several share the thread. In the short form other suites use that time. */
const runsAtOnce = Number(process.env.MODEL_AT_ONCE ?? (isShortForm ? 1 : 3));

function titleOf(scenario: object): string {
  return Object.entries(scenario)
    .filter(([, value]) => value)
    .map(([name, value]) => (value === true ? name : `${name}=${value}`))
    .join(' ');
}

/**
 * Declares a test for each seed. MODEL_SEED is the first seed and MODEL_RUNS their number; by default, each scenario runs once. The
 * short form has only as many scenarios as it takes to give each setting each of its values.
 */
export function forEachSeed<S extends object>({ scenarios, suitsShortForm, run }: SeededTests<S>): void {
  const first = seedOf('MODEL_SEED', 0);
  const all = Array.from({ length: Number(process.env.MODEL_RUNS ?? scenarios.length) }, (_, i) => first + i);
  const scenarioOf = (seed: number): S => scenarios[seed % scenarios.length]!;
  const suitable = all.filter((seed) => all.length === 1 || (suitsShortForm?.(scenarioOf(seed)) ?? true));
  const seeds = isShortForm ? withEachValue(suitable, scenarioOf) : all;
  const started = new Map<number, Promise<readonly string[]>>();
  let stage: Stage;

  before(async () => {
    stage = await Stage.start();
  });

  after(async function () {
    this.timeout(0);
    await unlessStalled(Promise.allSettled(started.values())).finally(() => stage?.stop());
  });

  for (const [i, seed] of seeds.entries()) {
    it(`seed ${seed}: ${titleOf(scenarioOf(seed))}`, async () => {
      for (const next of seeds.slice(i, i + runsAtOnce).filter((each) => !started.has(each))) {
        const asFault = (error: Error): string[] => [`the run failed: ${error.stack}`];
        started.set(next, run(stage, scenarioOf(next), next).catch(asFault));
      }
      const faults = await unlessStalled(started.get(seed)!);
      if (faults.length === 0) return;
      const message = [`To repeat: MODEL_SEED=${seed} MODEL_RUNS=1`, ...faults].join('\n\n');
      throw Object.assign(new Error(message), { stack: '' });
    }).timeout(0);
  }
}

export function shuffled<T>(random: Random, items: readonly T[]): T[] {
  const left = [...items];
  return items.map(() => left.splice(random.below(left.length), 1)[0]!);
}
