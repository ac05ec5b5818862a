import { strictEqual } from 'node:assert/strict';
import { mkdtemp } from 'node:fs/promises';
import { get } from 'node:http';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { freePort } from '../../test/support/kafka/ports.ts';
import { NodeProcess } from '../../test/support/nodes/node-process.ts';
import type { Measure } from '../bench.ts';
import { profileFlags } from '../contender.ts';
import { alternate, ratio } from '../rounds.ts';
import { bare, forBuilds, type PartContext, releaseCommit, shortRounds } from './part.ts';

const readyWithinMs = 20_000;
const pollMs = 5;
const title = 'start until ready';

export async function* startPart({ builds, folder, profileFolder }: PartContext): AsyncGenerator<Measure[]> {
  const contenders = {
    ...(await forBuilds((name) => () => startMs(builds[name].program, folder, checkWrite))),
    [bare]: () => startMs([fileURLToPath(new URL('bare-start.mjs', import.meta.url))], folder),
  };
  // The first start reads the program's files from disk.
  await alternate(1, contenders);
  const times = await alternate(shortRounds, contenders);
  yield [
    ...Object.entries(times).map(([name, rounds]): Measure => ({ what: `${title}: ${name}`, unit: 'ms', rounds })),
    ratio(`${title}: this build / ${releaseCommit}`, times['this build'], times[releaseCommit], { atMost: 0.5 }),
    ratio(`${title}: ${bare} / ${releaseCommit}`, times[bare], times[releaseCommit]),
  ];
  if (profileFolder) await startMs([...profileFlags(profileFolder), ...builds['this build'].program], folder);
}

/**
 * Times a node with the embedded broker and an empty folder, from the start of its process until /health/ready says
 * yes.
 */
async function startMs(
  program: readonly string[],
  folder: string,
  check?: (node: NodeProcess) => Promise<void>,
): Promise<number> {
  const environment: Record<string, string> = { DATA_DIR: await mkdtemp(join(folder, 'data-')) };
  for (const name of ['API_PORT', 'AVRO_PORT', 'BROKER_PORT']) environment[name] = String(await freePort());
  const startedMs = performance.now();
  const node = await NodeProcess.start(environment, [], { program });
  try {
    while (!(await isReady(node))) {
      if (performance.now() - startedMs > readyWithinMs) throw new Error(`the node is not ready:\n${node.output}`);
      await delay(pollMs);
    }
    const readyMs = performance.now() - startedMs;
    await check?.(node);
    return readyMs;
  } finally {
    await node.stop();
  }
}

/** `fetch` would take more processor time away from the node. */
function isReady({ url }: NodeProcess): Promise<boolean> {
  return new Promise((resolve) => {
    const options = { agent: false, signal: AbortSignal.timeout(readyWithinMs) };
    const request = get(`${url}/health/ready`, options, (response) => resolve(response.resume().statusCode === 200));
    request.on('error', () => resolve(false));
  });
}

async function checkWrite(node: NodeProcess): Promise<void> {
  await node.fetch('/rpc?key=first', { method: 'POST', body: 'written' });
  const { value } = (await (await node.fetch('/rpc?key=first')).json()) as { value?: string };
  strictEqual(value, 'written');
}
