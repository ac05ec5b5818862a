import { type Combination, pairwise } from './covering.ts';

/**
 * To add a feature, add a dimension here, and use it in `World` for its settings or in `runScenario` for its events.
 */
export const dimensions = {
  keys: ['plain', 'json', 'connect', 'registry', 'auto'],
  values: ['json', 'connect', 'registry'],
  partitions: [1, 3],
  /** How many versions the schemas of keys and values have. */
  versions: [1, 2],
  indexes: [false, true],
  shard: [false, true],
  threads: [0, 1],
  tokens: [false, true],
  expiry: [false, true],
  retention: [false, true],
  swap: [false, true],
  /** Whether further nodes read the topic with `keep: rows`. They have `keepFields` in one part of the run. */
  keep: [false, true],
  /** Whether the nodes have a second table, whose rows name those of the first. */
  include: [false, true],
  /** What the nodes go through after their start, with further tables of many rows. */
  strain: [false, 'memory', 'queries', 'changes'],
  /** Whether the nodes have a CONFIG_FILE. Without one, variables describe their only table. */
  file: [false, true],
} as const;

const refusedByNodes = ['shard=true threads=1'];
const needingFile = ['include=true', 'swap=true', 'strain=memory', 'strain=queries', 'strain=changes'];

export const refusedPairs = [...refusedByNodes, ...needingFile.map((choice) => `file=false ${choice}`)];

/**
 * In `dimensions`, these formats would multiply the runs. So each of their runs has two of them, a token for a prefix,
 * and few features.
 */
const moreFormats = [
  { keys: 'msgpack', values: 'cbor' },
  { keys: 'cbor', values: 'msgpack', partitions: 3, shard: true, indexes: true },
  { keys: 'padded-json', values: 'padded-json', threads: 1, expiry: true },
  { keys: 'gzip', values: 'cbor', retention: true },
  { keys: 'float', values: 'msgpack', keep: true },
  { keys: 'double', values: 'padded-json', include: true, file: true },
  { keys: 'time-window', values: 'avro/model.Value', partitions: 3, shard: true },
  { keys: 'time-window-changelog', values: 'protobuf/model.Value', keep: true },
  { keys: 'session-window', values: 'gzip', include: true, file: true },
  { keys: 'avro/model.Key', values: 'protobuf/model.Value', threads: 1, indexes: true },
  { keys: 'protobuf/model.Key', values: 'avro/model.Value', partitions: 3, swap: true, file: true },
  { keys: 'protobuf', values: 'cbor', versions: 2, include: true, file: true },
  { keys: 'json', values: 'glue', versions: 2, indexes: true, keep: true, threads: 1 },
  { keys: 'plain', values: 'glue', partitions: 3, shard: true },
] as const;

export type Scenario = Omit<Combination<typeof dimensions>, 'keys' | 'values'> & {
  /** Whether the field `color` has a type of times, which only some colors fit. */
  readonly types: boolean;
  /** Whether the nodes keep `newestSchema` on, as it is by default. */
  readonly newestSchema: boolean;
  /** Whether the run reads only through views. */
  readonly viewsOnly?: boolean;
  readonly keys: (typeof dimensions.keys)[number] | (typeof moreFormats)[number]['keys'];
  readonly values: (typeof dimensions.values)[number] | (typeof moreFormats)[number]['values'];
};

// In `dimensions`, `types` would double the time that the search for pairs takes.
const pairs = pairwise(dimensions, refusedPairs).map((each, i) => ({
  ...each,
  types: i % 2 === 0,
  // Nodes refuse Connect's schemas with SHARD. Those that keep rows would read the topic again in the midst of a step.
  newestSchema: i % 3 !== 2 && (each.values === 'registry' || (each.values === 'connect' && !each.shard && !each.keep)),
}));

/** The format `gzip` repeats some scenarios of JSON, so that it adds few runs. */
const gzipped = pairs
  .filter(({ values, strain }) => values === 'json' && !strain)
  .map((scenario) => ({ ...scenario, values: 'gzip' }) as const);

const withMoreFormats = moreFormats.map(
  (choices): Scenario => ({ ...pairs[0]!, tokens: true, newestSchema: false, ...choices }),
);

/** No pair has `newestSchema` with two of Connect's schemas. */
const withEmbeddedVersions: Scenario = {
  ...pairs[0]!,
  values: 'connect',
  versions: 2,
  indexes: true,
  newestSchema: true,
};

export const scenarios: readonly Scenario[] = [...pairs, ...gzipped, ...withMoreFormats, withEmbeddedVersions];

/** These runs take fewer steps, and leave out what waits for timers or has no bearing on views. */
export const viewScenarios: readonly Scenario[] = [...pairs, ...withMoreFormats].map((scenario, i) => ({
  ...scenario,
  viewsOnly: true,
  file: true,
  tokens: true,
  shard: scenario.shard && !scenario.keep,
  ...({ strain: false, retention: false, expiry: false } as const),
  // Threads and swaps take longer than all the rest of a run.
  threads: i % 3 === 0 ? scenario.threads : 0,
  swap: i % 3 === 1 && scenario.swap,
}));

/** Of the runs with more formats, the short form has only the first. */
export function suitsShortForm(scenario: Scenario): boolean {
  const { shard, strain } = scenario;
  // With SHARD, the other strains lack their table of records and their relations.
  return withMoreFormats.indexOf(scenario) < 1 && (!shard || !strain || strain === 'queries');
}
