import { getOrAdd } from '../../runtime/maps.ts';
import { type Cancelable, runningJob } from '../cancellation.ts';
import type { Postgres } from '../catalogue/postgres.ts';
import { DuckDBScalarFunction, VARCHAR } from '../duckdb.ts';
import { SqlError } from '../sql-error.ts';
import type { Settings } from '../statement.ts';
import { calculate, type Operator } from './arithmetic.ts';
import { constantInPostgres, decimalType, duckText, fromText, inputText } from './texts.ts';
import {
  at,
  bind,
  type Digits,
  type Field,
  faultMessage,
  identifier,
  mapList,
  type Part,
  quoted,
  type Session,
  separated,
  struct,
  typeName,
  type Value,
} from './value.ts';

/**
 * Describes a computation that DuckDB delegates to PostgreSQL. The task is embedded in DuckDB's SQL as a literal, so no
 * state outlives a statement.
 */
interface Task {
  /**
   * The statement that PostgreSQL runs. It handles many rows in one call, and gets their inputs as a JSON array in
   * `$1`.
   */
  readonly text: string;
  readonly settings: Settings;
  /** The types of the statement's columns. */
  readonly types: readonly string[];
  /**
   * Whether the call that DuckDB delegates to PostgreSQL is a set-returning function. DuckDB passes many input rows at
   * once, and each may yield any number of result rows. So the result then has an extra last column with the number of
   * the input row, counted from 1.
   */
  readonly isSet?: boolean;
  /**
   * Set if the task only applies this operator to two numerics. `calculate` can then usually compute the result without
   * PostgreSQL.
   */
  readonly operator?: Operator | undefined;
}

/**
 * An expression prepared for PostgreSQL to evaluate. Each operand that DuckDB computes has been replaced by a reference
 * to an input column of text.
 */
export interface Flattened {
  readonly text: string;
  /** The SQL that declares the input columns. */
  readonly columns: string;
  /** The DuckDB SQL that computes the inputs, as a struct with one field for each input column. */
  readonly inputs: string;
}

export function flatten(parts: readonly Part[], prefix: string): Flattened {
  const inputs = new Map<string, string>();
  const textOf = (part: Part): string => {
    if (typeof part === 'string') return part;
    if (part.constant !== undefined) return constantInPostgres(part.type, part.constant);
    if (part.remote) return `(${part.remote.map(textOf).join('')})`;
    if (part.type === 'record' && part.fields) {
      // The row is built in a subquery, because that is the only way to name its fields.
      const fields = separated(part.fields.map((field) => [field, ` as ${identifier(field.name)}`]));
      const isPresent = { type: 'bool', sql: `(${part.sql} is not null)` };
      return ['(select "(row)" from (select ', ...fields, ') "(row)" where ', isPresent, ')'].map(textOf).join('');
    }
    return `(${getOrAdd(inputs, inputText(part), () => prefix + inputs.size)}::${typeName(part.type)})`;
  };
  const text = parts.map(textOf).join('');
  const columns = [...inputs.values()].map((name) => `${name} text`).join(', ') || 'empty text';
  return { text, columns, inputs: struct([...inputs.keys()], prefix) };
}

function taskCall(task: Task, inputs: string, isVolatile = false): string {
  return `${isVolatile ? 'postgres_volatile' : 'postgres'}(${quoted(JSON.stringify(task))}, to_json(${inputs}))`;
}

/**
 * Returns DuckDB SQL that calls PostgreSQL to evaluate the expression `parts`. The result is a text that `fromText` can
 * convert to `type`.
 */
export function remoteText(
  { settings }: Session,
  type: string,
  parts: readonly Part[],
  { isVolatile, operator }: { isVolatile?: boolean; operator?: Operator } = {},
): string {
  const { text, columns, inputs } = flatten(parts, 'a');
  const statement = `select ${text} from json_to_recordset($1) inputs(${columns})`;
  return taskCall({ text: statement, settings, types: [type], operator }, inputs, isVolatile);
}

/** Returns a value that PostgreSQL computes. */
export function remote(session: Session, type: string, parts: readonly Part[], isVolatile = false): Value {
  const sql = fromText(type, remoteText(session, type, parts, { isVolatile }));
  return { type, sql, remote: isVolatile ? undefined : parts };
}

/**
 * Returns an array with the rows of a set-returning function that PostgreSQL runs. `parts` is the call as an item of
 * FROM. If the function returns records, `fields` lists their columns.
 */
export function remoteSet(session: Session, type: string, parts: readonly Part[], fields?: readonly Field[]): Value {
  const { text, columns, inputs } = flatten(parts, 'a');
  const from = `rows from (json_to_recordset($1) as (${columns})) with ordinality inputs, rows from (${text}) results`;
  const types = fields?.map((field) => field.type) ?? [type];
  const task = {
    text: `select results.*, inputs.ordinality from ${from}`,
    settings: session.settings,
    types,
    isSet: true,
  };
  const sql = mapList(`from_json(${taskCall(task, inputs)}, '[["varchar"]]')`, (row) => {
    const cells = types.map((cellType, index) => fromText(cellType, `${row}[${index + 1}]`));
    return fields ? struct(cells) : cells[0]!;
  });
  return { type: `_${type}`, sql, fields };
}

/** A call of a function, an operator or a cast. */
export interface Call {
  readonly session: Session;
  /** The type of the result. It is an array if the function returns a set. */
  readonly type: string;
  readonly args: readonly Value[];
  /** Lets PostgreSQL compute the call. */
  slow(args: readonly Value[]): Value;
}

/**
 * Translates a call so that DuckDB computes it, or returns undefined if PostgreSQL must. `args` has the SQL of the
 * arguments. A returned string is SQL whose result has the call's type.
 */
export type Native = (call: Call, ...args: string[]) => Value | string | undefined;

/**
 * Translates a call with a fast path. `forms` returns the SQL of a condition and of the fast path. DuckDB computes the
 * fast path for rows where the condition is true or null. PostgreSQL computes the call for the other rows.
 */
export function guarded(
  call: Call,
  forms: (...args: string[]) => readonly [isUsual: string, fast: string],
  digits?: Digits,
): Value {
  const sql = bind(call.args, (...args) => {
    const [isUsual, fast] = forms(...args.map((arg) => arg.sql));
    const cast = digits ? `::${decimalType(digits)}` : '';
    return `case when not (${isUsual}) then ${call.slow(args).sql}${cast} else (${fast})${cast} end`;
  });
  return at({ type: call.type, digits }, sql);
}

/**
 * Creates the DuckDB functions `postgres` and `postgres_volatile`, which run a `Task` in PostgreSQL once for each chunk
 * of rows.
 */
export function fallbackFunctions(postgres: Postgres, jobs: ReadonlyMap<number, Cancelable>): DuckDBScalarFunction[] {
  return [false, true].map((isVolatile) =>
    DuckDBScalarFunction.create({
      name: isVolatile ? 'postgres_volatile' : 'postgres',
      parameterTypes: [VARCHAR, VARCHAR],
      returnType: VARCHAR,
      volatile: isVolatile,
      bindFunction: (info) => info.setBindData({ connectionId: info.clientContext.connectionId }),
      mainFunction(info, chunk, output) {
        if (chunk.rowCount === 0) return;
        const task: Task = JSON.parse(chunk.getColumnVector(0).getItem(0) as string);
        const inputs = chunk.getColumnValues(1) as string[];
        const places = new Map<string, number>();
        const indexes = inputs.map((input, row) => (isVolatile ? row : getOrAdd(places, input, () => places.size)));
        try {
          const job = jobs.get((info.bindData as { connectionId: number }).connectionId);
          const results = runningJob.run(job, perform, postgres, task, isVolatile ? inputs : [...places.keys()]);
          for (const [row, index] of indexes.entries()) output.setItem(row, results[index] as string | null);
          output.flush();
        } catch (error) {
          info.setError(error instanceof SqlError ? faultMessage(error.fault) : String(error));
        }
      },
    }),
  );
}

/** PostgreSQL gets longer inputs in several calls, because it never gives back the memory that a call has taken. */
const inputsLengthMax = 2 ** 20;

function perform(postgres: Postgres, task: Task, inputs: readonly string[]): (string | null)[] {
  const { text, settings, types, isSet, operator } = task;
  if (inputs.length > 1 && inputs.reduce((sum, input) => sum + input.length, 0) > inputsLengthMax) {
    const half = inputs.length >> 1;
    return [inputs.slice(0, half), inputs.slice(half)].flatMap((some) => perform(postgres, task, some));
  }
  const json = `[${inputs.join()}]`;
  if (operator) {
    const pairs: { a0: string | null; a1?: string | null }[] = JSON.parse(json);
    const results = pairs.map(({ a0, a1 = a0 }) => (a0 === null || a1 === null ? null : calculate(operator, a0, a1)));
    if (results.every((result) => result !== undefined)) return results;
  }
  const rows = postgres.evaluate({ text, settings, parameters: [json] }) as (string | null)[][];
  if (!isSet) return rows.map(([cell]) => duckText(types[0]!, cell!));
  const sets = inputs.map((): (string | null)[][] => []);
  for (const row of rows) sets[Number(row.at(-1)) - 1]!.push(types.map((type, index) => duckText(type, row[index]!)));
  return sets.map((set) => JSON.stringify(set));
}
