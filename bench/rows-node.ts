import { join } from 'node:path';
import type { BenchContext } from './bench.ts';
import { Contender } from './contender.ts';
import type { RowsMemory, RowsReady, RowsTask } from './rows-contender.ts';

const startWithinMs = 300_000;

export interface RowsNode extends RowsTask {
  /** With `--cpu-prof`, the node's profiles go to a folder of this name. */
  readonly name: string;
  /** The number of rows that its topics have. */
  readonly rows: number;
}

export interface ReadyNode extends RowsReady {
  readonly pid: number;
  memory(): Promise<RowsMemory>;
}

/** Calls `work` with a node in a fresh process, once that is ready and has all rows. */
export async function withNode<T>(
  { profileFolder }: BenchContext,
  { name, environment, rows }: RowsNode,
  work: (node: ReadyNode) => Promise<T>,
): Promise<T> {
  const task: RowsTask = { environment };
  const node = new Contender('rows-contender.ts', task, profileFolder && join(profileFolder, name), ['--expose-gc']);
  try {
    const ready = await node.next<RowsReady>(startWithinMs);
    if (ready.rows !== rows) throw new Error(`the node ${name} has ${ready.rows} rows instead of ${rows}`);
    return await work({ ...ready, pid: node.pid, memory: () => node.ask({}, startWithinMs) });
  } finally {
    await node.end();
  }
}
