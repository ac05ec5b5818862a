import { sqlServiceOf } from '../sql-service.ts';
import { tableOpener } from '../table-opener.ts';
import { type PartsOptions, topicParts } from './topic-parts.ts';

export type { PartsOptions };

/**
 * Creates all parts of `explore` except its servers. They change nothing in Kafka, because their client is read-only.
 */
export function explorerParts(options: PartsOptions) {
  const parts = topicParts(options, tableOpener);
  // A node runs a separate SQL process for each set of rights, and divides SQL's memory among them. All clients of
  // `explore` have the same rights, so it needs only one process, which gets all of that memory.
  const sql = sqlServiceOf({ ...parts, config: { ...parts.config, sqlProcessesMax: 1 } });
  const stop = async (): Promise<void> => {
    await sql.stop();
    await parts.stop();
  };
  return { ...parts, sql, stop };
}
