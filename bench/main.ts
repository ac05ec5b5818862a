import { execFileSync, fork } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { availableParallelism, cpus, tmpdir, totalmem } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { KAFKA_VERSION } from '../test/support/kafka/java.ts';
import { typeScriptFlags } from '../test/support/typescript/flags.ts';
import { benchmarks } from './benchmarks/all.ts';
import type { Report, Task } from './child.ts';
import { amountOf, type Result } from './figures.ts';
import { allProgramsOf, publish, rowsOf, timeRowsOf } from './page.ts';
import { type RunningKafka, startKafka } from './support/kafka-process.ts';

const { positionals: names, values } = parseArgs({
  allowPositionals: true,
  options: { quick: { type: 'boolean', default: false }, write: { type: 'boolean', default: false } },
});
const allNames = benchmarks.map(({ name }) => name);
if (names.some((name) => !allNames.includes(name)) || (values.quick && values.write)) {
  refuse(`Usage: npm run bench -- [NAME ...] [--quick | --write]\nThe names are ${allNames.join(', ')}.`);
}
const chosen = benchmarks.filter(({ name, isLarge }) => (names.length === 0 ? !isLarge : names.includes(name)));
const writesPage = !values.quick && (names.length === 0 || values.write);

const machine = `${availableParallelism()} processors (${cpus()[0]?.model}) and ${Math.round(totalmem() / 2 ** 30)} GiB of memory`;
const build = buildName();

// All temporary files go into one folder, so that none stays after Ctrl-C. PostgreSQL's user must be able to enter it.
const folder = mkdtempSync(join(tmpdir(), 'bitacora-bench-'));
chmodSync(folder, 0o1777);
process.env.TMPDIR = folder;
process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
process.on('SIGINT', () => process.exit(130));

const failed: string[] = [];
let kafka: RunningKafka | undefined;
try {
  for (const { name, brokers = 1 } of chosen) {
    if (kafka?.brokers !== brokers) {
      await kafka?.stop();
      kafka = await startKafka(brokers);
    }
    const result = await measure({ name, brokerList: kafka.brokerList, isQuick: values.quick });
    if (result === undefined) {
      failed.push(name);
      continue;
    }
    print(name, result);
    if (writesPage) publish(benchmarks, name, result);
  }
} finally {
  await kafka?.stop();
}
if (failed.length > 0) {
  const again = `npm run bench -- ${failed.join(' ')}${writesPage ? ' --write' : ''}`;
  console.error(`Some benchmarks have failed, and have no new figures. To repeat them, run: ${again}`);
  process.exitCode = 1;
}

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

function buildName(): string {
  const cwd = new URL('..', import.meta.url);
  const git = (...words: string[]): string => execFileSync('git', [...words, '--', 'src'], { cwd }).toString();
  const { version } = JSON.parse(readFileSync(new URL('package.json', cwd), 'utf8'));
  const changes = git('status', '--porcelain') === '' ? '' : ', with changes';
  return `${version} (sources of commit ${git('log', '-1', '--format=%h').trim()}${changes})`;
}

/** Returns undefined if the benchmark fails. Its process has then printed the reason. */
async function measure(task: Task): Promise<Result | undefined> {
  const startedMs = performance.now();
  const child = fork(new URL('child.ts', import.meta.url), [JSON.stringify(task)], {
    detached: true,
    execArgv: [...typeScriptFlags],
  });
  let report: Report | undefined;
  child.once('message', (message: Report) => {
    report = message;
  });
  await once(child, 'close');
  try {
    process.kill(-child.pid!, 'SIGKILL');
  } catch {
    // The process group is empty unless the benchmark has crashed.
  }
  if (report === undefined) return undefined;
  return {
    date: new Date().toISOString().slice(0, 10),
    build,
    machine,
    versions: { 'Node.js': process.versions.node, Kafka: KAFKA_VERSION, ...report.versions },
    seconds: Math.round((performance.now() - startedMs) / 1_000),
    figures: report.figures,
  };
}

/** Prints the rows as the page would have them, each followed by all rounds of all programs. */
function print(name: string, result: Result): void {
  console.log(`\n${name} took ${result.seconds} s${values.quick ? ', with sizes too small to mean anything' : ''}:`);
  const rows = rowsOf(name, result);
  for (const [i, { rounds, baselines, unit }] of result.figures.entries()) {
    console.log(rows[i]);
    for (const [program, all] of Object.entries({ ...rounds, ...baselines })) {
      console.log(`    ${program}: ${all.map((value) => amountOf([value], unit)).join(', ')}`);
    }
  }
  const times = timeRowsOf(name, result);
  if (times.length > 0) console.log(`\nThe processor time for a key:\n${times.join('\n')}`);
  if (result.figures.some(({ baselines }) => baselines)) console.log(`\n${allProgramsOf(result)}`);
}
