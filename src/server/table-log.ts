import type { SchemaFiles } from '../formats/formats.ts';
import { recordsFormat } from '../formats/records/record-format.ts';
import type { SchemaRegistry } from '../formats/registry.ts';
import type { SeenSchemas } from '../formats/versions/seen-schemas.ts';
import type { KafkaClient } from '../kafka/client.ts';
import { isLagging } from '../node/log-queries.ts';
import type { TableSettings } from '../node/table-settings.ts';
import type { Tables } from '../node/tables.ts';
import type { Clock } from '../runtime/clock.ts';
import { logThreads, spareProcessors } from '../runtime/thread-pool.ts';
import { Excerpts, LogLimits, type TableLog } from '../table/log/log-query.ts';
import type { MemoryBudget } from '../table/memory/memory-budget.ts';
import type { Config } from './config/config.ts';

interface TopicParts {
  readonly kafka: KafkaClient;
  readonly registry: SchemaRegistry | undefined;
  readonly schemaFiles: SchemaFiles | undefined;
}

type Formats = Pick<TableSettings, 'topic' | 'rows' | 'keyFormat' | 'valueFormat'> &
  Partial<Pick<TableSettings, 'types' | 'newestSchema'>>;

/** Returns a topic as queries over the log read it, given the settings of a table on it and the schemas it has seen. */
export function topicLogOf(
  { kafka, registry, schemaFiles }: TopicParts,
  settings: Formats,
  seen?: SeenSchemas,
): TableLog {
  const { topic, rows, keyFormat: key, valueFormat, newestSchema } = settings;
  // A deletion has no row, so the log of a table that follows a database shows whole change events. The table's types
  // name the fields of rows, and do not fit those.
  const showsEvents = valueFormat === 'debezium' && rows === 'keys';
  const value = showsEvents ? 'connect' : valueFormat;
  const types = showsEvents ? undefined : settings.types;
  const format = recordsFormat({ topic, key, value, registry, schemaFiles, types, newestSchema, seen });
  const reading = (): string => {
    const embedded = newestSchema && format.versions?.seen.newestTexts;
    return JSON.stringify([key, value, types ?? {}, newestSchema ?? false, registry?.changes, embedded || []]);
  };
  return { log: kafka.topic(topic), topic, format, reading };
}

/** Returns the limits for queries over the log, and sizes the threads of the process. */
export function logLimitsOf(
  config: Config,
  tables: Tables,
  memory: MemoryBudget,
  clock: Clock,
  { usesMainThread = false, asksOnce = false } = {},
): LogLimits {
  logThreads.size = config.logThreads ?? (usesMainThread ? spareProcessors() : undefined);
  return new LogLimits({
    bytesMax: config.logBytesMax,
    bytesPerSecond: config.logBytesPerSecond,
    allowance: memory.working.log,
    isLagging: () => isLagging(tables),
    usesMainThread,
    excerpts: asksOnce ? undefined : new Excerpts(memory, clock),
    clock,
  });
}
