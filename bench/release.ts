import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { buildOf, current } from '../test/support/nodes/release.ts';
import type { Bench, Measure } from './bench.ts';
import { exploreMeasures } from './explore.ts';
import { livePart } from './live.ts';
import type { Stops } from './query-stage.ts';
import { firstQueryPart } from './release/first-query.ts';
import { loadPart } from './release/load.ts';
import { indexPart } from './release/new-index.ts';
import { countFrom, type Part, type PartContext, releaseCommit, rounds } from './release/part.ts';
import { columnsPart, queriesPart, writesPart } from './release/products.ts';
import { getPart, setPart } from './release/redis.ts';
import { startPart } from './release/start.ts';
import { benchTable } from './report.ts';

/**
 * The parts of a group share their servers and data. Those without Kafka come first, and the parts that write follow
 * those that check the products.
 */
const groups: readonly Readonly<Record<string, Part>>[] = [
  { start: startPart },
  { get: getPart },
  { set: setPart },
  { first: firstQueryPart, queries: queriesPart, writes: writesPart, columns: columnsPart },
  { search: searchPart },
  { live: livePart },
  { load: loadPart },
  { index: indexPart },
];
const partNames = groups.flatMap((group) => Object.keys(group));

/**
 * | variable | |
 * |---|---|
 * | BENCH_PARTS | the parts to run, with commas between them |
 * | BENCH_BASE | the commit to compare with |
 * | BENCH_ROUNDS | the rounds of each comparison; short rounds are three times as many |
 * | BENCH_ROWS | the rows of `first`, `queries`, `writes`, `columns`, `search` and `load` |
 * | BENCH_LOAD_ROWS | another number of rows for `load` |
 * | BENCH_INDEX_ROWS | the rows of `index` |
 *
 * With `--cpu-prof=FOLDER`, each part runs this build once more, and leaves that profile in FOLDER/PART. The measured
 * rounds run without it.
 */
export const release: Bench = {
  name: 'release',
  onlyByName: true,
  about: `this build and the release ${releaseCommit}, beside DuckDB, PostgreSQL, Redis, kcat and bare Node.js programs`,
  async run({ kafka, quick, profileFolder }) {
    const wanted = process.env.BENCH_PARTS?.split(',') ?? partNames;
    const unknown = wanted.filter((name) => !partNames.includes(name));
    if (unknown.length > 0) throw new Error(`BENCH_PARTS has ${unknown.join(', ')}. Choose from ${partNames}.`);
    const rows = countFrom('BENCH_ROWS', quick ? 100_000 : 1_000_000);
    const common = {
      kafka,
      builds: { 'this build': current, [releaseCommit]: await buildOf(releaseCommit) },
      rows,
      loadRows: countFrom('BENCH_LOAD_ROWS', rows),
      indexRows: countFrom('BENCH_INDEX_ROWS', quick ? 1_000_000 : 10_000_000),
    };
    const measures: Measure[] = [];
    for (const group of groups) {
      const stops: Stops = [];
      const folder = await mkdtemp(join(tmpdir(), 'bitacora-bench-release-'));
      for (const [name, part] of Object.entries(group).filter(([name]) => wanted.includes(name))) {
        const profiles = profileFolder && resolve(profileFolder, name);
        if (profiles) await mkdir(profiles, { recursive: true });
        measures.push(...(await runPart(name, part, { ...common, stops, folder, profileFolder: profiles })));
      }
      await Promise.allSettled(stops.map((stop) => stop()));
      await rm(folder, { recursive: true, force: true });
    }
    return measures;
  },
};

async function* searchPart({ kafka, builds, rows }: PartContext): AsyncGenerator<Measure[]> {
  yield await exploreMeasures(kafka, builds, rows, Math.min(3, rounds));
}

/** Prints the results as soon as there are some. A part that fails keeps those, and the other parts go on. */
async function runPart(name: string, part: Part, context: PartContext): Promise<Measure[]> {
  const startedMs = performance.now();
  const all: Measure[] = [];
  try {
    for await (const measures of part(context)) {
      all.push(...measures);
      console.error(benchTable({ bench: { ...release, about: name }, measures }).trimEnd());
    }
  } catch (error) {
    console.error(`The part ${name} has failed:`, error);
    process.exitCode = 1;
  }
  console.error(`  The part ${name} took ${Math.round((performance.now() - startedMs) / 1_000)} s.\n`);
  return all;
}
