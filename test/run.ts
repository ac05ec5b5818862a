// Runs a group of test/suites.ts, or some of its suites: tsx test/run.ts full kafka upgrade --costs
import { mkdirSync, rmSync } from 'node:fs';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { groups } from './suites.ts';
import { memoryFolder } from './support/memory-folder.ts';
import { runSuites } from './support/runner/run-suites.ts';

const { values, positionals } = parseArgs({ options: { costs: { type: 'boolean' } }, allowPositionals: true });
const [group = '', ...chosen] = positionals;
const suites = groups[group] ?? {};
const names = chosen.length > 0 ? chosen : Object.keys(suites);
if (names.length === 0 || names.some((name) => !Object.hasOwn(suites, name))) {
  const known = Object.entries(groups).map(([name, each]) => `${name} [${Object.keys(each).join(' ')}]`);
  console.error(`Name a group, and any of its suites:\n${known.join('\n')}`);
  process.exit(2);
}

// On a disk, one suite's writes delay another's: a Kafka then needs 14 s instead of 1 s to create 50 partitions.
// The nightly suites run one at a time, and so can test on the disk.
const inMemory = group === 'nightly' ? undefined : memoryFolder(2 * 2 ** 30);
if (inMemory !== undefined) process.on('exit', () => rmSync(inMemory, { recursive: true, force: true, maxRetries: 3 }));

const logFolder = resolve('node_modules/.cache/bitacora-tests');
mkdirSync(logFolder, { recursive: true });
const stopping = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => stopping.abort());

const havePassed = await runSuites(Object.fromEntries(names.map((name) => [name, suites[name]!])), {
  // Suites often wait for timers and other processes: three at once leave two processors idle for a fifth of the time.
  suitesAtOnce: Number(process.env.TEST_PROCESSES ?? 4),
  logFolder,
  // Each suite chooses its own broker.
  environment: { ...process.env, TEST_BROKER: undefined, ...(inMemory !== undefined && { TMPDIR: inMemory }) },
  showsCosts: values.costs ?? false,
  signal: stopping.signal,
  print: console.log,
});
process.exitCode = havePassed ? 0 : 1;
