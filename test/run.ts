// Runs the suites of `npm test` (quick) or `npm run test:full` (full) side by side, or some of them: tsx test/run.ts full kafka upgrade
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import concurrently from 'concurrently';
import { groups } from './suites.ts';
import { memoryFolder } from './support/memory-folder.ts';
import type { FileCost } from './support/processor-time.ts';

// Much of a suite's time is waiting, so two processors keep up with four suites.
const suitesAtOnce = Number(process.env.TEST_PROCESSES ?? 4);

const [group = '', ...chosen] = process.argv.slice(2);
const suites = groups[group] ?? {};
const names = chosen.length > 0 ? chosen : Object.keys(suites);
if (names.length === 0 || names.some((name) => !Object.hasOwn(suites, name))) {
  const known = Object.entries(groups).map(([name, each]) => `${name} [${Object.keys(each).join(' ')}]`);
  console.error(`Name a group, and any of its suites:\n${known.join('\n')}`);
  process.exit(2);
}

// On a disk, one suite's writes delay another's: a Kafka then needs 14 s instead of 1 s to create 50 partitions.
const inMemory = memoryFolder(2 * 2 ** 30);
const folder = inMemory ?? mkdtempSync(join(tmpdir(), 'bitacora-run-'));
process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));

const commands = names.map((name) => ({
  name,
  // The shell's `times` prints the processor time of all processes that the suite has started.
  command: '(eval "$TEST_COMMAND"); code=$?; times >"$TEST_COSTS.times"; exit $code',
  env: {
    TEST_COMMAND: suites[name],
    TEST_COSTS: join(folder, `${name}.costs`),
    ...(inMemory !== undefined && { TMPDIR: inMemory }),
  },
}));
const { result } = concurrently(commands, { group: true, maxProcesses: suitesAtOnce });
const ends = await result.catch((events: Awaited<typeof result>) => {
  process.exitCode = 1;
  return events;
});

function textOf(name: string): string {
  return existsSync(join(folder, name)) ? readFileSync(join(folder, name), 'utf8') : '';
}

function printCosts(
  heading: string,
  costs: readonly (Omit<FileCost, 'file' | 'processes'> & { text: string })[],
): void {
  console.log(`\nprocessor s  wall s  ${heading}`);
  for (const { processorSeconds, wallSeconds, text } of costs.toSorted(
    (a, b) => a.processorSeconds - b.processorSeconds,
  )) {
    console.log(`${processorSeconds.toFixed(1).padStart(11)}  ${wallSeconds.toFixed(1).padStart(6)}  ${text}`);
  }
}

function costsOfFiles(suite: string): FileCost[] {
  const lines = textOf(`${suite}.costs`).split('\n').filter(Boolean);
  return lines.map((line) => JSON.parse(line) as FileCost);
}

/** `times` misses processes that outlive the tests, and the files miss what happens outside of mocha. */
function secondsOfSuite(suite: string): number {
  const times = [...textOf(`${suite}.costs.times`).matchAll(/(\d+)m([\d.]+)s/g)];
  return Math.max(
    times.reduce((sum, [, minutes, seconds]) => sum + 60 * Number(minutes) + Number(seconds), 0),
    costsOfFiles(suite).reduce((sum, { processorSeconds }) => sum + processorSeconds, 0),
  );
}

const suiteCosts = ends.map(({ command: { name }, exitCode, timings }) => ({
  processorSeconds: secondsOfSuite(name),
  wallSeconds: timings.durationSeconds,
  text: exitCode === 0 ? name : `${name} (failed)`,
}));
const fileCosts = names.flatMap((name) =>
  costsOfFiles(name).map((cost) => ({
    ...cost,
    text: `${String(cost.processes).padStart(9)}  ${cost.file} [${name}]`,
  })),
);
printCosts('processes  file [suite]', fileCosts);
printCosts('suite', suiteCosts);
const totalSeconds = suiteCosts.reduce((sum, { processorSeconds }) => sum + processorSeconds, 0);
console.log(`${totalSeconds.toFixed(1).padStart(11)}          in all`);
