import { type SchemaFiles, tableFormat } from '../../formats/formats.ts';
import type { SchemaRegistry } from '../../formats/registry.ts';
import type { KafkaClient } from '../../kafka/client.ts';
import type { CatchUpProgress } from '../../kafka/follow/catch-up.ts';
import { keepOf, type TableSettings } from '../../node/table-settings.ts';
import { systemClock as clock, pause } from '../../runtime/clock.ts';
import { FatalError } from '../../runtime/errors.ts';
import { createLogger } from '../../runtime/logger.ts';
import { Metrics } from '../../runtime/metrics.ts';
import { openTable } from '../../table/open-table.ts';
import { KeySample, type TableSize } from './key-sample.ts';

export interface MeasureOptions {
  readonly kafka: KafkaClient;
  readonly registry: SchemaRegistry | undefined;
  readonly schemaFiles: SchemaFiles | undefined;
  readonly settings: TableSettings;
  readonly sampleBytes: number;
  onProgress(progress: CatchUpProgress): void;
}

export interface Measured extends TableSize {
  /** The indexes of fields. Their bytes are a part of the table's. */
  readonly indexes: readonly { readonly fields: readonly string[]; readonly bytes: number }[];
  /** The share of the keys that each partition has. */
  readonly partitionShares: readonly number[];
}

const lookEveryMs = 20;
const stalledMsMax = 30_000;
const keyIndexMsMax = 3_600_000;
const keysForShares = 100_000;

/** Estimates the size of a node's table. It reads the whole topic into a table that keeps a sample of the keys. */
export async function measureTable(options: MeasureOptions): Promise<Measured> {
  const { kafka, registry, schemaFiles, settings, sampleBytes } = options;
  const { topic, keyFormat: key, valueFormat: value, types, newestSchema } = settings;
  const keep = keepOf(settings);
  const sample: KeySample = new KeySample(sampleBytes, () => table);
  let fault: FatalError | undefined;
  const table = openTable({
    topic,
    format: tableFormat({ topic, key, value, registry, schemaFiles, keep, types, newestSchema }),
    log: kafka.topic(topic),
    isSampled: sample.takes,
    maxAgeMs: settings.maxAge,
    keepsAgedKeys: settings.keepAgedKeys,
    ordered: settings.orderedIndex === 'on',
    packs: settings.pack,
    indexes: settings.indexes,
    partitions: settings.kafkaPartitions,
    partitioner: settings.partitioner,
    whyNotCreate: async () => `topic "${topic}" was deleted`,
    retention: { isAllowed: settings.allowRetention, option: '--allow-retention true' },
    readOnly: true,
    isOwner: false,
    valueBytesMax: 0,
    readTimeoutMs: keyIndexMsMax,
    writeTimeoutMs: 0,
    readyLagMaxMs: Number.POSITIVE_INFINITY,
    clock,
    logger: createLogger('silent', { terminal: false }),
    metrics: new Metrics({ process: false }),
    onFatal: (error) => {
      fault = error;
    },
  });
  const { store, replica, indexes } = table;
  try {
    await table.run();
    for (let last = { offsets: 0, atMs: clock.monotonicMs() }; ; await pause(clock, lookEveryMs)) {
      const { state, progress, reason } = table.status();
      if (fault !== undefined) throw fault;
      if (state === 'serving') break;
      if (progress !== undefined && progress.offsetsDone !== last.offsets) {
        options.onProgress(progress);
        last = { offsets: progress.offsetsDone, atMs: clock.monotonicMs() };
      }
      if (clock.monotonicMs() - last.atMs > stalledMsMax) throw new FatalError(`cannot read "${topic}": ${reason}`);
    }
    while (store.repack(clock.nowMs()));
    await replica.sorting;
    await table.keys.indexed(true);
    while (indexes?.status.some(({ state }) => state === 'building')) await pause(clock, lookEveryMs);
    await indexes?.withoutPlaceholders();
    if (fault !== undefined) throw fault;
    const failed = indexes?.status.find(({ state }) => state === 'failed');
    if (failed) throw new FatalError(`cannot build the index on ${failed.fields.join('+')}: ${failed.reason}`);
    const keys = store.sample(keysForShares);
    const lacksSchema = ({ key }: { readonly key: Buffer }): boolean => {
      const found = store.get(key, clock.nowMs());
      return found !== undefined && table.format.value.lacksSchema?.(found.latin1, found.contentType) === true;
    };
    // Indexes cannot be measured if a schema is missing, because they hold only a placeholder for such a row.
    if (settings.indexes.length > 0 && keys.some(lacksSchema)) {
      throw new FatalError('cannot size the indexes without the schemas of the values: check SCHEMA_REGISTRY_URL');
    }
    const partitionShares = new Array<number>(replica.partitions!).fill(0);
    for (const { partition } of keys) partitionShares[partition]! += 1 / keys.length;
    return {
      ...sample.sizeOf(store, table.rowCount),
      indexes: indexes?.status.map(({ fields, bytes }) => ({ fields, bytes: sample.scaled(bytes) })) ?? [],
      partitionShares,
    };
  } finally {
    await table.close(false);
  }
}
