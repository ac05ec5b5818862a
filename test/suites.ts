// Says which test files run in which suite of test/run.ts, and on which broker.
import { readdirSync, readFileSync } from 'node:fs';
import type { Suite } from './support/runner/suite-run.ts';

const all = readdirSync('test', { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.test.ts'))
  .map((name) => `test/${name.replaceAll('\\', '/')}`)
  .sort();

/** Returns the test files of a folder of `test` that have these names. A `*` stands for any text. */
function named(folder: string, ...names: string[]): string[] {
  return names.flatMap((name) => {
    const pattern = new RegExp(`^test/${folder}/${name.replaceAll('*', '.*')}\\.test\\.ts$`);
    const files = all.filter((file) => pattern.test(file));
    if (files.length === 0) throw new Error(`test/suites.ts names "${name}", but test/${folder} has no such file`);
    return files;
  });
}

function without(files: readonly string[], ...others: (readonly string[])[]): string[] {
  return files.filter((file) => !others.flat().includes(file));
}

/** Returns the files in which a title has the mark, such as `[Java]`. */
function marked(files: readonly string[], mark: string): string[] {
  return files.filter((file) => readFileSync(file, 'utf8').includes(mark));
}

const unit = named('unit', '*');
const integration = named('integration', '*');
const conformance = named('conformance', '*');
const model = named('model', '*');

/** The main job of a node: set, get, delete, scan and watch. `npm test` runs it on the embedded broker. */
const mainJob = named('integration', 'node', 'scan', 'cli/data');

/** These files take too long for every change. CONTRIBUTING.md says what runs in their place. */
const nightlyOnly = [
  ...named('integration', 'attacks', 'compose', 'debezium-includes', 'explore-any-topic', 'other-consumers'),
  ...named(
    'integration',
    'replay',
    'rolling-restart',
    'avro/idle-connections',
    'several-partitions',
    'embed/stream-faults',
  ),
  ...named('integration', 'debezium-keep', 'last-epochs', 'client/package'),
  ...named('conformance', 'connect', 'franz-go', 'openapi-clients', 'platformatic', 'redis-libraries', 'redis-py'),
  ...named('conformance', 'streams'),
];

/** These files need Apache Kafka, or test how our Kafka clients get on with it. The others run on the embedded broker. */
const onKafka = named(
  'integration',
  ...['node', 'quotas', 'records', 'rehome', 'retention', 'security', 'kafka/*'],
  ...['cli/doctor', 'cli/groups', 'cli/produce-consume', 'cli/topics', 'cli/transactions'],
);
const onThreeBrokers = named('integration', 'cluster-faults', 'cli/no-leader');
const brokers = named('integration', 'broker/*');
/** These files also prove that the embedded broker behaves as Kafka does. */
const onBoth = named('integration', 'kafka/kafka-log-*', 'kafka/take-over', 'kafka/wire-client', 'kafka/writer');
const onEmbedded = without(integration, nightlyOnly, mainJob, onKafka, onThreeBrokers);
const pages = named('integration', 'console*', 'web-*', 'pages', 'recipes', 'examples', 'catalogue', 'companies');
const sql = named('integration', 'sql/*');
const clusters = named('integration', 'cluster/*');
const programs = named('integration', 'avro/*', 'client/*', 'embed/*', 'cli/*');
const among = (files: readonly string[], some: readonly string[]): string[] => without(files, without(files, some));

const unitOfKafka = named('unit', 'broker/*', 'kafka/*');
const unitOfTable = named('unit', 'store/*', 'table/*');
const unitOfServer = named('unit', 'server/*');

const embedded = 'TEST_BROKER=embedded';
// Node.js 24 gets less room for garbage, which the tests that bound memory would take for a leak.
const node24 = 'NODE_OPTIONS=--max-semi-space-size=8 npx --yes --package=node@24 --';

/** Runs the short form of the files: small counts, and no test that has `[nightly]` or one of `marks` in its title. */
function short(shareSeconds: number, files: readonly string[], before = '', ...marks: string[]): Suite {
  const leftOut = `--grep '\\[(${['nightly', ...marks].join('|')})\\]' --invert`;
  return { command: `TEST_COUNTS=small ${before} mocha ${leftOut}`, files, shareSeconds };
}

/** The longest suites come first, so that the processors stay busy until the end. The shares add up to less than 20 minutes of two processors. */
export const groups: Readonly<Record<string, Readonly<Record<string, Suite>>>> = {
  quick: {
    'unit-table': short(170, unitOfTable, '', 'Java'),
    'unit-server': short(100, unitOfServer, '', 'Java'),
    'unit-kafka': short(80, unitOfKafka, '', 'Java'),
    'unit-rest': short(80, without(unit, unitOfKafka, unitOfTable, unitOfServer), '', 'Java'),
    'main-job': short(40, mainJob, embedded, 'Java'),
  },
  full: {
    check: { command: 'npm run --silent check', isAlone: true, shareSeconds: 80 },
    pages: short(220, pages, embedded),
    node: short(220, without(onEmbedded, brokers, pages, programs, clusters, sql), embedded),
    model: short(190, model, embedded),
    clusters: short(120, among(onEmbedded, clusters), embedded),
    kafka: short(180, onKafka),
    programs: short(150, among(onEmbedded, programs), embedded),
    sql: short(90, among(onEmbedded, sql), embedded),
    upgrade: short(100, named('upgrade', '*'), embedded),
    conformance: short(90, without(conformance, nightlyOnly), embedded),
    broker: short(90, [...brokers, ...onBoth], embedded),
    'three-brokers': short(100, onThreeBrokers, 'FAULT_PAUSE_MS=200'),
    java: { command: "TEST_COUNTS=small mocha --fgrep '[Java]'", files: marked(unit, '[Java]'), shareSeconds: 30 },
    'node-24': short(30, named('integration', 'node', 'read-threads'), `${embedded} ${node24}`, 'Java'),
    install: short(30, named('install', '*')),
  },
  nightly: {
    limits: { command: `TEST_LIMITS=1 ${embedded} mocha --fgrep '[limits]'`, files: marked(all, '[limits]') },
    unit: { command: 'mocha', files: unit },
    'unit-24': { command: `${node24} mocha`, files: unit },
    embedded: { command: `${embedded} mocha`, files: without(integration, onThreeBrokers) },
    kafka: { command: 'mocha', files: without(integration, brokers) },
    conformance: { command: 'mocha', files: conformance },
    model: { command: `${embedded} mocha`, files: model },
    // Clients must not notice reader threads.
    threads: {
      command: 'READ_THREADS=1 mocha',
      files: [
        ...named('integration', 'node', 'access', 'scan', 'tables', 'console', 'web-pages'),
        ...named('conformance', 'redis*'),
      ],
    },
    upgrade: { command: 'mocha', files: named('upgrade', '*') },
    install: { command: 'mocha', files: named('install', '*') },
    nightly: { command: 'mocha', files: named('nightly', '*') },
  },
};
