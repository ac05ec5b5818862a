// Plans a look-up from a table's settings alone, so that it waits for no pass over the rows.

import { FieldType } from '../../formats/documents/types/field-type.ts';
import type { FeedFacts } from '../../table/api/table-api.ts';
import { RowReader } from '../copy/row-reader.ts';
import type { TableShape } from '../copy/shape.ts';
import { SqlError } from '../sql-error.ts';
import type { Planned, Refusal, Selection, Test } from './plan.ts';

const ownNames = ['_key', '_version', '_timestamp'];

/**
 * Returns a plan if the statement reads only strict columns with fixed types, and if no row that it does not find can
 * change its result. The statement must not have `*`. `select` plans it for the given columns.
 */
export function fixedPlan(
  table: string,
  facts: FeedFacts,
  select: (shape: TableShape) => Selection | Refusal,
): Planned | undefined {
  const fixed = Object.entries(facts.types).flatMap(([field, type]) => (new FieldType(type).fixed ? field : []));
  if (!facts.hasStrictColumns || fixed.length === 0) return undefined;
  const reader = new RowReader(facts);
  const shape = reader.shapeOf(table, facts.unfilledFields);
  const isKnown = (column: number): boolean => {
    const { name } = shape.columns[column]!;
    return ownNames.includes(name) || (fixed.includes(name) && shape.contents!.fieldIn(name)?.field === name);
  };
  try {
    const plan = select(shape);
    if (plan.kind !== 'selection' || !plan.columns.every(isKnown) || !findsAllRows(plan, shape)) return undefined;
    return { plan: { ...plan, isFixed: true }, typing: { ...reader.typing, ignoresOtherFields: true } };
  } catch (error) {
    // The statement may name a column that only the rows reveal.
    if (error instanceof SqlError) return undefined;
    throw error;
  }
}

/**
 * Whether the table's query finds the plan's rows even among unfit values and replaced characters. A query sorts those
 * otherwise than SQL does, and takes no unfit value for null.
 */
function findsAllRows({ tests, order, limit }: Selection, { columns }: TableShape): boolean {
  const isSafe = (test: Test): boolean => {
    if ('parts' in test) return test.parts.every(isSafe);
    return test.kind !== 'null' && !(columns[test.column]!.type === 'text' && /^[<>]=?$/.test(test.kind));
  };
  if (tests.some((test) => test.kind === '=' && columns[test.column]!.name === '_key')) return true;
  return tests.every(isSafe) && (order.length === 0 || limit === undefined);
}
