// Says which test files run in which suite of test/run.ts, and on which broker.
import type { Suite } from './support/runner/suite-run.ts';
import { lessGarbage, nodeMajor } from './support/runner/surroundings.ts';
import { allFiles, marked, named, without } from './support/runner/test-files.ts';

const unit = named('unit', '*');
const integration = named('integration', '*');
const conformance = named('conformance', '*');
const model = named('model', '*');

/** The main job of a node: set, get, delete, scan and watch. `npm test` runs it on the embedded broker. */
const mainJob = named('integration', 'node', 'scan', 'cli/data');

/** These files take too long for every change, and run before a release. */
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
  ...named('integration', 'debezium-keep', 'heavy-user', 'last-epochs', 'client/package'),
  ...named('conformance', 'connect', 'franz-go', 'openapi-clients', 'platformatic', 'redis-libraries', 'redis-py'),
  ...named('conformance', 'streams'),
];

/**
 * These files need Apache Kafka, or test how our Kafka clients get on with it. The others run on the embedded broker.
 */
const onKafka = named(
  'integration',
  'node',
  'log',
  'quotas',
  'records',
  'rehome',
  'retention',
  'security',
  'kafka/*',
  'cli/doctor',
  'cli/groups',
  'cli/produce-consume',
  'cli/topics',
  'cli/transactions',
);
const onThreeBrokers = named('integration', 'cluster-faults', 'cli/no-leader', 'broker-restarts');
const brokers = named('integration', 'broker/*');
/** These files also prove that the embedded broker behaves as Kafka does. */
const onBoth = named(
  'integration',
  'kafka/kafka-log-*',
  'kafka/take-over',
  'kafka/whole-reads',
  'kafka/wire-client',
  'kafka/writer',
);
/** Before a release, these files run on Apache Kafka too, because its behaviour decides their results. */
const dependOnKafka = [
  ...named('integration', 'conditional-writes', 'faults', 'last-epochs', 'log-tail', 'other-consumers', 'replay'),
  ...named('integration', 'history', 'several-partitions', 'snapshots', 'embed/stream*', 'embed/replicate'),
  ...marked(without(integration, brokers), 'onKafkaOnly', 'onEmbeddedBroker'),
];
const onEmbedded = without(integration, nightlyOnly, mainJob, onKafka, onThreeBrokers);
const pages = named('integration', 'console*', 'web-*', 'pages', 'recipes', 'examples', 'catalogue', 'companies');
const sql = named('integration', 'sql/*');
const clusters = named('integration', 'cluster/*');
const programs = named('integration', 'avro/*', 'client/*', 'embed/*', 'cli/*');
const among = (files: readonly string[], some: readonly string[]): string[] => without(files, without(files, some));

/**
 * These are the unit files that cost the most, because they start processes, or try many or large inputs. They run
 * in the group `full`, so that `npm test` stays under four minutes on two processors.
 */
const costlyUnit = [
  ...named('unit', 'sql/copy-added-columns', 'sql/copy-changes', 'sql/copy-columns', 'sql/copy-vectors'),
  ...named('unit', 'sql/dialect', 'sql/memory', 'sql/needs', 'sql/paths', 'sql/postgres'),
  ...named('unit', 'table/kept-results', 'table/columns/columns', 'table/columns/field-readers'),
  ...named('unit', 'table/execute/query-walks', 'table/index/index-answers', 'table/replica/derived'),
  ...named('unit', 'table/log/block-query', 'table/log/excerpt-law', 'table/log/law'),
  ...named('unit', 'table/log/excerpts', 'table/log/log-query', 'table/replica/tombstones'),
  ...named('unit', 'store/arena-store-property', 'store/shared-reader', 'store/store-dump'),
  ...named('unit', 'store/packing/ahead', 'store/packing/packer', 'store/snapshot/crash', 'store/snapshot/key-order'),
  ...named('unit', 'doors/http/transport/both-ways', 'doors/http/writes/read-then-write'),
  ...named('unit', 'doors/http/transport/short-writes', 'doors/redis/transactions', 'node/access/view-writes'),
  ...named('unit', 'broker/server/huge-requests', 'kafka/read/reader', 'cli/kafka/whole-read', 'structure/runner'),
  ...named('unit', 'cli/data/row-files/bytes-fuzz', 'kafka/cache/chains', 'structure/long-run'),
];
const quickUnit = without(unit, costlyUnit);
const unitOfKafka = among(quickUnit, named('unit', 'broker/*', 'kafka/*'));
const unitOfTable = among(quickUnit, named('unit', 'store/*', 'table/*'));
const unitOfHttp = among(quickUnit, named('unit', 'doors/http/*'));
const unitOfServer = without(among(quickUnit, named('unit', 'doors/*', 'node/*', 'server/*')), unitOfHttp);

const embedded = 'TEST_BROKER=embedded';
/** Each store then packs every value, and keeps replacing its model. */
const stressed = 'TEST_PACKING=stress';
/** Half of these files' scenarios run on plain values, and the other half on packed ones. */
const halved = named('model', 'combinations', 'rights');
const onPackedValues = [...halved, ...named('model', 'doors'), ...named('integration', 'read-threads')];
/** Runs a command on the oldest Node.js that bitacora supports, or on the image's if this process runs the oldest. */
const otherNode = `NODE_OPTIONS=${lessGarbage} npx --yes --package=node@${nodeMajor > 20 ? 20 : 24} --`;

/** Returns the suite with the paths whose changes are most likely to break it. */
function withInputs(suite: Suite, ...paths: string[]): Suite {
  return { ...suite, inputs: ['package.json', 'package-lock.json', 'test/suites.ts', ...paths] };
}

/** Runs the short form of the files: small counts, and no test that has `[release]` or one of `marks` in its title. */
function short(files: readonly string[], before = '', ...marks: string[]): Suite {
  const leftOut = `--grep '\\[(${['release', ...marks].join('|')})\\]' --invert`;
  return { command: `TEST_COUNTS=small ${before} mocha ${leftOut}`, files };
}

/** These paths define what a release stores, sends to other nodes, and offers to programs. */
const storedAndSent = [
  'schemas/',
  'src/broker/',
  'src/cli/',
  'src/client/',
  'src/cluster/',
  'src/embed/',
  'src/formats/',
  'src/node/',
  'src/query/',
  'src/server/config/',
  'src/server/table-opener.ts',
  'src/store/',
  'src/table/index/',
  'src/table/peers.ts',
  'src/table/protocol/',
  'src/table/replica/',
  'src/table/shard/',
  'src/table/write/',
];

/** These paths decide what happens to reads and writes while brokers fail. */
const meetingFaults = [
  'src/cli/',
  'src/cluster/',
  'src/kafka/',
  'src/runtime/',
  'src/table/log/',
  'src/table/protocol/',
  'src/table/replica/',
  'src/table/shard/',
  'src/table/write/',
];

/** The processors stay busy until the end, because long suites come first, and `check`, which never waits, is last. */
export const groups: Readonly<Record<string, Readonly<Record<string, Suite>>>> = {
  quick: {
    'unit-http': short(unitOfHttp, '', 'Java'),
    'unit-rest': short(without(quickUnit, unitOfKafka, unitOfTable, unitOfHttp, unitOfServer), '', 'Java'),
    'unit-table': short(unitOfTable, '', 'Java'),
    'unit-kafka': short(unitOfKafka, '', 'Java'),
    'unit-server': short(unitOfServer, '', 'Java'),
    'main-job': short(mainJob, embedded, 'Java'),
  },
  full: {
    pages: short(pages, embedded),
    node: short(without(onEmbedded, brokers, pages, programs, clusters, sql), embedded),
    model: short(without(model, halved), embedded),
    unpacked: short(halved, `${embedded} TEST_HALF=1`),
    packed: short(onPackedValues, `${embedded} ${stressed} TEST_HALF=0`),
    sql: short(among(onEmbedded, sql), embedded),
    upgrade: withInputs(short(named('upgrade', '*'), embedded), ...storedAndSent, 'test/support/'),
    'unit-costly': short(costlyUnit, '', 'Java'),
    clusters: short(among(onEmbedded, clusters), embedded),
    kafka: short(onKafka),
    programs: short(among(onEmbedded, programs), embedded),
    conformance: short(without(conformance, nightlyOnly), embedded),
    install: withInputs(
      short(named('install', '*')),
      'scripts/',
      'kernels/',
      'tsconfig',
      'src/cli.ts',
      'test/support/nodes/installation.ts',
    ),
    broker: withInputs(
      short([...brokers, ...onBoth], embedded),
      'src/broker/',
      'src/kafka/',
      'src/runtime/',
      'test/support/',
    ),
    'three-brokers': withInputs(short(onThreeBrokers, 'FAULT_PAUSE_MS=200'), ...meetingFaults, 'test/support/'),
    java: { command: "TEST_COUNTS=small mocha --fgrep '[Java]'", files: marked(unit, '[Java]') },
    'other-node': short(named('integration', 'node', 'read-threads'), `${embedded} ${otherNode}`, 'Java'),
    // The compiler is written in Go, and spends a quarter of its time on garbage unless it may keep more.
    check: { command: 'GOGC=400 npm run --silent check' },
  },
  release: {
    limits: { command: `TEST_LIMITS=1 ${embedded} mocha --fgrep '[limits]'`, files: marked(allFiles, '[limits]') },
    unit: { command: 'mocha', files: unit },
    'other-node': { command: `TEST_COUNTS=small ${otherNode} mocha`, files: unit },
    embedded: { command: `${embedded} mocha`, files: without(integration, onThreeBrokers) },
    kafka: { command: 'mocha', files: [...new Set([...onKafka, ...onThreeBrokers, ...dependOnKafka])] },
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
    packed: {
      command: `READ_THREADS=1 ${embedded} ${stressed} mocha`,
      files: [...model, ...named('integration', 'faults', 'snapshots'), ...named('conformance', 'sql', 'sql-ways')],
    },
    upgrade: { command: 'mocha', files: named('upgrade', '*') },
    install: { command: 'mocha', files: named('install', '*') },
    nightly: { command: 'mocha', files: named('nightly', '*') },
  },
};
