// Runs the suites of `npm test` (quick) or `npm run test:full` (full) side by side, or some of them: tsx test/run.ts full kafka upgrade
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import concurrently from 'concurrently';
import { memoryFolder } from './support/memory-folder.ts';

/** The main job of a node: set, get, delete, scan and watch. */
const mainJobFiles = ['node', 'scan', 'cli/data'].map((name) => `test/integration/${name}.test.ts`);
const mainJob = mainJobFiles.join(' ');
const withoutMainJob = mainJobFiles.map((file) => `--ignore ${file}`).join(' ');
const unit = "'test/unit/**/*.test.ts'";
/** A test that needs Java has this mark in its title, if it is a unit test or belongs to the main job. */
const withJava = "--fgrep '[Java]'";
const withoutJava = `${withJava} --invert`;
const embedded = 'TEST_BROKER=embedded mocha';
const small = `TEST_COUNTS=small SHARED_READS=2000000 mocha ${withoutJava}`;

/** These prove nothing more on a real Kafka, or take too long there for every change. The nightly run has them. */
const embeddedOnly = [
  ...['access', 'attacks', 'conditional-writes', 'console*', 'examples', 'log-tail', 'monitoring', 'pages'],
  ...['read-threads', 'recipes', 'scan', 'schema-registry', 'shards', 'tables', 'traces', 'unpack', 'web-pages'],
  ...['format-laws', 'last-epochs'],
];

const filesWithCounts = readdirSync('test/unit', { recursive: true, encoding: 'utf8' })
  .map((name) => `test/unit/${name}`)
  .filter((path) => path.endsWith('.test.ts') && /support\/(counts|fuzz)\.ts'/.test(readFileSync(path, 'utf8')));

/** The longest suites come first, so that the processors stay busy until the end. */
const groups: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  quick: {
    'unit-kafka': `${small} 'test/unit/{broker,kafka}/**/*.test.ts'`,
    'unit-node': `${small} ${unit} --ignore 'test/unit/{broker,kafka,store,table}/**'`,
    'unit-table': `${small} 'test/unit/{store,table}/**/*.test.ts'`,
    'main-job': `${embedded} ${withoutJava} ${mainJob}`,
  },
  full: {
    kafka: `mocha 'test/integration/*.test.ts' 'test/integration/{cli,kafka}/*.test.ts' --ignore 'test/integration/{${embeddedOnly}}.test.ts'`,
    node: `${embedded} 'test/integration/**/*.test.ts' --ignore 'test/integration/{cli,cluster,embed}/**' ${withoutMainJob}`,
    programs: `${embedded} 'test/integration/{cli,cluster,embed}/**/*.test.ts' ${withoutMainJob}`,
    conformance: 'npm run --silent test:conformance',
    // With less room for garbage, which the tests that bound memory would take for a leak.
    'node-24':
      'NODE_OPTIONS=--max-semi-space-size=8 FUZZ_COUNT=2000 STORE_STEPS=15000 SHARED_READS=2000000 ' +
      'npx --yes --package=node@24 -- npm run --silent test:unit',
    counts: `mocha ${withoutJava} ${filesWithCounts.join(' ')}`,
    upgrade: "mocha 'test/upgrade/**/*.test.ts'",
    install: "mocha 'test/install/**/*.test.ts'",
    java: `${embedded} ${withJava} ${unit} ${mainJob}`,
    check: 'npm run --silent check',
  },
};

const [group = '', ...chosen] = process.argv.slice(2);
const suites = groups[group] ?? {};
const names = chosen.length > 0 ? chosen : Object.keys(suites);
if (names.length === 0 || names.some((name) => !Object.hasOwn(suites, name))) {
  const known = Object.entries(groups).map(([name, each]) => `${name} [${Object.keys(each).join(' ')}]`);
  console.error(`Name a group, and any of its suites:\n${known.join('\n')}`);
  process.exit(2);
}

// On a disk, one suite's writes delay another's: a Kafka then needs 14 s instead of 1 s to create 50 partitions.
const folder = memoryFolder(2 * 2 ** 30);
if (folder !== undefined) process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));
const env = folder === undefined ? {} : { TMPDIR: folder };

const commands = names.map((name) => ({ name, command: suites[name]!, env }));
// Much of a suite's time is waiting, so two processors keep up with four suites.
await concurrently(commands, { group: true, maxProcesses: 4, timings: true }).result.catch(() => {
  process.exitCode = 1;
});
