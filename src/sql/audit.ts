import type { Asked, AuditLine } from '../runtime/audit/audit-line.ts';
import type { SqlClient as JobClient } from './parent/job.ts';
import { SqlError } from './sql-error.ts';
import type { Cell, Statement } from './statement.ts';

/** A client as the doors give it to `SqlService`. */
export interface SqlClient extends JobClient {
  /** Returns a statement's line in the audit log. It is undefined if there is no such log. */
  readonly audit?: ((asked: Asked) => AuditLine | undefined) | undefined;
}

type NextRows = () => Promise<{ readonly length: number } | undefined>;

/** The members of a statement's result that the audit log follows. */
interface Result {
  readonly tables: readonly { readonly name: string }[];
  readonly isWhole?: boolean;
  readonly next: NextRows;
  readonly nextAsIs?: NextRows;
  checkRights(): void;
  close(): void;
}

/** These SQLSTATEs say that a statement is unsupported, writes, is invalid, lacks a right or is too large. */
const refusals = /^(0A|25|42|54)/;

/** Gives a line in the audit log to a statement that has failed before it could run. */
export function auditFailure(client: SqlClient, statement: Statement, error: unknown, signal: AbortSignal): void {
  const line = lineOf(client, statement);
  if (line !== undefined) noteError(line, error, signal);
  line?.end();
}

/** Runs a statement under a line of the audit log, which ends with its result. */
export async function auditedRun<R extends Result>(
  client: SqlClient,
  statement: Statement,
  signal: AbortSignal,
  run: (client: SqlClient) => Promise<R>,
): Promise<R> {
  const line = lineOf(client, statement)!;
  let isOpen = true;
  const end = (): void => {
    if (isOpen) line.end();
    isOpen = false;
  };
  const fail = (error: unknown): never => {
    noteError(line, error, signal);
    end();
    throw error;
  };
  const table: SqlClient['table'] = (name, ending) => {
    line.tables.add(name);
    return client.table(name, ending);
  };
  const result = await run({ ...client, table }).catch(fail);
  for (const { name } of result.tables) line.tables.add(name);
  const counting = (next: NextRows) => async () => {
    const rows = await next().catch(fail);
    line.rows += rows?.length ?? 0;
    if (rows === undefined || result.isWhole) end();
    return rows;
  };
  return {
    ...result,
    next: counting(result.next),
    ...(result.nextAsIs && { nextAsIs: counting(result.nextAsIs) }),
    checkRights() {
      try {
        result.checkRights();
      } catch (error) {
        fail(error);
      }
    },
    close() {
      if (isOpen && signal.aborted) line.mark('cancelled');
      result.close();
      end();
    },
  };
}

function lineOf(client: SqlClient, { text, parameters }: Statement): AuditLine | undefined {
  const textOf = (cell: Cell): string | null =>
    cell instanceof Uint8Array ? `\\x${Buffer.from(cell).toString('hex')}` : cell;
  return client.audit?.({ kind: 'sql', question: text, parameters: parameters?.map(textOf) });
}

function noteError(line: AuditLine, error: unknown, signal: AbortSignal): void {
  if (signal.aborted || !(error instanceof SqlError)) line.fail(error, signal);
  else line.mark(refusals.test(error.fault.state) ? 'refused' : 'failed', error.fault.state);
}
