// The functions by which DuckDB has PostgreSQL compute a chunk of rows.
//
// DuckDB calls them on the main thread, which must answer synchronously. A "patient" call avoids blocking that thread
// for long: if a chunk is slow, the call returns a placeholder, the "ticket", for each row. DuckDB then polls with the
// first ticket until the chunk is done, and exchanges all tickets for the results. Between two polls, the main thread
// serves other statements.

import type { DuckDBConnection, DuckDBDataChunk } from '@duckdb/node-api';
import { getOrAdd } from '../../runtime/maps.ts';
import { type Cancelable, runningJob } from '../cancellation.ts';
import type { Postgres } from '../catalogue/postgres.ts';
import { type Steps, takeSteps } from '../catalogue/steps.ts';
import { DuckDBScalarFunction, VARCHAR } from '../duckdb.ts';
import { SqlError } from '../sql-error.ts';
import { calculate } from './arithmetic.ts';
import type { Task } from './fallback.ts';
import { duckText } from './texts.ts';
import { faultMessage } from './value.ts';

type Texts = (string | null)[];

/** A slow chunk of rows, for which DuckDB has got placeholders (tickets) and has yet to collect the results. */
interface Pending {
  readonly steps: Steps<Texts>;
  results?: Texts | undefined;
  ticketsLeft: number;
  /** The value of `turnStartMs` at the chunk's last poll. Polls take only one step in each turn of the event loop. */
  turn?: number;
}

/** A statement that DuckDB runs. */
export interface Caller {
  readonly job: Cancelable | undefined;
  readonly pending: Map<number, Pending>;
}

/**
 * Chunks may block the main thread for this long in one turn of the event loop. After that, they are answered with
 * tickets, and DuckDB polls for the results.
 */
const blocksMsMax = 50;
/** PostgreSQL gets longer inputs in several calls, because it never gives back the memory that a call has taken. */
const inputsLengthMax = 2 ** 20;

let turn: number | undefined;

/**
 * Returns the time of DuckDB's first call in this turn of the event loop. Blocking is limited for each turn, not for
 * each call, because Node.js handles up to 1,000 calls in one turn while DuckDB's threads alternate. The turn ends
 * sooner only if a call returns at once.
 */
function turnStartMs(): number {
  if (turn === undefined) {
    setImmediate(() => {
      turn = undefined;
    });
  }
  turn ??= performance.now();
  return turn;
}

/**
 * Returns the body of a macro that evaluates `call`, and polls for the results if it returns tickets. A ticket begins
 * with NUL, which no text of PostgreSQL has, and ends with the number of its row. SQL has no loop that can end early,
 * so the macro nests two short loops. They allow a million polls, which last for about an hour. After those,
 * `postgres_result` blocks.
 */
function patientSql(call: string): string {
  const loop = (ticket: string, each: string, body: string): string =>
    `list_reduce(range(1024 * suffix(${ticket}, ' 0')::int), lambda ${each}, ${each}_turn: ${body}, ${ticket})`;
  const polls = loop('r', 'a', loop('a', 'b', `case when b = '' then b else postgres_poll(b) end`));
  return `invoke(lambda r: case when prefix(r, chr(0)) then postgres_result(r, ${polls}) else r end, ${call})`;
}

/**
 * Registers the functions that run a `Task` for each chunk of rows. Those without `patient` in their names block until
 * they have the results. `callers` holds the running statements by the ids of their connections.
 */
export async function registerFallback(
  connection: DuckDBConnection,
  postgres: Postgres,
  callers: ReadonlyMap<number, Caller>,
): Promise<void> {
  let lastId = 0;
  /** The caller for statements that come from no client, such as those that filter the rows of the log. */
  const ourselves: Caller = { job: undefined, pending: new Map() };
  const register = (name: string, count: number, compute: (chunk: DuckDBDataChunk, caller: Caller) => Texts): void => {
    const scalar = DuckDBScalarFunction.create({
      name,
      parameterTypes: Array.from({ length: count }, () => VARCHAR),
      returnType: VARCHAR,
      volatile: name.includes('volatile'),
      bindFunction: (info) => info.setBindData({ id: info.clientContext.connectionId }),
      mainFunction(info, chunk, output) {
        if (chunk.rowCount === 0) return;
        try {
          const caller = callers.get((info.bindData as { id: number }).id) ?? ourselves;
          for (const [row, text] of runningJob.run(caller.job, compute, chunk, caller).entries()) {
            output.setItem(row, text);
          }
          output.flush();
        } catch (error) {
          info.setError(error instanceof SqlError ? faultMessage(error.fault) : String(error));
        }
      },
    });
    connection.registerScalarFunction(scalar);
  };
  const begin = (chunk: DuckDBDataChunk, { pending }: Caller, isVolatile: boolean): Texts => {
    const steps = resultsOf(chunk, isVolatile, (statement) => postgres.evaluating(statement));
    const leftMs = turnStartMs() + blocksMsMax - performance.now();
    const results = leftMs > 0 ? takeSteps(steps, leftMs) : undefined;
    if (results !== undefined) return results;
    pending.set(++lastId, { steps, ticketsLeft: chunk.rowCount });
    return Array.from({ length: chunk.rowCount }, (_, row) => `\0${lastId} ${row}`);
  };
  const numbersIn = (ticket: unknown) => `${ticket}`.slice(1).split(' ').map(Number) as [id: number, row: number];

  const urgently: Postgres['evaluating'] = (statement) => postgres.evaluating(statement, true);
  for (const name of ['postgres', 'postgres_operator', 'rare_postgres', 'postgres_volatile']) {
    register(name, 2, (chunk) => takeSteps(resultsOf(chunk, name.includes('volatile'), urgently))!);
  }
  register('postgres_begin', 2, (chunk, caller) => begin(chunk, caller, false));
  register('postgres_begin_volatile', 2, (chunk, caller) => begin(chunk, caller, true));
  register('postgres_poll', 1, (chunk, { pending }) =>
    chunk.getColumnValues(0).map((ticket) => {
      const found = pending.get(numbersIn(ticket)[0])!;
      if (found.turn !== turnStartMs()) found.results ??= takeSteps(found.steps, 0);
      found.turn = turnStartMs();
      return found.results === undefined ? `${ticket}` : '';
    }),
  );
  register('postgres_result', 2, (chunk, { pending }) =>
    chunk.getColumnValues(0).map((ticket) => {
      const [id, row] = numbersIn(ticket);
      const found = pending.get(id)!;
      found.results ??= takeSteps(found.steps)!;
      found.ticketsLeft -= 1;
      if (found.ticketsLeft === 0) pending.delete(id);
      return found.results[row] as string | null;
    }),
  );
  for (const kind of ['', '_volatile']) {
    await connection.run(
      `create macro patient_postgres${kind}(task, inputs) as ${patientSql(`postgres_begin${kind}(task, inputs)`)}`,
    );
  }
}

/** Returns the steps that compute the chunk's results. The inputs are copied first, because DuckDB reuses the chunk. */
function resultsOf(chunk: DuckDBDataChunk, isVolatile: boolean, evaluate: Postgres['evaluating']): Steps<Texts> {
  const task: Task = JSON.parse(chunk.getColumnVector(0).getItem(0) as string);
  const inputs = chunk.getColumnValues(1) as string[];
  return (isVolatile ? perform : performOnceForEach)(task, inputs, evaluate);
}

function* performOnceForEach(task: Task, inputs: readonly string[], evaluate: Postgres['evaluating']): Steps<Texts> {
  const places = new Map<string, number>();
  const indexes = inputs.map((input) => getOrAdd(places, input, () => places.size));
  const results = yield* perform(task, [...places.keys()], evaluate);
  return indexes.map((index) => results[index] as string | null);
}

function* perform(task: Task, inputs: readonly string[], evaluate: Postgres['evaluating']): Steps<Texts> {
  const { text, settings, types, isSet, operator } = task;
  if (inputs.length > 1 && inputs.reduce((sum, input) => sum + input.length, 0) > inputsLengthMax) {
    const half = inputs.length >> 1;
    const first = yield* perform(task, inputs.slice(0, half), evaluate);
    return first.concat(yield* perform(task, inputs.slice(half), evaluate));
  }
  const json = `[${inputs.join()}]`;
  if (operator) {
    const pairs: { a0: string | null; a1?: string | null }[] = JSON.parse(json);
    const results = pairs.map(({ a0, a1 = a0 }) => (a0 === null || a1 === null ? null : calculate(operator, a0, a1)));
    if (results.every((result) => result !== undefined)) return results;
  }
  const rows = (yield* evaluate({ text, settings, parameters: [json] })) as Texts[];
  if (!isSet) return rows.map(([cell]) => duckText(types[0]!, cell!));
  const sets = inputs.map((): Texts[] => []);
  for (const row of rows) sets[Number(row.at(-1)) - 1]!.push(types.map((type, index) => duckText(type, row[index]!)));
  return sets.map((set) => JSON.stringify(set));
}
