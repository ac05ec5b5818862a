// Says which test files run in which suite of test/run.ts, and on which broker.
import { existsSync, readdirSync } from 'node:fs';

/** The test files in a folder of `test`, at any depth. */
function filesIn(folder: string): string[] {
  const names = existsSync(`test/${folder}`)
    ? readdirSync(`test/${folder}`, { recursive: true, encoding: 'utf8' })
    : [];
  return names
    .filter((name) => name.endsWith('.test.ts'))
    .map((name) => `test/${folder}/${name}`)
    .sort();
}

const integration = filesIn('integration');

/** The integration tests with these names. A `*` stands for any text. */
function named(...names: string[]): string[] {
  return names.flatMap((name) => {
    const pattern = new RegExp(`^test/integration/${name.replaceAll('*', '.*')}\\.test\\.ts$`);
    const files = integration.filter((file) => pattern.test(file));
    if (files.length === 0) throw new Error(`test/suites.ts names "${name}", but test/integration has no such file`);
    return files;
  });
}

function without(files: readonly string[], ...others: (readonly string[])[]): string[] {
  return files.filter((file) => !others.flat().includes(file));
}

/** The main job of a node: set, get, delete, scan and watch. `npm test` runs it on the embedded broker. */
const mainJob = named('node', 'scan', 'cli/data');

/** These test a broker, or how the project's Kafka clients get on with one, so they run on both. */
const onBoth = named(
  ...['kafka/*', 'faults', 'node', 'quotas', 'replay', 'retention', 'rehome', 'other-consumers'],
  ...['cli/doctor', 'cli/groups', 'cli/produce-consume', 'cli/topics', 'cli/transactions'],
);

/** These start the embedded broker themselves, need no broker, or prove nothing more on Kafka. The nightly run has them on Kafka. */
const embeddedOnly = named(
  ...['broker/*', 'attacks', 'never-hangs', 'unpack', 'cli/produce-restart', 'cli/stream', 'cli/diagnoses'],
  'cli/explore',
  ...[
    'avro/*',
    'client/*',
    'cluster/*',
    'embed/*',
    'access',
    'conditional-writes',
    'history',
    'includes',
    'console*',
    'debezium-*',
    'examples',
    'format-laws',
    'last-epochs',
    'log-tail',
  ],
  ...[
    'monitoring',
    'pages',
    'read-threads',
    'recipes',
    'scan',
    'schema-registry',
    'shards',
    'tables',
    'traces',
    'web-*',
    'catalogue',
  ],
);

/** A file that no list names runs once, on Kafka. */
const onKafka = without(integration, embeddedOnly, without(mainJob, onBoth));
const onEmbedded = without([...onBoth, ...embeddedOnly], mainJob);

/** A test that needs Java has this mark in its title, if it is a unit test or belongs to the main job. */
const withJava = "--fgrep '[Java]'";
const withoutJava = `${withJava} --invert`;
const small = `TEST_COUNTS=small SHARED_READS=2000000 mocha ${withoutJava}`;
const embedded = 'TEST_BROKER=embedded mocha';
// With less room for garbage, which the tests that bound memory would take for a leak.
const node24 = 'NODE_OPTIONS=--max-semi-space-size=8 npx --yes --package=node@24 -- mocha';

const unit = filesIn('unit');
const unitIn = (...folders: string[]): string[] => folders.flatMap((folder) => filesIn(`unit/${folder}`));
const unitOfKafka = unitIn('broker', 'kafka');
const unitOfTable = unitIn('store', 'table');
const unitOfServer = unitIn('server');
const unitOfRest = without(unit, unitOfKafka, unitOfTable, unitOfServer);

const clusters = named('cluster-faults', 'compose', 'security', 'cli/no-leader');
const commands = named('cli/*');
const wire = named('kafka/*');
const brokers = named('broker/*');
const programs = named('avro/*', 'client/*', 'embed/*');
const nodes = named('cluster/*');
const pages = named('console*', 'web-pages', 'pages', 'recipes', 'examples', 'catalogue');
const among = (files: readonly string[], ...some: (readonly string[])[]): string[] =>
  without(files, without(files, ...some));

type Suite = readonly [command: string, files: readonly string[]];

/** Leaves out suites without files. */
function commandsOf(suites: Readonly<Record<string, Suite>>): Record<string, string> {
  const filled = Object.entries(suites).filter(([, [, files]]) => files.length > 0);
  return Object.fromEntries(filled.map(([name, [command, files]]) => [name, `${command} ${files.join(' ')}`]));
}

/** The longest suites come first, so that the processors stay busy until the end. */
export const groups: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  quick: commandsOf({
    'unit-kafka': [small, unitOfKafka],
    'unit-server': [small, unitOfServer],
    'unit-table': [small, unitOfTable],
    'unit-rest': [small, unitOfRest],
    'main-job': [`${embedded} ${withoutJava}`, mainJob],
  }),
  full: {
    ...commandsOf({
      conformance: [embedded, filesIn('conformance')],
      kafka: ['mocha', without(onKafka, clusters, commands, wire)],
      node: [embedded, without(onEmbedded, commands, wire, brokers, programs, nodes, pages)],
      broker: [embedded, among(onEmbedded, commands, wire, brokers)],
      pages: [embedded, pages],
      programs: [embedded, programs],
      cluster: [embedded, nodes],
      'kafka-clusters': ['mocha', among(onKafka, clusters)],
      upgrade: ['mocha', filesIn('upgrade')],
      'kafka-clients': ['mocha', without(among(onKafka, commands, wire), clusters)],
      '24-table': [node24, unitOfTable],
      '24-node': [node24, [...unitOfServer, ...unitOfRest]],
      model: [embedded, filesIn('model')],
      '24-kafka': [node24, unitOfKafka],
      install: ['mocha', filesIn('install')],
      java: [`${embedded} ${withJava}`, mainJob],
    }),
    check: 'npm run --silent check',
  },
};
