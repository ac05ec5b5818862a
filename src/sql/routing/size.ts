// Refuses a statement on tables if the statement is too large to plan. Planning cannot be canceled in time, so such a
// statement would end the SQL process, and with it the statements of other clients.

import type { Node } from 'libpg-query';
import { withCommas } from '../../runtime/with-commas.ts';
import { SqlError } from '../sql-error.ts';

const partsMax = 100_000;
const tablesMax = 1_000;
/**
 * The most tables in one FROM clause. The cost of planning a clause grows with the square of its tables, and all
 * clauses of a statement together may cost as much as one with this many.
 */
const joinedMax = 128;
/**
 * The most items in one IN list that are rows or contain columns. PostgreSQL nests such items, and overflows its stack
 * if there are many more.
 */
const nestedItemsMax = 3_000;

/**
 * Says how much each kind of parse node counts toward `partsMax`. A `List` is a row of VALUES, or the list of an IN.
 */
const partsOf: ReadonlyMap<string, number> = new Map([
  ...['A_Const', 'ParamRef', 'ColumnRef', 'List'].map((kind) => [kind, 1] as const),
  ...['A_Expr', 'NullTest', 'BooleanTest', 'FuncCall'].map((kind) => [kind, 2] as const),
  ['CaseWhen', 4],
]);

export function tooLarge(what: string, countMax: number, hint: string): SqlError {
  return new SqlError({ state: '54001', message: `A statement may have ${withCommas(countMax)} ${what}.`, hint });
}

/** Throws a `SqlError` if the statement is too large. `tableCount` says how often it names a table. */
export function checkSize(statement: Node, tableCount: number): void {
  const listHint = 'Give a long list as one array, as in "id = any($1)", or split the statement.';
  if (tableCount > tablesMax) throw tooLarge('uses of tables', tablesMax, listHint);
  let parts = 0;
  let columns = 0;
  let joinCost = 0;
  const hasColumns = (item: Node): boolean => {
    const before = columns;
    visit(item);
    return columns > before;
  };
  const visit = (part: unknown): void => {
    if (typeof part !== 'object' || part === null) return;
    for (const [name, member] of Object.entries(part)) {
      parts += partsOf.get(name) ?? 0;
      if (parts > partsMax) throw tooLarge('parts, such as values, columns and operators', partsMax, listHint);
      if (name === 'fromClause') joinCost += joinedIn(member) ** 2;
      if (joinCost > joinedMax ** 2) {
        throw tooLarge(
          'tables in one FROM, and fewer in each if it has several FROM clauses',
          joinedMax,
          'Split the statement.',
        );
      }
      if (name === 'ColumnRef') columns += 1;
      else if (name === 'A_Expr' && member.kind === 'AEXPR_IN') {
        visit(member.lexpr);
        const nested = member.rexpr.List.items.filter((item: Node) => hasColumns(item) || 'RowExpr' in item);
        if (nested.length <= nestedItemsMax) continue;
        const hint = 'Write IN (VALUES (1, 2), (3, 4)), or join the conditions with OR.';
        throw tooLarge('rows or expressions with columns in the list of one IN', nestedItemsMax, hint);
      } else if (name !== 'A_Const') visit(member);
    }
  };
  visit(statement);
}

function joinedIn(items: readonly Node[]): number {
  const countOf = (item: Node): number =>
    'JoinExpr' in item ? joinedIn([item.JoinExpr.larg!, item.JoinExpr.rarg!]) : 1;
  return items.reduce((sum, item) => sum + countOf(item), 0);
}
