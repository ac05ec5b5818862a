import type { TypeRemedy } from '../query/hints/type-remedy.ts';
import { inMiB } from '../runtime/size-text.ts';

/** The fields of a PostgreSQL error. It is plain data, so that it can be sent between processes. */
export interface SqlFault {
  /** PostgreSQL's SQLSTATE, such as `42703`. */
  readonly state: string;
  readonly message: string;
  readonly detail?: string | undefined;
  readonly hint?: string | undefined;
  /** The types that `hint` advises. */
  readonly remedy?: TypeRemedy | undefined;
  /** The position of the error in the statement, in code points, counted from 1. */
  readonly position?: number | undefined;
}

/** The error for a statement that has failed or is refused. */
export class SqlError extends Error {
  readonly fault: SqlFault;

  constructor(fault: SqlFault) {
    super(fault.message);
    this.name = 'SqlError';
    this.fault = fault;
  }
}

/**
 * Returns the error for a PostgreSQL feature that is not supported here. The message is "`what` is not supported.", and
 * `hint` says what to do instead.
 */
export function unsupported(what: string, hint?: string, position?: number): SqlError {
  return new SqlError({ state: '0A000', message: `${what} is not supported.`, hint, position });
}

const inPostgres = 'A function of PostgreSQL has asked for the memory.';

/**
 * Returns whether DuckDB lacks memory, so that dropping its copies or results may help. DuckDB has several wordings for
 * that, for example during a commit.
 */
export function isOutOfMemory(error: unknown): boolean {
  if (error instanceof SqlError) return error.fault.state === '53200' && error.fault.detail !== inPostgres;
  return /Out of Memory|(failed to|could not) (allocate|pin)/i.test(String(error));
}

export function outOfMemory(bytesMax: number): SqlError {
  return new SqlError({
    state: '53200',
    message: `The SQL process needs more memory than its ${inMiB(bytesMax, Math.round)} MiB (BITACORA_SQL_MEMORY_MAX).`,
    hint: 'Use fewer tables, groups or sorted rows, or raise BITACORA_SQL_MEMORY_MAX.',
  });
}

export function outOfMemoryInPostgres(bytesMax: number): SqlError {
  const hint = 'Compute smaller values, or raise BITACORA_SQL_MEMORY_MAX.';
  return new SqlError({ ...outOfMemory(bytesMax).fault, detail: inPostgres, hint });
}
