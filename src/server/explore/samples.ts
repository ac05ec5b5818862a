import { tableFormat } from '../../formats/formats.ts';
import { recordsFormat } from '../../formats/records/record-format.ts';
import { rowKeyBytes } from '../../formats/records/record-row.ts';
import type { SampledRecord, TopicSample } from '../../kafka/read/newest-records.ts';
import { type Clock, withDeadline } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { deferred } from '../../runtime/promises.ts';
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

/** This many topics go first. Large samples are read this many at a time, so that some end before the deadline. */
const leadingTopics = 8;
/** Smaller samples share their round trips, as far as they are expected to have this many bytes together. */
const sharedBytesMax = 16 * 1024 * 1024;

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
  const waiting = [...topics];
  let running = 0;
  let bytes = 1;
  const sampleNext = async (topic: string): Promise<void> => {
    const used = deferred();
    const sample = await parts.kafka
      .sample(topic, ended, used.promise)
      .then((found) => {
        for (const { value } of found?.records ?? []) bytes += value?.length ?? 0;
        return decodeSample(parts, topic, found);
      })
      .catch((error: Error) => (error instanceof BitacoraError ? error.detail : error.message));
    used.resolve();
    running -= 1;
    if (ended.aborted) return;
    samples.set(topic, sample);
    await startMore();
  };
  const startMore = (): Promise<unknown> => {
    const fitting = samples.size < leadingTopics ? 0 : (sharedBytesMax * samples.size) / bytes;
    const next = waiting.splice(0, Math.max(leadingTopics, fitting) - running);
    running += next.length;
    return Promise.all(next.map(sampleNext));
  };
  await withDeadline(startMore(), sampleWithinMs, parts.clock);
  ending.abort();
  // These topics have had all the time. Without a reason, they would hold up the others in each further call.
  for (const topic of signal.aborted ? [] : topics.slice(0, leadingTopics)) {
    getOrAdd(samples, topic, () => 'Kafka did not send its records in time.');
  }
  return samples;
}

/** Decodes the newest records of a topic with the settings that a SQL statement would open it with. */
async function decodeSample(parts: SampleParts, topic: string, sample: TopicSample | undefined): Promise<TableSample> {
  const { registry } = parts;
  const { schemaFiles } = parts.config;
  const { settings } = await guessTopic({
    kafka: { sample: async () => sample, hiddenOffsets: async () => 0 },
    topic,
    registry,
    schemaFiles,
    settings: parts.wishesFor?.(topic) ?? {},
  });
  const { keyFormat: key, valueFormat: value, rows, types, newestSchema } = settings;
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
  return tableSample(format, live.reverse());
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
