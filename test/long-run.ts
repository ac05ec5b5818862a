// Draws generators of test/generators.ts and seeds until the time is up: tsx test/long-run.ts --minutes 30
// [GENERATOR...]
import { chmodSync, mkdtempSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { generators } from './generators.ts';
import { runDraws } from './support/runner/run-draws.ts';
import { surroundings } from './support/runner/surroundings.ts';

const { values, positionals: chosen } = parseArgs({
  options: { minutes: { type: 'string', default: '60' } },
  allowPositionals: true,
});
const minutes = Number(values.minutes);
// One draw may start three brokers and three nodes.
const drawsAtOnce = Number(process.env.TEST_PROCESSES ?? Math.ceil(availableParallelism() / 4));

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

if (!(minutes > 0 && minutes <= 10_000)) {
  refuse(`--minutes is "${values.minutes}". Give a number above 0, up to 10000.`);
}
if (!(Number.isInteger(drawsAtOnce) && drawsAtOnce > 0)) refuse('Set TEST_PROCESSES to a whole number above 0.');
if (chosen.some((name) => !Object.hasOwn(generators, name))) {
  refuse(`Name any of these generators, or none:\n${Object.keys(generators).join(' ')}`);
}
for (const name of ['TEST_SEED', 'TEST_RUNS', 'TEST_COUNTS']) {
  if (process.env[name]) {
    refuse(`The long run chooses its own seeds and counts. Unset ${name}, or run a file with mocha.`);
  }
}

const drawn = Object.entries(generators).filter(([name, { budgetMinutesMin = 0 }]) =>
  chosen.length > 0 ? chosen.includes(name) : minutes >= budgetMinutesMin,
);
// A draw that is cut off leaves its files behind. Under root, PostgreSQL runs as another user, who has to reach its
// own.
const temporary = mkdtempSync(join(tmpdir(), 'b-'));
chmodSync(temporary, 0o711);

const options = { ...surroundings(temporary), timeIsUp: AbortSignal.timeout(Math.ceil(minutes * 60_000)), drawsAtOnce };
console.log(
  `Drawing for ${minutes} min, ${drawsAtOnce} at a time. The output of failed draws stays in ${options.logFolder}`,
);
process.exitCode = (await runDraws(Object.fromEntries(drawn), options)) ? 0 : 1;
