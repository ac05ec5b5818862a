// Says which tests the long run repeats with new seeds. It gives each generator about the same time.
import { faultTable } from './nightly/fault-table.ts';
import type { Generator } from './support/runner/run-draws.ts';
import type { Suite } from './support/runner/suite-run.ts';
import { marked, named, without } from './support/runner/test-files.ts';

const embedded = 'TEST_BROKER=embedded';
const once = `${embedded} TEST_RUNS=1`;

/** Returns a choice for each file. It runs all tests of the file, or those whose titles contain `title`. */
function each(files: readonly string[], variables = '', title?: string): Suite[] {
  const filter = title === undefined ? '' : ` --fgrep '${title.replaceAll("'", "'\\''")}'`;
  return files.map((file) => ({ command: `${variables} npx mocha --bail${filter}`.trim(), files: [file] }));
}

/** Returns a choice for each of these tests of one file. */
function titled(files: readonly string[], titles: readonly string[]): Suite[] {
  return titles.flatMap((title) => each(files, '', title));
}

/** A unit test joins the long run as soon as it imports a seed, fast-check or the fuzzer. */
const unit = marked(
  named('unit', '*'),
  'support/generators/seeds.ts',
  'support/generators/fast-check.ts',
  'support/generators/fuzz.ts',
);
const unitOf = (...modules: string[]): string[] => unit.filter((file) => modules.includes(file.split('/')[2]!));
const unitOfTable = unitOf('table', 'store');
const unitOfKafka = unitOf('kafka', 'broker');

const clusterFaults = 'test/nightly/cluster-faults.test.ts';
const clusterFaultTitles = faultTable.flatMap(({ shownBy }) => shownBy[clusterFaults] ?? []);

/** The quick generators come first, so that a small budget is not used up by one draw. */
export const generators: Readonly<Record<string, Generator>> = {
  'unit-table': { choices: each(unitOfTable) },
  'unit-kafka': { choices: each(unitOfKafka) },
  'unit-formats': { choices: each(unitOf('formats', 'query')) },
  'unit-rest': { choices: each(without(unit, unitOfTable, unitOfKafka, unitOf('formats', 'query'))) },
  combinations: { choices: each(named('model', 'combinations'), once) },
  rights: { choices: each(named('model', 'rights'), once) },
  records: { choices: each(named('model', 'records'), once) },
  undo: { choices: each(named('model', 'field-undo'), once) },
  swaps: { choices: each(named('model', 'swaps'), once) },
  'format-laws': { choices: each(named('integration', 'format-laws'), once) },
  queries: {
    choices: [
      ...each(named('conformance', 'mongodb'), `${embedded} TEST_RUNS=5`),
      ...each(named('conformance', 'duckdb', 'search', 'postgres-times'), embedded),
    ],
  },
  sql: {
    choices: [
      ...each(named('conformance', 'sql'), `${embedded} TEST_RUNS=300`, 'generated statements'),
      ...each(named('conformance', 'sql-paths'), `${embedded} TEST_RUNS=10`, 'TEST_SEED='),
      ...each(named('conformance', 'sql-ways'), `${embedded} TEST_RUNS=200`, 'TEST_SEED='),
      ...each(named('integration', 'sql/declared-types', 'sql/strict-columns'), embedded, 'TEST_SEED='),
      ...each(named('integration', 'sql/kept-reads'), `${embedded} TEST_RUNS=40`, 'TEST_SEED='),
      ...each(named('integration', 'sql/direct'), `${embedded} TEST_RUNS=600`, 'TEST_SEED='),
    ],
  },
  redis: { choices: each(named('conformance', 'redis-differential', 'redis-scripts', 'redis-transfers'), embedded) },
  broker: { choices: each(named('integration', 'broker/fuzz', 'broker/kill', 'broker/lost-segments'), embedded) },
  'node-faults': {
    // The tests that follow the seed have it in their titles.
    choices: each(
      named('integration', 'faults', 'log-tail', 'snapshots', 'embed/replicate', 'embed/stream-faults'),
      embedded,
      'TEST_SEED=',
    ),
  },
  'whole-reads': {
    choices: [embedded, ''].flatMap((broker) => each(named('integration', 'kafka/whole-reads'), broker)),
  },
  spellings: { choices: each(named('integration', 'cluster/spellings'), embedded) },
  'cluster-faults': { choices: titled([clusterFaults], clusterFaultTitles) },
  'redis-faults': {
    choices: titled(named('nightly', 'redis-faults'), [
      'leaders are killed',
      'a leader freezes',
      'a leader dies',
      'all brokers are down',
      'nodes freeze',
      'nodes take partitions',
    ]),
  },
  'shard-faults': { choices: titled(named('nightly', 'shards'), ['six others', 'nodes are killed', 'nodes freeze']) },
  'beside-kafka': {
    choices: each(named('nightly', 'groups-as-kafka', 'transactions-as-kafka', 'streams-as-kafka'), 'TEST_RUNS=1'),
    budgetMinutesMin: 120,
    hangsAfterMs: 3_600_000,
  },
  debezium: { choices: each(named('nightly', 'debezium*')), budgetMinutesMin: 120, hangsAfterMs: 3_600_000 },
};
