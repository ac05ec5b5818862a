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
}

/** The response to any message. */
export interface RowsMemory {
  /** The heap and the buffers of the whole process, without garbage and `reservedBytes`. */
  readonly usedBytes: number;
  /** The store has allocated these for later rows. The system gives them memory only when they are written. */
  readonly reservedBytes: number;
}

const { node, port, startMs } = await startWholeNode(taskOf<RowsTask>().environment);
const tables = node.tables.all;

// Sorting for scans and building indexes go on after the start, and would slow the reads that are measured.
for (const { store, indexes } of tables) {
  while (!store.isOrdered || indexes?.status.some(({ state }) => state === 'building')) await delay(10);
}
process.on('message', () => {
  // The first collection only starts to free buffers.
  gc!();
  gc!();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  const reservedBytes = node.tables.first.store.memory.unusedBytes;
  tell({ usedBytes: heapUsed + arrayBuffers - reservedBytes, reservedBytes } satisfies RowsMemory);
});
const rows = tables.reduce((sum, { store }) => sum + store.size.values, 0);
tell({ port, elapsedMs: startMs, rows } satisfies RowsReady);
