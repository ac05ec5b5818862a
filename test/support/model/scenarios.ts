import { type Combination, pairwise } from './covering.ts';

/** To add a feature, add a dimension here, and use it in `World` for its settings or in `runScenario` for its events. */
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

/** A node does not start with the first pair. It refuses the includes of the second, which a reader checks in each scenario with SHARD. */
const refusedByNodes = ['shard=true threads=1', 'include=true shard=true'];
const needingFile = ['include=true', 'swap=true', 'strain=memory', 'strain=queries', 'strain=changes'];

export const refusedPairs = [...refusedByNodes, ...needingFile.map((choice) => `file=false ${choice}`)];

export type Scenario = Omit<Combination<typeof dimensions>, 'values'> & {
  readonly values: (typeof dimensions.values)[number] | 'gzip';
};

const pairs = pairwise(dimensions, refusedPairs);

/** The format `gzip` stands for those without a schema. It repeats some scenarios of JSON, so that it adds few runs. */
const gzipped = pairs
  .filter(({ values, strain }) => values === 'json' && !strain)
  .map((scenario) => ({ ...scenario, values: 'gzip' }) as const);

export const scenarios: readonly Scenario[] = [...pairs, ...gzipped];
