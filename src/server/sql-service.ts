import type { Logger } from '../runtime/logger.ts';
import { type SqlDemand, SqlService, type SqlServiceOptions } from '../sql/service.ts';
import type { MemoryBudget } from '../table/memory/memory-budget.ts';
import type { Config } from './config/config.ts';
import { usualSqlProcesses } from './config/sql-options.ts';

interface SqlParts extends Pick<SqlServiceOptions, 'onGrowth' | 'clock' | 'logger' | 'metrics'> {
  readonly config: Config;
  readonly memory: MemoryBudget;
  /**
   * Whether the node runs as its own program, and not inside an application. Only then may it start the launcher, a
   * small process that starts SQL processes for it.
   */
  readonly isProgram?: boolean;
}

/**
 * A node with this much resident memory starts SQL processes through a small launcher process. A smaller node starts
 * them itself, which blocks it for less than 20 ms. Only Linux needs the launcher.
 */
const launcherFromBytes = 384 * 1024 * 1024;

export function sqlServiceOf({ config, memory, isProgram, onGrowth, clock, logger, metrics }: SqlParts): SqlService {
  return new SqlService({
    launcherFromBytes: isProgram && process.platform === 'linux' ? launcherFromBytes : undefined,
    processesMax: config.sqlProcessesMax ?? usualSqlProcesses,
    bytesMax: config.sqlMemoryMax,
    tablesBytesMax: memory.bytesMax,
    timeoutMs: config.sqlTimeoutMs,
    idleMs: config.sqlIdleMs,
    onGrowth,
    clock,
    logger,
    metrics,
  });
}

/**
 * Returns the SQL processes that a node should expect from its start on. Without a SQL port or a setting for its
 * memory, SQL may never be used. Without an access file, all clients have the same rights and share one process.
 */
export function expectedSql(sql: SqlService, { sqlPort, sqlMemoryMax, accessFile }: Config): SqlDemand | undefined {
  if (sqlPort === undefined && sqlMemoryMax === undefined) return undefined;
  return sql.demandOf(accessFile === undefined ? 1 : Number.POSITIVE_INFINITY);
}

/** Starts the SQL process of a server that has a SQL port, or logs why that port will be of no use. */
export function prepareSqlPort(sql: SqlService, logger: Logger, { onlyChecks = false } = {}): void {
  const why = sql.warmUp({ onlyChecks });
  if (why !== undefined) logger.warn(`the SQL port will refuse every statement with ${why}`);
}
