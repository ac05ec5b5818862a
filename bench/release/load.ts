import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Measure } from '../bench.ts';
import { profileFlags } from '../contender.ts';
import { loadThroughNode, loadToTopic, writeCsv } from '../load.ts';
import { alternate, ratio } from '../rounds.ts';
import { startBare } from './bare.ts';
import { bare, buildNames, type PartContext, rounds, withinBuilds } from './part.ts';

export async function* loadPart({
  kafka,
  builds,
  loadRows: rows,
  folder,
  stops,
  profileFolder,
}: PartContext): AsyncGenerator<Measure[]> {
  const csv = join(folder, 'rows.csv');
  await writeCsv(csv, rows);
  const common = { kafka: await kafka(), rowCount: rows };
  const runs: Record<string, () => Promise<number>> = {};
  for (const name of buildNames) {
    const setup = { ...common, program: builds[name].program };
    runs[`${name}, through a node`] = async () => (await loadThroughNode(setup, csv)).perSecond;
    runs[`${name}, --topic`] = async () => (await loadToTopic(setup, csv)).perSecond;
  }
  const { port } = await startBare('load', stops);
  runs[bare] = async () => {
    const command = [...builds['this build'].program, 'load', csv, '--key', 'sku', `--node=http://127.0.0.1:${port}`];
    const startedMs = performance.now();
    await promisify(execFile)(process.execPath, command, { env: {}, timeout: 120_000 });
    return (1_000 * rows) / (performance.now() - startedMs);
  };
  const rates = await alternate(rounds, runs);
  yield [
    ...withinBuilds('load', rates, ['through a node', '--topic'], 0.8),
    ratio(`load: through ${bare} / --topic`, rates[bare]!, rates['this build, --topic']!),
  ];
  if (!profileFolder) return;
  // The node and the command each leave a profile. That of the node has the earlier name.
  await loadThroughNode({ ...common, program: [...profileFlags(profileFolder), ...builds['this build'].program] }, csv);
}
