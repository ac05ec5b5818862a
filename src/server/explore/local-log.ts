import { DocumentReader } from '../../formats/documents/documents.ts';
import { typeListOf } from '../../formats/documents/types/types.ts';
import { queryLog } from '../../node/log-queries.ts';
import { timesIn } from '../../query/hints/time-fields.ts';
import { hasCode } from '../../runtime/errors.ts';
import {
  type LogListener,
  type LogMatch,
  type LogRequest,
  type LogResult,
  type LogSource,
  parseLogRequest,
} from '../../table/log/log-query.ts';
import { contentTypeOf } from '../../table/protocol/records.ts';
import { rowOf } from '../guess/preview.ts';
import { type PartsOptions, topicParts } from './topic-parts.ts';

export type { LogProgress, LogReport, LogTexts } from '../../table/log/log-query.ts';
export { type LogMatch, type LogRequest, type LogResult, parseLogRequest };

/** The number of a topic's newest records that show which of its fields hold times. */
const timeRows = 16;

/**
 * Runs queries over the log of the topics that fit `names` inside this process. It opens no table and no port, and
 * loads nothing of SQL. Methods reject as `queryLog` does.
 */
export function localLog(options: PartsOptions, names: readonly string[]) {
  const { kafka, open, topicNames, stop } = topicParts({ ...options, asksOnce: true }, () => () => {
    throw new Error('a query over the log opens no table');
  });
  const { tables } = open;
  const unopened = tables.unopened!;
  // The formats of a topic are guessed only once, so that all pages of a result read it alike.
  const sources = new Map<string, LogSource>();
  tables.unopened = {
    ...unopened,
    async openLog(name, signal) {
      if (!sources.has(name)) sources.set(name, await unopened.openLog(name, signal));
      return sources.get(name)!;
    },
  };
  const query = (request: LogRequest, listener: LogListener, only = names): Promise<LogResult> =>
    queryLog(tables, tables, { names: only, request }, listener);

  /** Returns the fields that compare as times, and those that hold only dates. A field that is both is in neither. */
  const timeFields = async (signal: AbortSignal) => {
    const opening = { ...parseLogRequest({}, Date.now()), matchesMax: 0 };
    const { report } = await query(opening, { signal, onMatch: () => undefined });
    const times = new Set(['$record.time']);
    const dates = new Set<string>();
    const examine = async ({ table }: { table: string }): Promise<void> => {
      const format = sources.get(table)?.format.value;
      if (format === undefined) return;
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
        if (!found.has(field) && /^(time|epoch)/.test(type)) found.set(field, false);
      }
      for (const [field, hasOnlyDates] of found) (hasOnlyDates ? dates : times).add(field);
    };
    await Promise.all(report.tables.filter(({ error }) => error === undefined).map(examine));
    return {
      timeFields: [...times].filter((field) => !dates.has(field)),
      dateFields: [...dates].filter((field) => !times.has(field)),
    };
  };
  return { topicNames, query, timeFields, stop };
}

function unlessCancelled(error: unknown): undefined {
  if (!hasCode(error, 'shutting_down')) throw error;
}
