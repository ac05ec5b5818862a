import { DocumentReader } from '../../formats/documents/documents.ts';
import { typeListOf } from '../../formats/documents/types/types.ts';
import { queryLog } from '../../node/log-queries.ts';
import { timesIn } from '../../query/hints/time-fields.ts';
import {
  type LogListener,
  type LogMatch,
  type LogRequest,
  type LogResult,
  type LogSource,
  parseLogRequest,
} from '../../table/log/log-query.ts';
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
  const { open, topicNames, stop } = topicParts(options, () => () => {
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
    const newest = (limit: number) => parseLogRequest({ limit }, Date.now());
    const { report } = await query({ ...newest(1), matchesMax: 0 }, { signal, onMatch: () => undefined });
    const times = new Set(['$record.time']);
    const dates = new Set<string>();
    for (const { table } of report.tables.filter(({ error }) => error === undefined)) {
      const format = sources.get(table)?.format.value;
      if (format === undefined) continue;
      const reader = new DocumentReader(format);
      const matches: LogMatch[] = [];
      await query(newest(timeRows), { signal, onMatch: (match) => void matches.push(match) }, [table]);
      const rows = function* () {
        for (const { stored } of matches) {
          const row = reader.of(stored);
          if (typeof row !== 'string') yield row;
        }
      };
      for (const { stored } of matches) await format.prepare?.(stored.latin1, stored.contentType);
      const found = timesIn(rows(), format.types);
      for (const [field, type] of Object.entries(typeListOf(format.types) ?? {})) {
        if (!found.has(field) && /^(time|epoch)/.test(type)) found.set(field, false);
      }
      for (const [field, hasOnlyDates] of found) (hasOnlyDates ? dates : times).add(field);
    }
    return {
      timeFields: [...times].filter((field) => !dates.has(field)),
      dateFields: [...dates].filter((field) => !times.has(field)),
    };
  };
  return { topicNames, query, timeFields, stop };
}
