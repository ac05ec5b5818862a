import { setTimeout as delay } from 'node:timers/promises';
import { taskOf, tell } from './contender.ts';
import { startWholeNode } from './whole-node.ts';

export interface RowsTask {
  readonly environment: Readonly<Record<string, string>>;
}

export interface RowsReady {
  readonly port: number;
  readonly elapsedMs: number;
  /** The number of rows in all tables. */
  readonly rows: number;
  /** The heap and the buffers of the whole process, without garbage. */
  readonly usedBytes: number;
}

const { node, port, startMs } = await startWholeNode(taskOf<RowsTask>().environment);
const tables = node.tables.all;

// Sorting for scans and building indexes go on after the start, and would slow the reads that are measured.
for (const { store, indexes } of tables) {
  while (!store.isOrdered || indexes?.status.some(({ state }) => state === 'building')) await delay(10);
}
// The first collection only starts to free buffers.
gc!();
gc!();
const { heapUsed, arrayBuffers } = process.memoryUsage();
const rows = tables.reduce((sum, { store }) => sum + store.size.values, 0);
tell({ port, elapsedMs: startMs, rows, usedBytes: heapUsed + arrayBuffers } satisfies RowsReady);
