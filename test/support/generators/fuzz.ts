import { expect } from 'chai';
import { checksLimits } from '../judges/limits.ts';
import { Random } from '../protocol/mutations.ts';
import { runCount, testCount } from './counts.ts';
import { testSeed } from './seeds.ts';

/** Processor time that one input may take at most: a thousand times what it usually takes. */
const inputCpuMsMax = 50;

/** How many inputs a fuzz test tries: `TEST_RUNS`, or `usual` for a test on every change. */
export function fuzzCount(usual: number): number {
  return runCount(testCount(usual));
}

/** The time limit for a test whose inputs each take well under a millisecond. It grows with `TEST_RUNS`. */
export const fuzzTimeoutMs = 60_000 + runCount(0) * 2;

/**
 * Runs `act` once for each seed. It may throw what `isRefusal` knows; any other error ends the test with the seed that
 * repeats it. With `checksLimits`, it also fails if some input takes too much processor time.
 */
export async function eachSeed(
  count: number,
  act: (random: Random, seed: number) => Promise<void> | void,
  isRefusal: (error: unknown) => boolean = () => false,
): Promise<void> {
  const attempt = async (seed: number): Promise<void> => {
    try {
      await act(new Random(seed), seed);
    } catch (error) {
      if (!isRefusal(error)) throw new Error(`with TEST_SEED=${seed} TEST_RUNS=1: ${error}`, { cause: error });
    }
  };
  const slowest = new SlowestSeed(attempt);
  for (let seed = testSeed; seed < testSeed + count; seed += 1) await slowest.run(seed);
  await slowest.expectWithin(inputCpuMsMax);
}

/** Runs inputs by their seeds, and remembers the one that took longest. */
export class SlowestSeed {
  readonly #act: (seed: number) => Promise<void>;
  #slowest = { seed: 0, ms: -1 };

  constructor(act: (seed: number) => Promise<void>) {
    this.#act = act;
  }

  async run(seed: number): Promise<void> {
    const startMs = performance.now();
    await this.#act(seed);
    const ms = performance.now() - startMs;
    if (ms > this.#slowest.ms) this.#slowest = { seed, ms };
  }

  /** With `checksLimits`, runs the slowest input again, and limits its processor time. */
  async expectWithin(cpuMsMax: number): Promise<void> {
    if (!checksLimits) return;
    const { seed } = this.#slowest;
    // Other processes may slow down one run, but not the best of several.
    const cpuMs: number[] = [];
    for (let round = 0; round < 5; round += 1) {
      const before = process.cpuUsage();
      await this.#act(seed);
      const { user, system } = process.cpuUsage(before);
      cpuMs.push((user + system) / 1000);
    }
    expect(Math.min(...cpuMs), `processor time in ms of TEST_SEED=${seed} TEST_RUNS=1`).to.be.below(cpuMsMax);
  }
}
