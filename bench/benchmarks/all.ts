import type { Figure } from '../figures.ts';
import type { Stage } from '../stage.ts';

export interface Benchmark {
  readonly name: string;
  /** A large benchmark runs only if it is named, and has a part of the page to itself. */
  readonly isLarge?: boolean;
  /** How many brokers Kafka has, each with a replica of every topic. The default is 1. */
  readonly brokers?: number;
  /** Imports the benchmark and runs it. Importing all of them would cost each process some seconds. */
  run(stage: Stage): Promise<Figure[]>;
}

/** The benchmarks run in this order, and the page lists them in it. */
export const benchmarks: readonly Benchmark[] = [
  { name: 'look-ups', run: async (stage) => (await import('./by-key.ts')).lookUps(stage) },
  { name: 'misses', run: async (stage) => (await import('./by-key.ts')).misses(stage) },
  { name: 'overwrites', run: async (stage) => (await import('./by-key.ts')).overwrites(stage) },
  { name: 'writes', run: async (stage) => (await import('./writes.ts')).writes(stage) },
  { name: 'queries', run: async (stage) => (await import('./queries.ts')).queries(stage) },
  { name: 'sql-look-ups', run: async (stage) => (await import('./sql-look-ups.ts')).sqlLookUps(stage) },
  { name: 'first-query', run: async (stage) => (await import('./first-query.ts')).firstQuery(stage) },
  { name: 'tpch', run: async (stage) => (await import('./tpch.ts')).tpch(stage) },
  { name: 'live', run: async (stage) => (await import('./live.ts')).live(stage) },
  { name: 'log', run: async (stage) => (await import('./log.ts')).log(stage) },
  { name: 'log-untidy', run: async (stage) => (await import('./log.ts')).untidyLog(stage) },
  { name: 'log-formats', run: async (stage) => (await import('./log.ts')).logFormats(stage) },
  { name: 'load', run: async (stage) => (await import('./load.ts')).load(stage) },
  { name: 'undo', run: async (stage) => (await import('./undo.ts')).undo(stage) },
  { name: 'start', run: async (stage) => (await import('./start.ts')).start(stage) },
  { name: 'waits', run: async (stage) => (await import('./waits.ts')).waits(stage) },
  { name: 'broker', run: async (stage) => (await import('./broker.ts')).broker(stage) },
  { name: 'look-ups-json', isLarge: true, run: async (stage) => (await import('./by-key.ts')).lookUps(stage, true) },
  {
    name: 'overwrites-json',
    isLarge: true,
    run: async (stage) => (await import('./by-key.ts')).overwrites(stage, true),
  },
  {
    name: 'replicated',
    isLarge: true,
    brokers: 3,
    run: async (stage) => (await import('./by-key.ts')).replicated(stage),
  },
  { name: 'size', isLarge: true, run: async (stage) => (await import('./size.ts')).size(stage) },
  { name: 'size-formats', isLarge: true, run: async (stage) => (await import('./size.ts')).sizeOfFormats(stage) },
  { name: 'http', isLarge: true, run: async (stage) => (await import('./http.ts')).http(stage) },
  { name: 'http-variants', isLarge: true, run: async (stage) => (await import('./http.ts')).httpVariants(stage) },
  { name: 'divided', isLarge: true, run: async (stage) => (await import('./divided.ts')).divided(stage) },
  { name: 'many-nodes', isLarge: true, run: async (stage) => (await import('./divided.ts')).manyNodes(stage) },
  { name: 'far', isLarge: true, run: async (stage) => (await import('./far.ts')).far(stage) },
  { name: 'again', isLarge: true, run: async (stage) => (await import('./again.ts')).again(stage) },
  { name: 'log-30m', isLarge: true, run: async (stage) => (await import('./log.ts')).largeLog(stage) },
  { name: 'sql-30m', isLarge: true, run: async (stage) => (await import('./sql-30m.ts')).largeSql(stage) },
];
