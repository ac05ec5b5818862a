import { join } from 'node:path';
import type { Measure } from '../bench.ts';
import { profileFlags } from '../contender.ts';
import { loadThroughNode, loadToTopic, writeCsv } from '../load.ts';
import { alternate } from '../rounds.ts';
import { buildNames, type PartContext, rounds, withinBuilds } from './part.ts';

export async function* loadPart({
  kafka,
  builds,
  rows,
  folder,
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
  yield withinBuilds('load', await alternate(rounds, runs), ['through a node', '--topic'], 0.8);
  if (!profileFolder) return;
  // The node and the command each leave a profile. That of the node has the earlier name.
  await loadThroughNode({ ...common, program: [...profileFlags(profileFolder), ...builds['this build'].program] }, csv);
}
