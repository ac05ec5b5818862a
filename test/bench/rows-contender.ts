import { setTimeout as delay } from 'node:timers/promises';
import type { FilledTopic } from './bench-topic.ts';
import { taskOf, tell } from './contender.ts';
import { sampleDigest } from './sample-digest.ts';
import { startWholeNode } from './whole-node.ts';

export interface RowsTask {
  readonly topic: FilledTopic;
  /** KEY_FORMAT and VALUE_FORMAT. */
  readonly formats: Readonly<Record<string, string>>;
}

export interface RowsReady {
  readonly port: number;
  readonly elapsedMs: number;
  /** See `sampleDigest`. A node with an index has found each row by its number. */
  readonly digest: number;
}

/** The response to any message. The node is of no use afterwards. */
export interface IndexDropped {
  readonly freedBytes: number;
}

const { topic, formats } = taskOf<RowsTask>();
const { node, port, startMs } = await startWholeNode({
  BROKER_LIST: topic.brokerList,
  KAFKA_TOPIC: topic.topic,
  ...formats,
});
const { store, keys } = node.tables.first;
if (store.size.values !== topic.records) throw new Error(`the node has ${store.size.values} values`);

function valueUnder(key: string): Buffer | undefined {
  const bytes = keys === undefined ? Buffer.from(key) : keys.recall(Buffer.from(/\d+(?=\}+$)/.exec(key)![0]))?.key;
  return bytes && store.get(bytes, Date.now())?.value;
}

/** The first collection only starts to free buffers. */
function usedBytes(): number {
  gc!();
  gc!();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

process.on('message', () => {
  const before = usedBytes();
  keys!.index.cleared();
  tell({ freedBytes: before - usedBytes() } satisfies IndexDropped);
});
// Sorting for scans goes on after the start, and would slow the reads that are measured.
while (!store.isOrdered) await delay(10);
const digest = sampleDigest(topic.records, valueUnder, (index) => topic.template![0].replace('@', String(index + 1)));
tell({ port, elapsedMs: startMs, digest } satisfies RowsReady);
