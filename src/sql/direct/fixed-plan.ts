// Plans a look-up from a table's settings alone, so that it waits for no pass over the rows.

import { FieldType } from '../../formats/documents/types/field-type.ts';
import { RowReader } from '../copy/row-reader.ts';
import type { TableShape } from '../copy/shape.ts';
import { SqlError } from '../sql-error.ts';
import type { PlanFacts, Planned, Refusal, Selection, Test } from './plan.ts';

const ownNames = ['_key', '_version', '_timestamp'];

/**
 * Returns a plan if the statement reads only columns with fixed types. The statement must not have `*`.
 * `select` plans it for the given columns.
 */
export function fixedPlan(
  table: string,
  facts: PlanFacts,
  select: (shape: TableShape) => Selection | Refusal,
): Planned | undefined {
  const fixed = Object.entries(facts.types).flatMap(([field, type]) => (new FieldType(type).fixed ? field : []));
  if (fixed.length === 0) return undefined;
  const reader = new RowReader(facts);
  const shape = reader.shapeOf(table, facts.unfilledFields);
  const isKnown = (column: number): boolean => {
    const { name } = shape.columns[column]!;
    return ownNames.includes(name) || (fixed.includes(name) && shape.contents!.fieldIn(name)?.field === name);
  };
  try {
    const plan = select(shape);
    if (plan.kind !== 'selection' || !plan.columns.every(isKnown)) return undefined;
    const cleanFields = cleanFieldsOf(plan, shape);
    if (cleanFields.length > 0 && !(facts.mayAssumeClean && needsObject(plan, shape))) return undefined;
    return { plan: { ...plan, cleanFields }, typing: { ...reader.typing, ignoresOtherFields: true } };
  } catch (error) {
    // The statement may name a column that only the rows reveal.
    if (error instanceof SqlError) return undefined;
    throw error;
  }
}

/**
 * Returns the fields in which an unfit value or a replaced character could make the table's query miss a row. A query
 * sorts those otherwise than SQL does, and takes no unfit value for null.
 */
function cleanFieldsOf({ tests, order, limit }: Selection, { columns }: TableShape): string[] {
  if (tests.some((test) => test.kind === '=' && columns[test.column]!.name === '_key')) return [];
  const placesIn = (test: Test): number[] => {
    if ('parts' in test) return test.parts.flatMap(placesIn);
    const isTextRange = columns[test.column]!.type === 'text' && /^[<>]=?$/.test(test.kind);
    return test.kind === 'null' || isTextRange ? [test.column] : [];
  };
  const places = new Set(tests.flatMap(placesIn));
  // A query sorts only by the first column.
  if (limit !== undefined && order.length > 0) places.add(order[0]!.column);
  return columns.flatMap(({ name }, place) => (places.has(place) && !ownNames.includes(name) ? name : []));
}

/** Whether a test rules out the values that are no objects. They are NULL in all fields, and may be in no index. */
function needsObject({ tests }: Selection, { columns }: TableShape): boolean {
  return tests.some(
    (test) => 'column' in test && !/^(null|<>)$/.test(test.kind) && !ownNames.includes(columns[test.column]!.name),
  );
}
