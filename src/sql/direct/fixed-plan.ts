// Plans a look-up from a table's settings alone, so that it waits for no pass over the rows.

import { FieldType } from '../../formats/documents/types/field-type.ts';
import { RowReader } from '../copy/row-reader.ts';
import type { TableShape } from '../copy/shape.ts';
import { SqlError } from '../sql-error.ts';
import type { PlanFacts, Planned, Refusal, Selection, Test } from './plan.ts';

const ownNames = ['_key', '_version', '_timestamp'];

/**
 * Returns a plan if the statement reads only strict columns with fixed types, and if no row that it does not find can
 * change its result. The statement must not have `*`. `select` plans it for the given columns.
 */
export function fixedPlan(
  table: string,
  facts: PlanFacts,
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
    if (plan.kind !== 'selection' || !plan.columns.every(isKnown) || !findsAllRows(plan, shape, facts))
      return undefined;
    return {
      plan: { ...plan, fixedFor: JSON.stringify(facts.cleanFields) },
      typing: { ...reader.typing, ignoresOtherFields: true },
    };
  } catch (error) {
    // The statement may name a column that only the rows reveal.
    if (error instanceof SqlError) return undefined;
    throw error;
  }
}

/**
 * Whether the table's query finds the plan's rows even among unfit values and replaced characters. A query sorts those
 * otherwise than SQL does, and takes no unfit value for null. A clean field has neither, and the node drops the plan
 * when a write brings one.
 */
function findsAllRows({ tests, order, limit }: Selection, { columns }: TableShape, facts: PlanFacts): boolean {
  if (tests.some((test) => test.kind === '=' && columns[test.column]!.name === '_key')) return true;
  // A value that is no object is NULL in all columns of fields, and may be in no index. A test must rule it out.
  const needsObject = tests.some(
    (test) => 'column' in test && !/^(null|<>)$/.test(test.kind) && !ownNames.includes(columns[test.column]!.name),
  );
  const isClean = (column: number): boolean => needsObject && facts.cleanFields.includes(columns[column]!.name);
  const isSafe = (test: Test): boolean => {
    if ('parts' in test) return test.parts.every(isSafe);
    const isTextRange = columns[test.column]!.type === 'text' && /^[<>]=?$/.test(test.kind);
    return (test.kind !== 'null' && !isTextRange) || isClean(test.column);
  };
  // A query sorts only by the first column, and never by one such as `_key`.
  const first = limit && order[0]?.column;
  return tests.every(isSafe) && (first === undefined || ownNames.includes(columns[first]!.name) || isClean(first));
}
