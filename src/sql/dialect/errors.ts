import { Canceled } from '../cancellation.ts';
import { tooDeep } from '../routing/split.ts';
import { SqlError, type SqlFault, unsupported } from '../sql-error.ts';

const unknownForm = unsupported('This form of statement', 'Split it into simpler subqueries.').fault;

/** Maps patterns of DuckDB's error messages to PostgreSQL's errors. The first match wins. */
const faults: readonly (readonly [RegExp, SqlFault])[] = [
  [/^INTERRUPT/i, { state: '57014', message: 'canceling statement due to user request' }],
  [
    /^Out of Memory/,
    {
      state: '53200',
      message: 'The statement needs more memory than SQL may use.',
      hint: 'Read fewer rows or columns.',
    },
  ],
  [/^Invalid Input Error: (Division|Modulo) by zero/, { state: '22012', message: 'division by zero' }],
  [
    /^Invalid Input Error: More than one row/,
    { state: '21000', message: 'more than one row returned by a subquery used as an expression' },
  ],
  [
    /^(Conversion|Out of Range).*(DECIMAL\(38|HUGEINT|INT128|string .* to DECIMAL)/i,
    unsupported(
      'A numeric that has more than 38 digits, or is not finite,',
      'Cast the numbers to double precision, or round them.',
    ).fault,
  ],
  [
    /^(Conversion|Out of Range|Invalid Input).*(date|timestamp|interval)/i,
    { state: '22008', message: 'date or time out of range' },
  ],
  [/^(Conversion|Out of Range).*DECIMAL\([\d,]+\)!?$/, { state: '22003', message: 'numeric field overflow' }],
  [/^(Conversion|Out of Range)/, { state: '22003', message: 'number out of range', hint: 'Cast it to a wider type.' }],
  [
    /^Binder Error: Correlated columns not supported in LIMIT/,
    unsupported('A column of an outer query in LIMIT or OFFSET', 'Compare row_number() with the column.').fault,
  ],
  [
    /^Binder Error: Nested UNNEST/,
    unsupported('A function that returns a set inside another such function', 'Call the inner one in FROM.').fault,
  ],
  [/^(Binder|Parser|Not implemented)/, unknownForm],
];

/** Turns an error of DuckDB into PostgreSQL's error for the same cause. */
export function sqlErrorOf(error: unknown): SqlError {
  if (error instanceof Canceled) throw error;
  if (error instanceof SqlError) return error;
  if (error instanceof RangeError && error.message.includes('call stack')) return tooDeep();
  const detail = (error instanceof Error ? error.message : String(error))
    .split('\n')[0]!
    .replace(/^Failed to [\w ]+: /, '');
  const [, carried] = /^Invalid Input Error: fault (\{.*\})$/s.exec(detail) ?? [];
  if (carried) return new SqlError(JSON.parse(carried));
  const [, fault = { state: 'XX000', message: 'The statement has failed.' }] =
    faults.find(([pattern]) => pattern.test(detail)) ?? [];
  return new SqlError({
    ...fault,
    detail: fault === unknownForm || /^(XX|2200)/.test(fault.state) ? detail : undefined,
  });
}
