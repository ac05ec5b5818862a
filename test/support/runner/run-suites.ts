import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { summary, sumOf } from './file-reports.ts';
import { type Outcome, type Suite, SuiteRun, type Surroundings } from './suite-run.ts';

const progressEveryMs = 30_000;

export interface RunOptions extends Surroundings {
  readonly suitesAtOnce: number;
  /** This file in the log folder gets the processor time of each test file, the costliest first. */
  readonly costsFile: string;
}

/**
 * Prints the progress, then the failures, and `N passed, N failed` as the last line. Resolves to whether all have
 * passed.
 */
export async function runSuites(suites: Readonly<Record<string, Suite>>, options: RunOptions): Promise<boolean> {
  const { suitesAtOnce, logFolder, environment, signal, print } = options;
  const runs = Object.entries(suites).map(([name, suite]) => new SuiteRun(name, suite, logFolder));
  const outcomes = new Map<SuiteRun, Outcome>();
  const queue = [...runs];
  const runInTurn = async (): Promise<void> => {
    for (let run = queue.shift(); run !== undefined && !signal.aborted; run = queue.shift()) {
      const outcome = await run.run(environment);
      outcomes.set(run, outcome);
      print(suiteLine(run, outcome));
    }
  };
  signal.addEventListener('abort', () => {
    for (const run of runs) run.stop();
  });

  print(`Running ${runs.length} suites, ${suitesAtOnce} at a time. Their output is in ${logFolder}`);
  const progress = setInterval(() => print(progressLine(runs)), progressEveryMs);
  await Promise.all(Array.from({ length: suitesAtOnce }, runInTurn));
  clearInterval(progress);

  writeFileSync(join(logFolder, options.costsFile), costTable(runs));
  for (const [{ name, logPath }, { failures }] of outcomes) {
    if (failures !== '') print(`\nThe suite ${name} has failed. Its whole output is in ${logPath}\n${failures}`);
  }
  const total = sumOf([...outcomes.values()]);
  const unstarted = runs.filter((run) => !outcomes.has(run)).map(({ name }) => name);
  if (unstarted.length > 0) print(`\nThese suites have not run, and count as failed: ${unstarted.join(', ')}`);
  total.failed += unstarted.length;
  print(`\n${summary(total)}`);
  return total.failed === 0;
}

function suiteLine(run: SuiteRun, outcome: Outcome): string {
  const { files } = run.suite;
  const usedSeconds = Math.round(run.reports().reduce((sum, report) => sum + report.processorSeconds, 0));
  const cost = files === undefined ? '' : ` (${usedSeconds} processor seconds)`;
  const mark = outcome.failed === 0 ? 'ok    ' : 'FAILED';
  return `${mark} ${run.name} after ${Math.round(outcome.wallSeconds)} s${cost}: ${summary(outcome)}`;
}

function progressLine(runs: readonly SuiteRun[]): string {
  const { passed, failed } = sumOf(runs.flatMap((run) => run.reports()));
  const running = runs.filter((run) => run.isRunning).map(({ name }) => name);
  return `       ${passed} tests have passed so far, and ${failed} have failed. Running: ${running.join(', ')}`;
}

function costTable(runs: readonly SuiteRun[]): string {
  const rows = runs
    .flatMap((run) => run.reports().map((report) => ({ ...report, suite: run.name })))
    .sort((a, b) => b.processorSeconds - a.processorSeconds)
    .map(
      ({ processorSeconds, wallSeconds, file, suite }) =>
        `${processorSeconds.toFixed(1).padStart(11)}  ${wallSeconds.toFixed(1).padStart(6)}  ${file} [${suite}]`,
    );
  return ['processor s  wall s  file [suite]', ...rows, ''].join('\n');
}
