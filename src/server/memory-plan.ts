import { totalmem } from 'node:os';
import type { Logger } from '../runtime/logger.ts';
import { nodeBytes, workingBytes } from '../runtime/memory-limits.ts';
import { inMiB } from '../runtime/size-text.ts';
import { spareProcessors } from '../runtime/thread-pool.ts';
import { processBytesMin, usualProcessBytes } from '../sql/limits.ts';
import type { SqlDemand } from '../sql/service.ts';
import type { Config } from './config/config.ts';
import { usualSqlProcesses } from './config/sql-options.ts';

export interface MemoryPlanOptions {
  readonly config: Pick<Config, 'readThreads'>;
  /** The setting MEMORY_MAX, or its default. */
  readonly tablesBytesMax: number;
  readonly logThreadCount: number;
  readonly hasBroker: () => boolean;
  readonly logger: Pick<Logger, 'warn'>;
  /** The memory of the container or the machine. The default is what the system reports. */
  readonly machineBytes?: number;
}

const mebibyte = 2 ** 20;
const readerThreadBytes = 24 * mebibyte;
const logThreadBytes = 32 * mebibyte;
const brokerBytes = 88 * mebibyte;
/** The advice gives tables at most this share of what SQL leaves, as the default does for a node without SQL. */
const tablesShareMax = 0.75;
/** A smaller MEMORY_MAX is of no use, so the warning does not suggest it. */
const usefulBytesMin = 16 * mebibyte;

type LimitName = 'memoryMax' | 'sqlMemoryMax' | 'sqlProcessesMax';
type MemoryLimits = Readonly<Record<LimitName, number>>;
export type MemorySettings = Pick<Config, LimitName | 'logThreads' | 'readThreads' | 'mayHostBroker'>;

/**
 * Returns the limits on memory. It chooses those that are unset so that `MemoryPlan` finds room for all parts.
 * SQL gets up to half of what the fixed parts leave, and the tables get the rest.
 */
export function memoryLimitsOf(config: MemorySettings, machineBytes: number = allowedBytes()): MemoryLimits {
  const { memoryMax, sqlMemoryMax, sqlProcessesMax } = config;
  const freeBytes = machineBytes - fixedBytes(config);
  const sqlRoomBytes = memoryMax === undefined ? freeBytes / 2 : freeBytes - memoryMax - workingBytes(memoryMax);
  const usualBytes = usualProcessBytes(machineBytes, sqlProcessesMax || usualSqlProcesses);
  const shareBytes = Math.floor(Math.min(usualBytes, sqlRoomBytes / (sqlProcessesMax || 1)));
  const processBytes = sqlMemoryMax ?? Math.max(processBytesMin, shareBytes);
  const fitting = Math.min(usualSqlProcesses, Math.floor(sqlRoomBytes / processBytes));
  // A user who has set the memory of a SQL process wants to have one.
  const processes = sqlProcessesMax ?? Math.max(fitting, sqlMemoryMax === undefined ? 0 : 1);
  const sqlBytes = processes * processBytes;
  const restBytes = freeBytes - sqlBytes;
  const tablesBytes = Math.min(restBytes - workingBytes(restBytes), (machineBytes - sqlBytes) * tablesShareMax);
  return {
    memoryMax: memoryMax ?? Math.floor(Math.max(usefulBytesMin, tablesBytes)),
    sqlMemoryMax: processBytes,
    sqlProcessesMax: processes,
  };
}

/** Returns the line to log at startup if the tables get less memory because some is reserved for SQL. */
export function sqlReserveNote(config: MemorySettings, machineBytes: number = allowedBytes()): string | undefined {
  const { memoryMax, sqlMemoryMax, sqlProcessesMax } = memoryLimitsOf(config, machineBytes);
  if (config.memoryMax !== undefined || !sqlProcessesMax) return undefined;
  const withoutSql = memoryLimitsOf({ ...config, sqlProcessesMax: 0 }, machineBytes).memoryMax;
  return (
    `tables may take ${inMiB(memoryMax)} of ${inMiB(machineBytes)} MiB, because ${inMiB(sqlProcessesMax * sqlMemoryMax)} MiB are reserved for SQL; ` +
    `if you use no SQL, BITACORA_SQL_PROCESSES_MAX=0 gives them ${inMiB(withoutSql)} MiB`
  );
}

/** Returns the memory of the smallest container or machine that has room for this MEMORY_MAX, without SQL. */
export function machineBytesFor(config: MemorySettings, memoryMax: number): number {
  return Math.max(fixedBytes(config) + memoryMax + workingBytes(memoryMax), memoryMax / tablesShareMax);
}

function fixedBytes(config: MemorySettings): number {
  const { readThreads, logThreads = Math.max(1, spareProcessors()), mayHostBroker } = config;
  return nodeBytes + readThreads * readerThreadBytes + logThreads * logThreadBytes + (mayHostBroker ? brokerBytes : 0);
}

function allowedBytes(): number {
  return Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
}

/** Warns if the parts of a node may together take more memory than its container or machine has. */
export class MemoryPlan {
  readonly #options: MemoryPlanOptions;
  #warnedBytes = 0;

  constructor(options: MemoryPlanOptions) {
    this.#options = options;
  }

  /** Adds up the parts, with these SQL processes. After a warning, only a larger sum causes another one. */
  check(sql: SqlDemand | undefined): void {
    const { config, tablesBytesMax, logThreadCount, hasBroker, logger } = this.#options;
    const { machineBytes = allowedBytes() } = this.#options;
    const sqlBytes = sql === undefined ? 0 : sql.processes * sql.bytesMax;
    const parts = Object.entries({
      'tables (MEMORY_MAX)': tablesBytesMax,
      'the process': nodeBytes,
      'working memory': workingBytes(tablesBytesMax),
      'reader threads': config.readThreads * readerThreadBytes,
      'log threads': logThreadCount * logThreadBytes,
      'the embedded broker': hasBroker() ? brokerBytes : 0,
      SQL: sqlBytes,
    }).filter(([, bytes]) => bytes > 0);
    const totalBytes = parts.reduce((sum, [, bytes]) => sum + bytes, 0);
    if (totalBytes <= Math.max(machineBytes, this.#warnedBytes)) return;
    this.#warnedBytes = totalBytes;
    const fittingBytes = Math.min(
      tablesBytesMax - (totalBytes - machineBytes),
      (machineBytes - sqlBytes) * tablesShareMax,
    );
    const list = parts.map(([name, bytes]) => `${inMiB(bytes)} for ${name}`).join(', ');
    logger.warn(
      `this node may take ${inMiB(totalBytes)} MiB of memory, but its container or machine has ${inMiB(machineBytes)} MiB, ` +
        `so the system may kill it when the tables grow. In MiB, the total consists of ${list}. ${adviceFor(fittingBytes, sql)}`,
    );
  }
}

function adviceFor(tablesBytes: number, sql: SqlDemand | undefined): string {
  if (tablesBytes < usefulBytesMin) {
    return `Give it more memory${sql ? ', or lower BITACORA_SQL_PROCESSES_MAX or BITACORA_SQL_MEMORY_MAX' : ''}.`;
  }
  // The advice fixes SQL's settings too, because in a container their defaults take whatever MEMORY_MAX leaves.
  const ofSql = sql
    ? ` BITACORA_SQL_PROCESSES_MAX=${sql.processes} BITACORA_SQL_MEMORY_MAX=${inMiB(sql.bytesMax)}MiB`
    : '';
  return `Give it more memory, or set MEMORY_MAX=${inMiB(tablesBytes)}MiB${ofSql}.`;
}
