import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import type { Node } from '../src/server/node.ts';
import { freePort } from '../test/support/kafka/ports.ts';
import { withoutTables } from '../test/support/nodes/node-process.ts';
import { built, isBuilt } from './built.ts';

export interface WholeNode {
  readonly node: Node;
  readonly port: number;
  /**
   * From its start until it serves: it has then described the topic, read to the end, and indexed the keys that have
   * values.
   */
  readonly startMs: number;
}

/**
 * The whole program, in this process so that its memory can be looked into. What `environment` does not say is as for a
 * node of its own: it resumes from no snapshot and leaves none.
 */
export async function startWholeNode(environment: Readonly<Record<string, string>>): Promise<WholeNode> {
  const { createNode } = await built<typeof import('../src/server/node.ts')>('server/node.js');
  // Up to release 0.3.0, the configuration had no folder of its own.
  const folder = isBuilt('server/config/config.js') ? 'server/config' : 'server';
  const { nodeConfig } = await built<typeof import('../src/server/config/config.ts')>(`${folder}/config.js`);
  const { options } = await built<typeof import('../src/server/config/options.ts')>(`${folder}/options.js`);
  const { readWithFile } = await built<typeof import('../src/server/config/config-file.ts')>(
    `${folder}/config-file.js`,
  );
  const { createLogger } = await built<typeof import('../src/runtime/logger.ts')>('runtime/logger.js');
  const port = environment.API_PORT === undefined ? await freePort() : Number(environment.API_PORT);
  const { values, file } = readWithFile(options, [], {
    // It names the consumer group: nobody else has had it.
    NODENAME: `bench-${randomUUID()}`,
    SNAPSHOT_INTERVAL_MS: '0',
    AVRO_PORT: String(await freePort()),
    ...environment,
    API_PORT: String(port),
  });
  const node = createNode(nodeConfig(values, file), createLogger('error', { terminal: false }), (error) => {
    throw error;
  });
  const startedMs = performance.now();
  await node.run();
  for (const table of node.tables.all) {
    // The node may be that of an earlier release, so this goes by its status alone.
    while (table.status().state !== 'serving' || table.status().reason?.includes('its keys')) await delay(2);
  }
  return { node, port, startMs: performance.now() - startedMs };
}

/** What the program tells of itself at /metrics: the value of the line that begins with `name`, labels and all. */
export async function metricOf(port: number, name: string): Promise<number | undefined> {
  const text = withoutTables(await (await fetch(`http://127.0.0.1:${port}/metrics`)).text());
  const line = text.split('\n').find((candidate) => candidate.startsWith(`${name} `));
  return line === undefined ? undefined : Number(line.slice(name.length + 1));
}
