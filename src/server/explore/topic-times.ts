import { DocumentReader } from '../../formats/documents/documents.ts';
import { visitLeaves } from '../../formats/documents/types/leaves.ts';
import { typeListOf } from '../../formats/documents/types/types.ts';
import type { KafkaClient } from '../../kafka/client.ts';
import { queryLog } from '../../node/log-queries.ts';
import type { Tables } from '../../node/tables.ts';
import { timesIn } from '../../query/hints/time-fields.ts';
import { hasCode } from '../../runtime/errors.ts';
import { parseLogRequest } from '../../table/log/log-query.ts';
import { contentTypeOf } from '../../table/protocol/records.ts';
import { rowOf } from '../guess/preview.ts';

/** The number of a topic's newest records that show which of its fields hold times. */
const timeRows = 16;

/** Returns the fields that hold times, only dates, or text that begins like a date, in a topic that fits `names`. */
export async function timesInTopics(
  tables: Tables,
  kafka: KafkaClient,
  names: readonly string[],
  signal: AbortSignal,
): Promise<Record<'times' | 'dates' | 'texts', string[]>> {
  const request = { ...parseLogRequest({}, Date.now()), matchesMax: 0 };
  const { report } = await queryLog(tables, tables, { names, request }, { signal, onMatch: () => undefined });
  const times = new Set(['$record.time']);
  const dates = new Set<string>();
  const texts = new Set<string>();
  const examine = async (table: string): Promise<void> => {
    const format = (await tables.unopened!.openLog(table, signal)).format.value;
    const reader = new DocumentReader(format);
    const { records = [] } = (await kafka.sample(table, signal).catch(unlessCancelled)) ?? {};
    const newest = records
      .slice(0, timeRows)
      .map((record) => ({ latin1: rowOf(record), contentType: record.headers && contentTypeOf(record.headers) }));
    const rows = function* () {
      for (const stored of newest) {
        const row = reader.of(stored);
        if (typeof row !== 'string') yield row;
      }
    };
    for (const stored of newest) await format.prepare?.(stored.latin1, stored.contentType);
    const found = timesIn(rows(), format.types);
    for (const [field, type] of Object.entries(typeListOf(format.types) ?? {})) {
      if (!found.has(field) && /^(date|time|epoch)/.test(type)) found.set(field, type === 'date');
    }
    for (const [field, hasOnlyDates] of found) (hasOnlyDates ? dates : times).add(field);
    for (const row of rows()) {
      visitLeaves(row, (field, { bytes }, at) => {
        if (!found.has(field) && /^"\d{4}-\d\d-\d\d/.test(bytes.toString('latin1', at, at + 11))) texts.add(field);
      });
    }
  };
  if (!signal.aborted) await Promise.all(report.tables.map(({ table, error }) => error ?? examine(table)));
  return { times: [...times], dates: [...dates], texts: [...texts].filter((field) => field !== '$record.time') };
}

function unlessCancelled(error: unknown): undefined {
  if (!hasCode(error, 'shutting_down')) throw error;
}
