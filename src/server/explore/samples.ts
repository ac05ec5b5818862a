import { tableFormat } from '../../formats/formats.ts';
import { recordsFormat } from '../../formats/records/record-format.ts';
import { rowKeyBytes } from '../../formats/records/record-row.ts';
import type { SampledRecord } from '../../kafka/read/newest-records.ts';
import { type Clock, withDeadline } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { sampleWithinMs } from '../../sql/limits.ts';
import { type SampledRow, type TableSample, tableSample } from '../../table/api/table-api.ts';
import { isReserved } from '../../table/protocol/old-records.ts';
import { contentTypeOf } from '../../table/protocol/records.ts';
import { guessTopic } from '../guess/guess-topic.ts';
import { rowOf } from '../guess/preview.ts';
import type { TopicsOptions } from './topics.ts';

export type SampleParts = Pick<TopicsOptions, 'config' | 'kafka' | 'registry' | 'wishesFor'> & {
  readonly clock: Clock;
};

/** The samples share their requests and their memory, in which the first topics go first. */
const leadingTopics = 8;

/**
 * Samples topics until `sampleWithinMs` has passed. Returns the rows of each topic that it has reached, or the reason
 * for which they cannot be read.
 */
export async function sampleTopics(
  parts: SampleParts,
  topics: readonly string[],
  signal: AbortSignal,
): Promise<Map<string, TableSample | string>> {
  const samples = new Map<string, TableSample | string>();
  const ending = new AbortController();
  const ended = AbortSignal.any([signal, ending.signal]);
  const sampling = topics.map(async (topic) => {
    const sample = await sampleTopic(parts, topic, ended).catch((error: Error) =>
      error instanceof BitacoraError ? error.detail : error.message,
    );
    if (!ended.aborted) samples.set(topic, sample);
  });
  await withDeadline(Promise.all(sampling), sampleWithinMs, parts.clock);
  ending.abort();
  // These topics have had all the time. Without a reason, they would hold up the others in each further call.
  for (const topic of signal.aborted ? [] : topics.slice(0, leadingTopics)) {
    getOrAdd(samples, topic, () => 'Kafka did not send its records in time.');
  }
  return samples;
}

/** Reads the newest records of a topic with the settings that a SQL statement would open it with. */
async function sampleTopic(parts: SampleParts, topic: string, signal: AbortSignal): Promise<TableSample> {
  const { kafka, registry } = parts;
  const { schemaFiles } = parts.config;
  const sample = await kafka.sample(topic, signal);
  const { settings } = await guessTopic({
    kafka: { sample: async () => sample, hiddenOffsets: async () => 0 },
    topic,
    registry,
    schemaFiles,
    settings: parts.wishesFor?.(topic) ?? {},
  });
  const { keyFormat: key, valueFormat: value, rows, types, newestSchema, strictColumns = false } = settings;
  const format = (rows === 'keys' ? tableFormat : recordsFormat)({
    topic,
    key,
    value,
    registry,
    schemaFiles,
    types,
    newestSchema,
  });
  const records = sample!.records.filter(({ key }) => key === null || !isReserved(key, 0, key.length));
  const all = rows === 'keys' ? rowsOfKeys(records) : records.map(rowOfRecord);
  const live = all.filter(
    (row) => rows === 'records' || (format.deletions?.kindOf(row.value, row.contentType) ?? 'row') === 'row',
  );
  // A table has its columns in the order in which it meets them, so older rows go first.
  return tableSample(format, live.reverse(), strictColumns);
}

function rowOfRecord(record: SampledRecord): SampledRow {
  const row = rowOf(record);
  const contentType = record.headers && contentTypeOf(record.headers);
  return { keyText: row.slice(0, rowKeyBytes), value: Buffer.from(row, 'latin1'), contentType };
}

/** Returns the last value of each key. The records must be sorted newest first. */
function rowsOfKeys(records: readonly SampledRecord[]): SampledRow[] {
  const seen = new Set<string>();
  return records.flatMap(({ key, value, headers }) => {
    const keyText = key?.toString('latin1');
    if (keyText === undefined || seen.has(keyText)) return [];
    seen.add(keyText);
    return value === null ? [] : [{ keyText, value, contentType: headers && contentTypeOf(headers) }];
  });
}
