import { getOrAdd } from '../../runtime/maps.ts';
import type { Settings } from '../statement.ts';
import type { Operator } from './arithmetic.ts';
import { constantInPostgres, decimalType, fromText, inputText } from './texts.ts';
import {
  at,
  bind,
  type Digits,
  type Field,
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
export interface Task {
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
  const name = isVolatile ? 'postgres_volatile' : task.operator ? 'postgres_operator' : 'postgres';
  return `${name}(${quoted(JSON.stringify(task))}, to_json(${inputs}))`;
}

/**
 * Matches the name in each call that `taskCall` makes, and looks ahead for its task. It also matches quoted texts, so
 * that their contents are skipped.
 */
const taskCalls = /'[^']*'|\b(postgres(?:_volatile|_operator)?)(?=\(((?:'[^']*')*))/g;
/**
 * The most calls in one statement that get the patient form, which waits without blocking other statements. DuckDB
 * needs about 0.3 ms and 0.6 MB to plan each.
 */
const patientCallsMax = 64;
/** Matches the types with values of a fixed size. */
const fixedTypes = /^(bool|int[248]|float[48]|date|time|timestamp|timestamptz|interval)$/;

/**
 * Rewrites up to `patientCallsMax` of a statement's calls of PostgreSQL to the patient form, which waits without
 * blocking other statements. Arithmetic is rewritten last, because it is usually brief. All calls of one task get the
 * same form, because DuckDB must recognize an expression that DISTINCT and ORDER BY share.
 */
export function withPatientCalls(sql: string): string {
  if (!sql.includes('postgres')) return sql;
  const [others, operators] = [new Map<string, number>(), new Map<string, number>()];
  for (const [, name, task] of sql.matchAll(taskCalls)) {
    const counts = name === 'postgres_operator' ? operators : others;
    if (task !== undefined) counts.set(task, (counts.get(task) ?? 0) + 1);
  }
  const patient = new Set<string>();
  let left = patientCallsMax;
  for (const [task, count] of [...others, ...operators]) {
    if (count > left) continue;
    patient.add(task);
    left -= count;
  }
  return sql.replace(taskCalls, (text, name, task) =>
    patient.has(task) ? `patient_${name.replace('_operator', '')}` : text,
  );
}

/**
 * Renames the calls of PostgreSQL in `sql` so that `withPatientCalls` skips them. Use it for calls that are so brief
 * and rare that they may block.
 */
export function asRareCalls(sql: string): string {
  return sql.replace(taskCalls, (text, name) => (name && name !== 'postgres_volatile' ? 'rare_postgres' : text));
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
    const slow = call.slow(args).sql;
    const isBrief = args.every(({ type }) => fixedTypes.test(type));
    return `case when not (${isUsual}) then ${isBrief ? asRareCalls(slow) : slow}${cast} else (${fast})${cast} end`;
  });
  return at({ type: call.type, digits }, sql);
}
