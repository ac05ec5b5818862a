import { openTable, string } from '../dist/embed/embed.js';
import { taskOf, tell } from './contender.ts';
import { keyAt } from './keys.ts';

export interface EmbedTask {
  readonly brokerList: string;
  readonly topic: string;
  readonly records: number;
}

/** Millions of reads a second, of keys in an order that no cache of the processor foresees. */
export interface EmbedFigures {
  readonly tableGets: number;
  readonly mapGets: number;
}

const rounds = 5;
/** A prime, so that strides of it come past every key. */
const stride = 7_368_787;

const { brokerList, topic, records } = taskOf<EmbedTask>();
const table = await openTable({ brokers: brokerList.split(','), topic, value: string });
const keys = Array.from({ length: records }, (_, i) => keyAt((i * stride) % records));
const map = new Map(keys.map((key) => [key, { value: table.get(key)!.value }]));

function getsPerSecond(source: { get(key: string): { readonly value: string } | undefined }): number {
  const startedMs = performance.now();
  let bytes = 0;
  for (const key of keys) bytes += source.get(key)!.value.length;
  if (bytes === 0) throw new Error('there are no values');
  return (records * 1_000) / (performance.now() - startedMs);
}

const figures: EmbedFigures[] = [];
for (let round = 0; round < rounds; round += 1) {
  figures.push({ tableGets: getsPerSecond(table), mapGets: getsPerSecond(map) });
}
await table.close();
tell(figures);
