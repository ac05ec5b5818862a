import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { type FormatName, tableFormat } from '../../../src/formats/formats.ts';
import type { Keep } from '../../../src/formats/kept/kept-fields.ts';
import { SchemaRegistry } from '../../../src/formats/registry.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import type { ScriptedRegistry } from '../fakes/scripted-registry.ts';
import { SkippingClock } from '../fakes/skipping-clock.ts';
import { silentLogger } from '../rigs/kafka-log.ts';
import { HeldLog, type NodeOptions, startReadyNode, type TestNode } from './http-node.ts';

export type Recorded = readonly [key: string | Buffer, value: string | Buffer | null];

/** The records of a topic in test/fixtures/debezium. */
export function recorded(topic: string): Recorded[] {
  const lines = gunzipSync(readFileSync(`test/fixtures/debezium/${topic}.jsonl.gz`))
    .toString()
    .trim()
    .split('\n');
  return lines.map((line) => JSON.parse(line)).map(({ key, value }) => [key, value]);
}

export interface SchemaNodeOptions extends NodeOptions {
  readonly key?: FormatName;
  readonly keep?: Keep | undefined;
  /** The registry's client asks again after a tenth of the usual times. */
  readonly isRegistryFast?: boolean;
  readonly server?: ScriptedRegistry | undefined;
}

/** A node that has read the records of another producer. */
export async function nodeOver(
  records: readonly Recorded[],
  value: FormatName,
  { key = 'string', server, keep, isRegistryFast, ...options }: SchemaNodeOptions = {},
): Promise<TestNode> {
  const log = new HeldLog('test');
  await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
  for (const [key, value] of records) {
    log.appendForeign(0, Buffer.from(key), value === null ? null : Buffer.from(value), 1);
  }
  const clock = isRegistryFast ? new SkippingClock(10) : systemClock;
  const registry = server && new SchemaRegistry({ url: server.url }, { clock, logger: silentLogger });
  const format = tableFormat({ topic: 'test', key, value, registry, keep });
  const node = await startReadyNode({ log, format, valueBytesMax: 100_000, ...options });
  return { ...node, stop: () => node.stop().finally(() => registry?.stop()) };
}
