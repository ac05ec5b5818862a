import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { TestOutcome } from '../support/faults/fault-run.ts';
import { faultTable } from './fault-table.ts';

/**
 * Runs the tests of every fault in docs/CONCEPTS.md with as many seeds as `--seeds` says, and prints a
 * table of the outcomes. `--first` is the first seed; words select the faults that contain one of them. Tests whose
 * title names no seed run once.
 *
 * The first seed runs all tests of a fault. After that, they take turns, each with another seed.
 */
const { values, positionals: words } = parseArgs({
  options: { seeds: { type: 'string', default: '1' }, first: { type: 'string', default: '1' } },
  allowPositionals: true,
});
const seeds = Number(values.seeds);
const first = Number(values.first);
const selected = faultTable.filter(({ fault }) => words.length === 0 || words.some((word) => fault.includes(word)));
const results = selected.map((row) => ({ ...row, runs: 0, failedSeeds: [] as number[], writes: 0 }));
const files = [...new Set(selected.flatMap(({ shownBy }) => Object.keys(shownBy)))];
const done = new Set<string>();

for (let seed = first; seed < first + seeds; seed += 1) {
  const outcomes = new Map<string, readonly TestOutcome[]>();
  for (const file of files) {
    const titles = selected.flatMap(({ shownBy }) => due(shownBy[file] ?? [], seed));
    if (titles.length > 0) outcomes.set(file, await run(file, titles, seed));
  }
  for (const result of results) {
    const tests = Object.entries(result.shownBy).flatMap(([file, titles]) =>
      due(titles, seed).map((title) => outcomes.get(file)!.filter((outcome) => outcome.title.includes(title))),
    );
    if (tests.length === 0) continue;
    result.runs += 1;
    // A title without an outcome: the test was skipped, renamed, or never reached.
    if (!tests.every((each) => each.length > 0 && each.every(({ passed }) => passed))) result.failedSeeds.push(seed);
    result.writes += tests.flat().reduce((sum, { writes }) => sum + writes, 0);
  }
  for (const title of selected.flatMap(({ shownBy }) => Object.values(shownBy).flat())) {
    const found = [...outcomes.values()].flat().filter((outcome) => outcome.title.includes(title));
    const isSeeded = found.length === 0 || found.some((outcome) => outcome.title.includes('_SEED='));
    if (!isSeeded) done.add(title);
  }
}

console.log('\n| fault | passed | acknowledged writes checked |\n|---|---|---|');
for (const { fault, runs, failedSeeds, writes } of results) {
  const failed = failedSeeds.length === 0 ? '' : `; failed: TEST_SEED=${failedSeeds.join(', ')}`;
  console.log(`| ${fault} | ${runs - failedSeeds.length} of ${runs}${failed} | ${writes.toLocaleString('en-US')} |`);
}
process.exitCode = results.some(({ failedSeeds }) => failedSeeds.length > 0) ? 1 : 0;

function due(titles: readonly string[], seed: number): readonly string[] {
  const left = titles.filter((title) => !done.has(title));
  return seed === first || left.length < 2 ? left : [left[seed % left.length]!];
}

/** The outcomes of the tests in a file whose titles contain one of `titles`. */
async function run(file: string, titles: readonly string[], seed: number): Promise<TestOutcome[]> {
  const folder = await mkdtemp(join(tmpdir(), 'bitacora-faults-'));
  const path = join(folder, 'outcomes');
  const environment = { TEST_BROKER: 'embedded', TEST_SEED: String(seed), FAULT_OUTCOMES: path };
  const pattern = titles.map((title) => title.replaceAll(/[^\w ]/g, '\\$&')).join('|');
  console.log(`\n${file}, TEST_SEED=${seed}`);
  const mocha = spawn('npx', ['mocha', file, '--grep', pattern], {
    env: { ...process.env, ...environment },
    stdio: 'inherit',
  });
  const [exitCode] = await once(mocha, 'exit');
  const lines = (await readFile(path, 'utf8').catch(() => '')).split('\n').filter((line) => line !== '');
  await rm(folder, { recursive: true });
  // Of a test that was tried again, the last outcome counts.
  const byTitle = new Map(lines.map((line) => JSON.parse(line) as TestOutcome).map((each) => [each.title, each]));
  const outcomes = [...byTitle.values()];
  // A hook has failed, which no test tells.
  const isUntold = exitCode !== 0 && outcomes.every(({ passed }) => passed);
  return isUntold ? [] : outcomes;
}
