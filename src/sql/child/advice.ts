import { shown } from '../../formats/documents/path.ts';
import type { TableShape, WidenedColumn } from '../copy/shape.ts';
import { quoted } from '../routing/names.ts';
import type { Route } from '../routing/route.ts';
import { SqlError, type SqlFault } from '../sql-error.ts';

const columnsMax = 3;
/** PostgreSQL reports these SQLSTATEs if no function, operator or cast accepts a value's type. */
const typeStates = new Set(['42883', '42846', '42804']);

/** Returns the error of a statement on these tables, with a better hint than PostgreSQL's if there is one. */
export function withHint(error: unknown, { words }: Route, shapes: readonly TableShape[]): unknown {
  if (!(error instanceof SqlError)) return error;
  return new SqlError({ ...error.fault, hint: typeHint(error.fault, words, shapes) ?? error.fault.hint });
}

/** Returns a better hint than PostgreSQL's for a type error, or undefined. `words` are the names in the statement. */
export function typeHint(
  { state, message }: SqlFault,
  words: ReadonlySet<string>,
  shapes: readonly TableShape[],
): string | undefined {
  if (!typeStates.has(state)) return undefined;
  if (message.startsWith('function median(')) return 'Write percentile_cont(0.5) within group (order by x).';
  const named = new Set(message.split(/\W+/));
  const hints = shapes.flatMap(({ name: table, widened = [] }) =>
    widened.filter(({ name, type }) => words.has(name) && named.has(type)).map((column) => hintFor(table, column)),
  );
  return hints.slice(0, columnsMax).join(' ') || undefined;
}

function hintFor(table: string, column: WidenedColumn): string {
  const key = column.oddKey();
  const example = key === undefined ? '' : `; see the row with the _key ${shown(key)}`;
  const cause = `The column ${quoted(column.name)} of "${table}" has the type ${column.type}, because ${column.why}${example}.`;
  return `${cause} To take the odd values for NULL, write: ${usualValues(column)}`;
}

function usualValues({ name, type, usual }: WidenedColumn): string {
  const text = type === 'json' ? `(${quoted(name)} #>> '{}')` : quoted(name);
  const target = { number: 'numeric', numeral: 'numeric', boolean: 'boolean', string: 'text', time: 'timestamptz' }[
    usual
  ];
  const isByKind = type === 'json' && usual !== 'numeral' && usual !== 'time';
  const test = isByKind ? `json_typeof(${quoted(name)}) = '${usual}'` : `pg_input_is_valid(${text}, '${target}')`;
  return `case when ${test} then ${text}::${target} end`;
}
