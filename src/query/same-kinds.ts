import { itemsOf, membersOf } from '../formats/json/text.ts';
import { namesItemFields, operatorsIn } from './filter.ts';

/**
 * Narrows a filter that hides rows, so that only a value of its constant's kind passes a negation. Otherwise `"true"`
 * would pass `$ne: true`, and every number would pass `$ne` of a claim that is a text. The filter must be valid.
 */
export function withSameKinds(filter: string): string {
  const demands: string[] = [];
  const members = membersOf(filter).map(([name, json]) => {
    const field = JSON.stringify(name);
    if (name === '$and' || name === '$or') return `${field}:[${itemsOf(json).map(withSameKinds)}]`;
    const operators = operatorsIn(json) ?? [];
    const negated = operators.filter(([operator]) => /^\$(ne|nin|not)$/.test(operator)).flatMap(constantsIn);
    const ofEachKind = new Map(negated.map((constant) => [typeof JSON.parse(constant), constant]));
    // A comparison holds only within one kind. Whether a row may lack the field is up to the filter.
    const ranges = [...ofEachKind.values()].flatMap((constant) => [`{"$lt":${constant}}`, `{"$gte":${constant}}`]);
    if (ranges.length > 0) demands.push(`{"$or":[${[...ranges, 'null', '[]'].map((each) => `{${field}:${each}}`)}]}`);
    const narrowed = operators.map(([operator, operand]) => {
      const isFilter = operator === '$elemMatch' && namesItemFields(operand);
      return `${JSON.stringify(operator)}:${isFilter ? withSameKinds(operand) : operand}`;
    });
    return `${field}:${operators.length === 0 ? json : `{${narrowed}}`}`;
  });
  return demands.length === 0 ? `{${members}}` : `{"$and":[{${members}},${demands}]}`;
}

/** Lists the texts, numbers and booleans with which an operator compares its field. */
function constantsIn([operator, operand]: [string, string]): string[] {
  if (operator === '$not') return operatorsIn(operand)!.flatMap(constantsIn);
  if (operator === '$exists' || operator === '$isKey') return [];
  return (/^\$n?in$/.test(operator) ? itemsOf(operand) : [operand]).filter((each) => !/^[[{n]/.test(each));
}
