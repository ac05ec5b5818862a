import { totalmem } from 'node:os';
import { BitacoraError } from '../../runtime/errors.ts';
import { nodeBytes } from '../../runtime/memory-limits.ts';
import { inMiB } from '../../runtime/size-text.ts';
import { processBytesMin, usualProcessBytes } from '../limits.ts';

export interface MemoryFacts {
  /** The setting BITACORA_SQL_PROCESSES_MAX. */
  readonly processesMax: number;
  /** The setting BITACORA_SQL_MEMORY_MAX, if it is set. */
  readonly bytesMax: number | undefined;
  /**
   * The setting MEMORY_MAX. This memory is reserved for the tables, so SQL may not use it even while the tables need
   * less.
   */
  readonly tablesBytesMax: number;
}

export interface Room {
  readonly processesMax: number;
  /** Each process may have this much resident memory. */
  readonly bytesMax: number;
  /** Advice for an error message on how to allow more processes, such as "raise BITACORA_SQL_PROCESSES_MAX". */
  readonly setting: string;
}

/** Returns how many SQL processes may run, and how much memory each may have. Throws `sql_disabled` if none may run. */
export function roomFor(
  { processesMax, bytesMax: given, tablesBytesMax }: MemoryFacts,
  machineBytes: number = totalmem(),
  containerBytes: number = process.constrainedMemory() || Number.POSITIVE_INFINITY,
): Room {
  if (processesMax === 0) throw sqlIsOff();
  const freeBytes =
    containerBytes < machineBytes ? containerBytes - tablesBytesMax - nodeBytes : Number.POSITIVE_INFINITY;
  const share = usualProcessBytes(Math.min(machineBytes, containerBytes), processesMax);
  const bytesMax = given ?? Math.floor(Math.max(processBytesMin, Math.min(share, freeBytes)));
  const fitting = Math.floor(freeBytes / bytesMax);
  if (fitting >= processesMax) return { processesMax, bytesMax, setting: 'raise BITACORA_SQL_PROCESSES_MAX' };
  const setting = `give the container more memory, or lower MEMORY_MAX${bytesMax > processBytesMin ? ' or BITACORA_SQL_MEMORY_MAX' : ''}`;
  if (fitting > 0) return { processesMax: fitting, bytesMax, setting };
  const [needed, free] = [bytesMax, Math.max(0, freeBytes)].map((bytes) => inMiB(bytes, Math.round));
  const tablesMax = inMiB(containerBytes - nodeBytes - bytesMax);
  const enough = tablesMax > 0 ? ` MEMORY_MAX=${tablesMax}MiB would leave enough.` : '';
  const detail = `SQL needs ${needed} MiB, and this container has ${free} MiB besides the node and its MEMORY_MAX: ${setting}.${enough} With the Helm chart, set sqlMemory.`;
  throw new BitacoraError('sql_disabled', detail);
}

export function sqlIsOff(): BitacoraError {
  return new BitacoraError(
    'sql_disabled',
    'SQL is turned off here. Set BITACORA_SQL_PROCESSES_MAX to 1 or more. If it is unset, the node has found no room for SQL: give the node more memory, lower MEMORY_MAX, or set sqlMemory in the Helm chart.',
  );
}
