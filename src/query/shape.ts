import { itemsOf, membersOf } from '../formats/json/text.ts';
import { namesItemFields, operatorsIn } from './filter.ts';
import type { Query } from './query.ts';

const lengthMax = 1_000;
const hidden = '"?"';

/**
 * Returns a query's JSON with `"?"` in place of each constant, for people who may not see the data. Pages and limits
 * are left out. A text of more than 1,000 characters is cut, and is then no JSON.
 */
export function shapeOf({ filter, grouping, texts, isCount }: Query): string {
  const where = filterShape(filter.json.trim());
  const values = grouping?.values.map(({ name, operator, path }) => [name, { [operator]: path?.name ?? {} }]);
  const by = grouping?.by.map(({ name }, i) =>
    grouping.ranges[i] ? { field: name, ...grouping.ranges[i].members } : name,
  );
  const group = grouping && { by, values: Object.fromEntries(values!) };
  const others = JSON.stringify({
    group,
    sort: texts.sort?.length ? texts.sort : undefined,
    prefix: texts.prefix?.length ? '?' : undefined,
    count: isCount || undefined,
  }).slice(1, -1);
  const shape = `{${[where === '{}' ? '' : `"where":${where}`, others].filter(Boolean).join()}}`;
  // The cut text is copied through a buffer, because a slice of a string would keep the whole string in memory.
  return shape.length > lengthMax ? `${Buffer.from(shape.slice(0, lengthMax - 1))}…` : shape;
}

function filterShape(json: string): string {
  return objectOf(membersOf(json), (name, value) =>
    /^\$(and|or|sameKinds)$/.test(name) ? `[${[...new Set(itemsOf(value).map(filterShape))]}]` : conditionShape(value),
  );
}

/**
 * Hides the constants of a condition. An object without operators is one constant, so the names of its members are
 * hidden too.
 */
function conditionShape(json: string): string {
  const operators = operatorsIn(json);
  if (operators === undefined) return hidden;
  return objectOf(operators, (name, value) => {
    if (name === '$elemMatch') return namesItemFields(value) ? filterShape(value) : conditionShape(value);
    return name === '$not' ? conditionShape(value) : hidden;
  });
}

function objectOf(members: readonly [string, string][], shape: (name: string, json: string) => string): string {
  return `{${members.map(([name, json]) => `${JSON.stringify(name)}:${shape(name, json)}`)}}`;
}
