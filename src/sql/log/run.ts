import type { OpenTables } from '../copy/copies.ts';
import { type Notice, notice } from '../notice.ts';
import { isOutOfMemory, SqlError } from '../sql-error.ts';
import type { Statement } from '../statement.ts';
import { type Define, LogReading, type ReadingParts } from './log-reading.ts';
import { LogFailure, narrowing } from './log-table.ts';
import { concernsColumns } from './planner.ts';

const allowingParts =
  "To accept an answer that may lack records, set BITACORA_SQL_RECORDS (--sql-records) or the session's bitacora.records to 'log'.";

export interface RunParts<Result> extends ReadingParts {
  /** Runs the statement on the tables that `open` returns. */
  run(statement: Statement, definer: Promise<Define>, open: () => Promise<OpenTables>): Promise<Result>;
  /** Drops the idle copies of all tables but these, and returns whether there were any. */
  dropCopies(kept: readonly string[]): Promise<boolean>;
}

/**
 * Runs a statement that has a `RecordsMode`. If the log cannot answer it within the limits, memory does, with a
 * warning, unless the mode is `complete`.
 */
export async function runWithLog<Result extends { readonly notices: readonly Notice[] }>(
  parts: RunParts<Result>,
): Promise<Result> {
  let reading: LogReading | undefined;
  const definer = parts.definer.then((define): Define => {
    return (shape) => reading!.define(define, shape);
  });
  const run = (statement: Statement): Promise<Result> =>
    parts.run(statement, definer, () => {
      reading = new LogReading({ ...parts, statement });
      return reading.open();
    });
  let failure: SqlError | undefined;
  for (let mayDrop = true; failure === undefined; mayDrop = false) {
    try {
      return await run(parts.statement);
    } catch (error) {
      if (reading?.needsStoreAfter(error)) {
        await parts.ask({ kind: 'store' });
        return runWithLog(parts);
      }
      const fromLog = [...(reading?.fromLog ?? [])];
      const inMemory = parts.tables.filter((name) => !fromLog.includes(name));
      if (error instanceof LogFailure) failure = error;
      else if (error instanceof SqlError && error === reading?.misfit) failure = error;
      else if (fromLog.length === 0 || !isOutOfMemory(error)) throw error;
      else if (!mayDrop || !(await parts.dropCopies(inMemory))) failure = tooManyRows(fromLog);
    }
  }
  if (parts.statement.records === 'complete') {
    throw new SqlError({ ...failure.fault, hint: `${failure.fault.hint ?? ''} ${allowingParts}`.trimStart() });
  }
  const { message, hint } = failure.fault;
  const cause =
    failure instanceof LogFailure
      ? message
      : `Older records have other types, with which the statement fails: ${message}.`;
  const result = await run({ ...parts.statement, records: 'memory' }).catch((error: unknown) => {
    // The statement may name columns that only the log has.
    throw concernsColumns(error) ? failure : error;
  });
  const warning = `The result covers only the records in memory. ${cause} ${hint ?? ''}`.trimEnd();
  return { ...result, notices: [notice('log_not_read', warning), ...result.notices] };
}

function tooManyRows(tables: readonly string[]): LogFailure {
  return new LogFailure({
    state: '53200',
    message: `The rows that the statement needs from the log of "${tables.join('" and "')}" do not fit into SQL's memory.`,
    hint: `${narrowing}, compare columns with constants, name fewer columns, or raise BITACORA_SQL_MEMORY_MAX (--sql-memory-max).`,
  });
}
