// A draw is one run of mocha with a new seed, on one of a generator's choices of tests.
import { randomInt } from 'node:crypto';
import { summary, sumOf } from './file-reports.ts';
import { type Outcome, type Suite, SuiteRun, type Surroundings } from './suite-run.ts';

const usualHangsAfterMs = 20 * 60_000;

export interface Generator {
  /** The draws take these in turn, in a random order. */
  readonly choices: readonly Suite[];
  /** A run with a smaller budget draws this generator only if it is named. */
  readonly budgetMinutesMin?: number;
  /** A draw that takes longer fails, so that a test that hangs is not merely cut off at the end. */
  readonly hangsAfterMs?: number;
}

export interface DrawOptions extends Surroundings {
  /** Aborts when the budget of time is used up. */
  readonly timeIsUp: AbortSignal;
  readonly drawsAtOnce: number;
}

/** A draw is `skipped` if mocha has skipped all its tests, because a program is missing. */
type Verdict = 'passed' | 'failed' | 'skipped' | 'cut off';

interface Draw {
  readonly verdict: Verdict;
  readonly outcome: Outcome;
  /** The shell command that repeats the draw. */
  readonly replay: string;
  readonly logPath: string;
}

/** What one generator has done so far. */
class Tally {
  readonly name: string;
  readonly generator: Generator;
  readonly draws: Draw[] = [];
  running = 0;
  /** The choices that have neither failed nor been skipped. The first one is next. */
  #choices: Suite[];

  constructor(name: string, generator: Generator) {
    this.name = name;
    this.generator = generator;
    this.#choices = shuffled(generator.choices);
  }

  get hasChoices(): boolean {
    return this.#choices.length > 0;
  }

  get usedSeconds(): number {
    return this.draws.reduce((sum, { outcome }) => sum + outcome.wallSeconds, 0);
  }

  next(): Suite {
    const choice = this.#choices.shift()!;
    this.#choices.push(choice);
    return choice;
  }

  drop(choice: Suite): void {
    this.#choices = this.#choices.filter((each) => each !== choice);
  }

  count(verdict: Verdict): number {
    return this.draws.filter((draw) => draw.verdict === verdict).length;
  }
}

/**
 * Draws from each generator in order, and then from the one that has had the least time. When the time is up, it cuts
 * off the draws that still run. Prints each draw, a table of the generators, the failures, and `N passed, N failed` as
 * the last line. Resolves to whether the run has passed.
 */
export async function runDraws(
  generators: Readonly<Record<string, Generator>>,
  options: DrawOptions,
): Promise<boolean> {
  const { timeIsUp, drawsAtOnce, signal, print } = options;
  const tallies = Object.entries(generators).map(([name, generator]) => new Tally(name, generator));
  const ending = new AbortController();
  for (const each of [timeIsUp, signal]) each.addEventListener('abort', () => ending.abort());

  const drawInTurn = async (): Promise<void> => {
    while (!ending.signal.aborted) {
      const [tally] = tallies
        .filter(({ hasChoices }) => hasChoices)
        .sort((a, b) => a.running - b.running || a.usedSeconds - b.usedSeconds);
      if (tally === undefined) return;
      const choice = tally.next();
      tally.running += 1;
      const draw = await runDraw(tally, choice, { ...options, signal: ending.signal });
      tally.running -= 1;
      tally.draws.push(draw);
      if (draw.verdict !== 'passed') tally.drop(choice);
      const verdict = draw.verdict === 'failed' ? 'FAILED' : draw.verdict;
      print(`${verdict.padEnd(7)} ${Math.round(draw.outcome.wallSeconds).toString().padStart(4)} s  ${draw.replay}`);
    }
  };
  await Promise.all(Array.from({ length: drawsAtOnce }, drawInTurn));
  return report(tallies, options);
}

/** Runs the choice with a new seed. `signal` cuts it off. */
async function runDraw({ name, generator }: Tally, choice: Suite, options: Surroundings): Promise<Draw> {
  const { logFolder, environment, signal } = options;
  const seed = randomInt(2 ** 30);
  const run = new SuiteRun(`${name}-${seed}`, { ...choice, command: `TEST_SEED=${seed} ${choice.command}` }, logFolder);
  const hangsAfterMs = generator.hangsAfterMs ?? usualHangsAfterMs;
  let stoppedBy: 'the budget' | 'a hang' | undefined;
  const stop = (reason: typeof stoppedBy): void => {
    stoppedBy ??= reason;
    run.stop();
  };
  const cutOff = (): void => stop('the budget');
  const timer = setTimeout(() => stop('a hang'), hangsAfterMs);
  signal.addEventListener('abort', cutOff);
  let outcome = await run.run(environment);
  signal.removeEventListener('abort', cutOff);
  clearTimeout(timer);

  let verdict: Verdict = outcome.passed > 0 ? 'passed' : 'skipped';
  if (outcome.failed > 0) {
    const isCutOff = stoppedBy === 'the budget' && sumOf(run.reports()).failed === 0;
    verdict = isCutOff ? 'cut off' : 'failed';
  }
  if (stoppedBy === 'a hang') {
    outcome = { ...outcome, failures: `It was ended after ${hangsAfterMs / 1_000} s.\n${outcome.failures}` };
  }
  if (verdict === 'passed') run.removeOutput();
  return { verdict, outcome, replay: run.commandLine, logPath: run.logPath };
}

function report(tallies: readonly Tally[], { signal, print }: Surroundings): boolean {
  const verdicts = ['passed', 'failed', 'skipped', 'cut off'] as const;
  const row = (name: string, cells: readonly (string | number)[]): string =>
    name.padEnd(16) + cells.map((cell) => String(cell).padStart(9)).join('');
  print(`\n${row('draws of', [...verdicts, 'seconds'])}`);
  for (const tally of tallies) {
    print(row(tally.name, [...verdicts.map((verdict) => tally.count(verdict)), Math.round(tally.usedSeconds)]));
  }
  const untested = tallies.filter((tally) => tally.count('passed') + tally.count('failed') === 0);
  if (untested.length > 0) {
    print(`\nThese generators have tested nothing: ${untested.map(({ name }) => name).join(', ')}`);
  }

  const finished = tallies.flatMap(({ draws }) => draws).filter(({ verdict }) => verdict !== 'cut off');
  for (const { verdict, outcome, replay, logPath } of finished) {
    if (verdict !== 'failed') continue;
    print(`\nA draw has failed. Its whole output is in ${logPath}\n${outcome.failures}\n\nTo replay it:\n${replay}`);
  }
  const total = sumOf(finished.map(({ outcome }) => outcome));
  if (signal.aborted || total.passed + total.failed === 0) {
    print(
      `\nThe run counts as failed, because ${signal.aborted ? 'it was stopped early' : 'no draw has tested anything'}.`,
    );
    total.failed += 1;
  }
  print(`\n${summary(total)}`);
  return total.failed === 0;
}

function shuffled<T>(items: readonly T[]): T[] {
  const left = [...items];
  return items.map(() => left.splice(randomInt(left.length), 1)[0]!);
}
